from __future__ import annotations
import logging
import os
import time
import zlib
from collections import deque
from typing import Any, Callable, Dict, Generic, List, Mapping, Optional, Tuple, Type, TypeVar
from . import _operations, model
from ._calls import MAX_CONCURRENT, Offer, Offers
from ._locks import RESTART_PROBLEMS, progress_milliseconds
from ._shard_session import Ownership, Session, log, tokens_of
from ._waiting import RETRY_DELAY, Bell, Deadline
from .errors import Broken, MusterError, NoAgent, Refused, UsageError, WrongUse
ShardT = TypeVar('ShardT', bound='OwnedShard')
CallT = TypeVar('CallT', bound=Offer)
FIRST_DELAY = 0.1
MAX_WORK_DELAY = 10.0
MAX_JOIN_DELAY = 2.0
STABLE_AFTER = 10.0
LEAVE_TIMEOUT = 2.0
RELEASE_TIMEOUT = 30.0
START_BUDGET = 0.02
TRANSIENT_PROBLEMS = (*RESTART_PROBLEMS, 'no-coordinator', 'stale-token', 'too-many-connections', 'waits-for-app')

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

class Backoff:

    def __init__(self, limit: float) -> None:
        ...

    def fail(self, started: float) -> float:
        ...

class Slot(Generic[ShardT]):

    def __init__(self, shard: ShardT) -> None:
        ...

class BaseWorker(Generic[ShardT, CallT]):

    def __init__(self, client: Any, group: str, path: str, answers: Mapping[str, Callable[[ShardT, CallT], Any]], call_type: Type[CallT], release_timeout: Optional[float], progress_timeout: Optional[float]) -> None:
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

    def _advance(self, session: Session) -> None:
        ...

    def _on_line(self, session: Session, line: model.Json) -> None:
        ...

    def _on_error(self, session: Session, error: Exception) -> None:
        ...

    def _on_lost(self, session: Session) -> None:
        ...

    def _abandon(self) -> None:
        ...

    def _has_left(self, session: Session) -> bool:
        ...

    def _stop_all(self, session: Session) -> None:
        ...

    def _stop(self, session: Session, slot: Slot[ShardT]) -> None:
        ...

    def _release_if_idle(self, session: Session, slot: Slot[ShardT]) -> None:
        ...

    def _collect(self, session: Session) -> None:
        ...

    def _on_work_ended(self, slot: Slot[ShardT], error: Optional[BaseException]) -> None:
        ...

    def _delay(self, number: int) -> float:
        ...

    def _start_due(self, session: Session) -> None:
        ...

    def _receive_calls(self, session: Session) -> None:
        ...

    def _drain(self, inbox: Offers[CallT]) -> bool:
        ...

    def _awaited(self) -> Tuple[List[int], Deadline]:
        ...

def failure_answer(error: BaseException) -> bytes:
    ...
