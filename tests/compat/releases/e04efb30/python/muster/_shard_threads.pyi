from __future__ import annotations
import contextlib
import inspect
import threading
from typing import Any, Callable, Mapping, Optional
from . import _lib, _operations
from ._calls import Call
from ._locks import Lost
from ._membership import Ownership
from ._shards import BaseWorker, OwnedShard, Slot
from ._waiting import Closing, Deadline
from .errors import MusterError, UsageError, WrongUse

class Shard(OwnedShard):
    stop: threading.Event
Work = Callable[[Shard], object]
Handler = Callable[[Shard, Call], Optional[_operations.Bytes]]

class Worker(BaseWorker[Shard, Call], Closing):

    def __init__(self, client: Any, group: str, path: str, work: Work, answers: Mapping[str, Handler], check: Callable[[], None], release_timeout: Optional[float]=None, progress_timeout: Optional[float]=None) -> None:
        ...

    def wait(self, timeout: Optional[float]=None) -> bool:
        ...

    def close(self) -> None:
        ...

    def _run(self) -> None:
        ...

    def _new_shard(self, number: int, token: int, ownership: Ownership) -> Shard:
        ...

    def _start_work(self, slot: Slot[Shard]) -> None:
        ...

    def _start_handler(self, slot: Slot[Shard], call: Call) -> None:
        ...

    def _spawn(self, slot: Slot[Shard], is_work: bool, function: Callable[[], object]) -> None:
        ...

    def _answer(self, shard: Shard, call: Call) -> None:
        ...
