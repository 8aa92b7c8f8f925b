"""What every fault works with."""

import random
from dataclasses import dataclass

from testbed.schedule import pause
from testbed.wait import eventually

from .checks import having
from .cluster import Cluster, Machine
from .history import Reader

Victims = list[Machine]


@dataclass
class Scene:
    cluster: Cluster
    dice: random.Random
    history: Reader
    # The binary of the previous release.
    earlier: str | None

    def pause(self) -> None:
        """Shorter than the outage tolerance, about as long as a lease, or longer."""
        pause(self.dice.choice([0.3, 1.5, 3, 5, 8]) * self.dice.uniform(0.8, 1.2))

    def others(self, victims: Victims) -> Victims:
        return [machine for machine in self.cluster.machines if machine not in victims]

    def await_lock(self, machine: Machine) -> None:
        """Waits until a program of this host has used a lock."""
        known = len(self.history.read())

        def has_written() -> bool:
            writes = having("write", self.history.read()[known:])
            return any(one["host"] == machine.name and "lock" in one["resource"] for one in writes)

        eventually(has_written, f"a lock on {machine.name}", 60, 0.2)
