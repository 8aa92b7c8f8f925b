"""An acknowledged write through Consul's API lasts until the host loses its disk."""

from collections.abc import Iterator

from ..history import Entry, having
from .base import Violation


def check_registrations(history: list[Entry]) -> Iterator[Violation]:
    # The states of the checks of each endpoint on each host, or None after its deregistration.
    writes: dict[str, dict[str, dict[str, str] | None]] = {}
    entries = [entry for op in ("registered", "wiped", "registrations") for entry in having(op, history)]
    for entry in sorted(entries, key=lambda entry: entry["t"]):
        expected = writes.setdefault(entry["host"], {})
        if entry["op"] == "registered":
            expected[entry["app"]] = entry["states"]
        elif entry["op"] == "wiped":
            expected.clear()
        elif (found := {app: entry["states"].get(app) for app in expected}) != expected:
            yield Violation(entry["t"], "registrations survive", f"{entry['host']} has {found} instead of {expected}")
