"""The exceptions of this package. Their messages give the cause and the next step."""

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
    """An argument is invalid."""

    status = 12


class Closed(UsageError):
    """The client or handle was closed, possibly by another thread during a wait."""


class NoAgent(MusterError, ConnectionError):
    """No agent is listening at the given or default paths. Start one, or specify another socket."""

    status = 20


class Denied(MusterError, PermissionError):
    """This user is not permitted to connect to the socket."""

    status = 21


class NotMuster(MusterError):
    """The path is not a socket, or the program listening on it is not a Muster agent."""

    status = 22


class VersionMismatch(MusterError):
    """The agent is older or newer than this package, and lacks or has changed a feature."""

    status = 23


class Broken(MusterError, ConnectionError):
    """The connection closed before the response was complete. The agent may have stopped."""

    status = 24


class Silent(MusterError, TimeoutError):
    """The agent accepted the connection but did not respond in time."""

    status = 25


class Refused(MusterError):
    """The agent rejected the request. ``problem`` is a stable error code.

    >>> Refused("no", "urn:muster:problem:no-such-member", 404).problem
    'no-such-member'
    """

    status = 26

    def __init__(self, message: str, problem: str = "", http_status: int = 0) -> None:
        super().__init__(message, problem, http_status)
        self.problem = problem.rsplit(":", 1)[-1]
        self.http_status = http_status


class NotDone(MusterError):
    """A call never started and never will, so it is safe to retry. ``reason`` is a stable code.

    >>> NotDone("m3 has no consumer", "no-consumer", "m3").reason
    'no-consumer'
    """

    def __init__(self, message: str, reason: str = "", member: str = "") -> None:
        super().__init__(message, reason, member)
        self.reason = reason
        self.member = member


class NoHolder(Refused, NotDone):
    """A call was not sent, because its lock is free or no coordinator can name its target. Catch
    it as ``NotDone`` or as ``Refused``.

    >>> error = NoHolder("the lock is free", "lock-free", 404)
    >>> error.reason, error.problem
    ('lock-free', 'lock-free')
    """

    def __init__(self, message: str, problem: str = "", http_status: int = 0) -> None:
        super().__init__(message, problem, http_status)
        self.reason, self.member = self.problem, ""


class OutcomeUnknown(MusterError):
    """A call may have been executed. ``reason`` is a stable code for why the outcome is unknown.

    >>> OutcomeUnknown("it died", "member-gone", "m3").member
    'm3'
    """

    def __init__(self, message: str, reason: str = "", member: str = "") -> None:
        super().__init__(message, reason, member)
        self.reason = reason
        self.member = member


class WrongUse(MusterError, RuntimeError):
    """A handle was used by two threads at the same time, or after a fork."""

    status = 15


class SystemFailed(MusterError, OSError):
    """The operating system refused a resource, such as a file descriptor."""

    status = 27


class LibraryPanic(MusterError):
    """Muster hit an internal error. Please report it."""

    status = 13


class SettingsError(MusterError, ValueError):
    """An embedded agent's settings are invalid. The message lists all the errors."""

    status = 40


class NameTaken(MusterError):
    """A newer member has taken the embedded agent's name. Do not restart the agent."""

    status = 41


class AgentFailed(MusterError):
    """The embedded agent could not start, or stopped because of an error."""

    status = 42


class AgentEnded(MusterError):
    """The embedded agent has stopped."""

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
    """Returns the exception for a status code of the C library."""
    if status == 26:
        return Refused(message, problem or "", http_status)
    if status == 2:
        return Silent(message)
    kind = _BY_STATUS.get(status, MusterError)
    return kind(message) if status == kind.status else kind(message, status)
