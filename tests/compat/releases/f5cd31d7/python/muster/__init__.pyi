from __future__ import annotations
from . import _lib, aio
from ._agent import Agent
from ._calls import Call, Inbox, Outcomes
from ._client import App, Client, Events
from ._locks import Lock
from .errors import AgentEnded, AgentFailed, Broken, Denied, LibraryPanic, MusterError, NameTaken, NoAgent, NotDone, NotMuster, OutcomeUnknown, Refused, SettingsError, Silent, SystemFailed, UsageError, VersionMismatch, WrongUse
from .model import Called, Coordinator, Event, EventType, LeftLedger, Ledger, LockHolder, LockInfo, Member, Members, Outcome, PastLock, Reset, State, Verdict, WrittenLedger
__version__ = _lib.text(_lib.lib.muster_version())
__all__ = ['Agent', 'AgentEnded', 'AgentFailed', 'App', 'Broken', 'Call', 'Called', 'Client', 'Coordinator', 'Denied', 'Event', 'EventType', 'Events', 'Inbox', 'Ledger', 'LeftLedger', 'LibraryPanic', 'Lock', 'LockHolder', 'LockInfo', 'Member', 'Members', 'MusterError', 'NameTaken', 'NoAgent', 'NotDone', 'NotMuster', 'Outcome', 'OutcomeUnknown', 'Outcomes', 'PastLock', 'Refused', 'Reset', 'SettingsError', 'Silent', 'State', 'SystemFailed', 'UsageError', 'Verdict', 'VersionMismatch', 'WrittenLedger', 'WrongUse', 'aio']
