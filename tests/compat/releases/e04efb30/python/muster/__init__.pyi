from __future__ import annotations
from . import _lib, aio
from ._agent import Agent
from ._calls import Call, Inbox, Outcomes
from ._client import App, Client, Events
from ._live import LiveList
from ._locks import Lock
from ._retries import with_retries
from ._shard_threads import Shard, Worker
from ._shards import shard_of
from .errors import AgentEnded, AgentFailed, Broken, Closed, Denied, LibraryPanic, MusterError, NameTaken, NoAgent, NotDone, NotMuster, OutcomeUnknown, Refused, SettingsError, Silent, SystemFailed, UsageError, VersionMismatch, WrongUse
from .model import Called, Check, Coordinator, Endpoint, Event, EventType, FailingShard, Health, LeftLedger, Ledger, LockAction, LockHolder, LockInfo, LockRun, Member, Members, Outcome, PastLock, PastShard, Reset, Service, Services, ShardGroup, ShardInfo, ShardState, ShardTable, State, Verdict, WorkerInfo, WrittenLedger
__version__ = _lib.text(_lib.lib.muster_version())
__all__ = ['Agent', 'AgentEnded', 'AgentFailed', 'App', 'Broken', 'Call', 'Called', 'Check', 'Client', 'Closed', 'Coordinator', 'Denied', 'Endpoint', 'Event', 'EventType', 'Events', 'FailingShard', 'Health', 'Inbox', 'Ledger', 'LeftLedger', 'LibraryPanic', 'LiveList', 'Lock', 'LockAction', 'LockHolder', 'LockInfo', 'LockRun', 'Member', 'Members', 'MusterError', 'NameTaken', 'NoAgent', 'NotDone', 'NotMuster', 'Outcome', 'OutcomeUnknown', 'Outcomes', 'PastLock', 'PastShard', 'Refused', 'Reset', 'Service', 'Services', 'SettingsError', 'Shard', 'ShardGroup', 'ShardInfo', 'ShardState', 'ShardTable', 'Silent', 'State', 'SystemFailed', 'UsageError', 'Verdict', 'VersionMismatch', 'Worker', 'WorkerInfo', 'WrittenLedger', 'WrongUse', 'aio', 'shard_of', 'with_retries']
