"""The history: one JSON document per line, which all programs append to one file.

All hosts share the kernel, so `time.monotonic` orders the entries of different programs.
"""

import json
import os
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

Entry = dict[str, Any]

# The locks for which only some hosts compete.
CANDIDATE_LOCKS = ["leader lock", "go lock", "node lock"]


def having(op: str, history: Iterable[Entry]) -> list[Entry]:
    return sorted((entry for entry in history if entry["op"] == op), key=lambda entry: entry["t"])


def host_of(member: str) -> str:
    """The host of a member's name, or of an instance in the form `NAME/NUMBER`."""
    return member.partition("/")[0].partition("-")[0]


def parse_line(line: bytes) -> Entry:
    """SIGKILL can end a write at a page boundary. The next entry then follows the fragment on the same line."""
    start = 0
    while True:
        try:
            entry: Entry = json.loads(line[start:])
            return entry
        except ValueError:
            if (start := line.find(b"{", start + 1)) < 0:
                raise


class Recorder:
    def __init__(self, path: Path, host: str) -> None:
        self.file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
        self.host = host

    def __call__(self, op: str, **fields: object) -> None:
        entry = {"op": op, "host": self.host, "t": time.monotonic(), **fields}
        os.write(self.file, json.dumps(entry).encode() + b"\n")


class Reader:
    def __init__(self, path: Path) -> None:
        self.path, self.offset = path, 0
        self.entries: list[Entry] = []

    def read(self) -> list[Entry]:
        """Returns all complete entries so far."""
        with self.path.open("rb") as file:
            file.seek(self.offset)
            text = file.read()
        text = text[: text.rfind(b"\n") + 1]
        self.offset += len(text)
        self.entries += map(parse_line, text.splitlines())
        return self.entries

    def since(self, t: float, op: str) -> list[Entry]:
        """The entries of one kind since a recent time."""
        return [entry for entry in having(op, self.read()[-5000:]) if entry["t"] >= t]


class Sabotage:
    """While one of these files exists, the work of a host hangs, its shards fail, or its candidate for the leader is
    not eligible."""

    def __init__(self, history: Path, host: str) -> None:
        self.hangs = history.with_name(f"{host}.hangs")
        self.fails = history.with_name(f"{host}.fails")
        self.lags = history.with_name(f"{host}.lags")

    def lingers(self, token: int) -> Path:
        """While this file exists, the leader with this token ignores its stop signal."""
        return self.hangs.with_suffix(f".{token}.lingers")
