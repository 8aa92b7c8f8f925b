"""Operations that add and retire hosts."""

from testbed.schedule import pause
from testbed.wait import eventually

from ..machine import Machine
from ..scene import Scene, Victims
from ..settings import MOST_MEMBERS
from .rollouts import next_timing
from .step import Step, everyone


def add_host(scene: Scene, is_essential: bool = False) -> None:
    machine = scene.cluster.add(is_essential)
    with scene.disturbing("join", [machine]):
        machine.power_on()
        scene.allow_overlap(within=1)
        scene.await_ready(machine)


def scale_out(scene: Scene, _: Victims) -> None:
    for _host in range(min(scene.dice.randint(1, 3), MOST_MEMBERS - len(scene.cluster.machines))):
        add_host(scene)


def below_the_limit(scene: Scene) -> Victims:
    return everyone(scene) if len(scene.cluster.machines) < MOST_MEMBERS else []


def leave(scene: Scene, victims: Victims) -> None:
    for victim in victims:
        with scene.disturbing("leave", [victim]):
            victim.record("retired")
            scene.operate(victim, "leave")
            eventually(lambda: victim.agent.process.poll() is not None, f"the exit of the agent of {victim.name}")
            victim.kill_programs()
        scene.cluster.discard(victim)


def remove(scene: Scene, victims: Victims) -> None:
    """The host fails permanently, and the operator removes it before or after the verdict."""
    (victim,) = victims
    with scene.disturbing("remove", victims):
        victim.power_off()
        scene.hold()
        victim.record("retired")
        scene.insist(scene.others(victims)[0], "remove", victim.settings.name)
    scene.cluster.discard(victim)


def replace_hosts(scene: Scene, victims: Victims) -> None:
    """As in the rollout of a Deployment, an old host leaves when a new one has been ready for 2 s."""
    if scene.dice.random() < 0.5:
        next_timing(scene)
    for victim in victims:
        add_host(scene, is_essential=is_essential(victim))
        pause(2)
        leave(scene, [victim])


def is_essential(machine: Machine) -> bool:
    return machine.settings.is_candidate and not machine.settings.non_voting


def dispensable(scene: Scene) -> Victims:
    """Requires that a healthy host remains which can vote and runs every workload."""
    machines = everyone(scene)
    kept = [machine for machine in machines if is_essential(machine)][-1:]
    return [machine for machine in machines if kept and machine not in kept]


def able_to_leave(scene: Scene) -> Victims:
    return dispensable(scene)[: scene.dice.choice([1, 1, 2])]


def able_to_fail(scene: Scene) -> Victims:
    """Also requires a quorum without the host."""
    return [machine for machine in dispensable(scene) if scene.cluster.has_quorum_without([machine])][:1]


def able_to_be_replaced(scene: Scene) -> Victims:
    """Requires a healthy host that can vote and runs every workload."""
    machines = everyone(scene)
    return machines[: scene.dice.choice([1, 3, 5])] if any(map(is_essential, machines)) else []


# These steps change the number of hosts.
RESIZING = ["scale-out", "leave", "remove"]

STEPS = {
    "scale-out": Step(scale_out, below_the_limit),
    "leave": Step(leave, able_to_leave),
    "remove": Step(remove, able_to_fail),
    "replace-hosts": Step(replace_hosts, able_to_be_replaced),
}
