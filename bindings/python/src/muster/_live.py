"""Lists of members and endpoints, which a thread of the C library keeps current."""

from __future__ import annotations

import contextlib
import json
from typing import Any, Callable, Generator, Generic, Iterator, List, Optional, Tuple, TypeVar

from . import _lib, _operations, _services, model
from ._waiting import Closing, Deadline, Waits
from .errors import Closed, WrongUse

T = TypeVar("T")


class Source(Generic[T]):
    """A live list of the C library, of type ``kind``. No method blocks."""

    def __init__(self, client: Any, kind: str, snapshot: str, parse: Callable[[model.Json], T], *query: Any) -> None:
        self._kind, self._snapshot, self._parse = f"muster_{kind}", f"muster_{snapshot}", parse
        self._socket = _lib.text(_lib.lib.muster_client_socket(client))
        self._handle = _lib.call_for_handle(self._kind, getattr(_lib.lib, f"muster_client_{kind}"), client, *query)
        self.descriptor = int(self._function("fd")(self._handle))
        self._last: Tuple[bytes, Tuple[T, ...]] = b"[]", ()

    def _function(self, name: str) -> Any:
        return getattr(_lib.lib, f"{self._kind}_{name}")

    def current(self) -> Tuple[T, ...]:
        snapshot = _lib.call_for_handle(self._snapshot, self._function("current"), self._handle)
        text: bytes = _lib.ffi.string(getattr(_lib.lib, f"{self._snapshot}_json")(snapshot))
        known, items = self._last
        if text != known:
            items = tuple(_operations.read(self._socket, self._parse, one) for one in json.loads(text))
            self._last = text, items
        return items

    def take_change(self) -> bool:
        status = _lib.call_for_status(self._function("wait"), self._handle, 0)
        if status == _lib.ENDED:
            raise Closed("this live list is closed: create a new one")
        return status == _lib.OK

    def is_fresh(self) -> bool:
        return bool(self._function("is_fresh")(self._handle))

    def check(self) -> None:
        """Raises the reason for which the list is not fresh."""
        _lib.call_for_status(self._function("check"), self._handle)

    def cancel(self) -> None:
        self._function("cancel")(self._handle)


def follow_members(client: Any) -> Source[model.Member]:
    return Source(client, "live_members", "members", model.member_of, _lib.ffi.NULL)


def follow_service(client: Any, name: str, query: _services.Query) -> Source[model.Endpoint]:
    options = _lib.options(("PARAMETER", f"{key}={value}") for key, value in query.parameters())
    return Source(client, "live_service", "endpoints", model.endpoint_of, _lib.c_name("service", name), options)


class BaseList(Generic[T]):
    """The base of the blocking and the asyncio ``LiveList``."""

    def __init__(self, source: Source[T], waits: Waits) -> None:
        self._source, self._waits = source, waits
        self._waiters: List[object] = []

    @property
    def current(self) -> Tuple[T, ...]:
        """The last complete list. Reading it never waits for the agent."""
        return self._source.current()

    @property
    def is_stale(self) -> bool:
        """Whether the list may be outdated, because the agent is down or not synchronized."""
        return not self._source.is_fresh()

    def close(self) -> None:
        """Stops the updates, and ends a wait for them. Any thread may call it."""
        self._source.cancel()

    @contextlib.contextmanager
    def _waiting(self) -> Generator[None, None, None]:
        turn = object()
        try:
            self._waiters.append(turn)
            if self._waiters[0] is not turn:
                raise WrongUse("another thread or task is waiting on this live list: give each its own")
            with self._waits.reading(self.close, indefinite=True):
                yield
        finally:
            if turn in self._waiters:
                self._waiters.remove(turn)


class LiveList(BaseList[T], Closing):
    """A list that stays current and complete, also over restarts of the agent, until it is closed.

    Any thread may read it, and one at a time may wait for changes. A forked child needs its own.
    """

    def __init__(self, source: Source[T], waits: Waits, timeout: Optional[float]) -> None:
        super().__init__(source, waits)
        try:
            if not self.wait(timeout):
                source.check()
        except BaseException:
            self.close()
            raise

    def wait(self, timeout: Optional[float] = None) -> bool:
        """Waits until the list has changed since the last wait. Returns False after ``timeout``
        seconds."""
        deadline = Deadline(timeout)
        with self._waiting():
            while not self._source.take_change():
                if deadline.is_over:
                    return False
                deadline.wait(self._source.descriptor)
        return True

    def updates(self) -> Iterator[Tuple[T, ...]]:
        """Yields the current list, and then the latest one after each change, until it is closed."""
        with contextlib.suppress(Closed):
            while True:
                yield self.current
                self.wait()
