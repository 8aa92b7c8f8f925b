"""A routine restart is never reported as a death."""

from collections.abc import Iterator

from ..history import Entry, having
from .base import Violation
from .disturbances import NOT_VOTING, disturbances


def check_departures(history: list[Entry]) -> Iterator[Violation]:
    """Only the first report counts, because a host that skips views learns only a member's last verdict."""
    verdicts = [one for one in having("event", history) if one["type"] in ("member-dead", "member-left")]
    first = {one["subject"]: one for one in reversed(verdicts)}
    every = [one for one in disturbances(history) if one.kind in NOT_VOTING]
    for end in having("exited", history):
        verdict = first.get(end.get("stopped"))
        if not verdict or verdict["type"] != "member-dead":
            continue
        own = [one for one in every if end["host"] in one.hosts and one.first <= verdict["t"] and end["t"] <= one.last]
        if own and all(one.is_routine for one in own):
            yield Violation(verdict["t"], "departure", f"{end['stopped']} stopped gracefully, but was declared dead")
