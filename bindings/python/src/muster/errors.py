"""What can go wrong, by kind. Every message says what happened, to what, and what to do next."""

from __future__ import annotations

from typing import Dict, Optional, Type


class MusterError(Exception):
    """The base class of all exceptions. ``status`` is the status code from ``muster.h``.

    ``args`` holds the message and then the fields, so that ``type(error)(*error.args)`` is a
    complete copy. Task queues such as Celery rebuild exceptions in that way.

    >>> error = WrongUse("inherited", 14)
    >>> str(error), type(error)(*error.args).status
    ('inherited', 14)
    """

    status: int = 0

    def __init__(self, *args: object) -> None:
        """Takes a message, and a status if that differs from the class's."""
        super().__init__(*args)
        if len(args) == 2 and isinstance(args[0], str) and isinstance(args[1], int):
            self.status = args[1]

    def __str__(self) -> str:
        message = self.args[0] if self.args else None
        return message if isinstance(message, str) else super().__str__()


class UsageError(MusterError, ValueError):
    """An argument cannot be taken."""

    status = 12


class Closed(UsageError):
    """The client or handle was closed, possibly by another thread during a wait."""


class NoAgent(MusterError, ConnectionError):
    """No agent listens there, or at any of the usual places: start one, or name another socket."""

    status = 20


class Denied(MusterError, PermissionError):
    """The system does not let this user connect to the socket."""

    status = 21


class NotMuster(MusterError):
    """What listens there is no Muster agent."""

    status = 22


class VersionMismatch(MusterError):
    """The agent is older or newer than this package, and lacks or changed what was asked for."""

    status = 23


class Broken(MusterError, ConnectionError):
    """The connection ended before the answer was complete: did the agent just stop?"""

    status = 24


class Silent(MusterError, TimeoutError):
    """The agent took the connection and did not answer in time."""

    status = 25


class Refused(MusterError):
    """The agent refused what was asked; ``problem`` says why, by a stable word.

    >>> Refused("no", "urn:muster:problem:no-such-member", 404).problem
    'no-such-member'
    """

    status = 26

    def __init__(self, message: str, problem: str = "", http_status: int = 0) -> None:
        super().__init__(message, problem, http_status)
        self.problem = problem.rsplit(":", 1)[-1]
        self.http_status = http_status


class NotDone(MusterError):
    """A call never began, and never will: it may be repeated. ``reason`` says why, by a stable word.

    >>> NotDone("nobody took it", "no-consumer", "m3").reason
    'no-consumer'
    """

    def __init__(self, message: str, reason: str = "", member: str = "") -> None:
        super().__init__(message, reason, member)
        self.reason = reason
        self.member = member


class OutcomeUnknown(MusterError):
    """A call may have been done, or not. ``reason`` says why nobody knows, by a stable word.

    >>> OutcomeUnknown("it died", "member-gone", "m3").member
    'm3'
    """

    def __init__(self, message: str, reason: str = "", member: str = "") -> None:
        super().__init__(message, reason, member)
        self.reason = reason
        self.member = member


class WrongUse(MusterError, RuntimeError):
    """A handle is used by two threads at once, or in another process than the one that made it."""

    status = 15


class SystemFailed(MusterError, OSError):
    """The system refuses what is needed, such as one more descriptor."""

    status = 27


class LibraryPanic(MusterError):
    """A mistake inside of Muster itself: please report it."""

    status = 13


class SettingsError(MusterError, ValueError):
    """Settings of an embedded agent are wrong: the message lists all that are."""

    status = 40


class NameTaken(MusterError):
    """A newer member has taken the name of the embedded agent: do not start it again."""

    status = 41


class AgentFailed(MusterError):
    """The embedded agent could not start, or had to end."""

    status = 42


class AgentEnded(MusterError):
    """The embedded agent has ended."""

    status = 43


_BY_STATUS: Dict[int, Type[MusterError]] = {
    10: UsageError,
    11: UsageError,
    12: UsageError,
    13: LibraryPanic,
    14: WrongUse,
    15: WrongUse,
    20: NoAgent,
    21: Denied,
    22: NotMuster,
    23: VersionMismatch,
    24: Broken,
    25: Silent,
    27: SystemFailed,
    40: SettingsError,
    41: NameTaken,
    42: AgentFailed,
    43: AgentEnded,
}


def from_status(
    status: int, message: str, problem: Optional[str] = None, http_status: int = 0
) -> MusterError:
    """The exception for a status of the library."""
    if status == 26:
        return Refused(message, problem or "", http_status)
    if status == 2:
        return Silent(message)
    kind = _BY_STATUS.get(status, MusterError)
    return kind(message) if status == kind.status else kind(message, status)
