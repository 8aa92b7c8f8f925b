from __future__ import annotations
import json
import os
import select
import threading
import time
from types import TracebackType
from typing import Any, Dict, Iterable, Iterator, Mapping, Optional, Type, TypeVar, Union
from . import _lib, _questions, model
from ._questions import Question
from .errors import Refused, VersionMismatch, WrongUse
T = TypeVar('T')
C = TypeVar('C', bound='Closing')
Path = Union[str, bytes, 'os.PathLike[str]']
PATIENCE = 10.0
LONG_PATIENCE = 65.0
REST = 0.02
LONGEST = 86400.0

class Closing:

    def close(self) -> None:
        ...

    def __enter__(self: C) -> C:
        ...

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

class Client(Closing):

    def __init__(self, socket: Optional[Path]=None, *, wait: float=0.0) -> None:
        ...

    @property
    def socket(self) -> str:
        ...

    def members(self, *, state: Optional[str]=None, tags: Optional[Mapping[str, str]]=None, app: Optional[str]=None, at_least: Optional[int]=None, consistent: bool=False, timeout: Optional[float]=PATIENCE) -> model.Members:
        ...

    def member(self, name: str, *, timeout: Optional[float]=PATIENCE) -> model.Member:
        ...

    def coordinator(self, *, wait: Optional[float]=None, timeout: Optional[float]=PATIENCE) -> model.Coordinator:
        ...

    def status(self, *, timeout: Optional[float]=PATIENCE) -> Dict[str, Any]:
        ...

    def ring(self, *, timeout: Optional[float]=PATIENCE) -> Dict[str, Any]:
        ...

    def evidence(self, name: str, *, timeout: Optional[float]=PATIENCE) -> Dict[str, Any]:
        ...

    def set_tag(self, key: str, value: str, *, timeout: Optional[float]=PATIENCE) -> None:
        ...

    def remove_tag(self, key: str, *, timeout: Optional[float]=PATIENCE) -> None:
        ...

    def join(self, *seeds: str, timeout: Optional[float]=PATIENCE) -> None:
        ...

    def leave(self, *, timeout: Optional[float]=LONG_PATIENCE) -> None:
        ...

    def remove(self, name: str, *, timeout: Optional[float]=LONG_PATIENCE) -> None:
        ...

    def request(self, method: str, path: str, body: Any=None, *, content_type: Optional[str]=None, timeout: Optional[float]=PATIENCE) -> Any:
        ...

    def watch(self, *, since: Optional[str]=None, types: 'Optional[str | Iterable[str]]'=None) -> 'Events':
        ...

    def attach(self, app: str, *, timeout: Optional[float]=PATIENCE) -> 'App':
        ...

    def _ask(self, question: Question[T], timeout: Optional[float]) -> T:
        ...

    def _await(self, call: Any, deadline: 'Deadline') -> Any:
        ...

class Deadline:

    def __init__(self, timeout: Optional[float]) -> None:
        ...

    @property
    def is_over(self) -> bool:
        ...

    def check(self, socket: str) -> None:
        ...

    def wait(self, *descriptors: int) -> None:
        ...

class Bell:

    def __init__(self) -> None:
        ...

    def ring(self) -> None:
        ...

    def __del__(self) -> None:
        ...

class Events(Closing):

    def __init__(self, client: Any, since: Optional[str], types: 'Optional[str | Iterable[str]]') -> None:
        ...

    def fileno(self) -> int:
        ...

    def next_now(self) -> Optional[model.Event]:
        ...

    def _take(self, handle: Any) -> Optional[model.Event]:
        ...

    def wait(self, timeout: Optional[float]=None) -> Optional[model.Event]:
        ...

    @property
    def cursor(self) -> Optional[str]:
        ...

    @property
    def is_connected(self) -> bool:
        ...

    def hold(self) -> Any:
        ...

    def close(self) -> None:
        ...

    def __iter__(self) -> Iterator[model.Event]:
        ...

    def __next__(self) -> model.Event:
        ...

class App(Closing):

    def __init__(self, client: Any, app: str, timeout: Optional[float]) -> None:
        ...

    def check(self) -> None:
        ...

    def close(self) -> None:
        ...

def event_from(handle: Any) -> model.Event:
    ...

def _drop(slot: Any) -> None:
    ...
