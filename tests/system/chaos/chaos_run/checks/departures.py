"""A routine restart is never reported as a death."""

from collections.abc import Iterator

from ..history import Entry, having
from .base import Violation
from .disturbances import disturbances


def check_departures(history: list[Entry]) -> Iterator[Violation]:
    """Only the first report counts, because a host that skips views learns only a member's last verdict."""
    verdicts = [one for one in having("event", history) if one["type"] in ("member-dead", "member-left")]
    first = {one["subject"]: one for one in reversed(verdicts)}
    restarts = [one for one in disturbances(history) if one.is_routine and not one.is_mixed]
    for end in having("exited", history):
        verdict = first.get(end.get("stopped"))
        is_routine = any(end["host"] in one.hosts and one.first <= end["t"] <= one.last for one in restarts)
        if verdict and verdict["type"] == "member-dead" and is_routine:
            yield Violation(verdict["t"], "departure", f"{end['stopped']} stopped gracefully, but was declared dead")
