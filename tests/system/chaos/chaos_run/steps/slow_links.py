"""Faults that slow links down."""

import contextlib
from collections.abc import Callable

from testbed.links import Direction
from testbed.report import log
from testbed.schedule import pause
from testbed.uplink import full_uplink

from ..scene import Scene, Victims
from .step import Step, everyone

# The longest round trip between two hosts, as a fraction of T. Two are just below the limits of T/2 and 0.75 T.
ROUND_TRIPS = [0.15, 0.3, 0.45, 0.7]
DIRECTIONS: list[Direction] = ["both", "both", "outgoing", "incoming"]


class Slowdown:
    def __init__(self, scene: Scene, victims: Victims) -> None:
        self.dice, self.links = scene.dice, [victim.link for victim in victims]
        self.round_trip = self.dice.choice(ROUND_TRIPS) * min(scene.cluster.timing().outage_tolerance, 3)
        self.direction = self.dice.choice(DIRECTIONS)
        # A round trip between two slow hosts crosses both of their links.
        self.per_link = self.round_trip / min(len(victims), 2)
        self.distance = scene.cluster.conditions.round_trip

    def delay(self, fraction: float) -> None:
        for link in self.links:
            added = fraction * self.per_link
            link.delay(self.distance / 2 + 0.9 * added, 0.1 * added, self.direction if added else "both")

    def step(self) -> None:
        self.delay(1)
        pause(self.dice.uniform(10, 25))

    def ramp(self) -> None:
        seconds = self.dice.uniform(3, 8)
        for tenths in range(1, 11):
            self.delay(tenths / 10)
            pause(seconds / 10)
        pause(10)

    def fill_queues(self) -> None:
        for _ in range(2):
            with contextlib.ExitStack() as uplinks:
                for link in self.links:
                    uplinks.enter_context(full_uplink(link, self.per_link))
                pause(self.dice.uniform(3, 12))
            pause(self.dice.uniform(0, 1))


def one_or_all(scene: Scene) -> Victims:
    """Requires two hosts, and a tolerance of a second: shorter delays are not emulated accurately."""
    machines = everyone(scene)
    if len(machines) < 2 or scene.cluster.timing().outage_tolerance < 1:
        return []
    return scene.dice.choice([machines[:1], machines[:1], machines])


def slow_down(shape: Callable[[Slowdown], None]) -> Step:
    def run(scene: Scene, victims: Victims) -> None:
        slowdown = Slowdown(scene, victims)
        lease = min(min(one.first_lease, one.settings.timing.lease) for one in scene.cluster.eligible())
        log(f"  round trips of up to {slowdown.round_trip:.2f} s")
        with scene.disturbing("slow", victims, round_trip=slowdown.round_trip + slowdown.distance, lease=lease):
            shape(slowdown)
            scene.allow_overlap()
            slowdown.delay(0)

    return Step(run, one_or_all)


STEPS = {
    "delay-step": slow_down(Slowdown.step),
    "delay-ramp": slow_down(Slowdown.ramp),
    "full-queue": slow_down(Slowdown.fill_queues),
}
