"""Runs the work and the handlers of a shard worker, for the thread and the asyncio implementation."""

from __future__ import annotations

import logging
import os
import zlib
from collections import deque
from typing import Any, Callable, Dict, Generic, List, Mapping, Optional, Tuple, Type, TypeVar

from . import _operations, model
from ._calls import MAX_CONCURRENT, Offer, Offers
from ._membership import Change, JoinRequest, Membership, Ownership
from ._operations import failure_answer
from ._retries import RETRY_DELAY
from ._waiting import Bell, Deadline
from .errors import MusterError, Refused, UsageError, WrongUse

log = logging.getLogger("muster.shards")

ShardT = TypeVar("ShardT", bound="OwnedShard")
CallT = TypeVar("CallT", bound=Offer)

#: How long a leaving worker whose work has ended waits for the agent, in seconds.
LEAVE_TIMEOUT = 2.0

#: How long one step may spend on starting work before it does anything else, in seconds.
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

    def __init__(self, group: str, number: int, token: int, ownership: Ownership) -> None:
        self.group, self._ownership = group, ownership
        #: From 0 to one less than the group's count.
        self.number = number
        #: The fencing token, which is larger than that of every earlier owner. Send it with each
        #: write, and have the database reject older tokens.
        self.token = token

    def progress(self) -> None:
        """Reports that the work is making progress. Only needed with a ``progress_timeout``."""
        self._ownership.note_progress()

    def __repr__(self) -> str:
        return f"<shard {self.group}/{self.number} with token {self.token}>"


class Slot(Generic[ShardT]):
    """An owned shard, and what is running for it."""

    def __init__(self, shard: ShardT, ownership: Ownership) -> None:
        self.shard, self.ownership = shard, ownership
        #: The number of running handlers, plus one while the work runs.
        self.users = 1
        #: Whether the work has ended. No call is accepted from then on.
        self.is_finished = False


class BaseWorker(Generic[ShardT, CallT]):
    """A worker's state. A subclass calls ``_step`` and waits, in one thread or task, and runs the
    work and the handlers. No method here blocks."""

    def __init__(
        self,
        client: Any,
        request: JoinRequest,
        answers: Mapping[str, Callable[[ShardT, CallT], Any]],
        call_type: Type[CallT],
    ) -> None:
        self.group = request.group
        self._client, self._request, self._process = client, request, os.getpid()
        self._answers, self._call_type = dict(answers), call_type
        self._bell = Bell()
        self._membership: Optional[Membership] = None
        self._name: Optional[str] = None
        #: The session to which the inboxes belong.
        self._session: Optional[str] = None
        self._slots: Dict[int, Slot[ShardT]] = {}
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
        try:
            if self._membership is None and not self._wants_to_leave:
                self._membership = Membership(self._client, self._request)
            self._is_over = self._membership is None or self._advance(self._membership)
        except Exception as error:
            self._fail(error)
        if self._is_over:
            self._abandon()
            self._inboxes.clear()
            if self._membership is not None:
                self._membership.close()

    def _advance(self, membership: Membership) -> bool:
        """Returns whether the worker has left."""
        if self._wants_to_leave and not self._is_leaving:
            self._is_leaving = True
            membership.leave()
            for slot in self._slots.values():
                slot.shard.stop.set()
        self._collect()
        budget = Deadline(START_BUDGET)
        while not budget.is_over:
            try:
                change = membership.next_change()
            finally:
                self._name = membership.name or self._name
                for notice in membership.notices():
                    self._on_notice(notice)
            if change is None:
                break
            self._on_change(change)
        self._receive_calls(None if self._is_lost or self._error else membership.session)
        if self._is_leaving and not self._slots:
            self._leave_deadline = self._leave_deadline or Deadline(LEAVE_TIMEOUT)
        return membership.has_left or (self._leave_deadline is not None and self._leave_deadline.is_over)

    def _on_change(self, change: Change) -> None:
        slot = self._slots.get(change.number)
        if change.ownership is None:
            if slot is not None and slot.shard.token == change.token:
                slot.shard.stop.set()
        elif self._is_leaving:
            change.ownership.release()
        else:
            if slot is not None:
                # A shard whose work has stalled can come back while that work still runs.
                self._release(slot)
            slot = Slot(self._new_shard(change.number, change.token, change.ownership), change.ownership)
            self._slots[change.number] = slot
            self._start_work(slot)

    def _on_notice(self, notice: "model.Json | str") -> None:
        # The library tries to join again only when all work has ended, or counts as hung.
        if isinstance(notice, str):
            self._abandon()
            log.warning("cannot join %s; trying again: %s", self.group, notice)
        elif notice["state"] == "joined" and self._is_lost:
            self._abandon()
        elif notice["state"] == "waiting":
            log.info("waiting for shards of %s: %s", self.group, notice.get("detail"))
        elif notice["state"] == "revoke" and notice.get("reason") == "stalled":
            for one in notice["shards"]:
                log.error("giving up <shard %s/%d with token %d>: %s", self.group, one["shard"], one["token"], notice.get("detail"))
        elif notice["state"] in ("lost", "refused"):
            self._is_lost = True
            if self._slots:
                log.warning("lost %d shards of %s: %s", len(self._slots), self.group, notice.get("reason"))
            elif not self._wants_to_leave:
                log.warning("cannot join %s: %s", self.group, notice.get("reason"))

    def _fail(self, error: Exception) -> None:
        self._error = self._error or error
        if self._name is not None:
            log.error("leaving the shard group %s: %s", self.group, error)
        self.leave()

    def _abandon(self) -> None:
        """Stops waiting for work that hangs. Its lease has long expired."""
        self._is_lost = False
        self._collect()
        if self._slots:
            stuck = ", ".join(f"{self.group}/{number}" for number in sorted(self._slots))
            log.error("the work of %s has ignored `stop` and seems to hang; no longer waiting for it", stuck)
            self._cancel_work()
        for slot in list(self._slots.values()):
            self._release(slot)

    def _cancel_work(self) -> None:
        """Interrupts all work and handlers, if that is possible."""

    def _release(self, slot: Slot[ShardT]) -> None:
        slot.shard.stop.set()
        del self._slots[slot.shard.number]
        slot.ownership.release()

    def _collect(self) -> None:
        while self._ended:
            slot, is_work, error = self._ended.popleft()
            if self._slots.get(slot.shard.number) is not slot:
                continue
            slot.users -= 1
            if is_work:
                self._on_work_ended(slot, error)
            elif error is not None:
                log.error("a handler of %s failed", slot.shard, exc_info=error)
            if not slot.users:
                self._release(slot)

    def _on_work_ended(self, slot: Slot[ShardT], error: Optional[BaseException]) -> None:
        shard, slot.is_finished = slot.shard, True
        if not shard.stop.is_set():
            shard.stop.set()
            if error is not None:
                slot.ownership.fail(failure_answer(error).decode())
            log.log(
                logging.WARNING if error is None else logging.ERROR,
                "the work of %s %s; releasing the shard, and delaying its next run",
                shard,
                "returned before `stop` was set" if error is None else "failed",
                exc_info=error,
            )
        elif error is not None:
            log.error("the work of %s failed while it was stopping", shard, exc_info=error)

    def _receive_calls(self, session: Optional[str]) -> None:
        if session != self._session:
            self._session = session
            self._inboxes.clear()
            self._inbox_pauses.clear()
        if session is None:
            return
        for topic in self._answers:
            if topic in self._inbox_pauses and not self._inbox_pauses[topic].is_over:
                continue
            self._inbox_pauses.pop(topic, None)
            if topic not in self._inboxes:
                inbox = Offers(self._client, topic, self._call_type, MAX_CONCURRENT, session)
                self._inboxes[topic] = inbox
            try:
                is_drained = self._drain(self._inboxes[topic])
            except MusterError as error:
                if isinstance(error, Refused) and error.problem == "invalid-request":
                    self._fail(error)
                del self._inboxes[topic]
                is_drained = False
            if not is_drained:
                self._inbox_pauses[topic] = Deadline(RETRY_DELAY)

    def _drain(self, inbox: Offers[CallT]) -> bool:
        """Starts a handler for each call. Returns False at a call whose shard is being acquired or
        released: that call has not begun, so the agent offers it again or forwards it."""
        while (call := inbox.next_now()) is not None:
            slot = None if call.shard is None else self._slots.get(call.shard)
            if slot is None or slot.is_finished or slot.ownership.reason == "not-renewed":
                return False
            slot.users += 1
            self._start_handler(slot, call.defer())
        return True

    def _awaited(self) -> Tuple[List[int], Deadline]:
        """The next step is due when a descriptor is readable or the deadline has passed."""
        descriptors = [self._bell.descriptor]
        if self._membership is not None:
            descriptors.append(self._membership.descriptor)
        timeouts = [] if self._leave_deadline is None else [self._leave_deadline.left]
        timeouts += [pause.left for pause in self._inbox_pauses.values()]
        for topic, inbox in self._inboxes.items():
            if inbox.lines.descriptor is None:
                timeouts.append(RETRY_DELAY)
            elif topic not in self._inbox_pauses:
                descriptors.append(inbox.lines.descriptor)
        return descriptors, Deadline(min(timeouts, default=None))
