"""Runs each system in turn, as process 1 of the namespaces of tests/bench/killed-peer."""

import argparse
import os
import random
import signal
import sys
import time
from pathlib import Path
from statistics import median

from service_checks.clusters import SYSTEMS, Cluster, Consul, Endpoint, Muster
from slow_link_bench.parts import exit_on_signals
from testbed.network import Host, Network
from testbed.processes import output_of
from testbed.report import log, table
from testbed.schedule import pause
from testbed.wait import eventually

# The seconds between Consul's checks, as `Consul.start_backend` registers them.
CHECK_INTERVAL = 1


def await_state(observer: Host, state: str) -> float:
    """Waits until the peer's last line has this state, and returns the time at which it was printed."""

    def last_line() -> list[str]:
        complete = observer.log("peer").read_text().split("\n")[:-1]
        return complete[-1].split() if complete else []

    eventually(lambda: last_line()[:1] == [state], f"the peer to print `{state}`", 60, 0.1)
    return float(last_line()[1])


def measure(cluster: Cluster, kills: int) -> list[float]:
    """Neither host is a Consul server."""
    observer, victim = cluster.hosts[3], Endpoint(cluster.hosts[4])
    socket = [cluster.members[observer].socket] if isinstance(cluster, Muster) else []
    observer.start("peer", sys.executable, "-m", f"{__package__}.peer", cluster.domain, victim.service, *socket)
    await_state(observer, "gone")
    samples = []
    for _ in range(1 + kills):
        cluster.start_backend(victim)
        await_state(observer, "listed")
        pid = cluster.backend_pid(victim)
        # A program dies at a random point of the check interval.
        pause(random.uniform(0, CHECK_INTERVAL))
        killed = time.monotonic()
        os.kill(pid, signal.SIGKILL)
        samples.append(await_state(observer, "gone") - killed)
    # The first kill only warms up the new cluster.
    return samples[1:]


def main() -> None:
    parser = argparse.ArgumentParser(prog="tests/bench/killed-peer")
    parser.add_argument("logs", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--repetitions", type=int, default=3, metavar="N")
    parser.add_argument("--kills", type=int, default=15, metavar="N")
    options = parser.parse_args()
    if min(options.repetitions, options.kills) < 1:
        parser.error("--repetitions and --kills must be at least 1")
    exit_on_signals()
    network = Network(options.logs)
    results: dict[type[Cluster], list[float]] = {system: [] for system in SYSTEMS}
    for repetition in range(1, options.repetitions + 1):
        for system, samples in results.items():
            log(f"{system.title}, repetition {repetition} of {options.repetitions}")
            with network.hosts(system.domain, 5) as hosts:
                samples += measure(system(hosts), options.kills)

    note = (
        f"Five hosts on {len(os.sched_getaffinity(0))} cores. {output_of('consul', 'version').splitlines()[0]} has "
        f"three servers, and checks the program every {CHECK_INTERVAL} s. "
        f"Repetitions: {options.repetitions}, with {options.kills} kills in each. "
        f"Consul's median is {median(results[Consul]) / median(results[Muster]):.0f} times Muster's."
    )
    rows = [
        [system.title, *(f"{1000 * figure(samples):,.1f} ms" for figure in (median, min, max))]
        for system, samples in results.items()
    ]
    table("A killed peer", note, ["System", "Median", "Fastest", "Slowest"], rows)


main()
