"""The tolerance that the agents report, and the length of a move."""

from collections.abc import Iterator

from ..history import Entry, having
from .base import Violation
from .disturbances import SILENT
from .timeline import Timeline

# The seconds for an election, and for the next holder to start.
TAKEOVER = 3


def check_tolerance(history: list[Entry]) -> Iterator[Violation]:
    timeline, reported = Timeline(history), set[object]()
    for status in having("status", history):
        t, tolerance = status["t"], status["tolerance"]
        low, high = timeline.lowest(t, t).outage_tolerance, timeline.highest(t, t).outage_tolerance
        if not low <= tolerance <= high and (tolerance, low, high) not in reported:
            reported.add((tolerance, low, high))
            yield Violation(t, "one timing", f"{status['host']} tolerates {tolerance} s, not {low} to {high} s")


def check_moves(history: list[Entry]) -> Iterator[Violation]:
    """A fault that begins during a move can stop it, so its time counts from the end of that fault."""
    timeline, disturbances = Timeline(history), having("disturbance", history)
    for move in (entry for entry in disturbances if entry["kind"] == "move"):
        faults = [one for one in disturbances if one["kind"] in SILENT and move["began"] < one["began"] < move["t"]]
        since = max([move["began"], *(fault["t"] for fault in faults)])
        limit = move["timeout"] + timeline.highest(move["began"], move["t"]).longest_lock_lease + TAKEOVER
        if (length := move["t"] - since) > limit:
            yield Violation(move["t"], "moves end", f"the move from {move['holder']} took {length:.1f} s")
