"""A faulty program that shares an agent with the others. It is no disturbance, so it excuses no harm."""

import sys

from testbed.processes import kill_group
from testbed.wait import eventually

from ..accounts import ask
from ..machine import PROGRAMS
from ..scene import RECOVERY, Scene, Victims
from .step import Step, everyone


def leak_connections(scene: Scene, victims: Victims) -> None:
    [victim] = victims
    neighbour = victim.host.start("neighbour", sys.executable, f"{PROGRAMS}/neighbour.py", victim.agent.socket)

    def is_named() -> bool:
        summaries = {one["id"]: one["summary"] for one in ask(victim, "/v1/problems").get("problems", [])}
        return summaries.get("client-limit/socket-watch", "").startswith(f"process {neighbour.pid} ")

    try:
        eventually(is_named, lambda: f"{victim.name} does not name the process that leaks connections", RECOVERY, 0.2)
        scene.hold()
        victim.muster("members")
        scene.await_lock(victim)
    finally:
        kill_group(neighbour)
        neighbour.wait()


def one_with_programs(scene: Scene) -> Victims:
    return [one for one in everyone(scene) if one.programs][:1]


STEPS = {"leak-connections": Step(leak_connections, one_with_programs)}
