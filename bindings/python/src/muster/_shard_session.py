"""One session of a shard worker: its stream and its lease."""

from __future__ import annotations

import logging
import os
import time
from typing import Any, Dict, Optional

from . import _operations, model
from ._calls import LeaseLines
from .errors import Refused

log = logging.getLogger("muster.shards")

#: The problem type and HTTP status for each reason in a `refused` line.
PROBLEMS = {
    "unsure": ("no-coordinator", 503),
    "no-coordinator": ("no-coordinator", 503),
    "earlier-release": ("earlier-release", 501),
    "leaving": ("stopping", 503),
    "full": ("shards-full", 429),
    "shard-count": ("shard-count", 409),
    "stale-token": ("stale-token", 409),
}


class Session:
    """The state of one request to join a group. No method blocks.

    The C library keeps the lease, sends the releases in batches, and resumes the request when the
    agent restarts.
    """

    def __init__(self, client: Any, group: str, path: str) -> None:
        self._group, self._process = group, os.getpid()
        self._until = self._valid_until = 0.0
        self._reason: Optional[str] = None
        self.lines = LeaseLines(client, path)
        #: Both are None until the agent has accepted the worker.
        self.id: Optional[str] = None
        self.worker: Optional[str] = None
        #: The token of each shard that has not been released.
        self.owned: Dict[int, int] = {}
        self.has_left = False

    @property
    def left(self) -> float:
        """The seconds until the lease must be checked again, or 0 if it counts as lost."""
        now, end = time.clock_gettime(time.CLOCK_BOOTTIME), self._valid_until
        if end <= now:
            # Ask the library only now: each call gives up the GIL, which busy work is slow to return.
            end = self._valid_until = now + self.lines.lease_left
        return end - now

    @property
    def until_expiry(self) -> float:
        """The seconds until the lease has expired, once it is no longer renewed."""
        return max(self.lines.lease_left, self._until - time.clock_gettime(time.CLOCK_BOOTTIME))

    @property
    def reason(self) -> Optional[str]:
        """Why the lease was lost, or None if it has not been. Any thread may read it."""
        if self._reason is None and self.owned and (self._process != os.getpid() or self.left <= 0):
            self._reason = "agent-gone" if self.lines.is_resuming else "not-renewed"
        return self._reason

    def lose(self, reason: str) -> None:
        """Marks the lease as permanently lost. An earlier reason takes precedence."""
        self._reason = self._reason or reason

    def read(self) -> Optional[model.Json]:
        """Processes and returns the next line, if one is ready."""
        line = self.lines.next_now()
        if line is not None:
            _operations.read(self.lines.socket, self._on_line, line)
        return line

    def _on_line(self, line: model.Json) -> None:
        state = line["state"]
        if state == "joined":
            self.id, self.worker = line["session"], line["worker"]
        elif state == "waiting":
            log.info("waiting for shards of %s: %s", self._group, line.get("detail"))
        elif state in ("acquired", "renewed"):
            self._until = line["until"]
            self.owned.update(tokens_of(line))
        elif state == "lost":
            self.lose(line["reason"])
        elif state == "left":
            self.has_left = True
            if self.owned:
                self.lose("left")
        elif state == "refused":
            problem, status = PROBLEMS.get(line["reason"], (line["reason"], 0))
            raise Refused(f"the agent rejected the request: {line['detail']}", problem, status)

    def release(self, number: int, failure: Optional[str] = None) -> None:
        """Releases a shard whose work has ended. After a loss, ``close`` does that instead."""
        is_valid = self.reason is None
        token = self.owned.pop(number)
        if is_valid and failure is not None:
            self.lines.fail_shard(number, token, failure)
        elif is_valid:
            self.lines.release_shard(number, token)

    @property
    def timeout(self) -> Optional[float]:
        """The seconds after which ``read`` is due even if nothing is readable."""
        if self.lines.descriptor is None:
            return self.lines.retry.delay
        return self.left if self.owned else None

    def close(self) -> None:
        """Gives up all shards. Their work must have ended."""
        self.lose("closed")
        self.lines.end()


class Ownership:
    """One grant of a shard, with its deadline for progress. Any thread may use it."""

    def __init__(self, session: Session, number: int, token: int, progress_ms: Optional[int]) -> None:
        self._session, self._shard, self._progress_ms = session, (number, token), progress_ms

    @property
    def reason(self) -> Optional[str]:
        """Why the work must stop. The library gives up a stalled shard without needing the GIL."""
        if self._progress_ms is None or self._session.lines.is_shard_active(*self._shard):
            return self._session.reason
        return self._session.reason or "revoked"

    def note_progress(self) -> None:
        """Restarts the deadline for progress, if there is one."""
        if self._progress_ms is not None:
            self._session.lines.expect_shard_progress(*self._shard, self._progress_ms)


def tokens_of(line: model.Json) -> Dict[int, int]:
    """The token of each shard in an `acquired` or `revoke` line."""
    return {one["shard"]: one["token"] for one in line.get("shards", ())}
