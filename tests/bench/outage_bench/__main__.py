"""Runs the clusters side by side, as process 1 of the namespaces that tests/bench/outages creates.

Starting or removing a cluster keeps the cores and the kernel's lock of the network devices busy, which would lengthen the
outages of the others. So that happens only between the measurements.
"""

import argparse
import itertools
import random
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from slow_link_bench.trials import cpu_ticks
from testbed.faults import cut_off
from testbed.network import GATEWAY, Host, Network
from testbed.processes import Process, output_of
from testbed.report import log
from testbed.schedule import pause
from testbed.wait import eventually

from .systems import Cluster, Consul, Muster, Serf


@dataclass
class System:
    kind: type[Cluster]
    flags: list[str]
    # The outages to try, in seconds. The first one that has no lasting effect is the result.
    outages: list[float]


SYSTEMS = {
    "muster": System(Muster, [], [2, 1.9, 1.8, 1.5, 1]),
    "muster-5s": System(Muster, ["--outage-tolerance=5s"], [5, 4.5, 4, 3]),
    "serf": System(Serf, [], [5, 4, 3, 2, 1]),
    "consul": System(Consul, [], [5, 4, 3, 2, 1]),
    "muster-fast": System(Muster, ["--preset=fast"], [0.1, 0.075, 0.05]),
}

# How long a cluster runs before the first fault, and the range of the time between two outages.
SETTLE = 10
REST = (2, 4)

# The most clusters that run at once. More would lengthen each other's outages.
AT_ONCE = 4


class Bench:
    """One cluster of a system."""

    def __init__(self, name: str, hosts: list[Host]) -> None:
        self.name, self.cluster = name, SYSTEMS[name].kind(hosts, SYSTEMS[name].flags)
        self.jobs: dict[Host, Process] = {}

    def report(self, figure: str, seconds: float) -> None:
        print(f"{figure}\t{self.name}\t{len(self.cluster.hosts)}\t{seconds:.3f}\n", end="", flush=True)

    def start_jobs(self) -> None:
        """With Muster, every host runs a job under a lock."""
        cluster = self.cluster
        if isinstance(cluster, Muster):
            for host in cluster.hosts:
                if host not in self.jobs or self.jobs[host].poll() is not None:
                    self.jobs[host] = cluster.start_job(host, f"job-{host.name}")
            eventually(lambda: all(cluster.runs_job(of, f"job-{of.name}") for of in cluster.hosts), "the jobs", 60)

    def tolerates(self, seconds: float, times: int, turns: Iterator[Host]) -> bool:
        cluster = self.cluster
        eventually(cluster.is_whole, "the return of all members", 120, 0.5)
        self.start_jobs()
        pause(SETTLE)
        deaths = cluster.deaths()
        for turn in range(times):
            host = cluster.coordinator() if isinstance(cluster, Muster) and turn % 4 == 3 else next(turns)
            with cut_off(host):
                pause(seconds)
            pause(random.uniform(*REST))
            ended = sum(job.poll() is not None for job in self.jobs.values())
            if ended or cluster.deaths() > deaths:
                log(f"{self.name}: outage {turn + 1} of {seconds} s had a lasting effect; {ended} jobs ended")
                return False
        return True

    def measure_tolerance(self, times: int) -> None:
        turns = itertools.cycle(self.cluster.hosts)
        tolerated = (seconds for seconds in SYSTEMS[self.name].outages if self.tolerates(seconds, times, turns))
        self.report("Tolerated", next(tolerated, 0))

    def measure_failure(self, of_coordinator: bool) -> None:
        cluster = self.cluster
        observer, victim = cluster.hosts[-2:]
        awaited: dict[str, Callable[[], object]] = {}
        if isinstance(cluster, Muster):
            leader = cluster.coordinator()
            observer, *_, other = (host for host in cluster.hosts if host is not leader)
            victim = leader if of_coordinator else other
            cluster.start_job(victim, "job")
            eventually(lambda: cluster.runs_job(victim, "job") and cluster.is_listed(victim, observer), timeout=60)
            cluster.start_job(observer, "job")
            awaited["Unlisted"] = lambda: not cluster.is_listed(victim, observer)
            awaited["Takeover"] = lambda: cluster.runs_job(observer, "job")
        awaited["Dead"] = lambda: victim.name in cluster.logged(observer, cluster.dead)
        pause(SETTLE + random.uniform(0, 5))
        failed = time.monotonic()
        victim.switch_off()

        def is_over() -> bool:
            for figure in [figure for figure, has_happened in awaited.items() if has_happened()]:
                self.report(("Coordinator" if of_coordinator else "") + figure, time.monotonic() - failed)
                del awaited[figure]
            return not awaited

        eventually(is_over, "the effects of the failure", 60, 0.02)
        if not of_coordinator:
            self.measure_kill(cluster, observer, victim)

    def measure_kill(self, cluster: Cluster, observer: Host, switched_off: Host) -> None:
        spared = [observer, switched_off, cluster.coordinator() if isinstance(cluster, Muster) else observer]
        victim = [host for host in cluster.hosts if host not in spared][-1:]
        for host in victim:
            pause(random.uniform(*REST))
            killed = time.monotonic()
            host.processes[0].kill()
            eventually(lambda: victim[0].name in cluster.logged(observer, cluster.dead), "the verdict", 60, 0.01)
            self.report("Killed", time.monotonic() - killed)


Task = tuple[str, Callable[[Bench], None]]


def side_by_side(tasks: Sequence[Task], members: int, folder: Path) -> None:
    """Starts a cluster of the named system for each task, and then runs all tasks."""
    hosts: list[Host] = []
    # A shared switch would flood all clusters with the packets for each absent host.
    switches = [f"switch{at}" for at in range(len(tasks))]
    try:
        benches, folder = [], Path(tempfile.mkdtemp(dir=folder))
        for switch, (name, _) in zip(switches, tasks):
            output_of("ip", "link", "add", "name", switch, "up", "type", "bridge")
            for _ in range(members):
                hosts.append(Host(len(hosts) + 1, folder, switch))
                output_of("ip", "route", "add", hosts[-1].address, "dev", switch, "src", GATEWAY)
            benches.append(Bench(name, hosts[-members:]))
        before = cpu_ticks()
        with ThreadPoolExecutor(len(tasks)) as pool:
            for running in [pool.submit(task, bench) for (_, task), bench in zip(tasks, benches)]:
                running.result()
        idle, total = (new - old for new, old in zip(cpu_ticks(), before))
        print(f"The machine's CPUs were {1 - idle / total:.0%} busy.", flush=True)
    finally:
        for host in hosts:
            host.switch_off()
        for host in hosts:
            host.remove()
    for switch in switches:
        output_of("ip", "link", "delete", "dev", switch)


def in_batches(tasks: Sequence[Task], members: int, folder: Path) -> None:
    for first in range(0, len(tasks), AT_ONCE):
        side_by_side(tasks[first : first + AT_ONCE], members, folder)


def main() -> None:
    parser = argparse.ArgumentParser(prog="tests/bench/outages")
    parser.add_argument("--members", type=int, default=20, choices=range(3, 26), metavar="3..25")
    parser.add_argument("--outages", type=int, default=10, metavar="N")
    parser.add_argument("--repetitions", type=int, default=3, metavar="N")
    parser.add_argument("--failures", type=int, default=5, metavar="N")
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=list(SYSTEMS))
    options = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="muster-outages-"))
    Network(folder)
    tolerance = partial(Bench.measure_tolerance, times=options.outages)
    for name in options.systems:
        in_batches(options.repetitions * [(name, tolerance)], options.members, folder)
    failures: list[Task] = [
        (name, partial(Bench.measure_failure, of_coordinator=of_coordinator))
        for name in options.systems
        for of_coordinator in ([False, True] if SYSTEMS[name].kind is Muster else [False])
    ]
    for _ in range(options.failures):
        in_batches(failures, options.members, folder)
    shutil.rmtree(folder)


main()
