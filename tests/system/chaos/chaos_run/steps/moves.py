"""Operations that move or revoke the leader's lock."""

import time

from testbed.report import Failure, log
from testbed.schedule import pause
from testbed.wait import eventually

from ..history import host_of
from ..machine import Machine
from ..scene import RECOVERY, Scene, Victims
from .step import Step, everyone, the_leader

MOVE_TIMEOUT = 3

# Shorter than every `--stop-timeout` of a leader, so that the move times out before the wrapper kills its command.
LINGER_TIMEOUT = 1


def healthy_leader(scene: Scene) -> Machine | None:
    return None if (leader := scene.leader()) in scene.cluster.impaired else leader


def standbys(scene: Scene, holder: Machine) -> Victims:
    return [machine for machine in scene.others([holder]) if machine.settings.is_candidate]


def drain(scene: Scene, victims: Victims) -> None:
    (victim,) = victims
    up = {host_of(one["name"]) for one in victim.agent.api.get("/v1/members")["members"] if one["verdict"] == "up"}
    has_standby = any(one.settings.is_candidate and one.name in up - {victim.name} for one in scene.cluster.machines)
    with scene.disturbing("drain", victims, has_standby=has_standby):
        scene.operate(victim, "drain", "--locks")
        pause(scene.dice.uniform(1, 5))
        if standbys(scene, victim):
            eventually(lambda: scene.leader() not in (None, victim), "a leader on another host", RECOVERY, 0.2)
        victim.muster("drain", "--off")


def usually_the_leader(scene: Scene) -> Victims:
    leader = healthy_leader(scene)
    return [leader] if leader and scene.dice.random() < 0.7 else everyone(scene)[:1]


def linger(scene: Scene, holder: Machine) -> int:
    """Makes the leader ignore its stop signal, so that it works until it is killed. Returns its token."""
    token: int = eventually(scene.leader_write, "a write of the leader", RECOVERY, 0.1)["token"]
    holder.sabotage.lingers(token).touch()
    return token


def move(scene: Scene, victims: Victims) -> None:
    """The holder may ignore its stop signal, so that the move times out."""
    holder, target = victims
    # Only such a move lasts long enough for an interruption.
    lingers = scene.meanwhile is not None or scene.dice.random() < 0.5
    timeout, began = LINGER_TIMEOUT if lingers else MOVE_TIMEOUT, time.monotonic()

    def is_waiting() -> bool:
        waiters = target.agent.api.get("/v1/locks/leader/waiters")["waiters"]
        return any(waiter["member"] == target.settings.name for waiter in waiters)

    def hosts_with(op: str) -> list[str]:
        return [entry["host"] for entry in scene.history.since(began, op) if entry["job"] == "leader"]

    eventually(is_waiting, f"a waiter on {target.name}", RECOVERY, 0.2)
    if lingers:
        linger(scene, holder)
    with scene.disturbing("move", [], holder=holder.name, timeout=timeout, lingers=lingers):
        options = ["--move=leader", f"--to={target.settings.name}", f"--timeout={timeout}s"]
        command = target.host.start("move", *target.agent.command("locks", *options))
        ordered = time.monotonic()
        eventually(lambda: hosts_with("terminated"), f"the move to stop the leader on {holder.name}", interval=0.1)
        if lingers and scene.dice.random() < 0.75:
            # An interruption then starts shortly before the timeout, and ends after it.
            pause(max(0, ordered + 0.6 * timeout - time.monotonic()))
        has_overlap = scene.allow_overlap(within=0.3 * timeout)
        successors = eventually(lambda: hosts_with("started"), "the end of the move", RECOVERY, 0.2)
    eventually(lambda: command.poll() is not None, "the exit of `muster locks --move`", RECOVERY)
    if not has_overlap and not scene.cluster.impaired and (command.returncode, successors[0]) != (0, target.name):
        raise Failure(f"the move to {target.name} exited with status {command.returncode}, and {successors[0]} leads")


def leader_and_standby(scene: Scene) -> Victims:
    """Requires that both are on healthy hosts."""
    leader = healthy_leader(scene)
    return [leader, scene.dice.choice(targets)] if leader and (targets := standbys(scene, leader)) else []


def revoke(scene: Scene, victims: Victims) -> None:
    """Returns while the holder still works. Without a quorum, the request may fail."""
    (holder,) = victims
    token, operator = linger(scene, holder), scene.dice.choice(scene.others([holder]) or [holder])
    is_steady = scene.last_steady > scene.last_disturbed

    def has_stopped() -> bool:
        writes = scene.history.since(time.monotonic() - 0.5, "write")
        return not any(write["resource"] == "leader lock" and write["token"] == token for write in writes)

    with scene.disturbing("revoke", [], holder=holder.name, lingers=True):
        try:
            operator.muster("locks", "--take=leader", f"--token={token}")
        except Failure as failure:
            if is_steady:
                raise
            log(f"  {failure}")
            holder.sabotage.lingers(token).unlink()
            return
    scene.unfinished.callback(eventually, has_stopped, f"the revoked leader on {holder.name} to stop", RECOVERY, 0.1)


STEPS = {
    "drain": Step(drain, usually_the_leader),
    "move": Step(move, leader_and_standby),
    "revoke": Step(revoke, the_leader),
}
