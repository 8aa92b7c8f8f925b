"""An app's check with quorum, for the blocking and the asyncio client."""

from __future__ import annotations

from typing import Optional, Protocol

from . import _operations
from ._operations import Operation
from ._retries import is_transient
from ._waiting import Deadline
from .errors import MusterError, Refused, VersionMismatch


class Checkable(Protocol):
    """An app."""

    @property
    def attachment(self) -> Optional[int]:
        """None while it is not attached."""

    def check(self) -> None:
        """The check without quorum."""


class QuorumCheck:
    """Chooses the requests of one check, which passes as soon as one of them succeeds."""

    def __init__(self, app: Checkable, name: str, timeout: Optional[float]) -> None:
        self._app, self._name = app, name
        self._is_supported = True
        self.deadline = Deadline(timeout)

    def request(self) -> Operation[None]:
        if self._app.attachment is None or not self._is_supported:
            self._app.check()
        return _operations.check_quorum(self._name) if self._is_supported else _operations.check_readiness()

    def fail(self, error: MusterError) -> None:
        """Raises, unless the agent is restarting or needs the request of release 0.5."""
        if isinstance(error, VersionMismatch) and self._is_supported:
            self._is_supported = False
        elif isinstance(error, Refused) and error.problem != "stopping":
            if error.http_status == 503 and not self._is_supported:
                raise Refused(str(error), "no-coordinator", 503) from None
            raise error
        elif self.deadline.is_over or not is_transient(error):
            raise error
