"""Waiting for a condition."""

from __future__ import annotations

import inspect
import time
from collections.abc import Callable
from typing import TypeVar

from .report import Failure

T = TypeVar("T")

#: How long anything may take before a test fails, in seconds.
TIMEOUT = 40


class Unavailable(Failure):
    """A server did not answer, or answered with an error."""


def eventually(
    check: Callable[[], T | None],
    what: str | Callable[[], str] = "",
    timeout: float = TIMEOUT,
    interval: float = 0.02,
    retry_on: type[Exception] = Unavailable,
) -> T:
    """Polls `check` until it returns a true value, and returns that value.

    `what` describes the condition after a timeout. By default, the source code of `check` does.
    """
    deadline = time.monotonic() + timeout
    while True:
        try:
            if found := check():
                return found
            last = repr(found)
        except retry_on as error:
            last = str(error)
        if time.monotonic() > deadline:
            awaited = what() if callable(what) else what or source_of(check)
            raise Failure(f"timed out after {timeout:g} s waiting for {awaited}; the last result was: {last}")
        time.sleep(interval)


def source_of(function: Callable[[], object]) -> str:
    try:
        return f"`{inspect.getsource(function).strip()}`"
    except (OSError, TypeError):
        return repr(function)
