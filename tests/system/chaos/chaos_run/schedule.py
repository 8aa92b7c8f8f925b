"""Starts the cluster, and runs the steps in the order that the seed gives."""

import math
import random
import time

from testbed.report import Failure, log
from testbed.schedule import pause
from testbed.wait import eventually

from .checks.progress import missing_progress
from .cluster import names
from .conditions import ADAPTATION
from .machine import RESOURCES
from .scene import RECOVERY, Scene, Victims
from .steps import FOREGROUND, STEPS
from .steps.step import minority


def run(scene: Scene, dice: random.Random, enabled: list[str], seconds: float | None) -> None:
    """Runs each step whose precondition holds once, and then starts over until the time is up, if there is one."""
    start_cluster(scene)
    end = math.inf if seconds is None else time.monotonic() + seconds
    while time.monotonic() < end:
        run_round(scene, dice, enabled, end)
        if seconds is None:
            break
    await_progress(scene)


def run_round(scene: Scene, dice: random.Random, enabled: list[str], end: float) -> None:
    foreground, has_run = [name for name in enabled if name in FOREGROUND], False
    for name in dice.sample(enabled, len(enabled)):
        # How many numbers a step draws depends on the cluster's state, and must not affect the later steps.
        scene.dice.seed(dice.random())
        has_run |= attempt(scene, name, foreground)
        if time.monotonic() >= end:
            return
    if not has_run:
        raise Failure("none of the steps applies to this cluster")


def start_cluster(scene: Scene) -> None:
    machines = [scene.cluster.add(is_essential=index == 0) for index in range(scene.cluster.fleet.size)]
    conditions, began = scene.cluster.conditions, time.monotonic()
    scene.record("conditions", sync=conditions.sync, round_trip=conditions.round_trip, stall=conditions.stall)
    with scene.disturbing("join", machines):
        for machine in machines:
            machine.start_agent()
        scene.await_whole()
        for machine in machines:
            machine.start_programs()
    if conditions.names:
        pause(max(0, began + ADAPTATION - time.monotonic()))
    scene.await_steady()


def attempt(scene: Scene, name: str, foreground: list[str]) -> bool:
    """Returns whether the step applies to the cluster."""
    step, settles = STEPS[name], scene.dice.random() < 0.8
    if step.removes:
        restart_readmitted(scene)
    foreground = [other for other in foreground if other not in step.excludes]
    choose = minority if step.impairs else step.choose
    if step.is_background and foreground and scene.dice.random() < 0.7 and (victims := choose(scene)):
        scene.meanwhile = lambda: overlap(scene, foreground)
    elif not (victims := step.choose(scene)):
        return False
    has_overlap = scene.meanwhile is not None
    perform(scene, name, victims)
    if has_overlap:
        restart_suspended(scene, victims)
    if settles:
        scene.await_steady()
    else:
        scene.await_whole()
        pause(scene.dice.uniform(0, 1))
    return True


def overlap(scene: Scene, foreground: list[str]) -> None:
    for name in scene.dice.sample(foreground, min(2, len(foreground))):
        for machine in scene.cluster.healthy():
            scene.await_ready(machine)
        if victims := STEPS[name].choose(scene):
            perform(scene, name, victims)
        scene.record_status()


def perform(scene: Scene, name: str, victims: Victims) -> None:
    log(f"{'  meanwhile ' if scene.cluster.impaired else ''}{name}: {' '.join(names(victims))}")
    step, began = STEPS[name], time.monotonic()
    try:
        step.run(scene, victims)
    finally:
        scene.record("step", name=name, hosts=names(victims), voids=step.voids, began=began)


def restart_readmitted(scene: Scene) -> None:
    """A new process is readmitted without the wait that its predecessor has earned."""
    readmitted = [one for one in scene.cluster.machines if one.status().get("instance") != one.first_instance]
    if readmitted:
        perform(scene, "rolling-restart", readmitted)
        scene.await_steady()


def restart_suspended(scene: Scene, victims: Victims) -> None:
    """A member that was away while all voters changed asks for a restart before it votes again."""
    eventually(lambda: not scene.cluster.defect_of_members(), lambda: str(scene.cluster.defect()), RECOVERY, 0.2)
    if suspended := [victim for victim in victims if victim.has_suspended_voting()]:
        perform(scene, "rolling-restart", suspended)


def await_progress(scene: Scene) -> None:
    since = time.monotonic()
    ports = {machine.name: machine.endpoint for machine in scene.cluster.machines}

    def missing() -> list[str]:
        return missing_progress(scene.history.read(), since, ports, RESOURCES)

    eventually(lambda: not missing(), lambda: "; ".join(missing()), RECOVERY, 1)
