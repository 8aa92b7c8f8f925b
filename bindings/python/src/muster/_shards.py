"""The logic of a shard worker, which the thread and the asyncio implementation share."""

from __future__ import annotations

import logging
import os
import time
import zlib
from collections import deque
from typing import Any, Callable, Dict, Generic, List, Mapping, Optional, Tuple, Type, TypeVar

from . import _operations, model
from ._calls import MAX_CONCURRENT, Offer, Offers
from ._locks import progress_milliseconds
from ._retries import RETRY_DELAY, is_transient
from ._shard_session import Ownership, Session, log, tokens_of
from ._waiting import Bell, Deadline
from .errors import Denied, MusterError, Refused, UsageError, WrongUse

ShardT = TypeVar("ShardT", bound="OwnedShard")
CallT = TypeVar("CallT", bound=Offer)

#: The first delay before work is restarted or the group is joined again, in seconds.
FIRST_DELAY = 0.1

#: The longest delay before work is restarted, in seconds.
MAX_WORK_DELAY = 10.0

#: The longest delay before the group is joined again, in seconds.
MAX_JOIN_DELAY = 2.0

#: Work or a session that lasts this many seconds resets its back-off.
STABLE_AFTER = 10.0

#: How long a leaving worker whose work has ended waits for the agent, in seconds.
LEAVE_TIMEOUT = 2.0

#: The agent's default for ``release_timeout``, in seconds.
RELEASE_TIMEOUT = 30.0

#: How long one step may spend on starting work before it reads the stream again, in seconds.
START_BUDGET = 0.02


def shard_of(key: _operations.Bytes, count: int) -> int:
    """The number of the shard that a key belongs to: ``crc32(key) % count``, as in the agent.

    >>> shard_of("123456789", 1000)
    262
    """
    if count < 1:
        raise UsageError(f"count is {count}: a group has at least 1 shard")
    return zlib.crc32(key.encode("utf-8") if isinstance(key, str) else key) % count


class OwnedShard:
    """The base of the blocking and the asyncio ``Shard``."""

    stop: Any

    def __init__(self, group: str, number: int, token: int, ownership: Optional[Ownership] = None) -> None:
        self.group, self._ownership = group, ownership
        #: From 0 to one less than the group's count.
        self.number = number
        #: The fencing token, which is larger than that of every earlier owner. Send it with each
        #: write, and have the database reject older tokens.
        self.token = token

    def progress(self) -> None:
        """Reports that the work is making progress. Only needed with a ``progress_timeout``."""
        if self._ownership is not None:
            self._ownership.note_progress()

    def __repr__(self) -> str:
        return f"<shard {self.group}/{self.number} with token {self.token}>"


class Backoff:
    """A delay that doubles with each attempt that ends early."""

    def __init__(self, limit: float) -> None:
        self._limit, self._delay = limit, 0.0
        self.deadline = Deadline(0)

    def fail(self, started: float) -> float:
        """Starts and returns the next delay. ``started`` is when the attempt began."""
        if time.monotonic() - started >= STABLE_AFTER:
            self._delay = 0.0
        self._delay = min(self._limit, max(FIRST_DELAY, 2 * self._delay))
        self.deadline = Deadline(self._delay)
        return self._delay


class Slot(Generic[ShardT]):
    """An owned shard, and what is running for it."""

    def __init__(self, shard: ShardT) -> None:
        self.shard = shard
        self.started = 0.0
        #: The number of running handlers, plus one while the work runs.
        self.users = 0
        #: Whether the work has ended or will never start. No call is accepted from then on.
        self.is_finished = False
        #: The exception with which the work has ended.
        self.failure: Optional[str] = None


class BaseWorker(Generic[ShardT, CallT]):
    """A worker's state. A subclass calls ``_step`` and waits, in one thread or task, and runs the
    work and the handlers. No method here blocks."""

    def __init__(
        self,
        client: Any,
        group: str,
        path: str,
        answers: Mapping[str, Callable[[ShardT, CallT], Any]],
        call_type: Type[CallT],
        release_timeout: Optional[float],
        progress_timeout: Optional[float],
    ) -> None:
        self.group = group
        self._progress_ms = progress_milliseconds(progress_timeout)
        self._release_timeout = RELEASE_TIMEOUT if release_timeout is None else release_timeout
        #: After a loss, when work that is still running counts as hung.
        self._stuck = Deadline(None)
        self._client, self._path, self._process = client, path, os.getpid()
        self._answers, self._call_type = dict(answers), call_type
        self._bell = Bell()
        self._session: Optional[Session] = None
        self._joined_at = 0.0
        self._name: Optional[str] = None
        self._rejoin = Backoff(MAX_JOIN_DELAY)
        self._slots: Dict[int, Slot[ShardT]] = {}
        self._unstarted: Dict[int, Slot[ShardT]] = {}
        self._backoffs: Dict[int, Backoff] = {}
        #: Work and handlers that have ended: the slot, whether it was work, and its exception.
        self._ended: deque[Tuple[Slot[ShardT], bool, Optional[BaseException]]] = deque()
        self._inboxes: Dict[str, Offers[CallT]] = {}
        self._inbox_pauses: Dict[str, Deadline] = {}
        self._wants_to_leave = self._is_leaving = self._is_lost = self._is_over = False
        self._leave_deadline: Optional[Deadline] = None
        self._error: Optional[BaseException] = None

    @property
    def name(self) -> Optional[str]:
        """The worker's name in the group's table. A generated name changes with each join."""
        return self._name

    @property
    def shards(self) -> List[ShardT]:
        """The shards that this worker owns and has not been asked to stop, in order."""
        slots = sorted(self._slots.copy().items())
        return [slot.shard for _, slot in slots if not slot.shard.stop.is_set()]

    def leave(self) -> None:
        """Starts to leave the group, without waiting. Any thread or signal handler may call it."""
        self._wants_to_leave = True
        self._bell.ring()

    def _new_shard(self, number: int, token: int, ownership: Ownership) -> ShardT:
        raise NotImplementedError

    def _start_work(self, slot: Slot[ShardT]) -> None:
        """Runs the work in the background, and then calls ``_report``."""
        raise NotImplementedError

    def _start_handler(self, slot: Slot[ShardT], call: CallT) -> None:
        """Answers the call in the background, and then calls ``_report``."""
        raise NotImplementedError

    def _report(self, slot: Slot[ShardT], is_work: bool, error: Optional[BaseException]) -> None:
        """Records that work or a handler has ended. Any thread may call it."""
        self._ended.append((slot, is_work, error))
        self._bell.ring()

    @property
    def _is_inherited(self) -> bool:
        return self._process != os.getpid()

    def _check_process(self) -> None:
        if self._is_inherited:
            raise WrongUse(
                f"this worker of {self.group!r} was created before a fork, and belongs to the "
                "process that created it: join the group again in this process"
            )

    def _raise_error(self) -> None:
        """Raises the error that ended the worker, once."""
        error, self._error = self._error, None
        if error is not None:
            raise error

    def _step(self) -> None:
        """Does everything that is due. Sets ``_is_over`` when the worker has ended."""
        self._bell.clear()
        if self._session is None:
            self._is_over = self._wants_to_leave
            if self._is_over or not self._rejoin.deadline.is_over:
                return
            self._session = Session(self._client, self.group, self._path)
            self._joined_at = time.monotonic()
        session = self._session
        if not self._is_lost:
            try:
                self._advance(session)
            except Exception as error:
                self._on_error(session, error)
        if session.reason is not None and not self._is_lost:
            self._on_lost(session)
        if self._is_lost:
            self._collect(session)
            if self._slots and self._stuck.is_over:
                self._abandon()
        if not self._slots and (self._is_lost or self._has_left(session)):
            session.close()
            self._inboxes.clear()
            self._session, self._is_lost = None, False
            self._is_over = self._wants_to_leave

    def _advance(self, session: Session) -> None:
        if self._wants_to_leave and not self._is_leaving:
            self._is_leaving = True
            session.lines.leave_shards()
            self._stop_all(session)
            if session.lines.descriptor is None:
                session.lose("closed")
        while session.reason is None and not session.has_left:
            line = session.read()
            if line is None:
                break
            self._on_line(session, line)
            if line["state"] == "renewed":
                # While other threads compete for the GIL, there may always be another one.
                break
        if session.reason is None:
            self._collect(session)
            self._receive_calls(session)
            self._start_due(session)

    def _on_line(self, session: Session, line: model.Json) -> None:
        if line["state"] == "joined":
            self._name = session.worker
        elif line["state"] == "acquired":
            for number, token in tokens_of(line).items():
                # A shard whose work has stalled can come back while that work still runs.
                if number not in self._slots or self._slots[number].shard.token != token:
                    ownership = Ownership(session, number, token, self._progress_ms)
                    slot = Slot(self._new_shard(number, token, ownership))
                    self._slots[number] = self._unstarted[number] = slot
                    if self._is_leaving:
                        self._stop(session, slot)
        elif line["state"] == "revoke":
            for number, token in tokens_of(line).items():
                if session.owned.get(number) == token:
                    if line.get("reason") == "stalled":
                        log.error("giving up %s: %s", self._slots[number].shard, line.get("detail"))
                    self._stop(session, self._slots[number])

    def _on_error(self, session: Session, error: Exception) -> None:
        problem = error.problem if isinstance(error, Refused) else None
        lacks_access = isinstance(error, Denied) and self._name is None
        if lacks_access or not (is_transient(error) or problem == "stale-token"):
            self._error, self._wants_to_leave = error, True
            if self._name is not None:
                log.error("leaving the shard group %s: %s", self.group, error)
        session.lose(problem or "agent-gone")

    def _on_lost(self, session: Session) -> None:
        # The request stays open but unread until the work has ended, so the shards move either
        # then or when the lease expires.
        self._is_lost = True
        session.lines.stop_renewing()
        self._stuck = Deadline(session.until_expiry + self._release_timeout)
        self._inboxes.clear()
        self._inbox_pauses.clear()
        delay = self._rejoin.fail(self._joined_at)
        if self._slots:
            log.warning("lost %d shards of %s: %s", len(self._slots), self.group, session.reason)
        elif not self._wants_to_leave:
            log.warning("cannot join %s (%s); retry in %.1f s", self.group, session.reason, delay)
        self._stop_all(session)

    def _abandon(self) -> None:
        """Stops waiting for work that hangs. Its lease has long expired."""
        stuck = ", ".join(f"{self.group}/{number}" for number in sorted(self._slots))
        log.error("the work of %s has ignored `stop` and seems to hang; no longer waiting for it", stuck)
        self._slots.clear()

    def _has_left(self, session: Session) -> bool:
        if self._is_leaving and self._leave_deadline is None:
            self._leave_deadline = Deadline(LEAVE_TIMEOUT)
        deadline = self._leave_deadline
        return session.has_left or (deadline is not None and deadline.is_over)

    def _stop_all(self, session: Session) -> None:
        for slot in list(self._slots.values()):
            self._stop(session, slot)

    def _stop(self, session: Session, slot: Slot[ShardT]) -> None:
        slot.shard.stop.set()
        if self._unstarted.pop(slot.shard.number, None) is not None:
            slot.is_finished = True
            self._release_if_idle(session, slot)

    def _release_if_idle(self, session: Session, slot: Slot[ShardT]) -> None:
        if slot.is_finished and not slot.users:
            del self._slots[slot.shard.number]
            session.release(slot.shard.number, slot.failure)

    def _collect(self, session: Session) -> None:
        while self._ended:
            slot, is_work, error = self._ended.popleft()
            if self._slots.get(slot.shard.number) is not slot:
                continue
            slot.users -= 1
            if is_work:
                self._on_work_ended(slot, error)
            elif error is not None:
                log.error("a handler of %s failed", slot.shard, exc_info=error)
            self._release_if_idle(session, slot)

    def _on_work_ended(self, slot: Slot[ShardT], error: Optional[BaseException]) -> None:
        shard, slot.is_finished = slot.shard, True
        if not shard.stop.is_set():
            shard.stop.set()
            slot.failure = None if error is None else failure_answer(error).decode()
            backoff = self._backoffs.setdefault(shard.number, Backoff(MAX_WORK_DELAY))
            log.log(
                logging.WARNING if error is None else logging.ERROR,
                "the work of %s %s; releasing the shard, and delaying its next run by %.1f s",
                shard,
                "returned before `stop` was set" if error is None else "failed",
                backoff.fail(slot.started),
                exc_info=error,
            )
        elif error is not None:
            log.error("the work of %s failed while it was stopping", shard, exc_info=error)

    def _delay(self, number: int) -> float:
        backoff = self._backoffs.get(number)
        return 0.0 if backoff is None else backoff.deadline.left

    def _start_due(self, session: Session) -> None:
        budget = Deadline(START_BUDGET)
        for number, slot in list(self._unstarted.items()):
            if budget.is_over or session.reason is not None:
                return
            if not self._delay(number):
                del self._unstarted[number]
                slot.started = time.monotonic()
                slot.users += 1
                slot.shard.progress()
                self._start_work(slot)

    def _receive_calls(self, session: Session) -> None:
        if session.id is None:
            return
        for topic in self._answers:
            if topic in self._inbox_pauses and not self._inbox_pauses[topic].is_over:
                continue
            self._inbox_pauses.pop(topic, None)
            if topic not in self._inboxes:
                inbox = Offers(self._client, topic, self._call_type, MAX_CONCURRENT, session.id)
                self._inboxes[topic] = inbox
            try:
                is_drained = self._drain(self._inboxes[topic])
            except MusterError as error:
                if isinstance(error, Refused) and error.problem == "invalid-request":
                    raise
                del self._inboxes[topic]
                is_drained = False
            if not is_drained:
                self._inbox_pauses[topic] = Deadline(RETRY_DELAY)

    def _drain(self, inbox: Offers[CallT]) -> bool:
        """Starts a handler for each call. Returns False at a call whose shard is being acquired or
        released: that call has not begun, so the agent offers it again or forwards it."""
        while (call := inbox.next_now()) is not None:
            slot = None if call.shard is None else self._slots.get(call.shard)
            if slot is None or slot.is_finished:
                return False
            slot.users += 1
            self._start_handler(slot, call.defer())
        return True

    def _awaited(self) -> Tuple[List[int], Deadline]:
        """The next step is due when a descriptor is readable or the deadline has passed."""
        descriptors, session = [self._bell.descriptor], self._session
        if session is None:
            return descriptors, self._rejoin.deadline
        if self._is_lost:
            return descriptors, self._stuck
        if session.lines.descriptor is not None:
            descriptors.append(session.lines.descriptor)
        timeouts = [session.timeout, *map(self._delay, self._unstarted)]
        if self._leave_deadline is not None and not self._slots:
            timeouts.append(self._leave_deadline.left)
        timeouts += [pause.left for pause in self._inbox_pauses.values()]
        for topic, inbox in self._inboxes.items():
            if inbox.lines.descriptor is None:
                timeouts.append(RETRY_DELAY)
            elif topic not in self._inbox_pauses:
                descriptors.append(inbox.lines.descriptor)
        earliest = min((one for one in timeouts if one is not None), default=None)
        return descriptors, Deadline(earliest)


def failure_answer(error: BaseException) -> bytes:
    """The answer to a call whose handler raised."""
    return f"{type(error).__name__}: {error}"[:1000].encode("utf-8", "replace")
