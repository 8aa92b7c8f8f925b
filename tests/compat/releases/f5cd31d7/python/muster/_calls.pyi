from __future__ import annotations
import contextlib
import os
import socket
import threading
from typing import Any, Generator, Generic, Iterator, List, Optional, Type, TypeVar
from . import _lib, _questions, model
from ._waiting import GRACE, PATIENCE, REST, Bell, Closing, Deadline, ask
from .errors import Broken, MusterError, NoAgent, Refused, Silent, WrongUse
O = TypeVar('O', bound='Offer')

class Lines:

    def __init__(self, client: Any, path: str, body: bytes=b'') -> None:
        ...

    @property
    def socket(self) -> str:
        ...

    @property
    def descriptor(self) -> Optional[int]:
        ...

    @property
    def is_agreed(self) -> bool:
        ...

    def send(self) -> bool:
        ...

    def next_now(self) -> Optional[model.Json]:
        ...

    def end(self) -> None:
        ...

def wait(lines: Lines, deadline: Deadline, *others: int) -> None:
    ...

class Calling:

    def __init__(self, client: Any, call: _questions.Call) -> None:
        ...

    def next_now(self) -> Optional[model.Called]:
        ...

    def check(self) -> None:
        ...

def answer_of(call: _questions.Call, called: Optional[model.Called]) -> model.Called:
    ...

def unheard(call: _questions.Call, error: MusterError) -> MusterError:
    ...

class Offer:

    def __init__(self, client: Any, socket: str, line: model.Json) -> None:
        ...

    def __repr__(self) -> str:
        ...

    @contextlib.contextmanager
    def told(self) -> Generator[None, None, None]:
        ...

def offer_of(line: model.Json) -> 'tuple[int, str, str, bytes]':
    ...

class Offers(Generic[O]):

    def __init__(self, client: Any, topic: str, kind: Type[O]) -> None:
        ...

    def open_now(self) -> bool:
        ...

    def next_now(self) -> Optional[O]:
        ...

    def _take(self) -> Optional[O]:
        ...

class Waking(Closing):

    def __init__(self, what: str, held: Any) -> None:
        ...

    def close(self) -> None:
        ...

    def _wait(self, lines: Lines, deadline: Deadline) -> None:
        ...

class Outcomes(Waking):

    def __init__(self, client: Any, call: _questions.Call) -> None:
        ...

    def __iter__(self) -> Iterator[model.Called]:
        ...

    def __next__(self) -> model.Called:
        ...

def call_one(client: Any, asked: _questions.Call) -> model.Called:
    ...

class Call(Offer):

    def begin(self) -> bool:
        ...

    def answer(self, body: _questions.Bytes=b'', status: int=0) -> bool:
        ...

class Inbox(Waking):

    def __init__(self, client: Any, topic: str, timeout: Optional[float]) -> None:
        ...

    def wait(self, timeout: Optional[float]=None) -> Optional[Call]:
        ...

    def _next(self, deadline: Deadline) -> Optional[Call]:
        ...

    def __iter__(self) -> Iterator[Call]:
        ...

    def __next__(self) -> Call:
        ...
