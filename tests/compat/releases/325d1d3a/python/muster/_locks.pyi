from __future__ import annotations
import contextlib
import math
import os
import threading
import weakref
from typing import Any, Generator, Optional, Protocol
from . import _lib
from ._waiting import TIMEOUT, Closing, Deadline, Waits
from .errors import Closed, UsageError, WrongUse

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

    def close(self) -> None:
        ...

def signal_loss(lease: Lease, lost: threading.Event) -> None:
    ...
