from __future__ import annotations
import json
import math
import time
from dataclasses import dataclass
from typing import Any, Callable, Dict, Generic, Iterable, List, Mapping, Optional, Tuple, TypeVar, Union
from urllib.parse import quote, urlencode
from . import _lib, errors, model
T = TypeVar('T')
Bytes = Union[str, bytes, bytearray, memoryview]
AGENT_WAITS = 300.0

@dataclass(frozen=True)
class Waiting:
    end: float
    in_vain: str

    @property
    def left(self) -> float:
        ...

    @property
    def parameter(self) -> str:
        ...

@dataclass(frozen=True)
class Question(Generic[T]):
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

    def begin(self, client: Any) -> Any:
        ...

    def refused(self, socket: str, refused: errors.Refused) -> Optional[errors.MusterError]:
        ...

def read(socket: str, reading: Callable[[Any], T], document: Any) -> T:
    ...

def silent(socket: str, timeout: Optional[float]) -> errors.Silent:
    ...

def lacking(socket: str, path: str) -> errors.VersionMismatch:
    ...

def _other_version(socket: str, reason: str) -> errors.VersionMismatch:
    ...

def _nothing(_: Any) -> None:
    ...

def _document(raw: Any) -> Dict[str, Any]:
    ...

def status() -> Question[Dict[str, Any]]:
    ...

def ring() -> Question[Dict[str, Any]]:
    ...

def members(state: Optional[str], tags: Optional[Mapping[str, str]], app: Optional[str], at_least: Optional[int], consistent: bool, timeout: Optional[float]) -> Question[model.Members]:
    ...

def member(name: str) -> Question[model.Member]:
    ...

def evidence(name: str) -> Question[Dict[str, Any]]:
    ...

def coordinator(wait: Optional[float]) -> Question[model.Coordinator]:
    ...

def set_tag(key: str, value: str) -> Question[None]:
    ...

def remove_tag(key: str) -> Question[None]:
    ...

def attachment(app: str) -> Question[int]:
    ...

def detach(app: str, number: int) -> Question[None]:
    ...

def write_ledger(name: str, body: Bytes, copies: int, instance: Optional[int], number: Optional[int]) -> Question[model.WrittenLedger]:
    ...

def left_ledgers() -> Question[List[model.LeftLedger]]:
    ...

def ledger(member: str, name: str, instance: Optional[int], number: Optional[int]) -> Question[model.Ledger]:
    ...

def drop_ledger(member: str, name: str, instance: Optional[int], number: Optional[int]) -> Question[None]:
    ...

def _ledger(member: str, name: str, instance: Optional[int], number: Optional[int]) -> str:
    ...

def _life(instance: Optional[int], number: Optional[int]) -> List[Tuple[str, str]]:
    ...

def _ledger_of(member: str, name: str, response: Any) -> model.Ledger:
    ...

def locks() -> Question[List[model.LockInfo]]:
    ...

def held_lock(name: str) -> Question[model.LockInfo]:
    ...

def publish_lock(name: str, token: int, value: str) -> Question[None]:
    ...

def take_lock(name: str, token: Optional[int]) -> Question[None]:
    ...

def wanted_lock(name: str, timeout: Optional[float], value: str, app: Optional[str]) -> str:
    ...

def part(name: object) -> str:
    ...

def _lock(name: str) -> str:
    ...

def join(seeds: Iterable[str]) -> Question[None]:
    ...

def leave() -> Question[None]:
    ...

def remove(name: str) -> Question[None]:
    ...

def anything(method: str, path: str, body: Any, content_type: Optional[str]) -> Question[Any]:
    ...

def bytes_of(body: Bytes) -> bytes:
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

    @property
    def path(self) -> str:
        ...

def call(target: str, topic: str, body: Bytes, deadline: float, instance: Optional[int], key: Optional[str], redeliver: bool) -> Call:
    ...

def one(target: str, *rest: Any) -> Call:
    ...

def inbox(topic: str) -> str:
    ...

def begin(number: int) -> Question[None]:
    ...

def answer(number: int, body: Bytes, status: int) -> Question[None]:
    ...
_NOT_DONE = {'no-consumer': 'nobody there takes this topic: start who does, then call again', 'full': 'too many calls wait there: call again later', 'expired': 'it could not begin before the deadline: call again, with a longer one', 'not-holder': 'it does not have the lock any more: call again', 'other-life': 'it lives another life than the one that was asked for: look whom to call now', 'member-gone': 'it is gone: call another member', 'unreached': 'it could not be reached before the deadline: call again', 'earlier-release': 'its agent is of an earlier release, which knows no calls: update it'}
_UNKNOWN = {'consumer-gone': 'the program that had begun it is gone, or gave no answer', 'member-gone': 'the member is gone', 'at-work': 'it was still at work at the deadline', 'silent': 'the member has not been heard since it was told', 'agent-gone': 'the agent that was to call went away before it knew', 'agent-silent': 'the agent that was to call does not answer'}

def unanswered(topic: str, called: model.Called) -> errors.MusterError:
    ...
