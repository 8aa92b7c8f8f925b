from __future__ import annotations
import contextlib
import math
import os
import signal
import threading
import weakref
from types import TracebackType
from typing import Any, Generator, Optional, Protocol, Type, TypeVar
from . import _lib, _operations
from ._operations import Operation
from ._waiting import LEDGER_TIMEOUT, TIMEOUT, Closing, Deadline, Waits, ask
from .errors import Closed, MusterError, UsageError, WrongUse
T = TypeVar('T')
REPORT_TIMEOUT = 1.0

def is_failure(error: BaseException) -> bool:
    ...

def progress_milliseconds(timeout: Optional[float]) -> Optional[int]:
    ...

class Losable(Protocol):

    @property
    def reason(self) -> Optional[str]:
        ...

class Lease:

    def __init__(self, client: Any, name: str, timeout: Optional[float], value: str, app: Optional[str], waits: Waits, progress_timeout: Optional[float]=None, priority: int=0) -> None:
        ...

    @property
    def descriptor(self) -> int:
        ...

    @property
    def until(self) -> float:
        ...

    @property
    def is_inherited(self) -> bool:
        ...

    @property
    def reason(self) -> Optional[str]:
        ...

    @contextlib.contextmanager
    def waiting(self) -> Generator[None, None, None]:
        ...

    def is_acquired(self) -> bool:
        ...

    def note_progress(self) -> None:
        ...

    def failure_report(self, error: Optional[BaseException]) -> Optional[Operation[None]]:
        ...

    def close(self) -> None:
        ...

class Held:

    def __init__(self, name: str, lease: Lease) -> None:
        ...

    @property
    def token(self) -> int:
        ...

    @property
    def until(self) -> float:
        ...

    @property
    def reason(self) -> Optional[str]:
        ...

    @property
    def is_held(self) -> bool:
        ...

    def progress(self) -> None:
        ...

class Lost(threading.Event):

    def __init__(self, lease: Losable) -> None:
        ...

    def is_set(self) -> bool:
        ...

    def wait(self, timeout: Optional[float]=None) -> bool:
        ...

class Lock(Held, Closing):

    def __init__(self, name: str, lease: Lease) -> None:
        ...

    def __enter__(self) -> 'Lock':
        ...

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

    def close(self) -> None:
        ...

    def read_ledger(self, *, timeout: Optional[float]=LEDGER_TIMEOUT) -> bytes:
        ...

    def write_ledger(self, body: _operations.Bytes, *, copies: int=2, timeout: Optional[float]=LEDGER_TIMEOUT) -> None:
        ...

    def delete_ledger(self, *, timeout: Optional[float]=LEDGER_TIMEOUT) -> None:
        ...

    def _ask(self, operation: Operation[T], timeout: Optional[float]) -> T:
        ...

def signal_loss(lease: Lease, lost: threading.Event) -> None:
    ...
