"""What the steps did to the hosts, and how those disturbances overlap."""

from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Literal

from ..history import Entry, having
from ..timing import Timing
from .timeline import Timeline

Kind = Literal[
    "stop", "kill", "power-off", "pause-agent", "pause-host", "pause-programs", "programs", "hang", "fail", "crash",
    "outage", "loss", "slow", "disk", "reinstall", "recovery", "join", "leave", "remove", "drain", "move",
]  # fmt: skip

# The kinds that end an agent and its programs, that end an agent, and in which an agent may not answer.
HOST_DOWN: set[Kind] = {"power-off", "reinstall", "recovery", "leave", "remove"}
AGENT_DOWN: set[Kind] = {*HOST_DOWN, "stop", "kill"}
SILENT: set[Kind] = {*AGENT_DOWN, "pause-agent", "pause-host", "outage", "loss"}
# A voter that leaves hands its vote over first.
NOT_VOTING: set[Kind] = {*SILENT, "disk"} - {"leave"}

# "Within a second of its first answer it is back."
RETURN = 1

# The seconds from the end of a coordinator's lease until its successor decides.
ELECTION = 0.6

# The seconds until a removed member is readmitted, if that is its first removal.
READMISSION = 10

# After TERM, an agent keeps serving its programs for a while, and then leaves.
WAIT_FOR_PROGRAMS, LEAVING = 2, 0.5

# The writer of a ledger and its holders.
COPIES = 3


@dataclass(eq=False)
class Disturbance:
    kind: Kind
    hosts: set[str]
    first: float
    last: float
    # The recorded entry, with the members and their roles at the start.
    facts: Entry
    lowest: Timing
    highest: Timing
    # When the cluster was steady again.
    steady: float
    # When its hosts stopped serving.
    onset: float
    # The disturbances that were still in effect at its start.
    earlier: list["Disturbance"] = field(default_factory=list)

    @property
    def back(self) -> float:
        """When its hosts take part again. A restarted voter first abstains for `lease`."""
        abstains = self.kind in AGENT_DOWN - {"stop"} or self.kind == "disk"
        may_be_removed = self.kind in SILENT - AGENT_DOWN and self.last - self.first > self.lowest.outage_tolerance
        delay = max(self.highest.lease, 2.4) if abstains else READMISSION if may_be_removed else 0
        return min(self.last + RETURN + delay, self.steady)

    @property
    def horizon(self) -> float:
        """When all its effects must have ended."""
        return min(self.last + READMISSION + self.highest.lease + self.highest.longest_lock_lease, self.steady)

    def affected(self, kinds: Collection[Kind] | None = None) -> set[str]:
        """The hosts that are disturbed at its start, in one of these ways."""
        return {host for one in [self, *self.earlier] if not kinds or one.kind in kinds for host in one.hosts}

    @property
    def breaks_quorum(self) -> bool:
        voters = set(self.facts["voters"])
        working = voters.intersection(self.facts["members"]) - self.affected({*NOT_VOTING, "slow"})
        return 2 * len(working) <= len(voters)

    def interrupts_failover_after(self, other: "Disturbance") -> bool:
        """Whether it takes the quorum before the voters have replaced a coordinator that `other` silenced."""
        has_coordinator = other.kind in SILENT and self.facts["coordinator"] in other.hosts and other.last > self.first
        return has_coordinator and self.breaks_quorum and self.first - other.onset <= self.highest.lease + ELECTION

    @property
    def may_lose_ledgers(self) -> bool:
        has_all_copies = len(self.affected(SILENT)) >= min(COPIES, len(self.facts["members"]))
        is_lasting = self.kind in AGENT_DOWN or self.last - self.first > self.lowest.outage_tolerance
        return self.kind in SILENT and is_lasting and (has_all_copies or self.breaks_quorum)


def onset(entry: Entry, exits: list[Entry]) -> float:
    began: float = entry["began"]
    if entry["kind"] != "stop":
        return began
    exited: float = next((one["t"] for one in exits if one["t"] >= began), began)
    return max(began, min(exited - LEAVING, began + WAIT_FOR_PROGRAMS))


def disturbances(history: list[Entry]) -> list[Disturbance]:
    """In the order of their starts."""
    timeline, exits, found = Timeline(history), having("exited", history), list[Disturbance]()
    hosts = sorted({entry["host"] for entry in history})
    everywhere = {"kind": "pause-host", "hosts": hosts, "members": hosts, "coordinator": None, "voters": [], "candidates": []}
    entries = having("disturbance", history) + [entry | everywhere for entry in having("starved", history)]
    for entry in sorted(entries, key=lambda entry: entry["began"]):
        span = entry["began"], entry["t"]
        timings = timeline.lowest(*span), timeline.highest(*span)
        moments = timeline.next_steady(entry["t"]), onset(entry, exits)
        new = Disturbance(entry["kind"], set(entry["hosts"]), *span, entry, *timings, *moments)
        new.earlier = [one for one in found if one.back > new.first and one.kind != "fail"]
        found.append(new)
    return found
