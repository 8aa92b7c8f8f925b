"""Without a merge, neither cluster's clients see anything of the other but the report of the conflict."""

from collections.abc import Iterator

from ..history import Entry, having
from .apps import check_crashes
from .base import Violation
from .causes import check_causes
from .events import instances_gone, instances_up


def sightings(history: list[Entry]) -> dict[str, float]:
    """When the clients first saw each instance and each endpoint."""
    found: dict[str, float] = {}
    for entry in history:
        ports = [f"port {port}" for port in entry.get("ports", [])]
        for subject in filter(None, [*instances_up(entry), *instances_gone(entry), entry.get("subject"), *ports]):
            found.setdefault(subject, entry["t"])
    return found


def check_sightings(history: list[Entry]) -> Iterator[Violation]:
    ours = sightings(history)
    for second in having("second-cluster", history):
        theirs = sightings(second["history"])
        for subject in sorted(ours.keys() & theirs.keys()):
            yield Violation(max(ours[subject], theirs[subject]), "separate clusters", f"both have seen {subject}")


def check_second_cluster(history: list[Entry]) -> Iterator[Violation]:
    """Only a stall of the test's machine disturbs the second cluster."""
    for second in having("second-cluster", history):
        entries = [*second["history"], *having("starved", history), second]
        for found in *check_causes(entries), *check_crashes(entries):
            yield Violation(found.t, "separate clusters", f"in the second cluster, {found.rule}: {found.detail}")


def check_keys(history: list[Entry]) -> Iterator[Violation]:
    """A host may still retire or drop the old key of its own cluster's last rotation."""
    for entry in having("keys", history):
        before, after = ([line.split()[0] for line in entry[when]] for when in ("before", "after"))
        if after[:1] != before[:1] or not set(after) <= set(before):
            yield Violation(entry["t"], "separate clusters", f"the key file of {entry['host']} has changed")


def is_reported(other: Entry, reports: list[str]) -> bool:
    return any(other["id"] in report and address in report for report in reports for address in other["addresses"])


def check_reports(history: list[Entry]) -> Iterator[Violation]:
    for entry in having("conflict", history):
        if not is_reported(entry["other"], entry["reports"]):
            detail = f"{entry['source']} reports {entry['reports']} instead of {entry['other']}"
            yield Violation(entry["t"], "conflicts are reported", detail)
