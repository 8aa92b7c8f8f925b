"""Lists of members and endpoints, which a thread of the C library keeps current."""

from __future__ import annotations

import contextlib
import json
import threading
import weakref
from dataclasses import dataclass
from typing import Any, Callable, Generator, Generic, Iterator, Mapping, Optional, Tuple, TypeVar

from . import _lib, _operations, _services, model
from ._waiting import Bell, Closing, Deadline, Waits
from .errors import Closed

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


def follow_members(client: Any, tags: Optional[Mapping[str, str]]) -> Source[model.Member]:
    options = _lib.options(("TAG", f"{key}={value}") for key, value in _services.member_tags(tags).items())
    return Source(client, "live_members", "members", model.member_of, options)


def follow_service(client: Any, name: str, query: _services.Query) -> Source[model.Endpoint]:
    options = _lib.options(("PARAMETER", f"{key}={value}") for key, value in query.parameters())
    return Source(client, "live_service", "endpoints", model.endpoint_of, _lib.c_name("service", name), options)


@dataclass
class Reader:
    """A thread, a task or a loop over ``updates``, with the number of changes that it has seen."""

    changes: int


class BaseList(Generic[T]):
    """The base of the blocking and the asyncio ``LiveList``."""

    def __init__(self, source: Source[T], waits: Waits) -> None:
        self._source, self._waits = source, waits
        self._changes = 0
        self._readers: "weakref.WeakKeyDictionary[Any, Reader]" = weakref.WeakKeyDictionary()
        self._waiters = Waits()

    @property
    def current(self) -> Tuple[T, ...]:
        """The last complete list. Reading it never waits for the agent."""
        return self._source.current()

    @property
    def is_stale(self) -> bool:
        """Whether the list may be outdated, because the agent is down or not synchronized."""
        return not self._source.is_fresh()

    def close(self) -> None:
        """Stops the updates, and ends all waits for them. Any thread may call it."""
        self._source.cancel()

    def _reader(self, owner: object) -> Reader:
        return self._readers.setdefault(owner, Reader(self._changes))

    def _has_changed(self, reader: Reader) -> bool:
        # The C library reports each change only once.
        if self._source.take_change():
            self._changes += 1
            self._waiters.interrupt()
        seen, reader.changes = reader.changes, self._changes
        return seen != reader.changes

    @contextlib.contextmanager
    def _waiting(self, wake: Callable[[], None]) -> Generator[None, None, None]:
        """``wake`` is called if another waiter takes a change during the block."""
        with self._waiters.waking(wake), self._waits.reading(self.close, indefinite=True):
            yield


class LiveList(BaseList[T], Closing):
    """A list that stays current and complete, also over restarts of the agent, until it is closed.

    Any number of threads may read it and wait for changes. A forked child needs its own.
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
        """Waits until the list has changed since this thread's last wait. Returns False after
        ``timeout`` seconds."""
        return self._wait(self._reader(threading.current_thread()), Deadline(timeout))

    def _wait(self, reader: Reader, deadline: Deadline) -> bool:
        bell = Bell()
        with self._waiting(bell.ring):
            while not self._has_changed(reader):
                if deadline.is_over:
                    return False
                deadline.wait(self._source.descriptor, bell.descriptor)
                bell.clear()
        return True

    def updates(self) -> Iterator[Tuple[T, ...]]:
        """Yields the current list, and then the latest one after each change, until it is closed."""
        reader = Reader(self._changes)
        with contextlib.suppress(Closed):
            while True:
                yield self.current
                self._wait(reader, Deadline(None))
