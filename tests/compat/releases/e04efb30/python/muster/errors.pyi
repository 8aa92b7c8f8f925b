from __future__ import annotations
from typing import Dict, Optional, Type

class MusterError(Exception):
    status: int = 0

    def __init__(self, *args: object) -> None:
        ...

    def __str__(self) -> str:
        ...

class UsageError(MusterError, ValueError):
    status = 12

class Closed(UsageError):
    ...

class NoAgent(MusterError, ConnectionError):
    status = 20

class Denied(MusterError, PermissionError):
    status = 21

class NotMuster(MusterError):
    status = 22

class VersionMismatch(MusterError):
    status = 23

class Broken(MusterError, ConnectionError):
    status = 24

class Silent(MusterError, TimeoutError):
    status = 25

class Refused(MusterError):
    status = 26

    def __init__(self, message: str, problem: str='', http_status: int=0) -> None:
        ...

class NotDone(MusterError):

    def __init__(self, message: str, reason: str='', member: str='') -> None:
        ...

class NoHolder(Refused, NotDone):

    def __init__(self, message: str, problem: str='', http_status: int=0) -> None:
        ...

class OutcomeUnknown(MusterError):

    def __init__(self, message: str, reason: str='', member: str='') -> None:
        ...

class WrongUse(MusterError, RuntimeError):
    status = 15

class SystemFailed(MusterError, OSError):
    status = 27

class LibraryPanic(MusterError):
    status = 13

class SettingsError(MusterError, ValueError):
    status = 40

class NameTaken(MusterError):
    status = 41

class AgentFailed(MusterError):
    status = 42

class AgentEnded(MusterError):
    status = 43
_BY_STATUS: Dict[int, Type[MusterError]] = {10: UsageError, 11: UsageError, 12: UsageError, 13: LibraryPanic, 14: WrongUse, 15: WrongUse, 20: NoAgent, 21: Denied, 22: NotMuster, 23: VersionMismatch, 24: Broken, 25: Silent, 27: SystemFailed, 40: SettingsError, 41: NameTaken, 42: AgentFailed, 43: AgentEnded}

def from_status(status: int, message: str, problem: Optional[str]=None, http_status: int=0) -> MusterError:
    ...
