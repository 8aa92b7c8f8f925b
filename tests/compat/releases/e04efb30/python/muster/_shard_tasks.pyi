from __future__ import annotations
import asyncio
import contextlib
from types import TracebackType
from typing import Any, Awaitable, Callable, Coroutine, Mapping, Optional, Set, Type
from . import _lib, _operations
from ._membership import Ownership
from ._shards import BaseWorker, OwnedShard, Slot
from ._tasks import Call, Lost, any_readable
from .errors import MusterError, UsageError, WrongUse

class Shard(OwnedShard):
    stop: asyncio.Event
Work = Callable[[Shard], Awaitable[object]]
Handler = Callable[[Shard, Call], Awaitable[Optional[_operations.Bytes]]]

class Worker(BaseWorker[Shard, Call]):

    def __init__(self, client: Any, group: str, path: str, work: Work, answers: Mapping[str, Handler], check: Callable[[], None], release_timeout: Optional[float]=None, progress_timeout: Optional[float]=None) -> None:
        ...

    async def __aenter__(self) -> 'Worker':
        ...

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

    async def wait(self) -> None:
        ...

    async def close(self) -> None:
        ...

    async def _run(self, accepted: 'asyncio.Future[None]') -> None:
        ...

    def _cancel_work(self) -> None:
        ...

    def _new_shard(self, number: int, token: int, ownership: Ownership) -> Shard:
        ...

    def _start_work(self, slot: Slot[Shard]) -> None:
        ...

    def _start_handler(self, slot: Slot[Shard], call: Call) -> None:
        ...

    def _spawn(self, slot: Slot[Shard], is_work: bool, code: Coroutine[Any, Any, None]) -> None:
        ...

    async def _run_work(self, shard: Shard) -> None:
        ...

    async def _answer(self, shard: Shard, call: Call) -> None:
        ...
