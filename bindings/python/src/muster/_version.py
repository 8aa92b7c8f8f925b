"""Recognizing an agent that is too old for this package, after a request has failed."""

from __future__ import annotations

import re
from typing import Any, Optional

from ._operations import Operation
from .errors import MusterError, Refused, VersionMismatch

#: The minor number of the oldest release that this package supports.
OLDEST_MINOR = 7
#: How long asking for the agent's version may delay an error, in seconds.
VERSION_TIMEOUT = 2.0


def suggests_old_agent(operation: Operation[Any], error: MusterError) -> bool:
    """Whether an agent that is too old may be the cause."""
    is_invalid = isinstance(error, Refused) and error.problem == "invalid-request"
    return operation.is_known and (is_invalid or isinstance(error, VersionMismatch))


def old_agent_error(socket: str, version: str) -> Optional[VersionMismatch]:
    """The exception for an agent with this version, if that is too old.

    >>> print(old_agent_error("a.sock", "0.6.1"))
    the agent at a.sock runs version 0.6.1, but this library needs 0.7 or later: upgrade the agent
    >>> [old_agent_error("a.sock", version) for version in ("0.7.0", "0.10.0", "1.0.0", "")]
    [None, None, None, None]
    """
    minor = re.match(r"0\.(\d+)", version)
    if minor is None or int(minor[1]) >= OLDEST_MINOR:
        return None
    return VersionMismatch(
        f"the agent at {socket} runs version {version}, but this library needs 0.{OLDEST_MINOR} or later: "
        "upgrade the agent"
    )
