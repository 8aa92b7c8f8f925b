"""The faults. Each begins in a whole cluster, lasts for a while, and ends its cause."""

import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass

from testbed.faults import packet_loss, partition
from testbed.network import Host
from testbed.processes import output_of
from testbed.report import Failure
from testbed.schedule import pause
from testbed.wait import eventually

from .checks import having
from .cluster import RESOURCES, Machine
from .scene import Scene, Victims
from .slow_links import Slowdown, choose_slow_hosts, slow_down


@dataclass
class Fault:
    run: Callable[[Scene, Victims], None]
    # The largest number of hosts that it affects.
    most: int = 2
    # The guarantees that do not hold while it lasts; see checks.py.
    voids: tuple[str, ...] = ()
    # Whether a running agent may be removed. Repeated removals delay its readmission by minutes.
    removes: bool = False
    # Replaces `choose_victims`.
    choose: Callable[[Scene], Victims] | None = None


def restart_agents(number: int) -> Callable[[Scene, Victims], None]:
    def run(scene: Scene, victims: Victims) -> None:
        for victim in victims:
            victim.stop_agent(number)
        scene.pause()
        for victim in victims:
            victim.start_agent()

    return run


def restart_programs(scene: Scene, victims: Victims) -> None:
    for victim in victims:
        victim.kill_programs()
    scene.pause()
    for victim in victims:
        victim.start_programs()


def suspend(agent: bool, programs: bool) -> Callable[[Scene, Victims], None]:
    def run(scene: Scene, victims: Victims) -> None:
        for number in signal.SIGSTOP, signal.SIGCONT:
            for victim in victims:
                if agent:
                    victim.agent.process.send_signal(number)
                if programs:
                    victim.signal_programs(number)
            if number == signal.SIGSTOP:
                scene.pause()

    return run


def sabotage(hangs: bool) -> Callable[[Scene, Victims], None]:
    """The work hangs or fails, while its processes keep running. Other hosts must take it over meanwhile."""

    def run(scene: Scene, victims: Victims) -> None:
        files = [victim.sabotage.hangs if hangs else victim.sabotage.fails for victim in victims]
        for file in files:
            file.touch()
        known, others = len(scene.history.read()), {machine.name for machine in scene.others(victims)}

        def is_taken_over() -> bool:
            writes = having("write", scene.history.read()[known:])
            return {one["resource"] for one in writes if one["host"] in others} >= set(RESOURCES)

        try:
            eventually(is_taken_over, "other hosts to take over the work", 90, 0.2)
        finally:
            for file in files:
                file.unlink()

    return run


def power_cycle(wipes: bool) -> Callable[[Scene, Victims], None]:
    def run(scene: Scene, victims: Victims) -> None:
        for victim in victims:
            victim.power_off()
        scene.pause()
        for victim in victims:
            if wipes:
                victim.wipe_disk()
            victim.power_on()

    return run


def hosts(machines: Victims) -> list[Host]:
    return [machine.host for machine in machines]


def split(both_ways: bool) -> Callable[[Scene, Victims], None]:
    def run(scene: Scene, victims: Victims) -> None:
        sources, targets = scene.dice.sample([hosts(victims), hosts(scene.others(victims))], 2)
        with partition(sources, targets, both_ways):
            pause(scene.dice.uniform(3, 10))

    return run


def short_outages(scene: Scene, victims: Victims) -> None:
    for _ in range(3):
        with packet_loss(hosts(victims), 100):
            pause(scene.dice.uniform(0.2, 1.8))
        pause(scene.dice.uniform(0.5, 2))


def lose_packets(scene: Scene, victims: Victims) -> None:
    with packet_loss(hosts(victims), scene.dice.choice([10, 30, 60])):
        pause(6)


def stall_disks(scene: Scene, victims: Victims) -> None:
    for victim in victims:
        output_of("fsfreeze", "--freeze", victim.disk)
    pause(scene.dice.uniform(2, 18))
    scene.cluster.thaw()


def fill_disks(scene: Scene, victims: Victims) -> None:
    for victim in victims:
        subprocess.run(["cp", "/dev/zero", victim.disk / "filler"], capture_output=True, check=False)
    restart_agents(signal.SIGTERM)(scene, scene.others(victims)[:1])
    for victim in victims:
        (victim.disk / "filler").unlink()


def reinstall_alone(scene: Scene, victims: Victims) -> None:
    """The host has no seeds, and its network comes up late. So it forms a cluster, which must then merge."""
    (victim,) = victims
    victim.power_off()
    victim.wipe_disk()
    pause(4)
    victim.start_agent(has_seeds=False)
    victim.start_programs()
    scene.await_lock(victim)
    victim.host.connect()
    eventually(scene.cluster.is_whole, "the merge", 120, 0.2)
    # Its holders may use their leases to the end.
    pause(5)


def recover_twice(scene: Scene, victims: Victims) -> None:
    """One survivor is recovered and then lost. Another host is repaired, and recovered in turn."""
    first = victims[0]
    second = scene.dice.choice(scene.others(victims))
    for machine in scene.others(victims):
        machine.power_off()
    recover(scene, first)
    first.power_off()
    second.power_on()
    recover(scene, second)
    for machine in scene.others([second]):
        machine.wipe_disk()
        machine.power_on()


def recover(scene: Scene, survivor: Machine) -> None:
    def is_accepted() -> bool:
        output_of(*survivor.agent.command("recover", f"--survivors={survivor.name}", "--yes"))
        return True

    eventually(is_accepted, f"the recovery of {survivor.name}", 90, 0.5, retry_on=Failure)
    scene.await_lock(survivor)


def downgrade(scene: Scene, victims: Victims) -> None:
    """A rolling downgrade, a failure of some agent, and a rolling upgrade."""
    for binary in scene.earlier, None:
        for victim in victims:
            victim.stop_agent(signal.SIGTERM)
            victim.start_agent(binary)
            eventually(scene.cluster.is_whole, f"the return of {victim.name}", 90, 0.2)
        if binary:
            restart_agents(signal.SIGKILL)(scene, scene.others(victims)[:1])
            eventually(scene.cluster.is_whole, "the mixed cluster", 90, 0.2)


FAULTS = {
    "kill-agent": Fault(restart_agents(signal.SIGKILL)),
    "stop-agent": Fault(restart_agents(signal.SIGTERM)),
    "kill-programs": Fault(restart_programs, most=5),
    "pause-agent": Fault(suspend(agent=True, programs=False), removes=True),
    "pause-programs": Fault(suspend(agent=False, programs=True), most=5),
    "pause-host": Fault(suspend(agent=True, programs=True), removes=True),
    "hang-work": Fault(sabotage(hangs=True)),
    "fail-work": Fault(sabotage(hangs=False)),
    "power-off": Fault(power_cycle(wipes=False)),
    "lose-disk": Fault(power_cycle(wipes=True)),
    "partition": Fault(split(both_ways=True), removes=True),
    "one-way-partition": Fault(split(both_ways=False), removes=True),
    "short-outages": Fault(short_outages, most=5),
    "packet-loss": Fault(lose_packets, removes=True),
    "delay-step": Fault(slow_down(Slowdown.step), choose=choose_slow_hosts),
    "delay-ramp": Fault(slow_down(Slowdown.ramp), choose=choose_slow_hosts),
    "full-queue": Fault(slow_down(Slowdown.fill_queues), choose=choose_slow_hosts),
    "stall-disk": Fault(stall_disks, most=5),
    "fill-disk": Fault(fill_disks),
    "reinstall-alone": Fault(reinstall_alone, most=1, voids=("one cluster", "copies")),
    "recover-twice": Fault(recover_twice, most=1, voids=("copies",)),
    "downgrade": Fault(downgrade, most=4),
}


def choose_victims(scene: Scene, most: int) -> Victims:
    """Half of the time, they include the coordinator or the holder of a lock."""
    machines = scene.dice.sample(scene.cluster.machines, len(scene.cluster.machines))
    recent = [one for one in having("write", scene.history.read()[-300:]) if "lock" in one["resource"]]
    notable = [machines[0].status().get("coordinator"), recent[-1]["host"] if recent else None]
    first = scene.dice.choice([*notable, None, None])
    return sorted(machines, key=lambda machine: machine.name != first)[: scene.dice.randint(1, most)]


def inject(name: str, scene: Scene, was_removed: set[Machine]) -> None:
    fault = FAULTS[name]
    victims = fault.choose(scene) if fault.choose else choose_victims(scene, fault.most)
    began = time.monotonic()
    try:
        if fault.removes:
            # A new process is readmitted without the wait that its predecessor has earned.
            for victim in (victim for victim in victims if victim in was_removed):
                victim.stop_agent(signal.SIGTERM)
                victim.start_agent()
                eventually(scene.cluster.is_whole, f"the return of {victim.name}", 90, 0.2)
            was_removed.update(victims)
        fault.run(scene, victims)
    finally:
        victims[0].record("fault", name=name, hosts=[one.name for one in victims], voids=fault.voids, began=began)
