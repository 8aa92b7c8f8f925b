from __future__ import annotations
import json
import math
import time
from dataclasses import dataclass
from typing import Any, Callable, Dict, Generic, Iterable, List, Mapping, Optional, Tuple, TypeVar, Union
from urllib.parse import quote, urlencode
from . import _lib, errors, model
from ._retries import BUSY_PROBLEMS, Retry
T = TypeVar('T')
Bytes = Union[str, bytes, bytearray, memoryview]
AGENT_WAITS = 300.0

@dataclass(frozen=True)
class Waiting:
    end: float
    timeout_problem: str

    @property
    def left(self) -> float:
        ...

    @property
    def parameter(self) -> str:
        ...

@dataclass(frozen=True)
class Operation(Generic[T]):
    method: str
    path: str
    read: Callable[[Any], T]
    body: Union[str, bytes, None] = None
    content_type: Optional[str] = None
    is_known: bool = True
    waiting: Optional[Waiting] = None
    is_raw: bool = False

    def answer(self, socket: str, response: Any) -> T:
        ...

    def begin(self, client: Any, retry: Retry) -> Any:
        ...

    def refused(self, socket: str, refused: errors.Refused) -> Optional[errors.MusterError]:
        ...

def read(socket: str, reading: Callable[[Any], T], document: Any) -> T:
    ...

def silent(socket: str, timeout: Optional[float]) -> errors.Silent:
    ...

def unsupported(socket: str, path: str) -> errors.VersionMismatch:
    ...

def _other_version(socket: str, reason: str) -> errors.VersionMismatch:
    ...

def _ignore_body(_: Any) -> None:
    ...

def _document(raw: Any) -> Dict[str, Any]:
    ...

def status() -> Operation[Dict[str, Any]]:
    ...

def ring() -> Operation[Dict[str, Any]]:
    ...

def members(state: Optional[str], tags: Optional[Mapping[str, str]], app: Optional[str], at_least: Optional[int], consistent: bool, timeout: Optional[float]) -> Operation[model.Members]:
    ...

def member(name: str) -> Operation[model.Member]:
    ...

def evidence(name: str) -> Operation[Dict[str, Any]]:
    ...

def coordinator(wait: Optional[float]) -> Operation[model.Coordinator]:
    ...

def set_tag(key: str, value: str) -> Operation[None]:
    ...

def remove_tag(key: str) -> Operation[None]:
    ...

def detach(app: str, number: int) -> Operation[None]:
    ...

def drain(app: Optional[str], off: bool) -> Operation[None]:
    ...

def set_health(app: str, health: 'str | model.Health', note: str, route: str='health') -> Operation[None]:
    ...

def check_quorum(app: str) -> Operation[None]:
    ...

def check_readiness() -> Operation[None]:
    ...

def write_ledger(name: str, body: Bytes, copies: int, instance: Optional[int], number: Optional[int]) -> Operation[model.WrittenLedger]:
    ...

def left_ledgers() -> Operation[List[model.LeftLedger]]:
    ...

def ledger(member: str, name: str, instance: Optional[int], number: Optional[int]) -> Operation[model.Ledger]:
    ...

def drop_ledger(member: str, name: str, instance: Optional[int], number: Optional[int]) -> Operation[None]:
    ...

def _ledger(member: str, name: str, instance: Optional[int], number: Optional[int]) -> str:
    ...

def _owner_query(instance: Optional[int], number: Optional[int]) -> List[Tuple[str, str]]:
    ...

def _ledger_of(member: str, name: str, response: Any) -> model.Ledger:
    ...

def locks() -> Operation[List[model.LockInfo]]:
    ...

def held_lock(name: str) -> Operation[model.LockInfo]:
    ...

def publish_lock(name: str, token: int, value: str) -> Operation[None]:
    ...

def fail_lock(name: str, token: int, detail: str) -> Operation[None]:
    ...

def read_lock_ledger(name: str, token: int) -> Operation[bytes]:
    ...

def write_lock_ledger(name: str, token: int, body: Bytes, copies: int) -> Operation[None]:
    ...

def delete_lock_ledger(name: str, token: int) -> Operation[None]:
    ...

def _lock_ledger(name: str, token: int) -> str:
    ...

def revoke_lock(name: str, token: Optional[int]) -> Operation[None]:
    ...

def shard_groups() -> Operation[List[model.ShardGroup]]:
    ...

def shards(group: str) -> Operation[model.ShardTable]:
    ...

def shard(group: str, number: Optional[int], key: Optional[str]) -> Operation[model.ShardInfo]:
    ...

def join_shards(group: str, count: int, worker: Optional[str], grace: Optional[float], release_timeout: Optional[float]) -> str:
    ...

def _group(name: str) -> str:
    ...

def part(name: object) -> str:
    ...

def _lock(name: str) -> str:
    ...

def join(seeds: Iterable[str]) -> Operation[None]:
    ...

def leave() -> Operation[None]:
    ...

def remove(name: str) -> Operation[None]:
    ...

def anything(method: str, path: str, body: Any, content_type: Optional[str]) -> Operation[Any]:
    ...

def bytes_of(body: Bytes) -> bytes:
    ...

def failure_answer(error: BaseException) -> bytes:
    ...

@dataclass(frozen=True)
class Call:
    target: str
    topic: str
    body: bytes
    deadline: float
    instance: Optional[int]
    key: Optional[str]
    redeliver: bool
    shard_key: Optional[str] = None

    @property
    def path(self) -> str:
        ...

def call(target: str, topic: str, body: Bytes, deadline: float, instance: Optional[int], key: Optional[str], redeliver: bool, shard_key: Optional[str]=None) -> Call:
    ...

def one(target: str, *rest: Any) -> Call:
    ...

def inbox(topic: str, session: Optional[str]=None) -> str:
    ...

def begin(number: int) -> Operation[None]:
    ...

def answer(number: int, body: Bytes, status: int) -> Operation[None]:
    ...
_NOT_DONE = {'no-consumer': 'it has no consumer for this topic; start one, then retry', 'full': 'too many calls are queued on it; retry later', 'expired': 'the deadline passed before the call started; retry with a longer deadline', 'not-holder': 'it no longer holds the lock; retry to call the new holder', 'no-owner': 'the shard had no owner until the deadline; start a worker, then retry', 'no-coordinator': 'the cluster had no coordinator until the deadline; retry', 'other-life': 'it is not the requested instance; look up its current instance', 'member-gone': 'it has died or left; call another member', 'unreached': 'it could not be reached before the deadline; retry', 'earlier-release': 'its agent runs a release without support for calls; upgrade it'}
_UNKNOWN = {'consumer-gone': 'the consumer started the call, then exited or did not answer', 'member-gone': 'the member died or left', 'other-life': 'the requested instance has ended, and its idempotency keys with it', 'at-work': 'the call was still running at the deadline', 'silent': 'the member has not responded since the call was sent', 'agent-gone': 'the local agent stopped before the outcome was known', 'client-closed': 'the client was closed before the outcome was known', 'agent-silent': 'the local agent is not responding'}

def unanswered(topic: str, called: model.Called) -> errors.MusterError:
    ...
