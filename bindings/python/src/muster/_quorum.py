"""An app's check with quorum, for the blocking and the asyncio client."""

from __future__ import annotations

from typing import Optional, Protocol

from . import _operations
from ._operations import Operation
from ._retries import is_transient
from ._waiting import Deadline
from .errors import MusterError, Refused


class Checkable(Protocol):
    """An app."""

    @property
    def attachment(self) -> Optional[int]:
        """None while it is not attached."""

    def check(self) -> None:
        """The check without quorum."""


class QuorumCheck:
    """One check, whose request is repeated while the agent restarts."""

    def __init__(self, app: Checkable, name: str, timeout: Optional[float]) -> None:
        self._app, self._name = app, name
        self.deadline = Deadline(timeout)

    def request(self) -> Operation[None]:
        if self._app.attachment is None:
            self._app.check()
        return _operations.check_quorum(self._name)

    def fail(self, error: MusterError) -> None:
        """Raises, unless the agent is restarting and there is time to wait for it."""
        is_restart = error.problem == "stopping" if isinstance(error, Refused) else is_transient(error)
        if not is_restart or self.deadline.is_over:
            raise error
