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
SHUTDOWN_FRACTION = 1 / 3
REFUSED = {'held': ('lock-held', 409), 'unsure': ('no-coordinator', 503), 'no-coordinator': ('no-coordinator', 503), 'full': ('locks-full', 429), 'earlier-release': ('earlier-release', 501), 'leaving': ('stopping', 503)}
RESTART_PROBLEMS = (None, 'stopping', 'not-ready')

def refusal(line: model.Json, problems: Mapping[str, Tuple[str, int]]) -> Refused:
    ...

def progress_milliseconds(timeout: Optional[float]) -> Optional[int]:
    ...

class Losable(Protocol):

    @property
    def reason(self) -> Optional[str]:
        ...

class Expiry:
    lines: LeaseLines

    def __init__(self) -> None:
        ...

    def _reset(self) -> None:
        ...

    @property
    def is_in_use(self) -> bool:
        ...

    def _renew(self, line: model.Json) -> None:
        ...

    @property
    def left(self) -> float:
        ...

    @property
    def until_expiry(self) -> float:
        ...

    @property
    def is_inherited(self) -> bool:
        ...

    @property
    def reason(self) -> Optional[str]:
        ...

    def lose(self, reason: str) -> None:
        ...

    def let_expire(self) -> None:
        ...

class Lease(Expiry):

    def __init__(self, client: Any, name: str, timeout: Optional[float], value: str, app: Optional[str], waits: Waits, progress_timeout: Optional[float]=None) -> None:
        ...

    def _send_request(self) -> None:
        ...

    @property
    def is_in_use(self) -> bool:
        ...

    @contextlib.contextmanager
    def waiting(self) -> Generator[Callable[[], None], None, None]:
        ...

    def is_acquired(self) -> bool:
        ...

    def _is_restarting(self, error: MusterError) -> bool:
        ...

    def read(self) -> bool:
        ...

    def _on_line(self, line: model.Json) -> None:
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

def read_renewals(lock: 'weakref.ref[Lock]', lease: Lease, lost: threading.Event) -> None:
    ...
