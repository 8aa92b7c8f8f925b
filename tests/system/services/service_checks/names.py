"""Host names in addresses and checks, while the resolver answers, fails and hangs."""

from testbed.network import Network
from testbed.report import check
from testbed.wait import eventually

from .clusters import Muster
from .doubles import NameServer, Site, http_check, serving
from .queries import resolve

# The number of lookups that hang at the same time.
HANGING = 20


class Names:
    def __init__(self, cluster: Muster, resolver: NameServer, site: Site) -> None:
        self.cluster, self.resolver, self.site = cluster, resolver, site
        self.observer, self.host = cluster.hosts

    def register(self, name: str, host: str) -> None:
        service = {"Name": name, "Address": host, "Port": 8080, "Check": http_check(host, f"/{name}")}
        self.cluster.put(self.host, "service/register", service)

    def listed(self, name: str) -> set[str]:
        return resolve(self.observer.address, f"{name}.service.muster")

    def await_listed(self, name: str, *addresses: str) -> None:
        what = f"{name} to have the addresses {addresses} while the resolver is {self.resolver.mode}"
        eventually(lambda: self.listed(name) == set(addresses), what, 90)

    def check_last_address(self) -> None:
        """The check keeps running, and its result still counts."""
        mode = self.resolver.mode
        eventually(lambda: self.resolver.queries[mode, "web.test"], "another lookup", 90)
        runs = self.site.count("/web")
        eventually(lambda: self.site.count("/web") >= runs + 2, f"two checks while the resolver is {mode}")
        check(self.listed("web") == {self.host.address}, f"names: a {mode} resolver has unlisted the endpoint")
        self.site.status = 500
        self.await_listed("web")
        self.site.status = 200
        self.await_listed("web", self.host.address)

    def check_several_addresses(self, working: str) -> None:
        """Nothing answers at the first address, and the second has a failing server. Then the name is deleted."""
        self.resolver.addresses["several.test"] = ["10.77.0.77", self.observer.address, working]
        definition = {"name": "in-file", "host": "several.test", "port": 8080, "check": {"http": "/"}}
        self.cluster.register(self.host, [definition])
        flags = ["--name=wrapped", "--host=several.test", "--port=8080", "--check=http:/"]
        self.host.launchers["wrapped"] = self.host.launchers["agent"]
        self.host.start("wrapped", *self.cluster.members[self.host].command("attach", *flags, "--", "sleep", "600"))
        with serving(Site(self.observer)) as failing:
            failing.status = 500
            for name in "in-file", "wrapped":
                self.await_listed(name, working)
        del self.resolver.addresses["several.test"]
        for name in "in-file", "wrapped":
            self.await_listed(name)

    def run(self) -> None:
        resolver, address = self.resolver, self.host.address
        self.register("web", "web.test")
        self.await_listed("web", address)
        check(self.site.requests[0].headers["Host"] == "web.test:8080", "names: a check's `Host` is not the name")
        (endpoint,) = self.cluster.members[self.observer].api.get("/v1/services/web")["endpoints"]
        check((endpoint["address"], endpoint["host"]) == (address, "web.test"), f"names: the endpoint is {endpoint}")

        resolver.mode = "failing"
        self.check_last_address()

        resolver.mode = "silent"
        for number in range(HANGING):
            self.register(f"new-{number}", f"new-{number}.test")
        self.cluster.put(self.host, "service/register", {"Name": "unchecked", "Address": "new-0.test", "Port": 80})
        self.register("plain", address)
        self.await_listed("plain", address)
        self.check_last_address()
        check(not self.listed("unchecked"), "names: an endpoint is listed before its name is resolved")

        moved = "10.77.0.102"
        self.host.run("ip", "address", "add", f"{moved}/24", "dev", "eth0")
        resolver.addresses = {"web.test": [moved], "new-0.test": [moved]}
        resolver.mode = "answering"
        for name in "web", "new-0", "unchecked":
            self.await_listed(name, moved)

        self.check_several_addresses(moved)

        # A lookup delays neither the exit of the agent nor its start.
        resolver.mode = "silent"
        eventually(lambda: resolver.withheld, "a hanging lookup", 90)
        self.cluster.restart_agent(self.host)
        self.register("later", address)
        self.await_listed("later", address)


def run(network: Network) -> None:
    with (
        network.hosts("names", 2) as hosts,
        serving(NameServer(hosts[1:], {"web.test": [hosts[1].address]})) as resolver,
        serving(Site(hosts[1])) as site,
    ):
        Names(Muster(hosts), resolver, site).run()
