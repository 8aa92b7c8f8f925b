from __future__ import annotations
import asyncio
import contextvars
import gc
import weakref
from typing import Any, List, Set, Tuple
from ._calls import Offer
_STARTED_FOR: 'contextvars.ContextVar[Tuple[Handlers, ...]]' = contextvars.ContextVar('muster_calls', default=())

class Handlers:

    def __init__(self, call: Offer) -> None:
        ...

    def take_over(self) -> None:
        ...

    def _started(self) -> Set[asyncio.Task[Any]]:
        ...

    def _descendants(self) -> Set[asyncio.Task[Any]]:
        ...

    def _follow(self, tasks: Set[asyncio.Task[Any]]) -> None:
        ...

    def _on_done(self, task: asyncio.Task[Any]) -> None:
        ...

def _current_task() -> List[asyncio.Task[Any]]:
    ...

def _context(task: asyncio.Task[Any]) -> contextvars.Context:
    ...
