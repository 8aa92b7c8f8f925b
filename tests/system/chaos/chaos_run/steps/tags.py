"""Changes of tags through the API. `checks.tags` compares them with the tags at every later start."""

import signal

from ..machine import Machine
from ..scene import Scene, Victims
from .step import Step, everyone


def change(machine: Machine, key: str, value: str | None) -> None:
    machine.muster("tag", *(["remove", key] if value is None else ["set", f"{key}={value}"]))
    machine.record("tagged", key=key, value=value)


def change_tags(scene: Scene, victims: Victims) -> None:
    """A member whose tags are full has these keys in its settings, with longer values."""
    for victim, number in zip(victims, [signal.SIGKILL, signal.SIGTERM]):
        keys = ["t0", "t1", "t2"]
        for key in keys:
            change(victim, key, str(scene.dice.randrange(10_000)))
        change(victim, scene.dice.choice(keys), None)
        scene.restart(victim, number)


def two_hosts(scene: Scene) -> Victims:
    return everyone(scene)[:2]


STEPS = {"change-tags": Step(change_tags, two_hosts)}
