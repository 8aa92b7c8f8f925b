"""Measures Muster's failure detection with and without a flood of queries."""

import json
import math
import random
import sys
import time
from dataclasses import dataclass, field
from datetime import datetime
from statistics import median
from typing import Any

from testbed.network import Host, Network
from testbed.report import check, duration, log, table
from testbed.schedule import pause
from testbed.wait import eventually

from .clusters import Muster
from .queries import DNS_PORT

# An agent needs a few seconds after its start to establish its monitoring connections.
SETTLE = 3


@dataclass
class Samples:
    killed: list[float] = field(default_factory=list)
    switched_off: list[float] = field(default_factory=list)
    dns_rates: list[float] = field(default_factory=list)
    http_rates: list[float] = field(default_factory=list)
    false_suspicions: int = 0
    seconds: float = 0

    def column(self) -> list[str]:
        return [
            duration(median(self.killed)),
            duration(median(self.switched_off)),
            f"{self.false_suspicions} in {self.seconds:.0f} s",
            f"{median(self.dns_rates):,.0f}",
            f"{median(self.http_rates):,.0f}",
        ]


def events(host: Host, kind: str) -> list[tuple[float, Any]]:
    """The time and the member of each event of this type that the host has reported."""
    lines = host.log("events").read_text().split("\n")[:-1]
    found = [event for event in (json.loads(line) for line in lines if line.startswith("{")) if event["type"] == kind]
    return [(datetime.fromisoformat(e["time"].replace("Z", "+00:00")).timestamp(), e["member"]) for e in found]


def time_to_verdict(observer: Host, victim: Host, since: float) -> float:
    def verdicts() -> list[float]:
        return [at for at, member in events(observer, "member-dead") if member["name"] == victim.name and at >= since]

    return eventually(verdicts, f"the verdict on {victim.name}", 60)[0] - since


def start_flood(source: Host, targets: list[Host]) -> None:
    names = source.write("queries", "filler-0.service.muster A\nfiller-1.service.muster SRV\nnone.service.muster A\n")
    for target in targets:
        flags = ["-s", target.address, "-p", str(DNS_PORT), "-q", "100", "-t", "1", "-l", "300"]
        source.start("dnsperf", "dnsperf", "-d", names, *flags)
    source.start("flood", sys.executable, "-B", "-m", f"{__package__}.flood", *(host.address for host in targets))


def measure(hosts: list[Host], is_flooded: bool, samples: Samples) -> None:
    *members, source = hosts
    *survivors, unplugged, crashed = members
    cluster = Muster(members, fillers=20)
    for host in survivors:
        host.start("events", *cluster.members[host].command("watch", "--output=json"))
    metrics = {"muster_dns_queries_total": samples.dns_rates, "muster_consul_responses_total": samples.http_rates}

    def responses(metric: str) -> float:
        return sum(sum(cluster.members[host].samples(metric)) for host in survivors)

    before = {metric: responses(metric) for metric in metrics}
    started = time.time()
    if is_flooded:
        start_flood(source, members)
    pause(SETTLE)

    # Events have a resolution of one millisecond.
    killed_at = math.floor(time.time() * 1000) / 1000
    cluster.agents[crashed].kill()
    samples.killed.append(time_to_verdict(survivors[0], crashed, killed_at))
    cluster.restart_agent(crashed)
    outages = {crashed.name: (killed_at, time.time())}
    pause(SETTLE + random.random())

    outages[unplugged.name] = (time.time(), math.inf)
    unplugged.switch_off()
    samples.switched_off.append(time_to_verdict(survivors[0], unplugged, outages[unplugged.name][0]))

    seconds = time.time() - started
    samples.seconds += seconds
    for metric, rates in metrics.items():
        rates.append((responses(metric) - before[metric]) / seconds / len(survivors))
    if is_flooded:
        is_running = all(process.poll() is None for process in source.processes)
        check(is_running, f"speed: the flood ended early; see {source.folder}")
    # Several members report the same suspicion. Refuting it increases the incarnation.
    false = set()
    for at, member in (event for host in survivors for event in events(host, "member-suspect")):
        start, end = outages.get(member["name"], (0, 0))
        if not start <= at <= end:
            false.add((member["name"], member["instance"], member["incarnation"]))
    samples.false_suspicions += len(false)


def run(network: Network, repetitions: int) -> None:
    results = {False: Samples(), True: Samples()}
    for repetition in range(1, repetitions + 1):
        for is_flooded, samples in results.items():
            label = "flood" if is_flooded else "idle"
            log(f"speed: detection ({label}), repetition {repetition} of {repetitions}")
            with network.hosts(f"detection-{label}", 6) as hosts:
                measure(hosts, is_flooded, samples)
    labels = [
        "Verdict on a killed agent",
        "Verdict on a switched-off host",
        "False suspicions",
        "DNS responses a second, per agent",
        "Consul API responses a second, per agent",
    ]
    note = (
        "Five Muster agents with 100 endpoints. A sixth host floods all of them with valid and malformed DNS and "
        "Consul API queries, and holds slow connections open. It shares the cores with the agents. "
        f"Figures are medians, except the total of false suspicions. Repetitions: {repetitions}."
    )
    columns = [samples.column() for samples in results.values()]
    table("Failure detection under a flood", note, ["", "No flood", "Flood"], zip(labels, *columns))
