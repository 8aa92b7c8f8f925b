from __future__ import annotations
import os
import threading
import time
import weakref
from typing import Any, Optional
from . import _lib, _questions, model
from ._calls import Lines, wait
from ._waiting import PATIENCE, Closing, Deadline
from .errors import Broken, MusterError, NoAgent, Refused, WrongUse
LAST = 1 / 3
REFUSED = {'held': ('lock-held', 409), 'unsure': ('no-coordinator', 503), 'no-coordinator': ('no-coordinator', 503), 'full': ('locks-full', 429), 'earlier-release': ('earlier-release', 501), 'leaving': ('stopping', 503)}
RESTARTS = (None, 'stopping', 'not-ready')

class Lease:

    def __init__(self, client: Any, name: str, timeout: Optional[float], value: str, app: Optional[str]) -> None:
        ...

    def _ask(self) -> None:
        ...

    def has_begun(self) -> bool:
        ...

    def _restarts(self, error: MusterError) -> bool:
        ...

    def read(self) -> bool:
        ...

    def _take(self, line: model.Json) -> None:
        ...

    @property
    def left(self) -> float:
        ...

    @property
    def reason(self) -> Optional[str]:
        ...

    def lose(self, reason: str) -> None:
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

class Lost(threading.Event):

    def __init__(self, lease: Lease) -> None:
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

def follow(lock: 'weakref.ref[Lock]', lease: Lease, lost: threading.Event) -> None:
    ...
