"""Runs all clusters at the same time, as process 1 of the namespaces that tests/bench/outages creates."""

import argparse
import contextlib
import random
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from testbed.faults import cut_off
from testbed.network import Host, Network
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
    "muster-fast": System(Muster, ["--preset=fast"], [0.1, 0.075, 0.05]),
    "serf": System(Serf, [], [5, 4, 3, 2, 1]),
    "consul": System(Consul, [], [5, 4, 3, 2, 1]),
}

# How long a cluster runs before the first fault, and the range of the time between two outages.
SETTLE = 10
REST = (2, 4)


@dataclass
class Bench:
    name: str
    # The numbers of its hosts.
    numbers: range
    folder: Path

    @contextlib.contextmanager
    def cluster(self) -> Iterator[Cluster]:
        folder = Path(tempfile.mkdtemp(dir=self.folder))
        hosts = [Host(number, folder) for number in self.numbers]
        try:
            yield SYSTEMS[self.name].kind(hosts, SYSTEMS[self.name].flags)
        finally:
            for host in hosts:
                host.remove()

    def report(self, figure: str, seconds: float) -> None:
        print(f"{figure}\t{self.name}\t{len(self.numbers)}\t{seconds:.3f}\n", end="", flush=True)

    def tolerates(self, seconds: float, times: int) -> bool:
        """Each host has its turn. With Muster, all of them run a job under a lock."""
        with self.cluster() as cluster:
            jobs = []
            if isinstance(cluster, Muster):
                jobs = [cluster.start_job(host, f"job-{host.name}") for host in cluster.hosts]
                eventually(lambda: all(cluster.runs_job(of, f"job-{of.name}") for of in cluster.hosts), "the jobs", 60)
            pause(SETTLE)
            for turn in range(times):
                host = cluster.hosts[turn % len(cluster.hosts)]
                if isinstance(cluster, Muster) and turn % 4 == 3:
                    host = cluster.coordinator()
                with cut_off(host):
                    pause(seconds)
                pause(random.uniform(*REST))
                ended = sum(job.poll() is not None for job in jobs)
                if ended or cluster.has_removed_any():
                    log(f"{self.name}: outage {turn + 1} of {seconds} s had a lasting effect; {ended} jobs ended")
                    return False
        return True

    def measure_tolerance(self, options: argparse.Namespace) -> None:
        for _ in range(options.repetitions):
            tolerated = (seconds for seconds in SYSTEMS[self.name].outages if self.tolerates(seconds, options.outages))
            self.report("Tolerated", next(tolerated, 0))

    def measure_failure(self, of_coordinator: bool) -> None:
        with self.cluster() as cluster:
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

    def measure_failures(self, options: argparse.Namespace) -> None:
        for _ in range(options.failures):
            self.measure_failure(of_coordinator=False)
            if SYSTEMS[self.name].kind is Muster:
                self.measure_failure(of_coordinator=True)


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
    tasks = [(measure, name) for measure in (Bench.measure_tolerance, Bench.measure_failures) for name in options.systems]
    with ThreadPoolExecutor(len(tasks)) as pool:
        running = []
        for at, (measure, name) in enumerate(tasks):
            first = 1 + at * options.members
            running.append(pool.submit(measure, Bench(name, range(first, first + options.members), folder), options))
            # Clusters that start together would delay each other's timers.
            pause(1.5)
        for task in running:
            task.result()
    shutil.rmtree(folder)


main()
