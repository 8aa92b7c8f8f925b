"""Calls between members: the caller's and the consumer's side."""

from __future__ import annotations

import contextlib
import copy
import json
import os
import threading
import time
import weakref
from typing import Any, Callable, Generator, Generic, Iterator, List, Optional, Set, Type, TypeVar

from . import _lib, _operations, model
from ._retries import BUSY_PROBLEMS, RETRY_DELAY, Retry, ignoring_transient, is_transient
from ._waiting import GRACE, TIMEOUT, Bell, Closing, Deadline, Waits, ask
from .errors import Broken, Closed, Denied, MusterError, NoAgent, NoHolder, Refused, Silent, UsageError, WrongUse

OfferT = TypeVar("OfferT", bound="Offer")

#: The default limit of calls that one inbox has in progress. Each needs a connection to the agent.
MAX_CONCURRENT = 64

#: The maximum size of an answer.
_ANSWER_BYTES = 64 * 1024


class Lines:
    """A request whose response is a stream of JSON lines. No method blocks."""

    def __init__(self, client: Any, path: str, body: bytes = b"") -> None:
        self._client, self._path, self._body = client, path, body
        self._handle: Any = None
        self.retry = Retry()
        #: The path of the agent's socket.
        self.socket = _lib.text(_lib.lib.muster_client_socket(client))

    @property
    def descriptor(self) -> Optional[int]:
        """Readable when a line may be ready. None if the request is not sent yet: retry shortly."""
        return None if self._handle is None else int(_lib.lib.muster_lines_fd(self._handle))

    @property
    def is_sent(self) -> bool:
        return self._handle is not None

    @property
    def is_agreed(self) -> bool:
        """Whether the agent has accepted the request."""
        return self._handle is not None and bool(_lib.lib.muster_lines_is_agreed(self._handle))

    def send(self) -> bool:
        """Sends the request, once. Returns False if the agent cannot accept a connection now."""
        if self._handle is None:
            request = _lib.c_string("POST"), _lib.c_string(self._path), _lib.ffi.from_buffer(self._body), len(self._body)
            self._handle = self.retry.connect("muster_lines", _lib.lib.muster_client_lines, self._client, *request)
        return self._handle is not None

    def next_now(self) -> Optional[model.Json]:
        """Returns the next line if one is ready."""
        if not self.send():
            return None
        try:
            status, line = _lib.try_for_handle("muster_response", _lib.lib.muster_lines_next, self._handle)
        except Refused as refused:
            if refused.problem == "no-such-route":
                raise _operations.unsupported(self.socket, self._path) from None
            if refused.problem not in BUSY_PROBLEMS:
                raise
            self.retry.fail(refused)
            self._handle = None
            return None
        if status != _lib.OK:
            return None
        if line == _lib.ffi.NULL:
            raise Broken(f"the agent at {self.socket} ended the response early: check that it is running")
        document: model.Json = _operations.read(self.socket, _parse, line)
        return document

    def send_answer(self, number: int, status: int, body: bytes) -> None:
        """Answers a call of this inbox. ``next_now`` returns the receipt."""
        answer = _lib.lib.muster_lines_answer
        _lib.call_for_status(answer, self._handle, number, status, _lib.ffi.from_buffer(body), len(body))

    def connection(self) -> "weakref.ref[Any]":
        """A weak reference to the open connection, which closes with its last strong reference."""
        return weakref.ref(self._handle)

    def move_to(self, connections: List[Any]) -> None:
        """Moves the connection out of this object, which a traceback may keep alive."""
        connections.append(self._handle)
        self._handle = None

    def end(self) -> None:
        """Cancels the request, even if this object is still referenced. Any thread may call it."""
        handle = self._handle
        if handle is not None:
            _lib.lib.muster_lines_cancel(handle)


def _parse(line: Any) -> Any:
    return json.loads(_lib.bytes_of(line).decode("utf-8", "replace"))


def wait(lines: Lines, deadline: Deadline, *others: int) -> None:
    """Waits until a line may be ready, one of ``others`` is readable, or the deadline passes."""
    descriptor = lines.descriptor
    if descriptor is None:
        Deadline(min(lines.retry.delay, deadline.left)).wait(*others)
    else:
        deadline.wait(descriptor, *others)


class Calling:
    """An outgoing call in progress. No method blocks."""

    def __init__(self, client: Any, call: _operations.Call) -> None:
        self.lines = Lines(client, call.path, call.body)
        self.lines.send()
        self._has_key = call.key is not None
        self.deadline = Deadline(call.deadline + GRACE)
        self.is_over = False
        #: Whether the agent is known to have accepted it.
        self.is_accepted = False

    def next_now(self) -> Optional[model.Called]:
        """Returns the next member's outcome if one is ready."""
        if not self.lines.is_sent and not self.is_over and self.lines.retry.error is not None:
            self.check()
        try:
            line = None if self.is_over else self.lines.next_now()
        except Refused as refused:
            # An earlier call with the same key may have been executed.
            if refused.problem in ("lock-free", "no-coordinator") and not self._has_key:
                raise NoHolder(*refused.args) from None
            raise
        if line is None:
            return None
        self.is_accepted = True
        # The last line is a summary.
        self.is_over = "asked" in line
        return None if self.is_over else _operations.read(self.lines.socket, model.called_of, line)

    def cancel(self) -> None:
        """Cancels the call where it has not started, even if a traceback keeps this object alive."""
        if not self.is_over:
            self.lines.end()

    def check(self) -> None:
        """Raises if the call's deadline and the grace period have passed."""
        self.deadline.check(self.lines.socket, None if self.lines.is_sent else self.lines.retry.error)


class Connections:
    """Chooses the connections of one client's calls, so that they are delivered in order.

    ``call_all`` returns before the agent has accepted the call. The agent serves new connections in
    order, but a request on a reused one could overtake them.
    """

    def __init__(self, client: Any) -> None:
        self._fresh = client
        #: The client handle whose requests reuse connections.
        self.reusing = _lib.with_reuse(client)
        self._unawaited: "Set[weakref.ref[Calling]]" = set()

    def start(self, call: _operations.Call) -> Calling:
        """Sends a call for which the caller does not wait yet."""
        calling = Calling(self._fresh, call)
        self._unawaited.add(weakref.ref(calling, self._unawaited.discard))
        return calling

    def start_awaited(self, call: _operations.Call) -> Calling:
        """Sends a call whose caller does nothing else until it has the outcome."""
        for ref in self._unawaited.copy():
            if (earlier := ref()) is not None and not earlier.is_accepted:
                return Calling(self._fresh, call)
            self._unawaited.discard(ref)
        return Calling(self.reusing, call)


def answer_of(call: _operations.Call, called: Optional[model.Called]) -> model.Called:
    """Returns the outcome of a call to one member, or raises if it has no answer."""
    if called is None:
        raise Broken(f"the agent did not report the outcome of the call to {call.target}")
    if called.outcome in (model.Outcome.ANSWERED, model.Outcome.TOLD):
        return called
    raise _operations.unanswered(call.topic, called)


def unreported(call: _operations.Call, error: MusterError) -> MusterError:
    """The exception for a call that was sent, and whose outcome the local agent did not report."""
    reason = "agent-silent" if isinstance(error, Silent) else "agent-gone"
    if isinstance(error, Closed):
        reason = "client-closed"
    called = model.Called(call.target, None, model.Outcome.UNKNOWN, reason, None, b"")
    return _operations.unanswered(call.topic, called)


class Claim:
    """A call's share in the connection on which it arrived. The agent reports ``unknown`` to the
    caller when that connection closes, which it does once neither inbox nor call holds it."""

    def __init__(self) -> None:
        self.connection: "Optional[weakref.ref[Any]]" = None
        #: Whether the program itself has asked to keep the call open.
        self.is_deferred = False
        self._held: Any = None

    @property
    def is_open(self) -> bool:
        """Whether the call is neither over nor abandoned."""
        return self.connection is not None

    @property
    def is_held(self) -> bool:
        return self._held is not None

    def hold(self) -> None:
        self._held = None if self.connection is None else self.connection()

    def defer(self) -> None:
        self.is_deferred = True
        self.hold()

    def release(self) -> None:
        self._held = self.connection = None


class Offer:
    """An incoming call: the base of the blocking and the asyncio ``Call``."""

    def __init__(self, client: Any, socket: str, line: model.Json) -> None:
        self.client = client
        self.number, self.sender, self.topic, self.body = _operations.read(socket, offer_of, line)
        #: The number of the shard that was called, if the target was a shard.
        self.shard: Optional[int] = line.get("shard")
        self.claim = Claim()
        # The agent may have begun the call on delivery, on condition that it is read in time.
        self.has_begun: bool = "begin_by" in line and _boot_time() < line["begin_by"]
        self.is_answered = False
        #: Whether the call has been answered, or its caller is no longer waiting.
        self.is_over = False
        #: The inbox request that delivered the call, if it takes answers.
        self.source: "Optional[weakref.ref[Lines]]" = None
        #: Whether a receipt is still to be read from that connection, so the inbox must not use it.
        self.awaits_receipt = False

    def __repr__(self) -> str:
        return f"<call {self.topic!r} from {self.sender!r} with {len(self.body)} bytes>"

    def defer(self: OfferT) -> OfferT:
        """Keeps the call open after the inbox has moved on or was closed, so that another thread or
        task can answer it. It stays open until it is answered, abandoned or garbage-collected.
        Returns the call itself."""
        if not self.is_over:
            self.claim.defer()
        return self

    def abandon(self) -> None:
        """Gives up a deferred call without an answer. Its caller receives ``unknown``."""
        self.claim.release()

    def _finish(self) -> None:
        self.is_over = True
        self.claim.release()

    def _send_answer(self, body: _operations.Bytes, status: int) -> Optional[Lines]:
        """Answers on the connection on which the call arrived, and returns that connection. Returns
        None if the answer needs a request: the inbox has moved on or belongs to another process, or
        the answer is invalid."""
        source, self.source = self.source, None
        inbox = None if source is None or self.claim.is_held else source()
        data = _operations.bytes_of(body)
        if inbox is None or len(data) > _ANSWER_BYTES or type(status) is not int or not 0 <= status <= 255:
            return None
        # The inbox gives up its own reference if another thread makes it move on.
        lines = copy.copy(inbox)
        if lines.descriptor in (None, -1):
            return None
        self.awaits_receipt = True
        try:
            lines.send_answer(self.number, status, data)
        except BaseException:
            lines.move_to([])
            raise
        return lines

    def _take_receipt(self, lines: Lines) -> Optional[bool]:
        """Returns whether the agent has accepted the answer, or None if its receipt is not ready."""
        line = lines.next_now()
        if line is None:
            return None
        # Another call comes first only if this one has ended. The inbox then replaces the
        # connection, and the agent offers that call again.
        self.awaits_receipt = "answered" not in line
        return not self.awaits_receipt and "problem" not in line

    @contextlib.contextmanager
    def told(self) -> Generator[None, None, None]:
        """Suppresses errors that mean that the caller is no longer waiting, and ends the call."""
        try:
            yield
        except (NoAgent, Denied, Broken):  # A call does not outlive its agent.
            self._finish()
        except Refused as refused:
            if refused.problem not in ("no-such-call", "stopping"):
                raise
            self._finish()


def _boot_time() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def offer_of(line: model.Json) -> "tuple[int, str, str, bytes]":
    """Parses a line of an inbox into the call's ID, sender, topic and body."""
    return int(line["id"]), str(line["from"]), str(line["topic"]), model.bytes_of(line, "body")


class Offers(Generic[OfferT]):
    """The incoming calls of a topic. No method blocks.

    The agent sends one call at a time on a connection. A call that is still open when the next one
    is requested takes its connection with it, and a new one is opened.
    """

    def __init__(
        self,
        client: Any,
        topic: str,
        kind: Type[OfferT],
        max_concurrent: int,
        session: Optional[str] = None,
    ) -> None:
        if max_concurrent < 1:
            raise UsageError(f"max_concurrent is {max_concurrent}: it must be at least 1")
        self._max_concurrent = max_concurrent
        self._claims: "Set[weakref.ref[Claim]]" = set()
        self._client, self._path, self._kind = client, _operations.inbox(topic, session), kind
        # A worker may decline a call to a shard, so such a call must not begin on delivery.
        self._begins_on_delivery = session is None
        self.lines = self._request()
        #: Earlier connections, which stay open until the agent has accepted the current one.
        self._before: List[Any] = []
        #: Whether the agent has ever accepted this consumer.
        self.is_agreed = False
        #: The call that was received last.
        self.last: Optional[OfferT] = None
        self._first: Optional[OfferT] = None
        self._is_consistent = True
        self._process = os.getpid()

    @property
    def has_call_in_progress(self) -> bool:
        """Whether reading on would abandon the previous call."""
        last = self.last
        return last is not None and last.has_begun and last.claim.is_open and not last.claim.is_held

    def open_now(self) -> bool:
        """Whether the agent has accepted the consumer. Keeps any first call for ``next_now``."""
        if not self.is_agreed:
            self._first = self.next_now()
        return self.is_agreed

    def next_now(self) -> Optional[OfferT]:
        """Returns the next call if one is ready. Abandons the previous one, unless its claim is
        held."""
        if self._process != os.getpid():
            raise WrongUse(
                f"this inbox was created by process {self._process} and cannot be used after a "
                "fork: create a new one in this process"
            )
        first, self._first = self._first, None
        if first is not None:
            return first
        last = self.last
        if not self._is_consistent or (last is not None and (not last.is_over or last.awaits_receipt)):
            # Closing the old connection makes the agent report `unknown` to the caller. Open the
            # new one first, or the queued calls would fail with `no-consumer`.
            if self.last is not None:
                self._claims.add(weakref.ref(self.last.claim))
            self.lines.move_to(self._before)
            self.lines, self.last = self._request(), None
        self._claims = {ref for ref in self._claims if (claim := ref()) and claim.is_held}
        if len(self._claims) >= self._max_concurrent:
            # Without a connection, `wait` returns after a short pause.
            return None
        # A signal handler may raise anywhere. The connection is then replaced, and the agent offers
        # the interrupted call again.
        self._is_consistent = False
        self.last = self._take()
        self._is_consistent = True
        return self.last

    def _request(self) -> Lines:
        query = f"?begin_on_delivery={_boot_time()}&answers=true" if self._begins_on_delivery else ""
        return Lines(self._client, self._path + query)

    def _take(self) -> Optional[OfferT]:
        try:
            line = self.lines.next_now()
        except MusterError as error:
            if not (self.is_agreed and is_transient(error)):
                raise
            # Keep reconnecting, in case the agent restarts.
            self._before.clear()
            self.lines = self._request()
            return None
        if self.lines.is_agreed:
            self.is_agreed = True
            self._before.clear()
        if line is None:
            return None
        offer = self._kind(self._client, self.lines.socket, line)
        offer.claim.connection = self.lines.connection()
        if self._begins_on_delivery:
            offer.source = weakref.ref(self.lines)
        return offer


class Waking(Closing):
    """A stream that one thread waits on, and any thread may close."""

    def __init__(self, what: str, held: Any) -> None:
        self._owned = _lib.Owned(what, held)
        self._bell: Optional[Bell] = None

    def close(self) -> None:
        """Closes the stream, and wakes a thread that is waiting on it."""
        self._owned.close()
        if self._bell is not None:
            self._bell.ring()

    def _wait(self, lines: Lines, deadline: Deadline) -> None:
        try:
            bell = self._bell = self._bell or Bell()
        except OSError:  # The process has no descriptor left.
            wait(lines, Deadline(min(RETRY_DELAY, deadline.left)))
            return
        self._owned.use()
        wait(lines, deadline, bell.descriptor)


class Outcomes(Waking):
    """An iterator over the outcome of a call on each member, in the order in which they are known.

    Closing it or dropping the last reference cancels the call wherever it has not started.
    """

    def __init__(self, connections: Connections, call: _operations.Call, waits: Waits) -> None:
        calling = connections.start(call)
        super().__init__("call", calling)
        self._waits = waits
        self._calling = weakref.ref(calling)

    def close(self) -> None:
        """Cancels the call wherever it has not started, and wakes a thread that is waiting."""
        super().close()
        if (calling := self._calling()) is not None:
            calling.cancel()

    def __iter__(self) -> Iterator[model.Called]:
        return self

    def __next__(self) -> model.Called:
        check = self._waits.checker()
        try:
            with self._waits.reading(self.close, indefinite=False):
                while True:
                    calling: Calling = self._owned.use()
                    called = calling.next_now()
                    if called is not None:
                        return called
                    if calling.is_over:
                        break
                    calling.check()
                    self._wait(calling.lines, calling.deadline)
        except (Closed, Broken):
            if self._owned.is_open:
                raise
            # If the client was closed, the caller must not take the outcomes so far for all of them.
            check()
        raise StopIteration


def call_one(connections: Connections, asked: _operations.Call, waits: Waits) -> model.Called:
    """Calls one member, and waits for its answer."""
    check = waits.checker()
    calling = connections.start_awaited(asked)
    try:
        # Cancelling the request makes its descriptor readable.
        with waits.waking(calling.lines.end):
            called = _first_outcome(calling, check)
    except (Broken, Closed, Silent) as error:
        raise unreported(asked, error) from error
    finally:
        calling.lines.move_to([])
    return answer_of(asked, called)


def _first_outcome(calling: Calling, check: Callable[[], None]) -> Optional[model.Called]:
    while True:
        check()
        wait(calling.lines, calling.deadline)
        try:
            called = calling.next_now()
        except Broken:
            check()
            raise
        if called is not None or calling.is_over:
            return called
        calling.check()


class Call(Offer):
    """An incoming call. ``body`` is its payload, and ``sender`` is the name of the calling
    member."""

    def begin(self) -> bool:
        """Marks the call as started. An inbox does this before it yields a call.

        Returns False if the caller is no longer waiting. Do not execute the call in that case.
        """
        if not self.has_begun and not self.is_over:
            with self.told():
                ask(self.client, _operations.begin(self.number), TIMEOUT)
                self.has_begun = True
        return not self.is_over

    def answer(self, body: _operations.Bytes = b"", status: int = 0) -> bool:
        """Sends the answer, of up to 64 KiB. ``status`` is 0 for success, or 1 to 255 for a
        failure.

        Returns False if the agent rejects the answer because the call is over. True does not prove
        that the caller received it: its deadline may have passed.
        """
        answering = _operations.answer(self.number, body, status)
        if not self.begin():
            return False
        with self.told():
            # After a rejection, the request reports the reason.
            if not self._answer_on_inbox(body, status):
                ask(self.client, answering, TIMEOUT)
            self.is_answered = True
            self._finish()
        return self.is_answered

    def _answer_on_inbox(self, body: _operations.Bytes, status: int) -> bool:
        lines, deadline = self._send_answer(body, status), Deadline(TIMEOUT)
        if lines is None:
            return False
        try:
            while (is_accepted := self._take_receipt(lines)) is None:
                deadline.check(lines.socket)
                wait(lines, deadline)
            return is_accepted
        finally:
            lines.move_to([])


class Inbox(Waking):
    """An iterator over the calls of a topic that reach the local member. It ends only when it is
    closed.

    Each call is marked as started before it is yielded. Answer it before the next iteration. If an
    iteration raises or ends without an answer, the caller immediately receives ``unknown`` with the
    reason ``consumer-gone``. To report a failure instead, catch the exception and answer with a
    nonzero ``status``. A call with ``redeliver`` is instead delivered again, to this or another
    consumer.

    To serve calls concurrently, pass ``call.defer()`` to another thread. The inbox pauses while
    ``max_concurrent`` calls are open.

    The inbox reconnects automatically when the agent restarts. Only one thread at a time may read
    it. Any thread may close it.
    """

    def __init__(
        self,
        client: Any,
        topic: str,
        timeout: Optional[float],
        max_concurrent: int,
        waits: Waits,
    ) -> None:
        offers = Offers(client, topic, Call, max_concurrent)
        self._waits = waits
        super().__init__("inbox", offers)
        self._thread, self._is_waiting = threading.get_ident(), False
        deadline = Deadline(timeout)
        with self._waits.reading(self.close, indefinite=True):
            while not offers.open_now():
                deadline.check(offers.lines.socket)
                self._wait(offers.lines, deadline)

    def wait(self, timeout: Optional[float] = None) -> Optional[Call]:
        """Waits for the next call. Returns None after ``timeout`` seconds."""
        offers: Offers[Call] = self._owned.use()
        here = threading.get_ident()
        if self._thread != here and (self._is_waiting or offers.has_call_in_progress):
            raise WrongUse(
                "another thread is waiting on this inbox or handling one of its calls: give each "
                "thread its own inbox"
            )
        self._thread, self._is_waiting = here, True
        try:
            with self._waits.reading(self.close, indefinite=True):
                call = self._next(Deadline(timeout))
        finally:
            self._is_waiting = False
        # The inbox may have been closed just as the call started.
        return call if call is None or self._owned.is_open else call.defer()

    def _next(self, deadline: Deadline) -> Optional[Call]:
        while True:
            offers: Offers[Call] = self._owned.use()
            call = offers.next_now()
            if call is not None:
                with ignoring_transient():  # If the agent recovers, it offers the call again.
                    if call.begin():
                        return call
            elif deadline.is_over:
                return None
            else:
                self._wait(offers.lines, deadline)

    def __iter__(self) -> Iterator[Call]:
        return self

    def __next__(self) -> Call:
        try:
            call = self.wait()
        except Closed:
            call = None
        if call is None:
            raise StopIteration
        return call
