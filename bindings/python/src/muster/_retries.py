"""Which errors pass, and when a request is sent again."""

from __future__ import annotations

import contextlib
import random
import time
from typing import Any, Callable, Collection, Generator, Optional, TypeVar

from . import _lib
from .errors import Broken, Denied, MusterError, NoAgent, Refused, Silent, SystemFailed

#: The first delay before a retry, in seconds.
RETRY_DELAY = 0.02

#: The longest delay before a retry, in seconds.
MAX_RETRY_DELAY = 0.5

#: The problem types of a request that had no effect, because the agent has too many others.
BUSY_PROBLEMS = ("too-many-connections", "too-many-waiting")

#: The problem types that end when the cluster has settled.
PASSING_PROBLEMS = ("no-coordinator", "too-few-copies", "holder-silent", "stopping")

T = TypeVar("T")


def is_transient(error: BaseException) -> bool:
    """Whether an inbox or a worker that has reached its agent before tries again."""
    if isinstance(error, Refused):
        return error.http_status in (408, 503, 504)
    return isinstance(error, (NoAgent, Denied, Broken, Silent, SystemFailed))


@contextlib.contextmanager
def ignoring_transient() -> Generator[None, None, None]:
    try:
        yield
    except MusterError as error:
        if not is_transient(error):
            raise


def with_retries(request: Callable[[], T], *, also: Collection[str] = (), agent_restart: float = 3.0) -> T:
    """Repeats a request that is safe to repeat, while it fails for a reason that passes.

    That includes an election, too few members for a ledger, the problem types in ``also``, and an
    agent that is gone for up to ``agent_restart`` seconds.
    """
    gone_since: Optional[float] = None
    while True:
        try:
            return request()
        except (NoAgent, Broken):
            gone_since = gone_since or time.monotonic()
            if time.monotonic() > gone_since + agent_restart:
                raise
        except Refused as refused:
            gone_since = None
            if refused.problem not in (*PASSING_PROBLEMS, *BUSY_PROBLEMS, *also):
                raise
        except Silent:
            pass
        time.sleep(RETRY_DELAY)


class Retry:
    """The back-off of a request that has had no effect so far."""

    # Not the module's generator, which the program may have seeded.
    _random = random.SystemRandom()

    def __init__(self) -> None:
        #: Why the last attempt has failed, if that is known.
        self.error: Optional[MusterError] = None
        self.delay = RETRY_DELAY

    def connect(self, kind: str, function: Any, *arguments: Any) -> Any:
        """Calls a function that sends a request, and returns its handle. Returns None if the agent's
        listen queue is full, or this process lacks a descriptor."""
        try:
            _, handle = _lib.try_for_handle(kind, function, *arguments)
        except SystemFailed as error:
            self.fail(error)
            return None
        if handle is None:
            self.fail()
        return handle

    def fail(self, error: Optional[MusterError] = None) -> None:
        # A traceback would keep the connection of that attempt open.
        self.error = self.error if error is None else error.with_traceback(None)
        self.delay = min(MAX_RETRY_DELAY, self.delay * self._random.uniform(1, 2))
