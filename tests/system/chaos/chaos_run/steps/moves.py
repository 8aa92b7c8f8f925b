"""Operations that move the leader's lock."""

import signal
import time

from testbed.report import Failure
from testbed.schedule import pause
from testbed.wait import eventually

from ..history import host_of
from ..machine import Machine
from ..scene import RECOVERY, Scene, Victims
from .step import Step, everyone

MOVE_TIMEOUT = 3


def healthy_leader(scene: Scene) -> Machine | None:
    return None if (leader := scene.leader()) in scene.cluster.impaired else leader


def standbys(scene: Scene, holder: Machine) -> Victims:
    return [machine for machine in scene.others([holder]) if machine.settings.is_candidate]


def drain(scene: Scene, victims: Victims) -> None:
    (victim,) = victims
    up = {host_of(one["name"]) for one in victim.agent.api.get("/v1/members")["members"] if one["verdict"] == "up"}
    has_standby = any(one.settings.is_candidate and one.name in up - {victim.name} for one in scene.cluster.machines)
    with scene.disturbing("drain", victims, has_standby=has_standby):
        victim.muster("drain", "--locks")
        pause(scene.dice.uniform(1, 5))
        if standbys(scene, victim):
            eventually(lambda: scene.leader() not in (None, victim), "a leader on another host", RECOVERY, 0.2)
        victim.muster("drain", "--off")


def usually_the_leader(scene: Scene) -> Victims:
    leader = healthy_leader(scene)
    return [leader] if leader and scene.dice.random() < 0.7 else everyone(scene)[:1]


def move(scene: Scene, victims: Victims) -> None:
    """The holder may ignore TERM, and the coordinator may then restart before the timeout."""
    holder, target = victims
    lingers, restarts = scene.dice.choice([(False, False), (True, False), (True, True)])
    coordinator = [one for one in scene.cluster.healthy() if one.name == scene.cluster.roles()[0]]
    began = time.monotonic()

    def is_waiting() -> bool:
        waiters = target.agent.api.get("/v1/locks/leader/waiters")["waiters"]
        return any(waiter["member"] == target.settings.name for waiter in waiters)

    def hosts_with(op: str) -> list[str]:
        return [entry["host"] for entry in scene.history.since(began, op) if entry["job"] == "leader"]

    eventually(is_waiting, f"a waiter on {target.name}", RECOVERY, 0.2)
    if lingers:
        holder.sabotage.lingers.touch()
    with scene.disturbing("move", [], holder=holder.name, timeout=MOVE_TIMEOUT, lingers=lingers):
        options = ["--move=leader", f"--to={target.settings.name}", f"--timeout={MOVE_TIMEOUT}s"]
        command = target.host.start("move", *target.agent.command("locks", *options))
        eventually(lambda: hosts_with("terminated"), f"the move to stop the leader on {holder.name}", interval=0.1)
        if restarts and coordinator:
            scene.restart(coordinator[0], scene.dice.choice([signal.SIGTERM, signal.SIGKILL]))
        successors = eventually(lambda: hosts_with("started"), "the end of the move", RECOVERY, 0.2)
    holder.sabotage.lingers.unlink(missing_ok=True)
    eventually(lambda: command.poll() is not None, "the exit of `muster locks --move`", RECOVERY)
    if not restarts and not scene.cluster.impaired and (command.returncode, successors[0]) != (0, target.name):
        raise Failure(f"the move to {target.name} exited with status {command.returncode}, and {successors[0]} leads")


def leader_and_standby(scene: Scene) -> Victims:
    """Requires that both are on healthy hosts."""
    leader = healthy_leader(scene)
    return [leader, scene.dice.choice(targets)] if leader and (targets := standbys(scene, leader)) else []


STEPS = {"drain": Step(drain, usually_the_leader), "move": Step(move, leader_and_standby)}
