"""One session of a shard worker: its stream and its lease."""

from __future__ import annotations

import logging
from typing import Any, Dict, Optional

from . import _operations, model
from ._calls import LeaseLines
from ._locks import REFUSED, Expiry, refusal
from ._waiting import RETRY_DELAY

log = logging.getLogger("muster.shards")

#: The problem type and HTTP status for each reason in a `refused` line.
PROBLEMS = {
    **REFUSED,
    "full": ("shards-full", 429),
    "shard-count": ("shard-count", 409),
    "stale-token": ("stale-token", 409),
}


class Session(Expiry):
    """The state of one request to join a group. No method blocks.

    The C library sends the releases in batches, and resumes the request when the agent restarts.
    """

    def __init__(self, client: Any, group: str, path: str) -> None:
        super().__init__()
        self._group = group
        self.lines = LeaseLines(client, path)
        #: Both are None until the agent has accepted the worker.
        self.id: Optional[str] = None
        self.worker: Optional[str] = None
        #: The token of each shard that has not been released.
        self.owned: Dict[int, int] = {}
        self.has_left = False

    @property
    def is_in_use(self) -> bool:
        return bool(self.owned)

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
            self._renew(line)
            self.owned.update(tokens_of(line))
        elif state == "lost":
            self.lose(line["reason"])
        elif state == "left":
            self.has_left = True
            if self.owned:
                self.lose("left")
        elif state == "refused":
            raise refusal(line, PROBLEMS)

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
            return RETRY_DELAY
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
