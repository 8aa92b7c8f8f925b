from __future__ import annotations
import asyncio
import contextlib
import threading
from typing import Any, Callable, Literal, Optional, Sequence, TypeVar
from . import _lib, _operations
from ._calls import Lines, Offer
from ._locks import Losable
from ._operations import Operation
from ._retries import Retry
from ._waiting import TIMEOUT, Deadline, uninterrupted
from .errors import Refused
T = TypeVar('T')

async def ask(client: Any, operation: Operation[T], timeout: Optional[float], check: Callable[[], None]=uninterrupted) -> T:
    ...

async def _await(socket: str, call: Any, deadline: Deadline, last: Optional[Refused], check: Callable[[], None]) -> Any:
    ...

def wake(waiting: 'Optional[asyncio.Future[None]]') -> None:
    ...

def _finish(waiting: 'asyncio.Future[None]') -> None:
    ...

async def readable(descriptor: int, ready: 'asyncio.Future[None]', timeout: Optional[float]=None) -> None:
    ...

async def any_readable(descriptors: Sequence[int], ready: 'asyncio.Future[None]', timeout: Optional[float]) -> None:
    ...

async def more(lines: Lines, deadline: Deadline, ready: 'asyncio.Future[None]') -> None:
    ...

async def in_thread(call: Callable[[], T]) -> T:
    ...

class Lost(asyncio.Event):

    def __init__(self, lease: Losable) -> None:
        ...

    def is_set(self) -> bool:
        ...

    async def wait(self) -> Literal[True]:
        ...

class Call(Offer):

    async def begin(self) -> bool:
        ...

    async def answer(self, body: _operations.Bytes=b'', status: int=0) -> bool:
        ...

    async def _answer_on_inbox(self, body: _operations.Bytes, status: int) -> bool:
        ...
