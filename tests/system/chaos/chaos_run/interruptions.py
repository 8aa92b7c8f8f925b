"""An interruption is a step that starts during another one, and hits the leader's host, the coordinator or both."""

from collections.abc import Callable
from dataclasses import dataclass

from .checks.disturbances import Kind
from .scene import Scene, Victims
from .steps import STEPS

# These disturbances leave the agent of their host running, so another step may stop or pause it.
AGENT_UNTOUCHED: set[Kind] = {"outage", "loss", "slow", "hang", "fail", "drain"}


def have_untouched_agents(scene: Scene, targets: Victims) -> bool:
    return all(kind in AGENT_UNTOUCHED for kind, victims in scene.ongoing if set(victims) & set(targets))


def are_healthy(scene: Scene, targets: Victims) -> bool:
    return set(targets) <= set(scene.cluster.healthy())


def have_healthy_peer(scene: Scene, targets: Victims) -> bool:
    return are_healthy(scene, targets) and bool(scene.others(targets))


def is_revocable(scene: Scene, targets: Victims) -> bool:
    """The holder's own agent may be down, so the request needs another one."""
    return STEPS["revoke"].choose(scene) == targets and bool(scene.cluster.healthy())


@dataclass(frozen=True)
class Interruption:
    applies_to: Callable[[Scene, Victims], bool]
    weight: int = 1


# None of these steps waits for the cluster, which may lack a quorum until the interrupted step has ended.
# A restart is the most likely, because the programs outlive it while their agent forgets them.
INTERRUPTIONS = {
    "kill-agent": Interruption(have_untouched_agents, weight=3),
    "stop-agent": Interruption(have_untouched_agents, weight=3),
    "pause-agent": Interruption(have_untouched_agents),
    "pause-host": Interruption(are_healthy),
    "power-off": Interruption(are_healthy),
    "unplug": Interruption(are_healthy),
    "one-way-partition": Interruption(have_healthy_peer),
    "revoke": Interruption(is_revocable, weight=2),
}


def draw_interruption(scene: Scene, enabled: list[str]) -> tuple[str, Victims] | None:
    """Returns a step and its victims, unless none applies at this moment."""
    leader, coordinator = scene.leader(), scene.coordinator()
    for aim in scene.dice.sample([[leader], [leader], [coordinator], [leader, coordinator]], 4):
        targets = [machine for machine in scene.cluster.machines if machine in aim]
        if possible := [name for name in enabled if targets and INTERRUPTIONS[name].applies_to(scene, targets)]:
            (name,) = scene.dice.choices(possible, [INTERRUPTIONS[name].weight for name in possible])
            return name, targets
    return None
