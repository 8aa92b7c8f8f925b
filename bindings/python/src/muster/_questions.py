"""What both clients can ask: which request, and how its answer is read."""

from __future__ import annotations

import json
import math
import time
from dataclasses import dataclass
from typing import (
    Any,
    Callable,
    Dict,
    Generic,
    Iterable,
    List,
    Mapping,
    Optional,
    Tuple,
    TypeVar,
    Union,
)
from urllib.parse import quote, urlencode

from . import _lib, errors, model

T = TypeVar("T")

#: What a call carries; text is sent as UTF-8.
Bytes = Union[str, bytes, bytearray, memoryview]

#: Seconds that an agent waits at most, whatever it is asked.
AGENT_WAITS = 300.0


@dataclass(frozen=True)
class Waiting:
    """The agent itself waits for something: until when, and what it says when that did not come."""

    end: float
    in_vain: str

    @property
    def left(self) -> float:
        """Seconds until it is over."""
        return self.end - time.monotonic()

    @property
    def parameter(self) -> str:
        """What tells the agent."""
        return f"timeout={max(1, math.ceil(min(self.left, AGENT_WAITS) * 1000))}ms"


@dataclass(frozen=True)
class Question(Generic[T]):
    """A request and how its answer is read."""

    method: str
    path: str
    read: Callable[[Any], T]
    body: Union[str, bytes, None] = None
    content_type: Optional[str] = None
    #: This package chose the path: an answer that it cannot read is of another version.
    is_known: bool = True
    #: With it the path has a query.
    waiting: Optional[Waiting] = None
    #: ``read`` takes the response itself: its body is no document.
    is_raw: bool = False

    def answer(self, socket: str, response: Any) -> T:
        """What a response says."""
        if self.is_raw:
            return self.read(response)
        content = _lib.body_of(response)
        if not self.is_known:
            return self.read(content)
        if isinstance(content, str):
            raise errors.NotMuster(
                f"what listens at {socket} is no Muster agent (its answer is no JSON): name the "
                "socket of one; `muster status` shows which it uses"
            )
        return read(socket, self.read, content)

    def begin(self, client: Any) -> Any:
        """Asks; None when the agent's queue is full now."""
        path = self.path if self.waiting is None else f"{self.path}&{self.waiting.parameter}"
        call, body = _lib.lib.muster_client_call, [_lib.given(None)]
        if isinstance(self.body, bytes):
            call = _lib.lib.muster_client_call_bytes
            body = [_lib.ffi.from_buffer(self.body), len(self.body)]
        elif self.body is not None:
            body = [_lib.given(self.body)]
        head = map(_lib.given, [self.method, path, self.content_type])
        _, under_way = _lib.attempt("muster_call", call, client, *head, *body)
        return under_way

    def refused(self, socket: str, refused: errors.Refused) -> Optional[errors.MusterError]:
        """What to tell of a refusal; None: ask again in a moment."""
        if refused.problem == "too-many-connections":
            return None
        # It waited as long as it ever does, which was not long enough.
        waiting = self.waiting
        if waiting is not None and refused.problem == waiting.in_vain and waiting.left > 0.01:
            return None
        if self.is_known and refused.problem == "no-such-route":
            return lacking(socket, self.path)
        return refused


def read(socket: str, reading: Callable[[Any], T], document: Any) -> T:
    """What a document says that the agent is known to give."""
    try:
        return reading(document)
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        raise _other_version(socket, f"its answer cannot be read ({error!r})") from error


def silent(socket: str, timeout: Optional[float]) -> errors.Silent:
    """The agent did not answer in time."""
    return errors.Silent(
        f"the agent at {socket} did not answer within {timeout} s; is it stopped or overloaded?"
    )


def lacking(socket: str, path: str) -> errors.VersionMismatch:
    """The agent does not know a path that this package chose."""
    return _other_version(socket, f"it has no {path}")


def _other_version(socket: str, reason: str) -> errors.VersionMismatch:
    own = _lib.text(_lib.lib.muster_version())
    return errors.VersionMismatch(
        f"the agent at {socket} and this package (version {own}) do not understand each other: "
        f"{reason}; `muster status` tells the agent's version: update the older of the two"
    )


def _nothing(_: Any) -> None:
    return None


def _document(raw: Any) -> Dict[str, Any]:
    return dict(raw)


def status() -> Question[Dict[str, Any]]:
    return Question("GET", "/v1/status", _document)


def ring() -> Question[Dict[str, Any]]:
    return Question("GET", "/v1/ring", _document)


def members(
    state: Optional[str],
    tags: Optional[Mapping[str, str]],
    app: Optional[str],
    at_least: Optional[int],
    consistent: bool,
    timeout: Optional[float],
) -> Question[model.Members]:
    query = [] if state is None else [("state", str(state))]
    query += [("tag." + key, value) for key, value in (tags or {}).items()]
    query += [] if app is None else [("app", app)]
    query += [] if at_least is None else [("at_least", str(at_least))]
    query += [("consistent", "true")] if consistent else []
    path = "/v1/members" + ("?" + urlencode(query, quote_via=quote) if query else "")
    waiting = None
    if at_least is not None or consistent:
        # The agent gives up first: it can say what is missing.
        patience = _lib.seconds(timeout)
        own = math.inf if patience is None else max(0.9 * patience, patience - 0.5)
        waiting = Waiting(time.monotonic() + own, "view-not-reached")
    return Question("GET", path, model.members_of, waiting=waiting)


def member(name: str) -> Question[model.Member]:
    return Question("GET", "/v1/members/" + part(name), model.member_of)


def evidence(name: str) -> Question[Dict[str, Any]]:
    return Question("GET", "/v1/members/" + part(name) + "/evidence", _document)


def coordinator(wait: Optional[float]) -> Question[model.Coordinator]:
    if wait is None:
        return Question("GET", "/v1/coordinator", model.coordinator_of)
    waiting = Waiting(time.monotonic() + wait, "no-coordinator")
    return Question("GET", "/v1/coordinator?wait=true", model.coordinator_of, waiting=waiting)


def set_tag(key: str, value: str) -> Question[None]:
    return Question("PUT", "/v1/tags/" + part(key), _nothing, value, "text/plain")


def remove_tag(key: str) -> Question[None]:
    return Question("DELETE", "/v1/tags/" + part(key), _nothing)


def detach(app: str, number: int) -> Question[None]:
    path, body = "/v1/apps/" + part(app), json.dumps({"attachment": number})
    return Question("DELETE", path, _nothing, body)


def write_ledger(
    name: str, body: Bytes, copies: int, instance: Optional[int], number: Optional[int]
) -> Question[model.WrittenLedger]:
    query = [("copies", str(copies)), *_life(instance, number)]
    path = "/v1/ledgers/" + part(name) + "?" + urlencode(query)
    return Question("PUT", path, model.written_ledger_of, bytes_of(body))


def left_ledgers() -> Question[List[model.LeftLedger]]:
    return Question("GET", "/v1/ledgers?state=dead", model.left_ledgers_of)


def ledger(
    member: str, name: str, instance: Optional[int], number: Optional[int]
) -> Question[model.Ledger]:
    path = _ledger(member, name, instance, number)
    return Question("GET", path, lambda answer: _ledger_of(member, name, answer), is_raw=True)


def drop_ledger(
    member: str, name: str, instance: Optional[int], number: Optional[int]
) -> Question[None]:
    return Question("DELETE", _ledger(member, name, instance, number), _nothing)


def _ledger(member: str, name: str, instance: Optional[int], number: Optional[int]) -> str:
    path = f"/v1/members/{part(member)}/ledgers/{part(name)}"
    query = _life(instance, number)
    return path + ("?" + urlencode(query) if query else "")


def _life(instance: Optional[int], number: Optional[int]) -> List[Tuple[str, str]]:
    query = [] if instance is None else [("instance", str(instance))]
    return query + ([] if number is None else [("attachment", str(number))])


def _ledger_of(member: str, name: str, response: Any) -> model.Ledger:
    headers = ("muster-instance", "muster-attachment", "muster-version")
    instance, number, version = (int(_lib.header_of(response, one) or 0) for one in headers)
    return model.Ledger(member, name, instance, number, version, _lib.bytes_of(response))


def locks() -> Question[List[model.LockInfo]]:
    return Question("GET", "/v1/locks", model.locks_of)


def held_lock(name: str) -> Question[model.LockInfo]:
    return Question("GET", _lock(name), model.lock_of)


def publish_lock(name: str, token: int, value: str) -> Question[None]:
    return Question("PUT", f"{_lock(name)}/value?token={token}", _nothing, bytes_of(value))


def take_lock(name: str, token: Optional[int]) -> Question[None]:
    path = _lock(name) + ("" if token is None else f"?token={token}")
    return Question("DELETE", path, _nothing)


def wanted_lock(name: str, timeout: Optional[float], value: str, app: Optional[str]) -> str:
    """The path whose answer lasts as long as the lock is wanted, or held.

    >>> wanted_lock("a b", 0.5, "10.0.0.1:80", None), wanted_lock("a", None, "", "web")
    ('/v1/locks/a%20b?timeout=500ms&value=10.0.0.1%3A80', '/v1/locks/a?app=web')
    """
    patience = _lib.milliseconds(timeout)
    query = [] if patience < 0 else [("timeout", f"{patience}ms")]
    query += [("value", value)] if value else []
    query += [] if app is None else [("app", app)]
    return _lock(name) + ("?" + urlencode(query, quote_via=quote) if query else "")


def part(name: object) -> str:
    """A name, as a part of a path.

    >>> part("a/b")
    'a%2Fb'
    """
    if not isinstance(name, (str, bytes)):
        raise TypeError(f"a name is text, not {name!r}")
    return quote(name, safe="")


def _lock(name: str) -> str:
    if not name:
        raise errors.UsageError("a lock has a name, on which your programs agree: give it")
    return "/v1/locks/" + part(name)


def join(seeds: Iterable[str]) -> Question[None]:
    return Question("POST", "/v1/join", _nothing, json.dumps({"seeds": list(seeds)}))


def leave() -> Question[None]:
    return Question("POST", "/v1/leave", _nothing)


def remove(name: str) -> Question[None]:
    return Question("DELETE", "/v1/members/" + part(name), _nothing)


def anything(
    method: str, path: str, body: Any, content_type: Optional[str]
) -> Question[Any]:
    sent = body if body is None or isinstance(body, (str, bytes)) else json.dumps(body)
    return Question(method, path, lambda answer: answer, sent, content_type, False)


def bytes_of(body: Bytes) -> bytes:
    """The bytes of a body.

    >>> bytes_of("é"), bytes_of(bytearray(b"x"))
    (b'\\xc3\\xa9', b'x')
    """
    try:
        return body.encode("utf-8") if isinstance(body, str) else bytes(memoryview(body))
    except (TypeError, UnicodeEncodeError):
        raise errors.UsageError(f"the body is {body!r}: give bytes, or text") from None


@dataclass(frozen=True)
class Call:
    """Something to tell members now."""

    target: str
    topic: str
    body: bytes
    deadline: float
    instance: Optional[int]
    key: Optional[str]
    redeliver: bool

    @property
    def path(self) -> str:
        query = [("deadline", f"{math.ceil(self.deadline * 1000)}ms")]
        # Also while the agent is stopped the time runs.
        query += [("asked", str(time.clock_gettime(time.CLOCK_BOOTTIME)))]
        query += [] if self.instance is None else [("instance", str(self.instance))]
        query += [] if self.key is None else [("key", self.key)]
        query += [("redeliver", "true")] if self.redeliver else []
        target, topic = part(self.target), part(self.topic)
        return f"/v1/calls/{target}/{topic}?{urlencode(query, quote_via=quote)}"


def call(
    target: str,
    topic: str,
    body: Bytes,
    deadline: float,
    instance: Optional[int],
    key: Optional[str],
    redeliver: bool,
) -> Call:
    patience = _lib.seconds(deadline)
    if patience is None:
        raise errors.UsageError("a call needs a deadline: give seconds, at most 3600")
    return Call(target, topic, bytes_of(body), patience, instance, key, redeliver)


def one(target: str, *rest: Any) -> Call:
    """A call that has one answer."""
    if target.startswith("@all"):
        raise errors.UsageError(
            f"{target} may be several members: use call_all, or name one of them"
        )
    return call(target, *rest)


def inbox(topic: str) -> str:
    """The path of the calls of a topic."""
    return "/v1/inbox/" + part(topic)


def begin(number: int) -> Question[None]:
    return Question("POST", f"/v1/inbox/{number}/begin", _nothing)


def answer(number: int, body: Bytes, status: int) -> Question[None]:
    path = f"/v1/inbox/{number}/answer?status={status}"
    return Question("POST", path, _nothing, bytes_of(body))


#: Why a call was not done, with what to do.
_NOT_DONE = {
    "no-consumer": "nobody there takes this topic: start who does, then call again",
    "full": "too many calls wait there: call again later",
    "expired": "it could not begin before the deadline: call again, with a longer one",
    "not-holder": "it does not have the lock any more: call again",
    "other-life": "it lives another life than the one that was asked for: look whom to call now",
    "member-gone": "it is gone: call another member",
    "unreached": "it could not be reached before the deadline: call again",
    "earlier-release": "its agent is of an earlier release, which knows no calls: update it",
}

#: Why it is not known whether a call was done.
_UNKNOWN = {
    "consumer-gone": "the program that had begun it is gone, or gave no answer",
    "member-gone": "the member is gone",
    "at-work": "it was still at work at the deadline",
    "silent": "the member has not been heard since it was told",
    "agent-gone": "the agent that was to call went away before it knew",
    "client-closed": "the client was closed before the outcome was known",
    "agent-silent": "the agent that was to call does not answer",
}


def unanswered(topic: str, called: model.Called) -> errors.MusterError:
    """What to raise for a call without an answer."""
    member, reason = called.member, called.reason or str(called.outcome)
    if called.outcome is model.Outcome.NOT_DONE:
        why = _NOT_DONE.get(reason, reason)
        return errors.NotDone(f"{member} did not do {topic!r}: {why}", reason, member)
    return errors.OutcomeUnknown(
        f"{member} may have done {topic!r}, or not: {_UNKNOWN.get(reason, reason)}; look there before "
        "you call again. Calls with `instance` and `key` can be repeated: they are done once",
        reason,
        member,
    )
