"""Conditions that all hosts share for a whole run. They are no faults, and excuse no harm."""

import contextlib
import random
from collections.abc import Iterator

from testbed.faults import dropping
from testbed.slow_disk import SlowDisk
from testbed.stalls import STALL, stalling

from .machine import Machine

CONDITIONS = ["disks", "distance", "loss", "stalls"]

# The seconds that leases and timeouts may take to adapt.
ADAPTATION = 10


def draw_conditions(seed: int, preset: str) -> list[str]:
    """None, one or a pair. The `fast` preset requires quiet hosts."""
    dice = random.Random(f"conditions {seed}")
    return [] if preset == "fast" else sorted(dice.sample(CONDITIONS, dice.randint(0, 2)))


class Conditions:
    def __init__(self, names: list[str]) -> None:
        self.names = names
        self.sync = 0.1 if "disks" in names else 0
        self.round_trip = 0.04 if "distance" in names else 0
        self.loss_percent = 2 if "loss" in names else 0
        self.stall = STALL if "stalls" in names else 0

    @contextlib.contextmanager
    def imposed_on(self, machine: Machine) -> Iterator[None]:
        """Its agent must not have started yet."""
        with contextlib.ExitStack() as stack:
            machine.link.delay(self.round_trip / 2)
            if self.sync:
                SlowDisk(machine.host, "agent", self.sync)
            if self.loss_percent:
                stack.enter_context(dropping(f"iifname {machine.host.port} numgen random mod 100 < {self.loss_percent}"))
            if self.stall:
                stack.enter_context(stalling(machine.agent_process, machine.suspension))
            yield
