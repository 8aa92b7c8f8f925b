"""Measures the time from a write through Consul's API until DNS on another host shows its effect."""

import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median, quantiles

from testbed.network import Network
from testbed.processes import output_of
from testbed.report import duration, log, table
from testbed.schedule import pause
from testbed.wait import eventually

from .clusters import SYSTEMS, Cluster, Endpoint

FILLERS = 20
SERVICES = 10
POLL = 0.001

# The route of each write, and whether the endpoint is listed after it.
WRITES = {
    "Registration": ("service/register", True),
    "Deregistration": ("service/deregister/{}", False),
}


def measure(cluster: Cluster, samples: dict[str, list[float]]) -> None:
    host, observer = cluster.hosts[3:]
    cluster.await_empty_lists(observer)

    def write(route: str, body: object) -> float:
        cluster.put(host, route, body)
        return time.monotonic()

    for name in (f"web-{number}" for number in range(SERVICES)):
        endpoint = Endpoint(host, name, name)
        definition = {"Name": name, "Port": endpoint.port, "Check": {"TTL": "10m", "Status": "passing"}}
        for label, (route, is_listed) in WRITES.items():
            # A write arrives at a random point of the gossip interval.
            pause(random.uniform(0.2, 0.6))
            started = time.monotonic()
            with ThreadPoolExecutor(1) as writer:
                answered = writer.submit(write, route.format(name), definition if is_listed else None)
                eventually(lambda: cluster.is_listed(endpoint, observer) == is_listed, f"{route} of {name}", 60, POLL)
                samples.setdefault(f"{label} reaches DNS on another host", []).append(time.monotonic() - started)
            samples.setdefault(f"{label} is acknowledged", []).append(answered.result() - started)


def run(network: Network, repetitions: int) -> None:
    results: dict[type[Cluster], dict[str, list[float]]] = {system: {} for system in SYSTEMS}
    for repetition in range(1, repetitions + 1):
        for system, samples in results.items():
            log(f"propagation: {system.title}, repetition {repetition} of {repetitions}")
            with network.hosts(f"propagation-{system.domain}", 5) as hosts:
                measure(system(hosts, FILLERS), samples)

    def cell(times: list[float]) -> str:
        return f"{duration(median(times))} ({duration(quantiles(times, n=10, method='inclusive')[-1])})"

    note = (
        f"Five hosts on {len(os.sched_getaffinity(0))} cores, with {5 * FILLERS} other endpoints. "
        f"{output_of('consul', 'version').splitlines()[0]} has three servers, and clients on the hosts that write "
        "and read. Figures are medians, with the 90th percentile in parentheses. "
        f"Repetitions: {repetitions}, with {SERVICES} services in each."
    )
    rows = [[label, *(cell(it[label]) for it in results.values())] for label in results[SYSTEMS[0]]]
    table("Propagation", note, ["", *(system.title for system in results)], rows)
