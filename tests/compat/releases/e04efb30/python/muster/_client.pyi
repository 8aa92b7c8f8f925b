from __future__ import annotations
import contextlib
import json
import os
import time
from types import TracebackType
from typing import Any, Dict, Iterable, Iterator, List, Mapping, Optional, Type, TypeVar, Union
from . import _lib, _operations, _services, model
from ._calls import MAX_CONCURRENT, Connections, Inbox, Outcomes, call_one
from ._live import LiveList, follow_members, follow_service
from ._locks import Lease, Lock
from ._operations import Operation
from ._quorum import QuorumCheck
from ._retries import RETRY_DELAY
from ._shard_threads import Handler, Work, Worker
from ._waiting import LEDGER_TIMEOUT, LONG_TIMEOUT, TIMEOUT, Bell, Closing, Deadline, Waits, ask
from .errors import Broken, Closed, MusterError, VersionMismatch, WrongUse
T = TypeVar('T')
Path = Union[str, bytes, 'os.PathLike[str]']
DETACH_TIMEOUT = 1.0

class Client(Closing):

    def __init__(self, socket: Optional[Path]=None, *, wait: float=0.0) -> None:
        ...

    def close(self) -> None:
        ...

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

    @property
    def socket(self) -> str:
        ...

    def members(self, *, state: Optional[str]=None, tags: Optional[Mapping[str, str]]=None, app: Optional[str]=None, at_least: Optional[int]=None, consistent: bool=False, timeout: Optional[float]=TIMEOUT) -> model.Members:
        ...

    def live_members(self, *, timeout: Optional[float]=TIMEOUT) -> LiveList[model.Member]:
        ...

    def member(self, name: str, *, timeout: Optional[float]=TIMEOUT) -> model.Member:
        ...

    def coordinator(self, *, wait: Optional[float]=None, timeout: Optional[float]=TIMEOUT) -> model.Coordinator:
        ...

    def status(self, *, timeout: Optional[float]=TIMEOUT) -> Dict[str, Any]:
        ...

    def ring(self, *, timeout: Optional[float]=TIMEOUT) -> Dict[str, Any]:
        ...

    def evidence(self, name: str, *, timeout: Optional[float]=TIMEOUT) -> Dict[str, Any]:
        ...

    def set_tag(self, key: str, value: str, *, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    def remove_tag(self, key: str, *, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    def join(self, *seeds: str, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    def leave(self, *, timeout: Optional[float]=LONG_TIMEOUT) -> None:
        ...

    def remove(self, name: str, *, timeout: Optional[float]=LONG_TIMEOUT) -> None:
        ...

    def request(self, method: str, path: str, body: Any=None, *, content_type: Optional[str]=None, timeout: Optional[float]=TIMEOUT) -> Any:
        ...

    def watch(self, *, since: Optional[str]=None, types: 'Optional[str | Iterable[str]]'=None) -> 'Events':
        ...

    def call(self, target: str, topic: str, body: _operations.Bytes=b'', *, deadline: float=TIMEOUT, instance: Optional[int]=None, key: Optional[str]=None, redeliver: bool=False, shard_key: Optional[str]=None) -> model.Called:
        ...

    def call_all(self, target: str, topic: str, body: _operations.Bytes=b'', *, deadline: float=TIMEOUT, instance: Optional[int]=None, key: Optional[str]=None, redeliver: bool=False, shard_key: Optional[str]=None) -> Outcomes:
        ...

    def inbox(self, topic: str, *, timeout: Optional[float]=TIMEOUT, max_concurrent: int=MAX_CONCURRENT) -> Inbox:
        ...

    def write_ledger(self, name: str, body: _operations.Bytes, *, copies: int=2, instance: Optional[int]=None, attachment: Optional[int]=None, timeout: Optional[float]=LEDGER_TIMEOUT) -> model.WrittenLedger:
        ...

    def left_ledgers(self, *, timeout: Optional[float]=LEDGER_TIMEOUT) -> List[model.LeftLedger]:
        ...

    def ledger(self, member: str, name: str, *, instance: Optional[int]=None, attachment: Optional[int]=None, timeout: Optional[float]=LEDGER_TIMEOUT) -> model.Ledger:
        ...

    def drop_ledger(self, member: str, name: str, *, instance: Optional[int]=None, attachment: Optional[int]=None, timeout: Optional[float]=LEDGER_TIMEOUT) -> None:
        ...

    def lock(self, name: str, *, timeout: Optional[float]=None, value: str='', app: Optional[str]=None, progress_timeout: Optional[float]=None, priority: int=0) -> Lock:
        ...

    def locks(self, *, timeout: Optional[float]=LONG_TIMEOUT) -> List[model.LockInfo]:
        ...

    def held_lock(self, name: str, *, timeout: Optional[float]=LONG_TIMEOUT) -> model.LockInfo:
        ...

    def publish_lock(self, name: str, token: int, value: str, *, timeout: Optional[float]=LONG_TIMEOUT) -> None:
        ...

    def revoke_lock(self, name: str, token: Optional[int]=None, *, timeout: Optional[float]=LONG_TIMEOUT) -> None:
        ...

    def take_lock(self, name: str, token: Optional[int]=None, *, timeout: Optional[float]=LONG_TIMEOUT) -> None:
        ...

    def run_shards(self, group: str, *, count: int, work: Work, worker: Optional[str]=None, grace: Optional[float]=None, release_timeout: Optional[float]=None, answers: Optional[Mapping[str, Handler]]=None, progress_timeout: Optional[float]=None) -> None:
        ...

    def join_shards(self, group: str, *, count: int, work: Work, worker: Optional[str]=None, grace: Optional[float]=None, release_timeout: Optional[float]=None, answers: Optional[Mapping[str, Handler]]=None, progress_timeout: Optional[float]=None) -> Worker:
        ...

    def shard_groups(self, *, timeout: Optional[float]=LONG_TIMEOUT) -> List[model.ShardGroup]:
        ...

    def shards(self, group: str, *, timeout: Optional[float]=LONG_TIMEOUT) -> model.ShardTable:
        ...

    def shard(self, group: str, number: Optional[int]=None, *, key: Optional[str]=None, timeout: Optional[float]=LONG_TIMEOUT) -> model.ShardInfo:
        ...

    def attach(self, app: str, *, port: Optional[int]=None, service: Optional[str]=None, address: Optional[str]=None, tags: Optional[Iterable[str]]=None, meta: Optional[Mapping[str, str]]=None, check: 'Optional[str | model.Check]'=None, checks: 'Optional[Iterable[str | model.Check]]'=None, timeout: Optional[float]=TIMEOUT) -> 'App':
        ...

    def service(self, name: str, *, tag: Optional[str]=None, tags: Optional[Iterable[str]]=None, all: bool=False, key: Optional[str]=None, near: bool=False, since: Optional[str]=None, wait: Optional[float]=None, timeout: Optional[float]=TIMEOUT) -> model.Service:
        ...

    def live_service(self, name: str, *, tag: Optional[str]=None, tags: Optional[Iterable[str]]=None, all: bool=False, key: Optional[str]=None, near: bool=False, timeout: Optional[float]=LONG_TIMEOUT) -> LiveList[model.Endpoint]:
        ...

    def services(self, *, tag: Optional[str]=None, tags: Optional[Iterable[str]]=None, all: bool=False, key: Optional[str]=None, near: bool=False, since: Optional[str]=None, wait: Optional[float]=None, timeout: Optional[float]=TIMEOUT) -> model.Services:
        ...

    def drain(self, app: Optional[str]=None, *, off: bool=False, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    def _ask(self, operation: Operation[T], timeout: Optional[float]) -> T:
        ...

class Events(Closing):

    def __init__(self, client: Any, since: Optional[str], types: 'Optional[str | Iterable[str]]', waits: Optional[Waits]=None) -> None:
        ...

    def fileno(self) -> int:
        ...

    def next_now(self) -> Optional[model.Event]:
        ...

    def _fetch(self) -> None:
        ...

    @property
    def _has_event(self) -> bool:
        ...

    def _convert(self, handle: Any) -> None:
        ...

    def wait(self, timeout: Optional[float]=None) -> Optional[model.Event]:
        ...

    def _await(self, timeout: Optional[float]) -> None:
        ...

    def _fetch_until(self, deadline: Deadline) -> None:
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

    def __init__(self, client: Any, app: str, timeout: Optional[float], waits: Optional[Waits]=None, body: Optional[str]=None) -> None:
        ...

    @property
    def attachment(self) -> Optional[int]:
        ...

    def environment(self) -> Dict[str, str]:
        ...

    def check(self, *, quorum: bool=False, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    def set_health(self, health: 'str | model.Health', note: str='', *, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    def heartbeat(self, health: 'str | model.Health'='passing', note: str='', *, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    def drain(self, *, off: bool=False, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    def _attached_name(self) -> str:
        ...

    def close(self) -> None:
        ...

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

def event_from(handle: Any) -> model.Event:
    ...

def _drop(slot: Any) -> None:
    ...
