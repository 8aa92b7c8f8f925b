from __future__ import annotations
import base64
import enum
import functools
from dataclasses import dataclass, field, fields
from datetime import datetime, timezone
from typing import Any, Dict, Iterator, List, Mapping, Optional, Tuple
Json = Mapping[str, Any]

class _Word(str, enum.Enum):

    def __str__(self) -> str:
        ...

class State(_Word):
    ALIVE = 'alive'
    SUSPECT = 'suspect'
    DEGRADED = 'degraded'
    UNREACHABLE = 'unreachable'
    LEFT = 'left'
    DEAD = 'dead'
    OTHER = 'other'

    @classmethod
    def _missing_(cls, value: object) -> State:
        ...

class Verdict(_Word):
    UP = 'up'
    DEAD = 'dead'
    LEFT = 'left'
    OTHER = 'other'

    @classmethod
    def _missing_(cls, value: object) -> Verdict:
        ...

class EventType(_Word):
    MEMBER_SUSPECT = 'member-suspect'
    MEMBER_UNREACHABLE = 'member-unreachable'
    MEMBER_REACHABLE = 'member-reachable'
    MEMBER_DEGRADED = 'member-degraded'
    MEMBER_UP = 'member-up'
    MEMBER_DEAD = 'member-dead'
    MEMBER_LEFT = 'member-left'
    MEMBER_UPDATED = 'member-updated'
    APP_UP = 'app-up'
    APP_DOWN = 'app-down'
    APP_HEALTH = 'app-health'
    LOCK_HELD = 'lock-held'
    LOCK_FREE = 'lock-free'
    SHARD_OWNED = 'shard-owned'
    SHARD_FREE = 'shard-free'
    COORDINATOR_CHANGED = 'coordinator-changed'
    QUORUM_LOST = 'quorum-lost'
    QUORUM_REGAINED = 'quorum-regained'
    SELF_REMOVED = 'self-removed'
    SELF_READMITTED = 'self-readmitted'
    RESET = 'reset'
    OTHER = 'other'

    @classmethod
    def _missing_(cls, value: object) -> EventType:
        ...

class Outcome(_Word):
    ANSWERED = 'answered'
    TOLD = 'told'
    NOT_DONE = 'not-done'
    UNKNOWN = 'unknown'
    OTHER = 'other'

    @classmethod
    def _missing_(cls, value: object) -> Outcome:
        ...

class Health(_Word):
    PASSING = 'passing'
    WARNING = 'warning'
    FAILING = 'failing'
    OTHER = 'other'

    @classmethod
    def _missing_(cls, value: object) -> Health:
        ...

class ShardState(_Word):
    OWNED = 'owned'
    MOVING = 'moving'
    RESERVED = 'reserved'
    FREE = 'free'
    UNKNOWN = 'unknown'
    OTHER = 'other'

    @classmethod
    def _missing_(cls, value: object) -> ShardState:
        ...

@dataclass(frozen=True)
class Member:
    name: str
    addr: str
    instance: int
    incarnation: int
    state: State
    verdict: Optional[Verdict]
    view: int
    since: datetime
    zone: Optional[str]
    tags: Mapping[str, str] = field(hash=False)
    voter: bool
    is_self: bool
    rtt_us: Optional[int]
    apps: Mapping[str, Json] = field(repr=False, hash=False)
    raw: Json = field(repr=False, compare=False)

@dataclass(frozen=True)
class Members:
    view: int
    epoch: int
    cursor: str
    members: Tuple[Member, ...]

    def __iter__(self) -> Iterator[Member]:
        ...

    def __len__(self) -> int:
        ...

    def get(self, name: str) -> Optional[Member]:
        ...

@dataclass(frozen=True)
class Event:
    type: EventType
    member: Optional[Member]
    cursor: str = field(repr=False)
    time: datetime
    view: int
    epoch: int
    cause: Optional[str]
    app: Optional[str]
    raw: Json = field(repr=False, compare=False)

    @property
    def lock(self) -> Optional[str]:
        ...

    @property
    def token(self) -> Optional[int]:
        ...

    @property
    def group(self) -> Optional[str]:
        ...

    @property
    def worker(self) -> Optional[str]:
        ...

    @property
    def shards(self) -> Tuple[int, ...]:
        ...

@dataclass(frozen=True)
class Reset(Event):
    reason: str = ''
    members: Tuple[Member, ...] = ()

@dataclass(frozen=True)
class Coordinator:
    name: str
    addr: Optional[str]
    epoch: int
    is_self: bool

@dataclass(frozen=True)
class Called:
    member: str
    instance: Optional[int]
    outcome: Outcome
    reason: Optional[str]
    status: Optional[int]
    answer: bytes

@functools.lru_cache(maxsize=256)
def time_of(text: str) -> datetime:
    ...

def member_of(raw: Json) -> Member:
    ...

def members_of(raw: Json) -> Members:
    ...

def event_of(raw: Json) -> Event:
    ...

def coordinator_of(raw: Json) -> Coordinator:
    ...

def called_of(raw: Json) -> Called:
    ...

def bytes_of(raw: Json, name: str) -> bytes:
    ...

@dataclass(frozen=True)
class WrittenLedger:
    instance: int
    attachment: int
    version: int
    copies: int

@dataclass(frozen=True)
class LeftLedger:
    member: str
    name: str
    instance: int
    attachment: int
    version: int
    size: int
    copies: int

@dataclass(frozen=True)
class Ledger:
    member: str
    name: str
    instance: int
    attachment: int
    version: int
    body: bytes

def written_ledger_of(raw: Json) -> WrittenLedger:
    ...

def left_ledgers_of(raw: Json) -> List[LeftLedger]:
    ...

@dataclass(frozen=True)
class LockHolder:
    member: str
    instance: int
    app: Optional[str]

@dataclass(frozen=True)
class PastLock:
    member: str
    token: int
    since: datetime
    until: datetime
    reason: str
    detail: Optional[str] = None

@dataclass(frozen=True)
class LockRun:
    time: datetime
    member: str
    token: int
    state: str
    status: Optional[int] = None
    user: Optional[str] = None

@dataclass(frozen=True)
class LockAction:
    type: str
    time: datetime
    member: Optional[str] = None
    user: Optional[str] = None
    pause_ms: Optional[int] = None
    to: Optional[str] = None
    token: Optional[int] = None

@dataclass(frozen=True)
class LockInfo:
    name: str
    holder: Optional[LockHolder]
    token: Optional[int]
    since: Optional[datetime]
    value: str
    waiting: int
    past: Tuple[PastLock, ...]
    known_since: datetime
    paused_until: Optional[datetime] = None
    last_run: Optional[LockRun] = None
    actions: Tuple[LockAction, ...] = ()

def lock_of(raw: Json) -> LockInfo:
    ...

def _lock_run_of(raw: Json) -> LockRun:
    ...

def _lock_action_of(raw: Json) -> LockAction:
    ...

def past_lock_of(raw: Json, detail: Optional[str]=None) -> PastLock:
    ...

def locks_of(raw: Json) -> List[LockInfo]:
    ...

@dataclass(frozen=True)
class Check:
    http: Optional[str] = None
    port: Optional[int] = None
    interval: Optional[float] = None
    timeout: Optional[float] = None
    failures: Optional[int] = None
    successes: Optional[int] = None
    headers: Optional[Mapping[str, str]] = field(default=None, hash=False, repr=False)
    ca: Optional[str] = None
    insecure: Optional[bool] = None
    ttl: Optional[float] = None

@dataclass(frozen=True)
class Endpoint:
    member: str
    app: str
    address: str
    port: int
    tags: Tuple[str, ...]
    meta: Mapping[str, str] = field(hash=False)
    zone: Optional[str]
    health: Health
    reason: str
    note: str
    retained: bool
    raw: Json = field(repr=False, compare=False)
    host: Optional[str] = None

    @property
    def addr(self) -> str:
        ...

@dataclass(frozen=True)
class Service:
    name: str
    endpoints: Tuple[Endpoint, ...]
    stale: bool
    cursor: str

    def __iter__(self) -> Iterator[Endpoint]:
        ...

    def __len__(self) -> int:
        ...

@dataclass(frozen=True)
class Services:
    services: Tuple[Service, ...]
    cursor: str

    def __iter__(self) -> Iterator[Service]:
        ...

    def __len__(self) -> int:
        ...

    def get(self, name: str) -> Optional[Service]:
        ...

def endpoint_of(raw: Json) -> Endpoint:
    ...

def service_of(raw: Json) -> Service:
    ...

def services_of(raw: Json) -> Services:
    ...

@dataclass(frozen=True)
class ShardGroup:
    name: str
    count: int
    workers: int
    owned: int
    moving: int
    reserved: int
    unowned: int
    failing: int = 0

@dataclass(frozen=True)
class WorkerInfo:
    name: str
    member: str
    state: str
    shards: int

@dataclass(frozen=True)
class PastShard:
    worker: str
    member: str
    token: int
    since: datetime
    until: datetime
    reason: str

@dataclass(frozen=True)
class ShardInfo:
    number: int
    state: ShardState
    worker: Optional[str]
    member: Optional[str]
    token: Optional[int]
    since: datetime
    past: Tuple[PastShard, ...]

@dataclass(frozen=True)
class FailingShard:
    shard: int
    failures: int
    worker: str
    member: str
    time: datetime
    reason: str
    detail: str

@dataclass(frozen=True)
class ShardTable:
    name: str
    count: int
    workers: Tuple[WorkerInfo, ...]
    shards: Tuple[ShardInfo, ...]
    known_since: datetime
    failing: Tuple[FailingShard, ...] = ()

    def __iter__(self) -> Iterator[ShardInfo]:
        ...

    def __len__(self) -> int:
        ...

def shard_groups_of(raw: Json) -> List[ShardGroup]:
    ...

def shard_table_of(raw: Json) -> ShardTable:
    ...

def failing_shard_of(raw: Json) -> FailingShard:
    ...

def only_shard_of(raw: Json) -> ShardInfo:
    ...

def shard_info_of(raw: Json) -> ShardInfo:
    ...

def past_shard_of(raw: Json) -> PastShard:
    ...
