"""A step is a fault or an operation."""

from collections.abc import Callable
from dataclasses import dataclass

from ..scene import Scene, Victims

Action = Callable[[Scene, Victims], None]
Choice = Callable[[Scene], Victims]


@dataclass(frozen=True)
class Step:
    run: Action
    # Returns no victims if the precondition of the step does not hold.
    choose: Choice
    # The guarantees that do not hold while it lasts; see `checks.base.Window`.
    voids: tuple[str, ...] = ()
    # Whether a running agent may be removed. Repeated removals delay its readmission by minutes.
    removes: bool = False
    # Whether whole operations may happen while this one holds.
    is_background: bool = False
    # Whether its victims are out of service meanwhile, so that they must be a minority.
    impairs: bool = True
    # The steps that must not happen meanwhile.
    excludes: tuple[str, ...] = ()
    # Whether an interruption may start before its end. Otherwise that follows it immediately.
    is_interruptible: bool = True


def everyone(scene: Scene) -> Victims:
    """The healthy hosts in random order. Half of the time, the first is the coordinator or the leader."""
    healthy, leader = scene.cluster.healthy(), scene.leader()
    first = scene.dice.choice([scene.cluster.roles()[0], leader and leader.name, None, None])
    return sorted(scene.dice.sample(healthy, len(healthy)), key=lambda machine: machine.name != first)


def up_to(most: int, spare: int = 0) -> Choice:
    """Requires more than `spare` hosts, because that many are not affected."""

    def choose(scene: Scene) -> Victims:
        machines = everyone(scene)
        limit = min(most, len(machines) - spare)
        return machines[: scene.dice.randint(1, limit)] if limit > 0 else []

    return choose


def minority(scene: Scene) -> Victims:
    """One or two hosts. Requires a quorum without them."""
    victims: Victims = []
    count = scene.dice.randint(1, 2)
    for machine in everyone(scene):
        if len(victims) < count and scene.cluster.has_quorum_without([*victims, machine]):
            victims.append(machine)
    return victims


def the_leader(scene: Scene) -> Victims:
    return [leader] if (leader := scene.leader()) else []
