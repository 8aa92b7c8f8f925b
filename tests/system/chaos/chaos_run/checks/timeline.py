"""The timing that may be in effect at each moment: each setting has the highest value that any member has."""

import math
from dataclasses import dataclass

from ..history import Entry, having
from ..timing import PRESETS, Timing, combine

# The seconds that a working cluster may take to apply a changed setting.
APPLIED_WITHIN = 5


@dataclass
class Period:
    timing: Timing
    first: float
    last: float


def period_of(members: list[Entry], first: float, last: float) -> Period:
    return Period(combine(max, [Timing(*member["timing"]) for member in members]), first, last)


def periods(history: list[Entry]) -> list[Period]:
    changes = sorted(having("settings", history) + having("retired", history), key=lambda entry: entry["t"])
    faults, members, found = having("disturbance", history), dict[str, Entry](), list[Period]()
    for change, end in zip(changes, [*(entry["t"] for entry in changes[1:]), math.inf]):
        host, t = change["host"], change["t"]
        before = members.pop(host, change)
        if change["op"] == "settings":
            members[host] = change
        found.append(period_of(list(members.values()), t if found else -math.inf, end))
        if before.get("timing") != change.get("timing"):
            # The others can lower a value that they have shared with an absent member, until it returns.
            for fault in (one for one in faults if one["began"] < t < one["t"] and host not in one["hosts"]):
                present = [member for member in members.values() if member["host"] not in fault["hosts"]]
                found.append(period_of(present, t, fault["t"]))
    return found


class Timeline:
    def __init__(self, history: list[Entry]) -> None:
        self.steady = [entry["t"] for entry in having("steady", history)]
        self.periods = periods(history) or [Period(PRESETS["lan"], -math.inf, math.inf)]

    def next_steady(self, t: float) -> float:
        return next((steady for steady in self.steady if steady >= t), math.inf)

    def applied(self, period: Period) -> float:
        """When the settings that follow this period are in effect at the latest."""
        return max(period.last + APPLIED_WITHIN, self.next_steady(period.last))

    def lowest(self, first: float, last: float) -> Timing:
        return combine(min, (one.timing for one in self.periods if one.first <= last and first <= self.applied(one)))

    def highest(self, first: float, last: float) -> Timing:
        """A lower value takes effect when the longer leases have ended."""
        begun = [one for one in self.periods if one.first <= last]
        lasting = [one for one in begun if first <= self.applied(one) + one.timing.longest_lock_lease]
        return combine(max, (one.timing for one in lasting))
