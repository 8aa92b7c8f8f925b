from __future__ import annotations
import contextlib
import copy
import json
import os
import threading
import time
import weakref
from typing import Any, Callable, Generator, Generic, Iterator, List, Optional, Set, Type, TypeVar
from . import _lib, _operations, model
from ._retries import BUSY_PROBLEMS, RETRY_DELAY, Retry, ignoring_transient, is_transient
from ._waiting import GRACE, TIMEOUT, Bell, Closing, Deadline, Waits, ask
from .errors import Broken, Closed, Denied, MusterError, NoAgent, NoHolder, Refused, Silent, UsageError, WrongUse
OfferT = TypeVar('OfferT', bound='Offer')
MAX_CONCURRENT = 64
_ANSWER_BYTES = 64 * 1024

class Lines:

    def __init__(self, client: Any, path: str, body: bytes=b'') -> None:
        ...

    @property
    def descriptor(self) -> Optional[int]:
        ...

    @property
    def is_sent(self) -> bool:
        ...

    @property
    def is_agreed(self) -> bool:
        ...

    def send(self) -> bool:
        ...

    def next_now(self) -> Optional[model.Json]:
        ...

    def send_answer(self, number: int, status: int, body: bytes) -> None:
        ...

    def connection(self) -> 'weakref.ref[Any]':
        ...

    def move_to(self, connections: List[Any]) -> None:
        ...

    def end(self) -> None:
        ...

def _parse(line: Any) -> Any:
    ...

def wait(lines: Lines, deadline: Deadline, *others: int) -> None:
    ...

class Calling:

    def __init__(self, client: Any, call: _operations.Call) -> None:
        ...

    def next_now(self) -> Optional[model.Called]:
        ...

    def cancel(self) -> None:
        ...

    def check(self) -> None:
        ...

class Connections:

    def __init__(self, client: Any) -> None:
        ...

    def start(self, call: _operations.Call) -> Calling:
        ...

    def start_awaited(self, call: _operations.Call) -> Calling:
        ...

def answer_of(call: _operations.Call, called: Optional[model.Called]) -> model.Called:
    ...

def unreported(call: _operations.Call, error: MusterError) -> MusterError:
    ...

class Claim:

    def __init__(self) -> None:
        ...

    @property
    def is_open(self) -> bool:
        ...

    @property
    def is_held(self) -> bool:
        ...

    def hold(self) -> None:
        ...

    def defer(self) -> None:
        ...

    def release(self) -> None:
        ...

class Offer:

    def __init__(self, client: Any, socket: str, line: model.Json) -> None:
        ...

    def __repr__(self) -> str:
        ...

    def defer(self: OfferT) -> OfferT:
        ...

    def abandon(self) -> None:
        ...

    def _finish(self) -> None:
        ...

    def _send_answer(self, body: _operations.Bytes, status: int) -> Optional[Lines]:
        ...

    def _take_receipt(self, lines: Lines) -> Optional[bool]:
        ...

    @contextlib.contextmanager
    def told(self) -> Generator[None, None, None]:
        ...

def _boot_time() -> float:
    ...

def offer_of(line: model.Json) -> 'tuple[int, str, str, bytes]':
    ...

class Offers(Generic[OfferT]):

    def __init__(self, client: Any, topic: str, kind: Type[OfferT], max_concurrent: int, session: Optional[str]=None) -> None:
        ...

    @property
    def has_call_in_progress(self) -> bool:
        ...

    def open_now(self) -> bool:
        ...

    def next_now(self) -> Optional[OfferT]:
        ...

    def _request(self) -> Lines:
        ...

    def _take(self) -> Optional[OfferT]:
        ...

class Waking(Closing):

    def __init__(self, what: str, held: Any) -> None:
        ...

    def close(self) -> None:
        ...

    def _wait(self, lines: Lines, deadline: Deadline) -> None:
        ...

class Outcomes(Waking):

    def __init__(self, client: Any, call: _operations.Call, waits: Optional[Waits]=None) -> None:
        ...

    def close(self) -> None:
        ...

    def __iter__(self) -> Iterator[model.Called]:
        ...

    def __next__(self) -> model.Called:
        ...

def call_one(connections: Connections, asked: _operations.Call, waits: Waits) -> model.Called:
    ...

def _first_outcome(calling: Calling, check: Callable[[], None]) -> Optional[model.Called]:
    ...

class Call(Offer):

    def begin(self) -> bool:
        ...

    def answer(self, body: _operations.Bytes=b'', status: int=0) -> bool:
        ...

    def _answer_on_inbox(self, body: _operations.Bytes, status: int) -> bool:
        ...

class Inbox(Waking):

    def __init__(self, client: Any, topic: str, timeout: Optional[float], max_concurrent: int=MAX_CONCURRENT, waits: Optional[Waits]=None) -> None:
        ...

    def wait(self, timeout: Optional[float]=None) -> Optional[Call]:
        ...

    def _next(self, deadline: Deadline) -> Optional[Call]:
        ...

    def __iter__(self) -> Iterator[Call]:
        ...

    def __next__(self) -> Call:
        ...
