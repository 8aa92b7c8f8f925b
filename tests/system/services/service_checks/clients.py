"""Runs Traefik, Prometheus and Consul's command line against Muster's listener for Consul's API, and unbound."""

import contextlib
import itertools
import json
import os
import shlex
import time
from collections.abc import Callable
from typing import Any

from testbed.http import Server
from testbed.network import Host, Network
from testbed.report import Failure, check, duration, log, table
from testbed.wait import eventually

from .clusters import DATACENTER, Endpoint, Muster
from .dig import dig
from .manual import code_block

# Less than Traefik's refresh interval of 15 s, so that only `watch` can meet it.
PROMPTLY = 5
SITE = "web.example.com"
UNBOUND = """
server:
    interface: {resolver}
    access-control: {resolver}/24 allow
    username: ""
    chroot: ""
    pidfile: ""
    use-syslog: no
    module-config: "iterator"
    qname-minimisation: yes
    qname-minimisation-strict: yes
    local-zone: "." refuse
    local-zone: "muster." transparent
stub-zone:
    name: "muster."
    stub-addr: {agent}
    stub-prime: yes
"""


class NameServers(Muster):
    """A resolver that primes a stub zone queries the addresses of its NS records, and those have no port."""

    dns_port = 53


class Clients:
    """The clients run on the first host, and the backends on the others."""

    def __init__(self, cluster: Muster, rows: list[list[str]]) -> None:
        self.cluster, self.host = cluster, cluster.hosts[0]
        self.rows = rows
        words = shlex.split(code_block("traefik.enable"))
        self.tags = [value for flag, value in itertools.pairwise(words) if flag == "--tag"]

    def expect(self, what: str, observe: Callable[[], object], wanted: object, timeout: float = PROMPTLY) -> None:
        started = time.monotonic()
        try:
            eventually(lambda: observe() == wanted, what, timeout)
            result = f"ok, after {duration(time.monotonic() - started)}"
        except Failure as failure:
            result = "FAILED"
            check(False, f"clients: {failure}: expected {wanted!r}, found {observe()!r}")
        self.rows.append([what, result])

    def expect_output(self, command: str, wanted: list[list[str]], columns: tuple[int, ...] = (0,)) -> None:
        try:
            lines = [line.split() for line in self.host.run(*command.split()).splitlines()]
        except Failure as failure:
            log(str(failure))
            lines = []
        found = [[line[column] for column in columns if column < len(line)] for line in lines]
        is_ok = check(found == wanted, f"clients: `{command}` printed {found}, not {wanted}")
        self.rows.append([f"`{command}`", "ok" if is_ok else "FAILED"])

    def leaderless(self) -> list[str]:
        return [host.name for host in self.cluster.hosts if not self.cluster.get(host, "status/leader")]

    def routed(self, site: str = SITE) -> set[str | int]:
        """The backends that respond through Traefik, and the statuses of failed requests."""
        responses = [Server(self.host.address, 80).request("GET", "/", Host=site) for _ in range(8)]
        return {response.text if response.status == 200 else response.status for response in responses}

    def last_list(self, watch: str, describe: Callable[[Any], str]) -> set[str] | None:
        """The last list that a `consul watch` passed to its handler."""
        for line in reversed(self.host.log(watch).read_text().splitlines()):
            with contextlib.suppress(ValueError):
                return set(map(describe, json.loads(line)))
        return None

    def watched(self) -> set[str] | None:
        return self.last_list("watch", lambda entry: f"{entry['Node']['Node']}/{entry['Service']['ID']}")

    def expect_checks(self, watch: str, what: str, wanted: set[str], timeout: float = PROMPTLY) -> None:
        def checks() -> set[str] | None:
            return self.last_list(watch, lambda one: f"{one['Node']} {one['CheckID']} {one['Status']}")

        self.expect(f"`consul watch -type=checks`: {what}", checks, wanted, timeout)

    def scraped(self) -> set[str]:
        """The members of Prometheus' targets, which include those that are drained."""
        response = Server(self.host.address, 9090).request("GET", "/api/v1/targets")
        targets = response.json()["data"]["activeTargets"] if response.status == 200 else []
        return {target["labels"]["member"] for target in targets}

    def expect_backends(self, what: str, endpoints: list[Endpoint], timeout: float = PROMPTLY) -> None:
        names = {endpoint.name for endpoint in endpoints}
        self.expect(f"Traefik: {what}", self.routed, names or {404}, timeout)
        self.expect(f"`consul watch`: {what}", self.watched, names, timeout)

    def run(self) -> None:
        cluster, (_, second, third) = self.cluster, self.cluster.hosts
        one, two = Endpoint(second, tags=self.tags), Endpoint(third, tags=self.tags)
        database = Endpoint(third, "db", "db", 5432, tags=["primary"])
        for endpoint in (one, two, database):
            cluster.start_backend(endpoint)
        cluster.await_listed([one, two, database], self.host)

        self.expect("`status/leader` names a leader on every agent", self.leaderless, [])
        self.expect_output("consul catalog datacenters", [[DATACENTER]])
        nodes = [["Node", "Address", "DC"], *([host.name, host.address, DATACENTER] for host in cluster.hosts)]
        self.expect_output("consul catalog nodes", nodes, (0, 2, 3))
        self.expect_output("consul catalog nodes -service=db", [["Node"], [third.name]])
        self.expect_output("consul catalog services", [["db"], ["web"]])
        tags = [["db", "primary"], ["web", ",".join(sorted(self.tags))]]
        self.expect_output("consul catalog services -tags", tags, (0, 1))
        self.expect_output(f"consul catalog services -node={second.name}", [["web"]])
        members = [[host.name, "alive", DATACENTER] for host in cluster.hosts]
        self.expect_output("consul members", [["Node", "Status", "DC"], *members], (0, 2, 6))

        self.host.start("all-checks", *"consul watch -type=checks cat".split())
        self.host.start("db-checks", *"consul watch -type=checks -service=db cat".split())
        self.host.start("alerts", *"consul watch -type=checks -state=critical cat".split())
        checks = {f"{host.name} serfHealth passing" for host in cluster.hosts}
        checks |= {f"{e.host.name} service:{e.app} passing" for e in (one, two, database)}
        self.expect_checks("all-checks", "every member and endpoint", checks, 30)
        self.expect_checks("db-checks", "one service", {f"{third.name} service:db passing"})
        for status, state in [(500, "critical"), (200, "passing")]:
            Server(third.address, database.port).request("PUT", f"/status/{status}")
            self.expect_checks("db-checks", f"a check becomes {state}", {f"{third.name} service:db {state}"})

        configuration = self.host.write("traefik.yaml", code_block("consulCatalog:"))
        self.host.start("traefik", "traefik", f"--configfile={configuration}")
        self.host.start("watch", *"consul watch -type=service -service=web -passingonly=true cat".split())
        self.expect_backends("the same service on two members", [one, two], 30)
        jobs = self.host.write("prometheus.yml", code_block("consul_sd_configs:"))
        storage = f"--storage.tsdb.path={jobs.with_name('prometheus')}"
        self.host.start("prometheus", os.environ["PROMETHEUS_WITH_CONSUL"], f"--config.file={jobs}", storage)
        self.expect("Prometheus: both targets", self.scraped, {second.name, third.name}, 30)
        self.expect("Traefik: no route for another host name", lambda: self.routed("db.example.com"), {404})

        cluster.kill_backend(two)
        self.expect_backends("a killed backend leaves", [one])
        # Prometheus applies changes every 5 s.
        self.expect("Prometheus: a killed backend leaves", self.scraped, {second.name}, 15)
        added = Endpoint(second, "web-2", port=8081, tags=self.tags)
        cluster.start_backend(added)
        self.expect_backends("a new backend is added", [one, added])
        second.run(*cluster.members[second].command("drain", "--app=web"))
        self.expect_backends("a drained backend leaves", [added])
        second.run(*cluster.members[second].command("drain", "--app=web", "--off"))
        self.expect_backends("it returns after the drain", [one, added])

        cluster.await_empty_lists(self.host)
        cluster.kill_backend(one)
        cluster.kill_backend(added)
        self.expect_backends("the last backend leaves", [])

        moved = Endpoint(third, port=8082, tags=[tag.replace(SITE, "new.example.com") for tag in self.tags])
        cluster.start_backend(moved)
        self.expect("Traefik: new tags create a new route", lambda: self.routed("new.example.com"), {moved.name})

        self.expect_checks("alerts", "nothing is critical", set())
        third.switch_off()

        def dead() -> set[str]:
            alerts = self.last_list("alerts", lambda one: one["Node"] if one["CheckID"] == "serfHealth" else "")
            return (alerts or set()) - {""}

        self.expect("`consul watch -type=checks`: a dead host is critical", dead, {third.name}, 30)
        self.expect_output("consul members -status=failed", [["Node"], [third.name]])

    def run_unbound(self, resolver: Host) -> None:
        """The resolver has no agent."""
        cluster, (first, second) = self.cluster, self.cluster.hosts
        cluster.register(first, [{"name": "web", "port": 8080, "tags": ["blue"], "check": "none"}])
        many = {f"192.0.2.{number}" for number in range(1, 31)}
        large = [{"name": f"large-{n}", "service": "large", "address": address} for n, address in enumerate(many)]
        cluster.register(second, [{"port": 8080, "check": "none", **one} for one in [{"name": "web"}, *large]])
        cluster.await_empty_lists(first)
        eventually(lambda: len(cluster.get(first, "health/service/large?passing")) == len(many), "the endpoints")
        settings = resolver.write("unbound.conf", UNBOUND.format(resolver=resolver.address, agent=first.address))
        resolver.start("unbound", "unbound", "-d", "-c", settings)
        eventually(lambda: dig(resolver.address, 53, "localhost A").status == "NOERROR", "unbound")

        def resolved(query: str) -> list[str] | str:
            """The addresses, or the ports of SRV records, or the error."""
            reply = dig(resolver.address, 53, f"{query} +tcp")
            values = sorted(one.data.split()[2] if one.type == "SRV" else one.data for one in reply.answer)
            return values if reply.status == "NOERROR" else reply.status

        for query, wanted in [
            ("web.service.muster A", [first.address, second.address]),
            ("web.service.muster AAAA", []),
            (f"blue.web.service.{DATACENTER}.muster A", [first.address]),
            ("_web._tcp.service.muster SRV", ["8080"] * 2),
            ("_web._tcp.muster SRV", ["8080"] * 2),
            (f"_web._blue.{DATACENTER}.muster SRV", ["8080"]),
            (f"{second.name}.node.{DATACENTER}.muster A", [second.address]),
            ("c0000201.addr.muster A", ["192.0.2.1"]),
            ("large.service.muster A", sorted(many)),
            ("large.service.muster SRV", ["8080"] * len(many)),
            ("unknown.service.muster A", "NXDOMAIN"),
        ]:
            self.expect(f"unbound: `{query}`", lambda: resolved(query), wanted)

        def target_addresses() -> list[list[str] | str]:
            records = dig(resolver.address, 53, "blue.web.service.muster SRV").answer
            return [resolved(f"{record.data.split()[3]} A") for record in records]

        self.expect("unbound: the target of an SRV record", target_addresses, [[first.address]])


def run(network: Network) -> None:
    rows: list[list[str]] = []
    try:
        with network.hosts("clients", 3) as hosts:
            Clients(Muster(hosts), rows).run()
        with network.hosts("unbound", 3) as hosts:
            Clients(NameServers(hosts[:2]), rows).run_unbound(hosts[2])
    finally:
        note = "Each time starts when the previous check ended, and includes the start of any new process."
        table("Clients", note, ["Check", "Result"], rows)
