"""The blocking client."""

from __future__ import annotations

import contextlib
import json
import os
from types import TracebackType
from typing import Any, Dict, Iterable, Iterator, List, Mapping, Optional, Type, TypeVar, Union

from . import _lib, _questions, model
from ._calls import MAX_CONCURRENT, Inbox, Outcomes, call_one
from ._locks import Lease, Lock
from ._questions import Question
from ._waiting import LEDGER_PATIENCE, LONG_PATIENCE, PATIENCE, Bell, Closing, Deadline, Waits, ask
from .errors import Closed, MusterError, VersionMismatch, WrongUse

T = TypeVar("T")
Path = Union[str, bytes, "os.PathLike[str]"]

#: Seconds that a goodbye of an app may take.
GOODBYE = 1.0


class Client(Closing):
    """A way to one agent, for any number of threads.

    ``socket`` is the path of its socket; without one it is looked for at ``MUSTER_SOCKET`` and the
    usual places. ``wait`` is how many seconds to wait for an agent to come up.

    >>> with Client(SOCKET) as client:
    ...     [member.name for member in client.members()]
    ['n1']
    """

    def __init__(self, socket: Optional[Path] = None, *, wait: float = 0.0) -> None:
        self._handle = _lib.open_client(_lib.path_of(socket), wait)
        self._waits = Waits()

    def close(self) -> None:
        """Ends all waits on this client. Any thread or signal handler may call it.

        ``lock`` and pending requests raise ``Closed``, ``call`` raises ``OutcomeUnknown``, and loops
        over ``watch`` and ``inbox`` end. From now on ``lock``, ``watch`` and ``inbox`` do not wait
        any more. Other requests still work, so that a program can clean up. Locks that are held and
        apps that are attached are not affected.
        """
        self._waits.close()

    def __exit__(
        self,
        kind: Optional[Type[BaseException]],
        error: Optional[BaseException],
        trace: Optional[TracebackType],
    ) -> None:
        """Ends only the waits in progress: the client and its streams may outlive the block."""
        self._waits.interrupt()

    @property
    def socket(self) -> str:
        """The path of the agent's socket."""
        return _lib.text(_lib.lib.muster_client_socket(self._handle))

    def members(
        self,
        *,
        state: Optional[str] = None,
        tags: Optional[Mapping[str, str]] = None,
        app: Optional[str] = None,
        at_least: Optional[int] = None,
        consistent: bool = False,
        timeout: Optional[float] = PATIENCE,
    ) -> model.Members:
        """The members, filtered. ``consistent`` asks the coordinator first, ``at_least`` waits for
        a view."""
        question = _questions.members(state, tags, app, at_least, consistent, timeout)
        return self._ask(question, timeout)

    def member(self, name: str, *, timeout: Optional[float] = PATIENCE) -> model.Member:
        """One member."""
        return self._ask(_questions.member(name), timeout)

    def coordinator(
        self, *, wait: Optional[float] = None, timeout: Optional[float] = PATIENCE
    ) -> model.Coordinator:
        """Who decides now; ``wait`` is how many seconds to wait for one."""
        patience = None if timeout is None else timeout + (wait or 0.0)
        return self._ask(_questions.coordinator(wait), patience)

    def status(self, *, timeout: Optional[float] = PATIENCE) -> Dict[str, Any]:
        """The agent itself, as its document."""
        return self._ask(_questions.status(), timeout)

    def ring(self, *, timeout: Optional[float] = PATIENCE) -> Dict[str, Any]:
        """Who watches whom, as the agent's document."""
        return self._ask(_questions.ring(), timeout)

    def evidence(self, name: str, *, timeout: Optional[float] = PATIENCE) -> Dict[str, Any]:
        """Why a member was suspected or removed, as the agent's document."""
        return self._ask(_questions.evidence(name), timeout)

    def set_tag(self, key: str, value: str, *, timeout: Optional[float] = PATIENCE) -> None:
        """Publishes a tag of the agent's member, or changes it."""
        self._ask(_questions.set_tag(key, value), timeout)

    def remove_tag(self, key: str, *, timeout: Optional[float] = PATIENCE) -> None:
        """Publishes a tag no longer."""
        self._ask(_questions.remove_tag(key), timeout)

    def join(self, *seeds: str, timeout: Optional[float] = PATIENCE) -> None:
        """Joins a cluster through its members, ``host:port`` each. Returns at once."""
        self._ask(_questions.join(seeds), timeout)

    def leave(self, *, timeout: Optional[float] = LONG_PATIENCE) -> None:
        """Has the agent say goodbye and stop; returns once the others know."""
        self._ask(_questions.leave(), timeout)

    def remove(self, name: str, *, timeout: Optional[float] = LONG_PATIENCE) -> None:
        """Has the coordinator remove a member that is gone."""
        self._ask(_questions.remove(name), timeout)

    def request(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        content_type: Optional[str] = None,
        timeout: Optional[float] = PATIENCE,
    ) -> Any:
        """Anything else that the local socket can do; its JSON document, or its text.

        >>> Client(SOCKET).request("GET", "/v1/coordinator?wait=true")["name"]
        'n1'
        """
        return self._ask(_questions.anything(method, path, body, content_type), timeout)

    def watch(
        self, *, since: Optional[str] = None, types: "Optional[str | Iterable[str]]" = None
    ) -> "Events":
        """What happens after the cursor ``since``, or from now on; of these types, or of all."""
        return Events(self._handle, since, types, self._waits)

    def call(
        self,
        target: str,
        topic: str,
        body: _questions.Bytes = b"",
        *,
        deadline: float = PATIENCE,
        instance: Optional[int] = None,
        key: Optional[str] = None,
        redeliver: bool = False,
    ) -> model.Called:
        """Has a program beside one member do something now, and gives its answer.

        ``target`` is the name of a member, ``@coordinator`` or ``@any.KEY=VALUE``. Nothing begins after
        ``deadline`` seconds. ``NotDone``: it never began and never will, so call again as you like.
        ``OutcomeUnknown``: it may have been done. With ``instance`` (one life of the member) and a
        ``key`` a repeated call is done once. With ``redeliver`` it may be done twice: what a consumer
        had begun when it died goes to the next one.

        >>> try:
        ...     Client(SOCKET).call("n1", "kill", b"4711", deadline=5).answer
        ... except MusterError as error:
        ...     print(error)
        n1 did not execute 'kill': it has no consumer for this topic; start one, then retry
        """
        call = _questions.one(target, topic, body, deadline, instance, key, redeliver)
        return call_one(self._handle, call, self._waits)

    def call_all(
        self,
        target: str,
        topic: str,
        body: _questions.Bytes = b"",
        *,
        deadline: float = PATIENCE,
        instance: Optional[int] = None,
        key: Optional[str] = None,
        redeliver: bool = False,
    ) -> Outcomes:
        """The same for any number of members, such as ``@all`` or ``@all.KEY=VALUE``: what became of it
        at each, as soon as that is known.

        >>> for called in Client(SOCKET).call_all("@all", "pause"):
        ...     print(called.member, called.outcome, called.reason)
        n1 not-done no-consumer
        """
        call = _questions.call(target, topic, body, deadline, instance, key, redeliver)
        return Outcomes(self._handle, call, self._waits)

    def inbox(
        self,
        topic: str,
        *,
        timeout: Optional[float] = PATIENCE,
        max_concurrent: int = MAX_CONCURRENT,
    ) -> Inbox:
        """Takes the calls of a topic, which this process is to do, from when this returns.

        >>> client = Client(SOCKET)
        >>> with client.inbox("shout") as inbox:
        ...     outcomes = client.call_all("n1", "shout", "hello")
        ...     for call in inbox:
        ...         assert call.answer(call.body.upper())
        ...         break
        ...     [called.answer for called in outcomes]
        [b'HELLO']
        """
        return Inbox(self._handle, topic, timeout, max_concurrent, self._waits)

    def write_ledger(
        self,
        name: str,
        body: _questions.Bytes,
        *,
        copies: int = 2,
        instance: Optional[int] = None,
        attachment: Optional[int] = None,
        timeout: Optional[float] = LEDGER_PATIENCE,
    ) -> model.WrittenLedger:
        """Writes what this process has in hand, for who takes over when it dies. When this returns, so
        many other members hold it, all others where there are fewer. With ``instance``, from the first
        answer, it is refused (``closed``) once that life of the member has ended.

        >>> Client(SOCKET).write_ledger("web", "jobs 4711 4712").copies
        0
        """
        question = _questions.write_ledger(name, body, copies, instance, attachment)
        return self._ask(question, timeout)

    def left_ledgers(
        self, *, timeout: Optional[float] = LEDGER_PATIENCE
    ) -> List[model.LeftLedger]:
        """Those whose writers are gone, and that nobody has taken over."""
        return self._ask(_questions.left_ledgers(), timeout)

    def ledger(
        self,
        member: str,
        name: str,
        *,
        instance: Optional[int] = None,
        attachment: Optional[int] = None,
        timeout: Optional[float] = LEDGER_PATIENCE,
    ) -> model.Ledger:
        """What a member left behind last, or what it writes now; with ``instance``, in that life. Of a member that is gone
        nothing newer is written after that.

        >>> client = Client(SOCKET)
        >>> client.write_ledger("mail", "jobs 4713").copies
        0
        >>> client.ledger("n1", "mail").body
        b'jobs 4713'
        """
        return self._ask(_questions.ledger(member, name, instance, attachment), timeout)

    def drop_ledger(
        self,
        member: str,
        name: str,
        *,
        instance: Optional[int] = None,
        attachment: Optional[int] = None,
        timeout: Optional[float] = LEDGER_PATIENCE,
    ) -> None:
        """Has nobody hold a ledger any more: what was in it is taken over. Name the ``instance`` and the
        ``attachment`` of the one that was read: where that is in doubt, it is refused."""
        self._ask(_questions.drop_ledger(member, name, instance, attachment), timeout)

    def lock(
        self,
        name: str,
        *,
        timeout: Optional[float] = None,
        value: str = "",
        app: Optional[str] = None,
    ) -> Lock:
        """Waits until this process has a lock, which one process at a time has in the whole cluster. Another
        thread that wants it waits, too. An agent that restarts meanwhile is waited for.

        ``timeout`` is how many seconds to wait for it; with 0 or less it is refused (``lock-held``) at
        once when somebody else has it. ``value`` is what the holder publishes, its address as a rule, and ``app``
        tells others whose it is.

        >>> client = Client(SOCKET)
        >>> with client.lock("scheduler", value="10.0.0.1:80") as lock:
        ...     client.held_lock("scheduler").token == lock.token, lock.lost.wait(0.1)
        (True, False)
        """
        return Lock(name, Lease(self._handle, name, timeout, value, app, self._waits))

    def locks(self, *, timeout: Optional[float] = LONG_PATIENCE) -> List[model.LockInfo]:
        """Those that somebody has, or waits for."""
        return self._ask(_questions.locks(), timeout)

    def held_lock(
        self, name: str, *, timeout: Optional[float] = LONG_PATIENCE
    ) -> model.LockInfo:
        """Who has a lock, and who had it before."""
        return self._ask(_questions.held_lock(name), timeout)

    def publish_lock(
        self, name: str, token: int, value: str, *, timeout: Optional[float] = LONG_PATIENCE
    ) -> None:
        """Has the holder with this token publish something else, of at most 256 bytes."""
        self._ask(_questions.publish_lock(name, token, value), timeout)

    def take_lock(
        self,
        name: str,
        token: Optional[int] = None,
        *,
        timeout: Optional[float] = LONG_PATIENCE,
    ) -> None:
        """Takes a lock away from its holder, with ``token`` from that one only. The next one has it when
        the holder has let go, or when the lease is over."""
        self._ask(_questions.take_lock(name, token), timeout)

    def attach(self, app: str, *, timeout: Optional[float] = PATIENCE) -> "App":
        """Attaches an app: all members are told that it is up, and at once when it is not. It is up
        as long as what is returned is held."""
        return App(self._handle, app, timeout, self._waits)

    def _ask(self, question: Question[T], timeout: Optional[float]) -> T:
        return ask(self._handle, question, timeout, self._waits.checker())


class Events(Closing):
    """The events of an agent: an iterator that ends with ``close``, or never.

    Once it is connected it connects again by itself and goes on where it was; what is lost for good,
    as when the agent restarts, is told by a ``Reset``. For one thread at a time; any may close it.
    """

    def __init__(
        self,
        client: Any,
        since: Optional[str],
        types: "Optional[str | Iterable[str]]",
        waits: Optional[Waits] = None,
    ) -> None:
        self._waits = waits or Waits()
        handle = _lib.made(
            "muster_events",
            _lib.lib.muster_client_watch,
            client,
            _lib.given(since),
            _lib.types_of(types),
        )
        self._owned = _lib.Owned("stream of events", handle)
        # An event stays in it until it is a value: an exception of a signal handler loses none.
        self._slot = _lib.ffi.new("muster_event **")
        self._turns: "list[object]" = []
        self._bell: Optional[Bell] = None

    def fileno(self) -> int:
        """A descriptor for select and the like: readable when ``next_now`` may have an event."""
        return int(_lib.lib.muster_events_fd(self._owned.use())) if self._owned.is_open else -1

    def next_now(self) -> Optional[model.Event]:
        """The next event, if one is here."""
        turn = object()
        # No lock: an exception of a signal handler may come right after any call, also after the one
        # that takes a lock, and before anybody knows of it. What is made before can be given back.
        try:
            self._turns.append(turn)
            if self._turns[0] is not turn:
                raise WrongUse("this stream is asked for an event already: it is for one at a time")
            return self._take(self._owned.use())
        finally:
            if turn in self._turns:
                self._turns.remove(turn)

    def _take(self, handle: Any) -> Optional[model.Event]:
        slot = self._slot
        if slot[0] == _lib.ffi.NULL:
            _lib.asked(_lib.lib.muster_events_next, handle, slot)
        if slot[0] == _lib.ffi.NULL:
            return None
        try:
            event = event_from(slot[0])
        except VersionMismatch:
            # Given once: else the stream would not get past it.
            _drop(slot)
            raise
        _drop(slot)
        return event

    def wait(self, timeout: Optional[float] = None) -> Optional[model.Event]:
        """The next event; None when none came within so many seconds."""
        with self._waits.reading(self.close, indefinite=True):
            return self._next(Deadline(timeout))

    def _next(self, deadline: Deadline) -> Optional[model.Event]:
        while True:
            event = self.next_now()
            if event is not None or deadline.is_over:
                return event
            bell = self._bell = self._bell or Bell()
            # Held, so that nobody else gets its descriptor meanwhile.
            handle = self._owned.use()
            deadline.wait(int(_lib.lib.muster_events_fd(handle)), bell.descriptor)

    @property
    def cursor(self) -> Optional[str]:
        """Where another stream would go on."""
        handle = self._owned.use()
        response = _lib.made("muster_response", _lib.lib.muster_events_cursor, handle)
        return _lib.body_of(response) or None

    @property
    def is_connected(self) -> bool:
        """Whether the agent is connected now."""
        return self._owned.is_open and bool(
            _lib.lib.muster_events_is_connected(self._owned.use())
        )

    def hold(self) -> Any:
        """What keeps the stream's descriptor as long as it is held."""
        return self._owned.use()

    def close(self) -> None:
        """Ends the stream, also of a thread that waits for an event."""
        self._owned.close()
        if self._bell is not None:
            self._bell.ring()

    def __iter__(self) -> Iterator[model.Event]:
        return self

    def __next__(self) -> model.Event:
        try:
            event = self.wait()
        except Closed:
            event = None
        if event is None:
            raise StopIteration
        return event


class App(Closing):
    """An app that is up until it is closed, nobody holds this any more, or the process ends.

    Closed, it has ended in order: the others are told ``detached``. Else, and when an error leaves the
    ``with``, they are told ``lost``.

    If the agent restarts, the app is attached again, with its health and its ledger.
    """

    def __init__(
        self, client: Any, app: str, timeout: Optional[float], waits: Optional[Waits] = None
    ) -> None:
        check = (waits or Waits()).checker()
        name, patience = _lib.given(app), _lib.milliseconds(timeout)
        attach, nothing = _lib.lib.muster_client_attach, _lib.ffi.NULL
        handle = _lib.patiently(
            lambda: _lib.made("muster_attached", attach, client, name, nothing, patience), check
        )
        self._owned = _lib.Owned("app", handle)
        self._client, self._name = client, app

    @property
    def attachment(self) -> Optional[int]:
        """The number of the current attachment, which can change when the agent restarts. ``None``
        while the app is not attached."""
        return int(_lib.lib.muster_attached_attachment(self._owned.use())) or None

    def check(self) -> None:
        """Raises ``Broken`` if the app has ended, while the agent has been gone for more than three
        seconds, and while the app's ledger is closed because of a takeover."""
        _lib.asked(_lib.lib.muster_attached_check, self._owned.use())

    def close(self) -> None:
        """Detaches it, and has the agent say that it ended in order."""
        try:
            # Whoever cannot say it is lost. A forked child has nothing to say.
            with contextlib.suppress(MusterError):
                # Another start of the agent may have given its number to another app.
                number = self.attachment
                if number is not None:
                    ask(self._client, _questions.detach(self._name, number), GOODBYE)
        finally:
            self._owned.close()

    def __exit__(
        self,
        kind: Optional[Type[BaseException]],
        error: Optional[BaseException],
        trace: Optional[TracebackType],
    ) -> None:
        # Ctrl-C and `sys.exit` are no errors: programs are ended so.
        if isinstance(error, Exception):
            self._owned.close()
        else:
            self.close()


def event_from(handle: Any) -> model.Event:
    """An event of the library as a value."""
    text = _lib.text(_lib.lib.muster_event_json(handle))
    try:
        return model.event_of(json.loads(text))
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        raise VersionMismatch(
            f"an event of the agent cannot be read ({error!r}): update the older of the agent and "
            f"this package; it was {text}"
        ) from error


def _drop(slot: Any) -> None:
    event, slot[0] = slot[0], _lib.ffi.NULL
    _lib.lib.muster_event_free(event)
