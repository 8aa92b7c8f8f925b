from __future__ import annotations
import asyncio
import contextlib
import threading
from typing import Any, Callable, Optional, TypeVar
from . import _lib
from ._calls import Lines
from ._questions import Question
from ._waiting import REST, Deadline
from .errors import Refused
T = TypeVar('T')

async def ask(client: Any, question: Question[T], timeout: Optional[float]) -> T:
    ...

async def _await(socket: str, call: Any, deadline: Deadline, last: Optional[Refused]) -> Any:
    ...

async def readable(descriptor: int, ready: 'asyncio.Future[None]', timeout: Optional[float]=None) -> None:
    ...

async def more(lines: Lines, deadline: Deadline, ready: 'asyncio.Future[None]') -> None:
    ...

async def in_thread(call: Callable[[], T]) -> T:
    ...
