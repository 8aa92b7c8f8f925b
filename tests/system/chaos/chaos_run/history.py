"""The history: one JSON document per line, which all programs append to one file.

All hosts share the kernel, so `time.monotonic` orders the entries of different programs.
"""

import json
import os
import time
from pathlib import Path
from typing import Any

Entry = dict[str, Any]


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
        self.entries += map(json.loads, text.splitlines())
        return self.entries


class Sabotage:
    """While one of these files exists, the work of a host hangs, or its shards fail."""

    def __init__(self, history: Path, host: str) -> None:
        self.hangs, self.fails = (history.with_name(f"{host}.{what}") for what in ("hangs", "fails"))
