from __future__ import annotations
import asyncio
import contextlib
import weakref
from functools import partial
from types import TracebackType
from typing import Any, AsyncContextManager, AsyncGenerator, AsyncIterator, Callable, Coroutine, Dict, Generator, Iterable, List, Literal, Mapping, Optional, Tuple, Type, TypeVar, overload
from . import _lib, _operations, _services, model
from ._calls import MAX_CONCURRENT, Calling, Connections, Lines, Offers, answer_of, unreported
from ._client import App as BlockingApp
from ._client import Events as BlockingEvents
from ._client import Path
from ._handlers import Handlers
from ._live import BaseList, Reader, Source, follow_members, follow_service
from ._locks import REPORT_TIMEOUT, Held, Lease
from ._operations import Operation
from ._quorum import QuorumCheck
from ._retries import RETRY_DELAY, ignoring_transient
from ._shard_tasks import Handler, Work
from ._shard_tasks import Shard as Shard
from ._shard_tasks import Worker as Worker
from ._tasks import Call as Call
from ._tasks import Lost as Lost
from ._tasks import ask, in_thread, more, readable, wake
from ._waiting import LEDGER_TIMEOUT, LONG_TIMEOUT, TIMEOUT, Deadline, Waits
from .errors import Broken, Closed, MusterError, Silent, WrongUse
T = TypeVar('T')
AT_ONCE = 64

class Client:

    def __init__(self, socket: Optional[Path]=None) -> None:
        ...

    def close(self) -> None:
        ...

    @property
    def socket(self) -> str:
        ...

    async def members(self, *, state: Optional[str]=None, tags: Optional[Mapping[str, str]]=None, app: Optional[str]=None, at_least: Optional[int]=None, consistent: bool=False, timeout: Optional[float]=TIMEOUT) -> model.Members:
        ...

    def live_members(self, *, timeout: Optional[float]=TIMEOUT) -> AsyncContextManager[LiveList[model.Member]]:
        ...

    async def member(self, name: str, *, timeout: Optional[float]=TIMEOUT) -> model.Member:
        ...

    async def coordinator(self, *, wait: Optional[float]=None, timeout: Optional[float]=TIMEOUT) -> model.Coordinator:
        ...

    async def status(self, *, timeout: Optional[float]=TIMEOUT) -> Dict[str, Any]:
        ...

    async def ring(self, *, timeout: Optional[float]=TIMEOUT) -> Dict[str, Any]:
        ...

    async def evidence(self, name: str, *, timeout: Optional[float]=TIMEOUT) -> Dict[str, Any]:
        ...

    async def set_tag(self, key: str, value: str, *, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    async def remove_tag(self, key: str, *, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    async def join(self, *seeds: str, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    async def leave(self, *, timeout: Optional[float]=LONG_TIMEOUT) -> None:
        ...

    async def remove(self, name: str, *, timeout: Optional[float]=LONG_TIMEOUT) -> None:
        ...

    async def write_ledger(self, name: str, body: _operations.Bytes, *, copies: int=2, instance: Optional[int]=None, attachment: Optional[int]=None, timeout: Optional[float]=LEDGER_TIMEOUT) -> model.WrittenLedger:
        ...

    async def left_ledgers(self, *, timeout: Optional[float]=LEDGER_TIMEOUT) -> List[model.LeftLedger]:
        ...

    async def ledger(self, member: str, name: str, *, instance: Optional[int]=None, attachment: Optional[int]=None, timeout: Optional[float]=LEDGER_TIMEOUT) -> model.Ledger:
        ...

    async def drop_ledger(self, member: str, name: str, *, instance: Optional[int]=None, attachment: Optional[int]=None, timeout: Optional[float]=LEDGER_TIMEOUT) -> None:
        ...

    @contextlib.asynccontextmanager
    async def lock(self, name: str, *, timeout: Optional[float]=None, value: str='', app: Optional[str]=None, progress_timeout: Optional[float]=None, priority: int=0) -> AsyncGenerator['Lock', None]:
        ...

    async def locks(self, *, timeout: Optional[float]=LONG_TIMEOUT) -> List[model.LockInfo]:
        ...

    async def held_lock(self, name: str, *, timeout: Optional[float]=LONG_TIMEOUT) -> model.LockInfo:
        ...

    async def publish_lock(self, name: str, token: int, value: str, *, timeout: Optional[float]=LONG_TIMEOUT) -> None:
        ...

    async def revoke_lock(self, name: str, token: Optional[int]=None, *, timeout: Optional[float]=LONG_TIMEOUT) -> None:
        ...

    async def take_lock(self, name: str, token: Optional[int]=None, *, timeout: Optional[float]=LONG_TIMEOUT) -> None:
        ...

    async def run_shards(self, group: str, *, count: int, work: Work, worker: Optional[str]=None, grace: Optional[float]=None, release_timeout: Optional[float]=None, answers: Optional[Mapping[str, Handler]]=None, progress_timeout: Optional[float]=None) -> None:
        ...

    def join_shards(self, group: str, *, count: int, work: Work, worker: Optional[str]=None, grace: Optional[float]=None, release_timeout: Optional[float]=None, answers: Optional[Mapping[str, Handler]]=None, progress_timeout: Optional[float]=None) -> Worker:
        ...

    async def shard_groups(self, *, timeout: Optional[float]=LONG_TIMEOUT) -> List[model.ShardGroup]:
        ...

    async def shards(self, group: str, *, timeout: Optional[float]=LONG_TIMEOUT) -> model.ShardTable:
        ...

    async def shard(self, group: str, number: Optional[int]=None, *, key: Optional[str]=None, timeout: Optional[float]=LONG_TIMEOUT) -> model.ShardInfo:
        ...

    async def attach(self, app: str, *, port: Optional[int]=None, service: Optional[str]=None, address: Optional[str]=None, tags: Optional[Iterable[str]]=None, meta: Optional[Mapping[str, str]]=None, check: 'Optional[str | model.Check]'=None, checks: 'Optional[Iterable[str | model.Check]]'=None, timeout: Optional[float]=TIMEOUT) -> App:
        ...

    async def service(self, name: str, *, tag: Optional[str]=None, tags: Optional[Iterable[str]]=None, all: bool=False, key: Optional[str]=None, near: bool=False, since: Optional[str]=None, wait: Optional[float]=None, timeout: Optional[float]=TIMEOUT) -> model.Service:
        ...

    def live_service(self, name: str, *, tag: Optional[str]=None, tags: Optional[Iterable[str]]=None, all: bool=False, key: Optional[str]=None, near: bool=False, timeout: Optional[float]=LONG_TIMEOUT) -> AsyncContextManager[LiveList[model.Endpoint]]:
        ...

    async def services(self, *, tag: Optional[str]=None, tags: Optional[Iterable[str]]=None, all: bool=False, key: Optional[str]=None, near: bool=False, since: Optional[str]=None, wait: Optional[float]=None, timeout: Optional[float]=TIMEOUT) -> model.Services:
        ...

    async def drain(self, app: Optional[str]=None, *, off: bool=False, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    async def request(self, method: str, path: str, body: Any=None, *, content_type: Optional[str]=None, timeout: Optional[float]=TIMEOUT) -> Any:
        ...

    async def call(self, target: str, topic: str, body: _operations.Bytes=b'', *, deadline: float=TIMEOUT, instance: Optional[int]=None, key: Optional[str]=None, redeliver: bool=False, shard_key: Optional[str]=None) -> model.Called:
        ...

    def call_all(self, target: str, topic: str, body: _operations.Bytes=b'', *, deadline: float=TIMEOUT, instance: Optional[int]=None, key: Optional[str]=None, redeliver: bool=False, shard_key: Optional[str]=None) -> 'Outcomes':
        ...

    def inbox(self, topic: str, *, max_concurrent: int=MAX_CONCURRENT) -> 'Inbox':
        ...

    def watch(self, *, since: Optional[str]=None, types: 'Optional[str | Iterable[str]]'=None) -> 'Events':
        ...

    async def __aenter__(self) -> 'Client':
        ...

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

    @contextlib.asynccontextmanager
    async def _follow(self, start: Callable[[], Source[T]], timeout: Optional[float]) -> AsyncGenerator[LiveList[T], None]:
        ...

    async def _ask(self, operation: Operation[T], timeout: Optional[float]) -> T:
        ...

class App(BlockingApp):

    @overload
    def check(self, *, quorum: Literal[False]=False) -> None:
        ...

    @overload
    def check(self, *, quorum: Literal[True], timeout: Optional[float]=TIMEOUT) -> Coroutine[Any, Any, None]:
        ...

    def check(self, *, quorum: bool=False, timeout: Optional[float]=TIMEOUT) -> Optional[Coroutine[Any, Any, None]]:
        ...

    async def _check_quorum(self, timeout: Optional[float]) -> None:
        ...

    async def set_health(self, health: 'str | model.Health', note: str='', *, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    async def heartbeat(self, health: 'str | model.Health'='passing', note: str='', *, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    async def drain(self, *, off: bool=False, timeout: Optional[float]=TIMEOUT) -> None:
        ...

    async def __aenter__(self) -> 'App':
        ...

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

class Lock(Held):

    def __init__(self, name: str, lease: Lease) -> None:
        ...

    async def read_ledger(self, *, timeout: Optional[float]=LEDGER_TIMEOUT) -> bytes:
        ...

    async def write_ledger(self, body: _operations.Bytes, *, copies: int=2, timeout: Optional[float]=LEDGER_TIMEOUT) -> None:
        ...

    async def delete_ledger(self, *, timeout: Optional[float]=LEDGER_TIMEOUT) -> None:
        ...

    async def _ask(self, operation: Operation[T], timeout: Optional[float]) -> T:
        ...

async def _signal_loss(lease: Lease, lost: asyncio.Event) -> None:
    ...

async def _changed(lease: Lease) -> None:
    ...

class LiveList(BaseList[T]):
    _watchers = 0

    async def wait(self, timeout: Optional[float]=None) -> bool:
        ...

    async def _wait(self, reader: Reader, deadline: Deadline) -> bool:
        ...

    @contextlib.contextmanager
    def _watching(self, loop: asyncio.AbstractEventLoop) -> Generator[None, None, None]:
        ...

    async def updates(self) -> AsyncIterator[Tuple[T, ...]]:
        ...

class Events:

    def __init__(self, events: BlockingEvents, waits: Optional[Waits]=None) -> None:
        ...

    async def next(self) -> model.Event:
        ...

    async def _next(self) -> model.Event:
        ...

    @property
    def cursor(self) -> Optional[str]:
        ...

    @property
    def is_connected(self) -> bool:
        ...

    def close(self) -> None:
        ...

    def __aiter__(self) -> AsyncIterator[model.Event]:
        ...

    async def __anext__(self) -> model.Event:
        ...

    async def __aenter__(self) -> 'Events':
        ...

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

class Waking:

    def __init__(self, what: str, held: Any) -> None:
        ...

    def close(self) -> None:
        ...

    @contextlib.contextmanager
    def _exclusive(self) -> Generator[None, None, None]:
        ...

    async def _wait(self, lines: Lines, deadline: Deadline) -> None:
        ...

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

class Outcomes(Waking):

    def __init__(self, calling: Calling, waits: Optional[Waits]=None) -> None:
        ...

    def close(self) -> None:
        ...

    async def next(self) -> Optional[model.Called]:
        ...

    def __aiter__(self) -> AsyncIterator[model.Called]:
        ...

    async def __anext__(self) -> model.Called:
        ...

    async def __aenter__(self) -> 'Outcomes':
        ...

class Inbox(Waking):

    def __init__(self, offers: 'Offers[Call]', waits: Optional[Waits]=None) -> None:
        ...

    def close(self) -> None:
        ...

    def __del__(self) -> None:
        ...

    def _hand_over(self) -> None:
        ...

    async def next(self) -> Call:
        ...

    def __aiter__(self) -> AsyncIterator[Call]:
        ...

    async def __anext__(self) -> Call:
        ...

    async def __aenter__(self) -> 'Inbox':
        ...
