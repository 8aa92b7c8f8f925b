from __future__ import annotations
from typing import Optional, Protocol
from . import _operations
from ._operations import Operation
from ._retries import is_transient
from ._waiting import Deadline
from .errors import MusterError, Refused, VersionMismatch

class Checkable(Protocol):

    @property
    def attachment(self) -> Optional[int]:
        ...

    def check(self) -> None:
        ...

class QuorumCheck:

    def __init__(self, app: Checkable, name: str, timeout: Optional[float]) -> None:
        ...

    def request(self) -> Operation[None]:
        ...

    def fail(self, error: MusterError) -> None:
        ...
