"""Locks and their leases."""

from __future__ import annotations

import contextlib
import math
import os
import threading
import time
import weakref
from typing import Any, Callable, Generator, Mapping, Optional, Protocol, Tuple

from . import _lib, _operations, model
from ._calls import LeaseLines, wait
from ._waiting import TIMEOUT, Closing, Deadline, Waits
from .errors import Broken, MusterError, NoAgent, Refused, UsageError, WrongUse

#: The fraction of a lease in which the holder stops, if an agent before release 0.4 names no grace.
SHUTDOWN_FRACTION = 1 / 3

#: The problem type and HTTP status for each reason in a `refused` line.
REFUSED = {
    "held": ("lock-held", 409),
    "unsure": ("no-coordinator", 503),
    "no-coordinator": ("no-coordinator", 503),
    "full": ("locks-full", 429),
    "earlier-release": ("earlier-release", 501),
    "leaving": ("stopping", 503),
}

#: The problem types that occur while an agent restarts. None stands for a connection error.
RESTART_PROBLEMS = (None, "stopping", "not-ready")


def refusal(line: model.Json, problems: Mapping[str, Tuple[str, int]]) -> Refused:
    """The exception for a `refused` line."""
    problem, status = problems.get(line["reason"], (line["reason"], 0))
    return Refused(f"the agent rejected the request: {line['detail']}", problem, status)


def progress_milliseconds(timeout: Optional[float]) -> Optional[int]:
    """Validates a ``progress_timeout``."""
    if timeout is not None and (isinstance(timeout, (str, bool)) or not 0 < timeout < math.inf):
        raise UsageError(f"progress_timeout is {timeout!r}: pass a positive number of seconds, or None")
    return None if timeout is None else math.ceil(min(timeout, 1e9) * 1000)


class Losable(Protocol):
    """A lock, or a shard."""

    @property
    def reason(self) -> Optional[str]:
        """Why it was lost, or None if it has not been."""


class Expiry:
    """Tracks when the lease of a lock or of a shard worker counts as lost. Any thread may read
    it."""

    lines: LeaseLines

    def __init__(self) -> None:
        self._process = os.getpid()
        self._reset()

    def _reset(self) -> None:
        self.until, self._end, self._grace = 0.0, 0.0, 0.0
        self._reason: Optional[str] = None

    @property
    def is_in_use(self) -> bool:
        """Whether anything depends on the lease. It cannot expire otherwise."""
        raise NotImplementedError

    def _renew(self, line: model.Json) -> None:
        self._grace = line.get("grace_ms", line["lease_ms"] * SHUTDOWN_FRACTION) / 1000
        self._end = line["until"] - self._grace
        self.until = line["until"]

    @property
    def left(self) -> float:
        """The seconds until the lease counts as lost, unless it is renewed."""
        now, end = time.clock_gettime(time.CLOCK_BOOTTIME), self._end
        if end <= now and self._reason is None:
            # The thread that reads the lines may be waiting for the GIL.
            end = self._end = now + self.lines.lease_left
        return end - now

    @property
    def until_expiry(self) -> float:
        """The seconds until the lease has expired at the latest, once it is no longer renewed."""
        return self.lines.lease_left + self._grace

    @property
    def is_inherited(self) -> bool:
        """Whether this process is a forked child of the one that requested the lease."""
        return self._process != os.getpid()

    @property
    def reason(self) -> Optional[str]:
        """Why the lease was lost, or None if it has not been."""
        is_renewed = self.left > 0 and not self.is_inherited
        if self._reason is None and self.is_in_use and not is_renewed:
            self._reason = "agent-gone" if self.lines.is_resuming else "not-renewed"
        return self._reason

    def lose(self, reason: str) -> None:
        """Marks the lease as permanently lost. An earlier reason takes precedence."""
        self._reason = self.reason or reason

    def let_expire(self) -> None:
        """Ends the renewals, so that work that ignores the loss cannot keep the lease."""
        self.lose("not-renewed")
        # A holder may take its time to stop, and the coordinator limits that.
        if self._reason != "moved":
            self.lines.stop_renewing()


class Lease(Expiry):
    """The state of a lock request, according to the lines received so far. No method blocks."""

    def __init__(
        self,
        client: Any,
        name: str,
        timeout: Optional[float],
        value: str,
        app: Optional[str],
        waits: Waits,
        progress_timeout: Optional[float] = None,
    ) -> None:
        super().__init__()
        self._progress_ms = progress_milliseconds(progress_timeout)
        self._waits = waits
        self._client, self._wanted = client, (name, value, app)
        #: `_wait_limit` limits the wait for the lock. `deadline` is later, and limits the wait for
        #: the agent to report that timeout.
        self._wait_limit = Deadline(timeout)
        seconds = _lib.seconds(timeout)
        self.deadline = Deadline(None if seconds is None else seconds + TIMEOUT)
        self._send_request()

    def _send_request(self) -> None:
        name, value, app = self._wanted
        path = _operations.wanted_lock(name, self._wait_limit.remaining, value, app)
        self.lines = LeaseLines(self._client, path)
        self.token = 0
        self._reset()

    @property
    def is_in_use(self) -> bool:
        return bool(self.token)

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

    def is_acquired(self) -> bool:
        """Reads the available lines, and returns whether the lock has been acquired."""
        try:
            while self.read():
                if self.reason is not None:
                    # The lock was granted and expired while this process was suspended.
                    self.lines.end()
                    self._send_request()
                elif self.token:
                    self.note_progress()
                    return True
        except (NoAgent, Broken, Refused) as error:
            if not self._is_restarting(error):
                raise
            # Queue again when the agent is back.
            self._send_request()
        self.deadline.check(self.lines.socket)
        return False

    def _is_restarting(self, error: MusterError) -> bool:
        """Whether the error may be due to an agent restart, and there is time left to wait. An
        agent was running when the client was created, so a missing one is assumed to be
        restarting."""
        problem = error.problem if isinstance(error, Refused) else None
        return problem in RESTART_PROBLEMS and not self._wait_limit.is_over

    def read(self) -> bool:
        """Processes the next line. Returns False if none is ready."""
        line = self.lines.next_now()
        if line is not None:
            _operations.read(self.lines.socket, self._on_line, line)
        return line is not None

    def _on_line(self, line: model.Json) -> None:
        state = line["state"]
        if state == "held":
            self._renew(line)
            self.token = line["token"]
            if line.get("reason") == "moving":
                self.lose("moved")
        elif state == "lost":
            self.lose(line["reason"])
        elif state == "refused":
            raise refusal(line, REFUSED)

    def note_progress(self) -> None:
        """Restarts the deadline for progress, if there is one."""
        if self._progress_ms is not None:
            self.lines.expect_progress(self._progress_ms)

    def close(self) -> None:
        """Releases the lock."""
        self.lose("freed")
        self.lines.end()


class Held:
    """A held lock: the base of the blocking and the asyncio ``Lock``."""

    def __init__(self, name: str, lease: Lease) -> None:
        self.name = name
        self._lease = lease

    @property
    def token(self) -> int:
        """The fencing token, which is larger than that of every earlier holder. Send it with each
        write, and have the database reject older tokens."""
        return self._lease.token

    @property
    def until(self) -> float:
        """When the lease expires unless it is renewed, in seconds of ``time.CLOCK_BOOTTIME``."""
        return self._lease.until

    @property
    def reason(self) -> Optional[str]:
        """Why the lock was lost, as a stable code such as ``not-renewed``. None while it is
        held."""
        return self._lease.reason

    @property
    def is_held(self) -> bool:
        """Whether the lock is still held. Correct even immediately after the process was
        suspended."""
        return self.reason is None

    def progress(self) -> None:
        """Reports that the work is making progress. Only needed with a ``progress_timeout``."""
        self._lease.note_progress()


class Lost(threading.Event):
    """An event that also checks the lease, so that it is set as soon as a suspended process
    resumes."""

    def __init__(self, lease: Losable) -> None:
        super().__init__()
        self._lease = lease

    def is_set(self) -> bool:
        return super().is_set() or self._lease.reason is not None

    def wait(self, timeout: Optional[float] = None) -> bool:
        deadline = Deadline(timeout)
        while not self.is_set() and not super().wait(deadline.step):
            if deadline.is_over:
                return self.is_set()
        return True


class Lock(Held, Closing):
    """A lock that this process holds until it is closed or garbage-collected, or the process exits.

    The event ``lost`` is set when the agent reports that the lock is lost, or when only the grace
    period is left. Stop all work that depends on the lock then: the next waiter acquires it as soon
    as this object is closed or the lease expires. The lock survives a restart of the agent that
    completes before ``lost`` is set.

    A native thread renews the lock, without the GIL. A forked child does not inherit the lock.
    """

    def __init__(self, name: str, lease: Lease) -> None:
        super().__init__(name, lease)
        self.lost: threading.Event = Lost(lease)
        try:
            with lease.waiting() as check:
                while not lease.is_acquired():
                    check()
                    wait(lease.lines, lease.deadline)
            reading = weakref.ref(self), lease, self.lost
            threading.Thread(target=read_renewals, args=reading, name="muster-lock", daemon=True).start()
        except BaseException:
            lease.close()
            raise

    def __enter__(self) -> "Lock":
        """Checks that the lock is still held. A lock that was released or lost cannot be reused."""
        if self._lease.is_inherited:
            raise WrongUse(
                f"the lock {self.name!r} was acquired before a fork, and belongs to the process that "
                "acquired it: call `client.lock` in this process"
            )
        if self.reason is not None:
            raise WrongUse(
                f"this process no longer holds the lock {self.name!r} ({self.reason}): call "
                "`client.lock` again for each `with` block"
            )
        return self

    def close(self) -> None:
        """Releases the lock."""
        self._lease.close()


def read_renewals(lock: "weakref.ref[Lock]", lease: Lease, lost: threading.Event) -> None:
    """Reads the renewals until the lock is lost or garbage-collected."""
    try:
        while lease.reason is None:
            if lock() is None:
                lease.close()
            elif not lease.read():
                wait(lease.lines, Deadline(lease.left))
    except MusterError:
        lease.lose("agent-gone")
    finally:
        lease.let_expire()
        lost.set()
