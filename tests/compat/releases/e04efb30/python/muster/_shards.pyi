from __future__ import annotations
import logging
import os
import zlib
from collections import deque
from typing import Any, Callable, Dict, Generic, List, Mapping, Optional, Tuple, Type, TypeVar
from . import _operations, model
from ._calls import MAX_CONCURRENT, Offer, Offers
from ._locks import progress_milliseconds
from ._membership import Change, Membership, Ownership
from ._operations import failure_answer
from ._retries import RETRY_DELAY
from ._waiting import Bell, Deadline
from .errors import MusterError, Refused, UsageError, WrongUse
log = logging.getLogger('muster.shards')
ShardT = TypeVar('ShardT', bound='OwnedShard')
CallT = TypeVar('CallT', bound=Offer)
LEAVE_TIMEOUT = 2.0
START_BUDGET = 0.02

def shard_of(key: _operations.Bytes, count: int) -> int:
    ...

class OwnedShard:
    stop: Any

    def __init__(self, group: str, number: int, token: int, ownership: Optional[Ownership]=None) -> None:
        ...

    def progress(self) -> None:
        ...

    def __repr__(self) -> str:
        ...

class Slot(Generic[ShardT]):

    def __init__(self, shard: ShardT, ownership: Ownership) -> None:
        ...

class BaseWorker(Generic[ShardT, CallT]):

    def __init__(self, client: Any, group: str, path: str, answers: Mapping[str, Callable[[ShardT, CallT], Any]], call_type: Type[CallT], progress_timeout: Optional[float]) -> None:
        ...

    @property
    def name(self) -> Optional[str]:
        ...

    @property
    def shards(self) -> List[ShardT]:
        ...

    def leave(self) -> None:
        ...

    def _new_shard(self, number: int, token: int, ownership: Ownership) -> ShardT:
        ...

    def _start_work(self, slot: Slot[ShardT]) -> None:
        ...

    def _start_handler(self, slot: Slot[ShardT], call: CallT) -> None:
        ...

    def _report(self, slot: Slot[ShardT], is_work: bool, error: Optional[BaseException]) -> None:
        ...

    @property
    def _is_inherited(self) -> bool:
        ...

    def _check_process(self) -> None:
        ...

    def _raise_error(self) -> None:
        ...

    def _step(self) -> None:
        ...

    def _advance(self, membership: Membership) -> bool:
        ...

    def _on_change(self, change: Change) -> None:
        ...

    def _on_notice(self, notice: 'model.Json | str') -> None:
        ...

    def _fail(self, error: Exception) -> None:
        ...

    def _abandon(self) -> None:
        ...

    def _cancel_work(self) -> None:
        ...

    def _release(self, slot: Slot[ShardT]) -> None:
        ...

    def _collect(self) -> None:
        ...

    def _on_work_ended(self, slot: Slot[ShardT], error: Optional[BaseException]) -> None:
        ...

    def _receive_calls(self, session: Optional[str]) -> None:
        ...

    def _drain(self, inbox: Offers[CallT]) -> bool:
        ...

    def _awaited(self) -> Tuple[List[int], Deadline]:
        ...
