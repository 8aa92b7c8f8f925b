"""Disks that hang, fill up or are lost."""

import contextlib
import signal
import subprocess

from testbed.processes import output_of
from testbed.schedule import pause

from ..scene import Scene, Victims
from ..settings import MOST_MEMBERS
from .rollouts import rolling_restart
from .step import Step, everyone, minority, up_to

# The number of voters shrinks only after a minute.
LONG_STALL = 75


def stall_disks(scene: Scene, victims: Victims) -> None:
    is_long = len(victims) == 1 and scene.dice.random() < 0.25
    with scene.disturbing("disk", victims), contextlib.ExitStack() as stack:
        for victim in victims:
            # A process that waits for a frozen disk cannot even be killed.
            stack.callback(victim.thaw_disk)
            output_of("fsfreeze", "--freeze", victim.disk)
        scene.hold(LONG_STALL if is_long else scene.dice.uniform(2, 18))
        scene.record_status()


def fill_disks(scene: Scene, victims: Victims) -> None:
    """The restart of another agent forces the voters to write."""
    with scene.disturbing("disk", victims):
        for victim in victims:
            subprocess.run(["cp", "/dev/zero", victim.disk / "filler"], capture_output=True, check=False)
        other = scene.others(victims)[0]
        with scene.disturbing("stop", [other]):
            other.stop_agent(signal.SIGTERM)
            scene.hold()
            other.start_agent()
        for victim in victims:
            (victim.disk / "filler").unlink()


def reinstall_alone(scene: Scene, victims: Victims) -> None:
    """The host has no seeds, and is behind a partition at first. So it forms a cluster, which must then merge."""
    (victim,) = victims
    with scene.disturbing("reinstall", victims):
        victim.power_off()
        victim.wipe_disk()
        pause(4)
        victim.start_agent(has_seeds=False)
        victim.start_programs()
        scene.await_lock(victim)
        victim.host.connect()
        # docs/cluster.md, "Two clusters": a merge needs a seed, which agents that are older than the host lack.
        others = scene.others(victims)
        if not any(victim.host.address in other.seeds for other in others):
            scene.insist(victim, "join", others[0].host.address)
        scene.await_whole()
        # Its holders may use their leases to the end.
        pause(victim.settings.timing.longest_lock_lease)


def reinstall_seed(scene: Scene, victims: Victims) -> None:
    """A seed of the others returns without seeds of its own. They reach it before it forms a cluster."""
    (victim,) = victims
    with scene.disturbing("power-off", victims):
        victim.power_off()
        victim.wipe_disk()
        scene.hold()
        victim.host.connect()
        victim.start_agent(has_seeds=False)
        victim.start_programs()
        scene.await_whole()


def seed_of_the_others(scene: Scene) -> Victims:
    """Requires a host that could form a cluster, and that all others have as a seed."""
    hosts = able_to_form_a_cluster(scene)
    return [machine for machine in hosts if all(machine.host.address in other.seeds for other in scene.others(hosts))]


def able_to_form_a_cluster(scene: Scene) -> Victims:
    """Requires a host that may vote, and a quorum without it."""
    return [machine for machine in minority(scene) if not machine.settings.non_voting][:1]


def recover_twice(scene: Scene, victims: Victims) -> None:
    """One survivor is recovered and then lost. Another host is repaired, and recovered in turn."""
    first, second = victims
    lost, reinstalled = scene.others([first]), scene.others([second])
    with scene.disturbing("recovery", scene.cluster.machines):
        for machine in lost:
            machine.host.disconnect()
        # Their programs keep running, and may use their leases to the end.
        for machine in lost:
            machine.stop_agent(signal.SIGKILL)
            machine.record("retired")
        scene.insist(first, "recover", f"--survivors={first.settings.name}", "--yes")
        scene.await_lock(first)
        for machine in lost:
            machine.kill_programs()
        first.power_off()
        second.power_on()
        first.record("retired")
        scene.insist(second, "recover", f"--survivors={second.settings.name}", "--yes")
        scene.await_lock(second)
        for machine in reinstalled:
            machine.wipe_disk()
            machine.power_on()


def restore_snapshots(scene: Scene, victims: Victims) -> None:
    """All hosts return to an earlier state, so they forget the views and epochs of a rolling restart."""
    scene.await_steady()
    for victim in victims:
        with scene.disturbing("pause-agent", [victim]), victim.suspension, victim.agent.paused():
            output_of("cp", "--archive", victim.disk / "muster", victim.disk / "snapshot")
    rolling_restart(scene, victims)
    scene.await_steady()
    epoch = victims[0].status()["epoch"]
    with scene.disturbing("power-off", victims):
        for victim in victims:
            victim.power_off()
        scene.hold()
        for victim in victims:
            victim.wipe_disk()
            (victim.disk / "snapshot").rename(victim.disk / "muster")
            victim.power_on()
    scene.await_steady()
    scene.record("restored", before=epoch, after=victims[0].status()["epoch"])


def two_voters(scene: Scene) -> Victims:
    """Requires more than one voter."""
    _, voters = scene.cluster.roles()
    victims = [machine for machine in everyone(scene) if machine.name in voters]
    return victims[:2] if len(victims) >= 2 else []


STEPS = {
    "stall-disk": Step(stall_disks, up_to(MOST_MEMBERS), is_background=True),
    "fill-disk": Step(fill_disks, up_to(2, spare=1)),
    "reinstall-alone": Step(reinstall_alone, able_to_form_a_cluster, voids=("one cluster", "copies")),
    "reinstall-seed": Step(reinstall_seed, seed_of_the_others, voids=("copies",)),
    "restore-snapshots": Step(restore_snapshots, everyone, voids=("verdicts",)),
    "recover-twice": Step(recover_twice, two_voters, voids=("verdicts", "copies")),
}
