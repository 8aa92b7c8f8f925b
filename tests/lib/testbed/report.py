"""Checks, waiting, and output. Tables go to standard output, and progress to standard error."""

import sys
import time
from collections.abc import Callable, Iterable, Sequence

STARTED = time.monotonic()
failures: list[str] = []


class Failure(Exception):
    """A failure after which the current part cannot continue."""


def log(message: str) -> None:
    print(f"{time.monotonic() - STARTED:5.1f} s  {message}", file=sys.stderr, flush=True)


def check(condition: object, message: str) -> bool:
    """Records a failure without stopping the part."""
    if not condition:
        failures.append(message)
        log(f"FAILED: {message}")
    return bool(condition)


def wait_for(what: str, condition: Callable[[], object], timeout: float = 30, interval: float = 0.05) -> float:
    """Returns the seconds until the condition held. A network error counts as not yet."""
    started = time.monotonic()
    while True:
        detail = ""
        try:
            if condition():
                return time.monotonic() - started
        except OSError as error:
            detail = f": {error}"
        if time.monotonic() - started > timeout:
            raise Failure(f"timed out after {timeout:g} s waiting for {what}{detail}")
        time.sleep(interval)


def duration(seconds: float) -> str:
    return f"{seconds * 1000:.0f} ms" if seconds < 1 else f"{seconds:.2f} s"


def table(title: str, note: str, header: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    lines = ["| " + " | ".join(map(str, row)) + " |" for row in [header, *rows]]
    lines.insert(1, "|" + "---|" * len(header))
    print(f"## {title}\n\n{note}\n", *lines, "", sep="\n", flush=True)
