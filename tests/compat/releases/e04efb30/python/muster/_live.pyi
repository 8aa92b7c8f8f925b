from __future__ import annotations
import contextlib
import json
import threading
import weakref
from dataclasses import dataclass
from typing import Any, Callable, Generator, Generic, Iterator, Optional, Tuple, TypeVar
from . import _lib, _operations, _services, model
from ._waiting import Bell, Closing, Deadline, Waits
from .errors import Closed
T = TypeVar('T')

class Source(Generic[T]):

    def __init__(self, client: Any, kind: str, snapshot: str, parse: Callable[[model.Json], T], *query: Any) -> None:
        ...

    def _function(self, name: str) -> Any:
        ...

    def current(self) -> Tuple[T, ...]:
        ...

    def take_change(self) -> bool:
        ...

    def is_fresh(self) -> bool:
        ...

    def check(self) -> None:
        ...

    def cancel(self) -> None:
        ...

def follow_members(client: Any) -> Source[model.Member]:
    ...

def follow_service(client: Any, name: str, query: _services.Query) -> Source[model.Endpoint]:
    ...

@dataclass
class Reader:
    changes: int

class BaseList(Generic[T]):

    def __init__(self, source: Source[T], waits: Waits) -> None:
        ...

    @property
    def current(self) -> Tuple[T, ...]:
        ...

    @property
    def is_stale(self) -> bool:
        ...

    def close(self) -> None:
        ...

    def _reader(self, owner: object) -> Reader:
        ...

    def _has_changed(self, reader: Reader) -> bool:
        ...

    @contextlib.contextmanager
    def _waiting(self, wake: Callable[[], None]) -> Generator[None, None, None]:
        ...

class LiveList(BaseList[T], Closing):

    def __init__(self, source: Source[T], waits: Waits, timeout: Optional[float]) -> None:
        ...

    def wait(self, timeout: Optional[float]=None) -> bool:
        ...

    def _wait(self, reader: Reader, deadline: Deadline) -> bool:
        ...

    def updates(self) -> Iterator[Tuple[T, ...]]:
        ...
