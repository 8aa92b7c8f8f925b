"""Locks: one process leads."""

from __future__ import annotations

import contextlib
import os
import threading
import time
import weakref
from typing import Any, Callable, Generator, Optional

from . import _lib, _questions, model
from ._calls import Lines, wait
from ._waiting import PATIENCE, Closing, Deadline, Waits
from .errors import Broken, MusterError, NoAgent, Refused, WrongUse

#: The lock counts as lost when this part of its lease is left: time enough to stop.
LAST = 1 / 3

#: Problems and statuses of refusals that come as a line, after the agent had agreed.
REFUSED = {
    "held": ("lock-held", 409),
    "unsure": ("no-coordinator", 503),
    "no-coordinator": ("no-coordinator", 503),
    "full": ("locks-full", 429),
    "earlier-release": ("earlier-release", 501),
    "leaving": ("stopping", 503),
}

#: What an agent that restarts says for a moment; None: nothing, for it is gone.
RESTARTS = (None, "stopping", "not-ready")


class Lease:
    """How a lock stands, as its lines tell. Nothing in here waits."""

    def __init__(
        self,
        client: Any,
        name: str,
        timeout: Optional[float],
        value: str,
        app: Optional[str],
        waits: Waits,
    ) -> None:
        self._waits = waits
        self._client, self._wanted = client, (name, value, app)
        self._process = os.getpid()
        #: Until when the lock is waited for, and until when the agent is to have said that it was in vain.
        self._patience = Deadline(timeout)
        patience = _lib.seconds(timeout)
        self.deadline = Deadline(None if patience is None else patience + PATIENCE)
        self._ask()

    def _ask(self) -> None:
        name, value, app = self._wanted
        path = _questions.wanted_lock(name, self._patience.remaining, value, app)
        self.lines = Lines(self._client, path)
        self.token, self.until, self._end = 0, 0.0, 0.0
        self._reason: Optional[str] = None
        self._is_resuming = False

    @contextlib.contextmanager
    def waiting(self) -> Generator[Callable[[], None], None, None]:
        """The wait for the lock, which closing the client ends. Call the given check before each
        sleep."""
        check = self._waits.checker(indefinite=True)
        try:
            # Looked up late: `lines` is replaced when the agent restarts.
            with self._waits.waking(lambda: self.lines.end()):
                check()
                yield check
        except MusterError:
            check()
            raise
        # The client may have been closed, and the connection with it, just as the lock was granted.
        check()

    def has_begun(self) -> bool:
        """Whether the lock is held, by what has come."""
        try:
            while self.read():
                if self.reason is not None:
                    # This process was stopped when it was its turn, and until that was over.
                    self.lines.end()
                    self._ask()
                elif self.token:
                    return True
        except (NoAgent, Broken, Refused) as error:
            if not self._restarts(error):
                raise
            # This is one of those that wait again, once it is back.
            self._ask()
        self.deadline.check(self.lines.socket)
        return False

    def _restarts(self, error: MusterError) -> bool:
        """Whether the error only says that the agent restarts, and there is time to wait for it. There was
        one when the client was made."""
        problem = error.problem if isinstance(error, Refused) else None
        return problem in RESTARTS and not self._patience.is_over

    def read(self) -> bool:
        """Takes in the next line. False: none is here."""
        line = self.lines.next_now()
        self._is_resuming = line is None and self.lines.is_resuming
        if line is not None:
            _questions.read(self.lines.socket, self._take, line)
        return line is not None

    def _take(self, line: model.Json) -> None:
        state = line["state"]
        if state == "held":
            self._end = line["until"] - line["lease_ms"] / 1000 * LAST
            self.until, self.token = line["until"], line["token"]
        elif state == "lost":
            self.lose(line["reason"])
        elif state == "refused":
            problem, status = REFUSED.get(line["reason"], (line["reason"], 0))
            raise Refused(f"the agent refused: {line['detail']}", problem, status)

    @property
    def left(self) -> float:
        """Seconds until it counts as lost, unless it is renewed."""
        return self._end - time.clock_gettime(time.CLOCK_BOOTTIME)

    @property
    def is_inherited(self) -> bool:
        """Whether this process is a forked child of the one that requested the lock."""
        return self._process != os.getpid()

    @property
    def reason(self) -> Optional[str]:
        """Why it is lost; None while it is not."""
        is_renewed = self.left > 0 and not self.is_inherited
        if self._reason is None and self.token and not is_renewed:
            self._reason = "agent-gone" if self._is_resuming else "not-renewed"
        return self._reason

    def lose(self, reason: str) -> None:
        """It is lost, and stays so."""
        self._reason = self.reason or reason

    def close(self) -> None:
        """Lets go of it: the next one has it."""
        self.lose("freed")
        self.lines.end()


class Held:
    """A lock that this process has."""

    def __init__(self, name: str, lease: Lease) -> None:
        self.name = name
        self._lease = lease

    @property
    def token(self) -> int:
        """Larger than that of every earlier holder: whoever is written to can refuse an older one."""
        return self._lease.token

    @property
    def until(self) -> float:
        """Until when it is held, unless it is renewed; in seconds of ``time.CLOCK_BOOTTIME``."""
        return self._lease.until

    @property
    def reason(self) -> Optional[str]:
        """Why it is lost, by a stable word such as ``not-renewed``; None while it is held."""
        return self._lease.reason

    @property
    def is_held(self) -> bool:
        """Whether it is not lost; exact also when this process was stopped until now."""
        return self.reason is None


class Lost(threading.Event):
    """Looks at the clock, too: a process that was stopped finds it set before it acts again."""

    def __init__(self, lease: Lease) -> None:
        super().__init__()
        self._lease = lease

    def is_set(self) -> bool:
        return super().is_set() or self._lease.reason is not None

    def wait(self, timeout: Optional[float] = None) -> bool:
        return self.is_set() or super().wait(timeout) or self.is_set()


class Lock(Held, Closing):
    """A lock that this process has until it is closed, nobody holds this any more, or the process ends.

    ``lost`` is set when the agent reports the loss, or when a third of the lease is left. The lock
    survives a restart of the agent that is over by then.
    End then what needs the lock: the next one has it when this is closed, or when the lease is over.
    A thread renews it: code that holds the interpreter for two seconds loses it. A forked child does
    not have it.
    """

    def __init__(self, name: str, lease: Lease) -> None:
        super().__init__(name, lease)
        self.lost: threading.Event = Lost(lease)
        try:
            with lease.waiting() as check:
                while not lease.has_begun():
                    check()
                    wait(lease.lines, lease.deadline)
            reading = weakref.ref(self), lease, self.lost
            threading.Thread(target=follow, args=reading, name="muster-lock", daemon=True).start()
        except BaseException:
            lease.close()
            raise

    def __enter__(self) -> "Lock":
        """It is held already, and only once: what is let go or lost is to be asked for anew."""
        if self._lease.is_inherited:
            raise WrongUse(
                f"the lock {self.name!r} was acquired before a fork, and belongs to the process that "
                "acquired it: call `client.lock` in this process"
            )
        if self.reason is not None:
            raise WrongUse(
                f"this process has the lock {self.name!r} no more ({self.reason}): ask for it anew "
                "with `client.lock`, for each `with`"
            )
        return self

    def close(self) -> None:
        """Lets go of it."""
        self._lease.close()


def follow(lock: "weakref.ref[Lock]", lease: Lease, lost: threading.Event) -> None:
    """Reads the lines until the lock is lost, or nobody holds it any more."""
    try:
        while lease.reason is None:
            if lock() is None:
                lease.close()
            elif not lease.read():
                wait(lease.lines, Deadline(lease.left))
    except MusterError:
        lease.lose("agent-gone")
    finally:
        lease.lose("not-renewed")
        lost.set()
