"""Operations that decide who leads next, or that nobody else does."""

import contextlib
import time

from testbed.report import Failure
from testbed.schedule import pause
from testbed.wait import eventually

from ..history import host_of
from ..scene import RECOVERY, Scene, Victims
from .moves import healthy_leader, standbys
from .step import Choice, Step

# Longer than the failed checks that would stop the leader.
MAINTENANCE = 4


def steer(scene: Scene, victims: Victims) -> None:
    """Some standbys are not eligible when the leader's programs are killed, possibly with their host."""
    (holder,) = victims
    others = standbys(scene, holder)
    lagging = scene.dice.sample(others, scene.dice.randrange(len(others)))
    expected = {one.name: one in lagging for one in others}

    def queue() -> list[dict[str, object]]:
        waiters = holder.agent.api.get("/v1/locks/leader/waiters")["waiters"]
        waiters = [one | {"host": host_of(one["member"])} for one in waiters if host_of(one["member"]) in expected]
        return waiters if {one["host"]: one.get("reason") == "ineligible" for one in waiters} == expected else []

    with contextlib.ExitStack() as stack:
        for machine in lagging:
            machine.sabotage.lags.touch()
            stack.callback(machine.sabotage.lags.unlink)
        waiters = eventually(queue, "the waiters to report their eligibility", RECOVERY, 0.2)
        ready = [one for one in waiters if "reason" not in one]
        first = max(ready, key=lambda one: int(str(one["priority"])), default=waiters[0])
        loses_host, began = scene.cluster.has_quorum_without(victims) and scene.dice.random() < 0.5, time.monotonic()

        def successors() -> list[str]:
            return [one["host"] for one in scene.history.since(began, "started") if one["job"] == "leader"]

        with scene.disturbing("power-off" if loses_host else "programs", victims):
            (holder.power_off if loses_host else holder.kill_programs)()
            has_overlap = scene.allow_overlap(within=1)
            successor = eventually(successors, "the next leader", RECOVERY, 0.2)[0]
            (holder.power_on if loses_host else holder.start_programs)()
    if successor != first["host"] and (expected.get(successor) or not (has_overlap or scene.cluster.impaired)):
        raise Failure(f"{successor} leads after {holder.name}, although the waiters were {waiters}")


def pause_failover(scene: Scene, victims: Victims) -> None:
    """The leader's check fails during maintenance."""
    (holder,) = victims
    scene.insist(scene.dice.choice(scene.cluster.healthy()), "locks", "--pause=leader")
    with scene.disturbing("hang", victims, is_paused=True):
        holder.sabotage.hangs.touch()
        scene.allow_overlap(within=1)
        pause(MAINTENANCE)
        holder.sabotage.hangs.unlink()
        began = time.monotonic()

        def is_listed() -> bool:
            """A host that is cut off still has its list from before the failure."""
            own = [one for one in scene.history.since(began, "listed") if one["host"] == holder.name]
            return any(one["service"] == "leader" and one["ports"] for one in own)

        eventually(is_listed, "the leader to pass its check", RECOVERY, 0.2)
    scene.insist(holder, "locks", "--resume=leader")


def leader(has_standby: bool) -> Choice:
    def choose(scene: Scene) -> Victims:
        holder = healthy_leader(scene)
        return [holder] if holder and (not has_standby or standbys(scene, holder)) else []

    return choose


STEPS = {"steer": Step(steer, leader(has_standby=True)), "pause-failover": Step(pause_failover, leader(False))}
