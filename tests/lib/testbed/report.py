"""Checks and output. Tables go to standard output, and progress to standard error."""

import sys
import time
from collections.abc import Iterable, Sequence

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


def duration(seconds: float) -> str:
    return f"{seconds * 1000:.0f} ms" if seconds < 1 else f"{seconds:.2f} s"


def table(title: str, note: str, header: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    lines = ["| " + " | ".join(map(str, row)) + " |" for row in [header, *rows]]
    lines.insert(1, "|" + "---|" * len(header))
    print(f"## {title}\n\n{note}\n", *lines, "", sep="\n", flush=True)
