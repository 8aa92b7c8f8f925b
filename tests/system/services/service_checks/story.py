"""Counts the requests that fail behind HAProxy while backends and agents restart or fail."""

import re
from collections.abc import Callable

from testbed.http import Server
from testbed.network import Network
from testbed.report import check, duration, log, table
from testbed.schedule import pause
from testbed.wait import eventually

from .clusters import DRAIN_SECONDS, SYSTEMS, Cluster, Endpoint, Muster
from .load import RATE, TIMEOUT, Load, Tally
from .manual import code_block

# How long the load runs before and after each disruption.
MARGIN = 1


class Story:
    """The backends run on h2 to h4, and the proxies on h5 and h1."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.proxy, self.strict_proxy = cluster.hosts[4], cluster.hosts[0]
        self.endpoints = [Endpoint(host) for host in cluster.hosts[1:4]]
        for endpoint in self.endpoints:
            cluster.start_backend(endpoint)
        configuration = code_block("server-template")
        if not isinstance(cluster, Muster):
            configuration = configuration.replace(".haproxy.muster", f".{cluster.domain}")
        # Retries hide requests that were sent to a dead backend. The second proxy reveals them.
        strict = re.sub(r"\bretries \d+", "retries 0", configuration)
        for host, text in [(self.proxy, configuration), (self.strict_proxy, strict)]:
            cluster.await_listed(self.endpoints, host)
            host.start("haproxy", "haproxy", "-db", "-f", host.write("haproxy.cfg", text))
        self.await_routed()

    def await_routed(self) -> None:
        names = {endpoint.name for endpoint in self.endpoints}
        for host in (self.proxy, self.strict_proxy):
            eventually(
                lambda: {Server(host.address, 80).request("GET", "/").text for _ in range(12)} == names,
                f"HAProxy on {host.name} to use all of {self.cluster.title}'s backends",
                interval=0.2,
            )

    def await_unlisted(self, endpoint: Endpoint) -> None:
        eventually(lambda: not self.cluster.is_listed(endpoint, self.proxy), f"{endpoint.name} to be unlisted", 60)

    def restart_backends(self) -> None:
        for endpoint in self.endpoints:
            self.cluster.drain_and_restart(endpoint)
            self.cluster.await_listed(self.endpoints, self.proxy)
            self.await_routed()

    def restart_agents(self) -> None:
        for host in self.cluster.hosts:
            self.cluster.restart_agent(host)
            self.cluster.await_listed(self.endpoints, self.proxy)
            pause(MARGIN)

    def kill_backend(self) -> None:
        endpoint = self.endpoints[1]
        self.cluster.kill_backend(endpoint)
        self.await_unlisted(endpoint)
        pause(MARGIN)
        self.cluster.start_backend(endpoint)
        self.await_routed()

    def switch_off_host(self) -> None:
        endpoint = self.endpoints[2]
        endpoint.host.switch_off()
        self.await_unlisted(endpoint)

    def under_load(self, phase: Callable[["Story"], None]) -> tuple[Tally, Tally]:
        with Load(self.proxy.address) as tally, Load(self.strict_proxy.address) as strict:
            pause(MARGIN)
            phase(self)
            pause(MARGIN)
        return tally, strict


# The name, the action, and whether Muster must lose no request.
PHASES = [
    ("Drain and restart every backend", Story.restart_backends, True),
    ("Restart every agent", Story.restart_agents, True),
    ("Kill a backend", Story.kill_backend, False),
    ("Switch a host off", Story.switch_off_host, False),
]


def run(network: Network) -> None:
    rows: dict[str, list[list[object]]] = {name: [] for name, _, _ in PHASES}
    for system in SYSTEMS:
        with network.hosts(f"story-{system.domain}", 5) as hosts:
            story = Story(system(hosts))
            for name, phase, is_lossless in PHASES:
                log(f"story: {system.title}: {name}")
                tally, strict = story.under_load(phase)
                counts = [tally.sent, tally.errors.total(), duration(tally.slowest), strict.errors.total()]
                rows[name].append([name, system.title, *counts])
                for proxy, result in [("with retries", tally), ("without retries", strict)]:
                    where = f"story: {system.title}: {name}, {proxy}"
                    check(len(result.backends) == len(story.endpoints), f"{where}: only {result.backends} responded")
                    if system is Muster and is_lossless:
                        check(not result.errors, f"{where}: requests failed: {dict(result.errors)}")
    note = (
        f"Three backends behind HAProxy with the manual's configuration, at {RATE} requests a second with a timeout "
        f"of {TIMEOUT} s. A second HAProxy receives the same load, with `retries 0`. Checks run every second. A drain "
        f"lasts {DRAIN_SECONDS} s; Consul uses maintenance mode. Agents restart with SIGTERM, one at a time."
    )
    header = ["Phase", "System", "Sent", "Failed", "Slowest request", "Failed without retries"]
    table("Requests behind HAProxy", note, header, (row for group in rows.values() for row in group))
