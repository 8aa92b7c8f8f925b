"""Faults that drop packets."""

import contextlib

from testbed.faults import cut_off, packet_loss, partition
from testbed.network import Host
from testbed.schedule import pause

from ..scene import Scene, Victims
from ..settings import MOST_MEMBERS
from .step import Action, Step, up_to


def hosts(machines: Victims) -> list[Host]:
    return [machine.host for machine in machines]


def split(both_ways: bool) -> Action:
    def run(scene: Scene, victims: Victims) -> None:
        sources, targets = scene.dice.sample([hosts(victims), hosts(scene.others(victims))], 2)
        with scene.disturbing("outage", victims), partition(sources, targets, both_ways):
            pause(scene.cluster.timing().outage_tolerance + scene.dice.uniform(1, 8))
            scene.allow_overlap()

    return run


def unplug(scene: Scene, victims: Victims) -> None:
    with scene.disturbing("outage", victims), contextlib.ExitStack() as stack:
        for victim in victims:
            stack.enter_context(cut_off(victim.host))
        scene.hold()


def short_outages(scene: Scene, victims: Victims) -> None:
    """A stall just before or after an outage is part of the silence."""
    tolerance = max(scene.cluster.timing().outage_tolerance - 2 * scene.cluster.conditions.stall, 0)
    for _ in range(3 if tolerance < 5 else 1):
        with scene.disturbing("outage", victims), packet_loss(hosts(victims), 100):
            pause(tolerance * scene.dice.choice([0.85, scene.dice.uniform(0.1, 0.85)]))
            scene.allow_overlap()
        pause(scene.dice.uniform(0.5, 3))


def lose_packets(scene: Scene, victims: Victims) -> None:
    percent = scene.dice.choice([10, 30, 60])
    with scene.disturbing("loss", victims, percent=percent), packet_loss(hosts(victims), percent):
        pause(6)
        scene.allow_overlap()


STEPS = {
    "partition": Step(split(both_ways=True), up_to(2, spare=1), removes=True),
    "one-way-partition": Step(split(both_ways=False), up_to(2, spare=1), removes=True),
    "unplug": Step(unplug, up_to(2), removes=True, is_background=True),
    "short-outages": Step(short_outages, up_to(MOST_MEMBERS), removes=True),
    "packet-loss": Step(lose_packets, up_to(2, spare=1), removes=True),
}
