"""Operations that change the settings, the key or the release of the agents."""

import signal

from testbed.agent import new_key
from testbed.report import Failure, log
from testbed.schedule import pause

from ..machine import keys_of
from ..scene import Scene, Victims
from ..settings import MOST_MEMBERS, vary
from ..timing import PRESETS, Timing
from .step import Action, Step, everyone, up_to


def rolling_restart(scene: Scene, victims: Victims) -> None:
    for victim in victims:
        scene.restart(victim)


def next_timing(scene: Scene) -> Timing:
    """Changes one setting, or returns to the preset. Hosts that are added later get the result too."""
    fleet, current = scene.cluster.fleet, scene.cluster.timing()
    reverts = current != PRESETS[fleet.preset] and scene.dice.random() < 0.4
    fleet.timing = PRESETS[fleet.preset] if reverts else vary(current, scene.dice)
    log(f"  {fleet.timing}")
    return fleet.timing


def change_timing(reloads: bool) -> Action:
    def run(scene: Scene, victims: Victims) -> None:
        timing = next_timing(scene)
        for victim in victims:
            victim.settings.timing = timing
            if reloads:
                victim.write_settings()
                victim.muster("reload")
            else:
                scene.restart(victim)

    return run


def some_or_all(scene: Scene) -> Victims:
    return scene.dice.choice([everyone, everyone, up_to(MOST_MEMBERS)])(scene)


def rotate_key(scene: Scene, victims: Victims) -> None:
    """A rotation stops at a member that is down but not yet declared dead, and must then be resumed."""
    if scene.cluster.impaired:
        scene.insist(victims[0], "keys", "rotate", "--timeout=5s")
    else:
        victims[0].muster("keys", "rotate")


def able_to_rotate(scene: Scene) -> Victims:
    """During a fault, this requires two healthy hosts, because one alone declares no member dead."""
    return up_to(1, spare=1 if scene.cluster.impaired else 0)(scene)


def replace_key(scene: Scene, victims: Victims) -> None:
    """The procedure for a leaked key in SECURITY.md. In each pass, the operator takes a break after one host."""
    key, old = new_key(), keys_of(victims[0].host)
    private = f"{key} private"
    for lines in [*old, private], [private, *old], [key]:
        last_before_break = scene.dice.choice(victims)
        for victim in scene.dice.sample(victims, len(victims)):
            if lines[-1] == private and key in victim.key_file.read_text():
                raise Failure(f"the private key was sent to {victim.name}, which had only the leaked one")
            victim.key_file.write_text("\n".join([*lines, ""]))
            victim.muster("reload")
            if victim is last_before_break:
                scene.hold()
    if differing := [victim.name for victim in victims if keys_of(victim.host) != [key]]:
        raise Failure(f"the new key is not the only one on {differing}")


def downgrade(scene: Scene, victims: Victims) -> None:
    """A rolling downgrade, a failure of some agent, and a rolling upgrade."""
    deployment = scene.cluster.deployment

    def install(binary: str) -> None:
        for victim in victims:
            # docs/upgrading.md, "Downgrade".
            is_steered = victim.settings.priority or victim.settings.stop_timeout
            if binary == deployment.earlier and is_steered and victim is scene.leader():
                continue
            is_mixed = any(one.binary == deployment.earlier for one in scene.cluster.machines)
            if is_mixed and victim.status().get("coordinator") == victim.settings.name:
                pause(scene.cluster.timing().longest_lock_lease)
            victim.binary = binary
            scene.restart(victim)
            scene.await_whole()

    assert deployment.earlier
    install(deployment.earlier)
    with scene.disturbing("kill", failing := (scene.others(victims) or victims)[:1]):
        failing[0].stop_agent(signal.SIGKILL)
        scene.hold()
        failing[0].start_agent()
    scene.await_whole()
    install(deployment.binary)


def able_to_downgrade(scene: Scene) -> Victims:
    """Requires the previous release, in which a non-voting member cannot have a data directory."""
    victims = up_to(4)(scene) if scene.cluster.deployment.earlier else []
    return [machine for machine in victims if not machine.settings.non_voting]


STEPS = {
    "rolling-restart": Step(rolling_restart, everyone),
    "reload-timing": Step(change_timing(reloads=True), some_or_all),
    "restart-timing": Step(change_timing(reloads=False), some_or_all),
    "rotate-key": Step(rotate_key, able_to_rotate),
    "replace-key": Step(replace_key, everyone),
    "downgrade": Step(downgrade, able_to_downgrade),
}
