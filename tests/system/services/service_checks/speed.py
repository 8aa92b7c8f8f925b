"""Measures Muster and Consul. Each repetition uses a new cluster, so that earlier failures do not affect it."""

import os
import random
import re
import signal
import time
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

from testbed.network import Host, Network
from testbed.processes import Process, output_of
from testbed.report import Failure, check, duration, log, table
from testbed.schedule import pause
from testbed.wait import eventually

from . import detection
from .clusters import SYSTEMS, Cluster, Endpoint, Muster
from .queries import DNS_PORT

# Services on each of the five hosts. With one backend on each, the cluster has 100 endpoints.
FILLERS = 19
KILLS = 10
POLL = 0.002

# How long an endpoint is observed after its agent received SIGTERM: less than `restart_grace`.
OBSERVED = 3


@dataclass
class Samples:
    killed: list[float] = field(default_factory=list)
    switched_off: list[float] = field(default_factory=list)
    stopped: list[float | None] = field(default_factory=list)
    # By the name of the host.
    queries: dict[str, list[float]] = field(default_factory=dict)
    memory: dict[str, list[float]] = field(default_factory=dict)

    def column(self) -> list[str]:
        unlisted = [seconds for seconds in self.stopped if seconds is not None]
        stopped = "stays listed"
        if unlisted:
            stopped = f"unlisted after {duration(median(unlisted))} ({len(unlisted)} of {len(self.stopped)})"
        return [
            duration(median(self.killed)),
            duration(median(self.switched_off)),
            stopped,
            *(f"{median(values):,.0f}" for values in self.queries.values()),
            *(f"{median(values) / 1e6:.1f} MB" for values in self.memory.values()),
        ]


def private_bytes(process: Process) -> int:
    rollup = Path(f"/proc/{process.pid}/smaps_rollup").read_text()
    return 1024 * sum(map(int, re.findall(r"^Private_(?:Clean|Dirty): +(\d+)", rollup, re.MULTILINE)))


def queries_per_second(cluster: Cluster, host: Host) -> float:
    """Counts only successful responses."""
    names = host.write("queries", f"web.service.{cluster.domain} A\n")
    report = host.run("dnsperf", "-s", "127.0.0.1", "-p", str(DNS_PORT), "-d", names, "-q", "20", "-l", "1", "-t", "1")
    answered, seconds = re.search(r"NOERROR (\d+)", report), re.search(r"Run time \(s\): +([\d.]+)", report)
    if not answered or not seconds:
        raise Failure(f"{cluster.title} did not answer dnsperf: {report}")
    return int(answered[1]) / float(seconds[1])


def time_to_unlist(cluster: Cluster, endpoint: Endpoint, observer: Host) -> float:
    what = f"{endpoint.name} to leave {cluster.title}'s DNS"
    started = time.monotonic()
    eventually(lambda: not cluster.is_listed(endpoint, observer), what, 60, POLL)
    return time.monotonic() - started


def stop_agent(cluster: Cluster, endpoint: Endpoint, observer: Host) -> float | None:
    """The time until the endpoint is unlisted, or None if it stays listed."""
    agent, started, unlisted = cluster.agents[endpoint.host], time.monotonic(), None
    agent.terminate()
    while unlisted is None and time.monotonic() - started < OBSERVED:
        if not cluster.is_listed(endpoint, observer):
            unlisted = time.monotonic() - started
        time.sleep(POLL)
    eventually(lambda: agent.poll() is not None, "the agent's exit")
    return unlisted


def measure(cluster: Cluster, samples: Samples) -> None:
    observer, client = cluster.hosts[0], cluster.hosts[3]
    web = [Endpoint(host) for host in cluster.hosts[2:]]
    endpoints = web + [Endpoint(host, "api", "api") for host in cluster.hosts[:2]]
    for endpoint in endpoints:
        cluster.start_backend(endpoint)
    for host in (observer, client):
        cluster.await_listed(endpoints, host)

    victim = web[-1]
    for _ in range(KILLS):
        pid = cluster.backend_pid(victim)
        # A failure happens at a random point of the check interval.
        pause(random.random())
        os.kill(pid, signal.SIGKILL)
        samples.killed.append(time_to_unlist(cluster, victim, observer))
        cluster.start_backend(victim)
        cluster.await_listed(web, observer)

    for host in (client, observer):
        samples.memory.setdefault(host.name, []).append(private_bytes(cluster.agents[host]))
    for host in (client, observer):
        samples.queries.setdefault(host.name, []).append(queries_per_second(cluster, host))

    pause(random.random())
    victim.host.switch_off()
    samples.switched_off.append(time_to_unlist(cluster, victim, observer))

    cluster.await_listed([web[1]], observer)
    samples.stopped.append(stop_agent(cluster, web[1], observer))


def run(network: Network, repetitions: int) -> None:
    results = {system: Samples() for system in SYSTEMS}
    for repetition in range(1, repetitions + 1):
        for system, samples in results.items():
            log(f"speed: {system.title}, repetition {repetition} of {repetitions}")
            with network.hosts(f"speed-{system.domain}", 5) as hosts:
                measure(system(hosts, FILLERS), samples)
    check(set(results[Muster].stopped) == {None}, "speed: Muster unlisted an endpoint whose agent was stopped")
    labels = [
        "Killed process leaves DNS on another host",
        "Endpoint of a switched-off host leaves DNS",
        f"Endpoint whose agent is stopped, observed for {OBSERVED} s",
        "DNS queries a second (`dnsperf -q 20`), on h4",
        "DNS queries a second, on h1",
        "Private memory of the agent on h4",
        "Private memory of the agent on h1",
    ]
    note = (
        f"Five hosts on {len(os.sched_getaffinity(0))} cores, with 100 endpoints that are checked every second. "
        f"{output_of('consul', 'version').splitlines()[0]} has servers on h1 to h3 and clients on h4 and h5. "
        f"Figures are medians. Repetitions: {repetitions}, with {KILLS} killed processes in each."
    )
    columns = [samples.column() for samples in results.values()]
    table("Speed", note, ["", *(system.title for system in results)], zip(labels, *columns))
    detection.run(network, repetitions)
