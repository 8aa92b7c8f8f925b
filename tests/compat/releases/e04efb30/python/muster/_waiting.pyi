from __future__ import annotations
import contextlib
import os
import select
import threading
import time
from types import TracebackType
from typing import Any, Callable, Dict, Generator, Optional, Type, TypeVar
from . import _lib, _operations
from ._operations import Operation
from ._retries import Retry
from .errors import Closed, MusterError, Refused
T = TypeVar('T')
C = TypeVar('C', bound='Closing')
TIMEOUT = 10.0
LONG_TIMEOUT = 65.0
LEDGER_TIMEOUT = 20.0
GRACE = 2.0
MAX_SINGLE_WAIT = 86400.0

class Closing:

    def close(self) -> None:
        ...

    def __enter__(self: C) -> C:
        ...

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

class Waits:

    def __init__(self) -> None:
        ...

    def interrupt(self) -> None:
        ...

    def close(self) -> None:
        ...

    def checker(self, *, indefinite: bool=False) -> Callable[[], None]:
        ...

    @contextlib.contextmanager
    def waking(self, wake: Callable[[], None]) -> Generator[None, None, None]:
        ...

    @contextlib.contextmanager
    def reading(self, close: Callable[[], None], *, indefinite: bool) -> Generator[None, None, None]:
        ...

def uninterrupted() -> None:
    ...

def ask(client: Any, operation: Operation[T], timeout: Optional[float], check: Callable[[], None]=uninterrupted) -> T:
    ...

def _await(socket: str, call: Any, deadline: Deadline, last: Optional[Refused], check: Callable[[], None]) -> Any:
    ...

class Deadline:

    def __init__(self, timeout: Optional[float]) -> None:
        ...

    @property
    def is_over(self) -> bool:
        ...

    @property
    def left(self) -> float:
        ...

    @property
    def remaining(self) -> Optional[float]:
        ...

    def check(self, socket: str, last: Optional[MusterError]=None) -> None:
        ...

    @property
    def step(self) -> float:
        ...

    def wait(self, *descriptors: int) -> None:
        ...

class Bell:
    _close = staticmethod(os.close)

    def __init__(self) -> None:
        ...

    def ring(self) -> None:
        ...

    def clear(self) -> None:
        ...

    def __del__(self) -> None:
        ...
