"""Tags that were changed through the API survive every restart. All hosts share one kernel, which never reboots."""

from collections.abc import Iterator

from ..history import Entry, having
from .base import Violation


def check_tags(history: list[Entry]) -> Iterator[Violation]:
    # The acknowledged value of each key on each host, or None after its removal.
    changes: dict[str, dict[str, str | None]] = {}
    entries = [entry for op in ("tagged", "wiped", "tags") for entry in having(op, history)]
    for entry in sorted(entries, key=lambda entry: entry["t"]):
        expected = changes.setdefault(entry["host"], {})
        if entry["op"] == "tagged":
            expected[entry["key"]] = entry["value"]
        elif entry["op"] == "wiped":
            expected.clear()
        elif (found := {key: entry["tags"].get(key) for key in expected}) != expected:
            yield Violation(entry["t"], "tags survive", f"{entry['host']} started with {found} instead of {expected}")
