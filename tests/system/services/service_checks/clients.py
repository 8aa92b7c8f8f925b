"""Runs Traefik, Prometheus and Consul's command line against Muster's listener for Consul's API."""

import contextlib
import itertools
import json
import os
import shlex
from collections.abc import Callable

from testbed.network import Network
from testbed.report import Failure, check, duration, table, wait_for

from .clusters import DATACENTER, Endpoint, Muster
from .manual import code_block
from .queries import request

# Less than Traefik's refresh interval of 15 s, so that only `watch` can meet it.
PROMPTLY = 5
SITE = "web.example.com"


class Clients:
    """The clients run on the first host, and the backends on the others."""

    def __init__(self, cluster: Muster) -> None:
        self.cluster, self.host = cluster, cluster.hosts[0]
        self.rows: list[list[str]] = []
        words = shlex.split(code_block("traefik.enable"))
        self.tags = [value for flag, value in itertools.pairwise(words) if flag == "--tag"]

    def expect(self, what: str, observe: Callable[[], object], wanted: object, timeout: float = PROMPTLY) -> None:
        try:
            result = f"ok, after {duration(wait_for(what, lambda: observe() == wanted, timeout, 0.02))}"
        except Failure as failure:
            result = "FAILED"
            check(False, f"clients: {failure}: expected {wanted!r}, found {observe()!r}")
        self.rows.append([what, result])

    def expect_output(self, command: str, wanted: list[list[str]], columns: tuple[int, ...] = (0,)) -> None:
        lines = [line.split() for line in self.host.run(*command.split()).splitlines()]
        found = [[line[column] for column in columns if column < len(line)] for line in lines]
        is_ok = check(found == wanted, f"clients: `{command}` printed {found}, not {wanted}")
        self.rows.append([f"`{command}`", "ok" if is_ok else "FAILED"])

    def leaderless(self) -> list[str]:
        return [host.name for host in self.cluster.hosts if not self.cluster.get(host, "status/leader")]

    def routed(self, site: str = SITE) -> set[str | int]:
        """The backends that respond through Traefik, and the statuses of failed requests."""
        responses = [request(self.host.address, 80, "/", host=site) for _ in range(8)]
        return {response.text if response.status == 200 else response.status for response in responses}

    def watched(self) -> set[str] | None:
        """The backends in the last list that `consul watch` passed to its handler."""
        for line in reversed(self.host.log("watch").read_text().splitlines()):
            with contextlib.suppress(ValueError):
                return {f"{entry['Node']['Node']}/{entry['Service']['ID']}" for entry in json.loads(line)}
        return None

    def scraped(self) -> set[str]:
        """The members of Prometheus' targets, which include those that are drained."""
        response = request(self.host.address, 9090, "/api/v1/targets")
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
        second.run(*cluster.command(second, "drain", "--app=web"))
        self.expect_backends("a drained backend leaves", [added])
        second.run(*cluster.command(second, "drain", "--app=web", "--off"))
        self.expect_backends("it returns after the drain", [one, added])

        # Until `restart_grace` after its start, the cluster refuses to return an empty list.
        wait_for("an empty list", lambda: cluster.get(self.host, "health/service/unknown") == [])
        cluster.kill_backend(one)
        cluster.kill_backend(added)
        self.expect_backends("the last backend leaves", [])

        moved = Endpoint(third, port=8082, tags=[tag.replace(SITE, "new.example.com") for tag in self.tags])
        cluster.start_backend(moved)
        self.expect("Traefik: new tags create a new route", lambda: self.routed("new.example.com"), {moved.name})


def run(network: Network) -> None:
    with network.hosts("clients", 3) as hosts:
        clients = Clients(Muster(hosts))
        try:
            clients.run()
        finally:
            note = "Each time starts when the previous check ended, and includes the start of any new process."
            table("Clients", note, ["Check", "Result"], clients.rows)
