"""The C library's worker and its shards. Its thread renews the lease, resumes it when the agent
restarts, joins again after a loss, and delays the shards whose work has ended early."""

from __future__ import annotations

import math
from typing import Any, Generator, NamedTuple, Optional

from . import _lib, model
from ._locks import progress_milliseconds
from .errors import UsageError

# None of these waits for the agent, and busy work would be slow to return the GIL.
_quick = _lib.HoldingGil()


class Ownership:
    """One grant of a shard. Any thread may use it."""

    def __init__(self, handle: Any) -> None:
        self._handle = _lib.ffi.gc(handle, _quick.muster_shard_free)

    @property
    def reason(self) -> Optional[str]:
        """Why the work must stop, or None if it may continue."""
        handle = self._handle
        if handle is None:
            return "freed"
        reason = _quick.muster_shard_reason(handle)
        return _lib.text(reason) if reason else None

    def note_progress(self) -> None:
        """Restarts the deadline for progress, if there is one."""
        handle = self._handle
        if handle is not None:
            _quick.muster_shard_progress(handle)

    def fail(self, detail: str) -> None:
        """Records why the work has ended."""
        text = _lib.c_string(detail.replace("\0", " "))
        _lib.call_for_status(_quick.muster_shard_fail, self._handle, text)

    def release(self) -> None:
        """Releases the shard as soon as no other thread is checking it."""
        self._handle = None


class Change(NamedTuple):
    """A shard was acquired, or must stop if there is no ``ownership``."""

    number: int
    token: int
    ownership: Optional[Ownership]


class JoinRequest:
    """The validated arguments with which a worker joins its group. Times are in seconds."""

    def __init__(
        self,
        group: str,
        *,
        count: int,
        worker: Optional[str],
        grace: Optional[float],
        release_timeout: Optional[float],
        progress_timeout: Optional[float],
    ) -> None:
        if not str(count).isdecimal() or int(count) >= 2**32:
            raise UsageError(f"count is {count}: pass the number of shards, from 1 to 4,096")
        options = {
            "WORKER": None if worker is None else _lib.string_of(worker),
            "GRACE_MS": _milliseconds("grace", grace),
            "RELEASE_TIMEOUT_MS": _milliseconds("release_timeout", release_timeout),
            "PROGRESS_TIMEOUT_MS": progress_milliseconds(progress_timeout),
        }
        self.group = group
        #: The arguments of ``muster_client_worker`` that follow the client.
        self.arguments = _lib.c_name("shard group", group), int(count), _lib.options(options.items())


def _milliseconds(name: str, seconds: Optional[float]) -> Optional[int]:
    if seconds is None:
        return None
    if isinstance(seconds, str) or not 0 <= seconds < math.inf:
        raise UsageError(f"{name} is {seconds!r}: pass a number of seconds, up to 3600")
    return min(math.ceil(seconds * 1000), 2**63)


class Membership:
    """A worker in its group. No method blocks, and only one thread may use it."""

    def __init__(self, client: Any, request: JoinRequest) -> None:
        self._handle = _lib.call_for_handle("muster_worker", _lib.lib.muster_client_worker, client, *request.arguments)
        #: Readable when there may be a change or a notice.
        self.descriptor = int(_lib.lib.muster_worker_fd(self._handle))
        self.has_left = False

    @property
    def name(self) -> Optional[str]:
        """None until the agent has accepted the worker."""
        name: Optional[str] = self._take(_quick.muster_worker_name)
        return name

    @property
    def session(self) -> Optional[str]:
        """What identifies the worker's inboxes. None while it is not in the group."""
        session: Optional[str] = self._take(_quick.muster_worker_session)
        return session

    def next_change(self) -> Optional[Change]:
        """Returns the next change if one is ready. An error is permanent."""
        place = _lib.ffi.new("muster_shard_change **")
        status = _lib.call_for_status(_quick.muster_worker_wait_for_change, self._handle, 0, place)
        self.has_left = status == _lib.ENDED
        if status != _lib.OK:
            return None
        change = _lib.ffi.gc(place[0], _quick.muster_shard_change_free)
        shard = _quick.muster_shard_change_take(change)
        number, token = _quick.muster_shard_change_number(change), _quick.muster_shard_change_token(change)
        return Change(number, token, Ownership(shard) if shard else None)

    def notices(self) -> "Generator[model.Json | str, None, None]":
        """The agent's lines up to the last change, and the errors that are retried."""
        while (notice := self._take(_quick.muster_worker_take_notice)) is not None:
            yield notice

    def leave(self) -> None:
        """Asks all work to stop, and leaves the group when the shards are released."""
        _quick.muster_worker_leave(self._handle)

    def close(self) -> None:
        """Gives up all shards. Their work must have ended."""
        _lib.ffi.release(self._handle)

    def _take(self, function: Any) -> Any:
        _, response = _lib.try_for_handle("muster_response", function, self._handle, library=_quick)
        return None if response is None else _lib.body_of(response, _quick)
