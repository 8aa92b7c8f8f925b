"""False deaths while all agents keep waiting for the CPU, and the time to detect a host that then fails."""

import contextlib
import random
from functools import partial
from pathlib import Path

from outage_bench.systems import Muster, Serf
from slow_link_bench.timing import PATIENCE, seconds_until, spread
from slow_link_bench.trials import Samples, await_voters, run_all
from testbed.network import Host
from testbed.processes import Process
from testbed.report import check, table
from testbed.schedule import pause
from testbed.stalls import RUNNING, STALL, stalling

from .figures import BINARIES


def agent_of(host: Host) -> Process:
    return host.processes[0]


def measure(samples: Samples, system: str, seconds: float, hosts: list[Host]) -> None:
    record = partial(samples.add, "stalls", system)
    cluster = Muster(hosts, [], BINARIES[system]) if system in BINARIES else Serf(hosts, [])
    if isinstance(cluster, Muster):
        await_voters(cluster)

    def dead() -> set[str]:
        return {name for host in hosts for name in cluster.logged(host, cluster.dead)}

    with contextlib.ExitStack() as stalls:
        for host in hosts:
            stalls.enter_context(stalling(partial(agent_of, host)))
        pause(seconds + random.random())
        victim, falsely_dead = random.choice(hosts), dead()
        if victim.name not in falsely_dead:
            victim.switch_off()
            record("detection", value=seconds_until(lambda: victim.name in dead()))
        falsely_dead |= dead() - {victim.name}
    record("false deaths", value=len(falsely_dead))
    check(system != "Muster" or not falsely_dead, f"{victim.folder.parent}: false deaths of {sorted(falsely_dead)}")


def row(samples: Samples, system: str, runs: int) -> list[object]:
    deaths, times = (samples.values["stalls", system, figure] for figure in ("false deaths", "detection"))
    return [system, len(deaths), sum(deaths), spread(times, runs)]


def run(folder: Path, smoke: bool) -> None:
    clusters, rounds, seconds = (1, 1, 5) if smoke else (3, 2, 30)
    samples, systems = Samples(), [*BINARIES, "Serf"]
    load = run_all([partial(measure, samples, system, seconds) for system in clusters * systems], folder, rounds)
    table(
        "Detection among busy hosts",
        f"Each run has five hosts. Every agent is suspended for {STALL} s whenever it has run for {RUNNING[0]} to "
        f"{RUNNING[1]} s. After {seconds} s of that, a random host is switched off. The time runs until the first member "
        f"declares it dead, for at most {PATIENCE} s. {load}",
        ["System", "Runs", "False deaths", "Dead host detected"],
        [row(samples, system, clusters * rounds) for system in systems],
    )
