"""Who may write through Consul's API, and where the checks of a caller on another host may connect."""

import json

from testbed.http import Response, Server
from testbed.network import SUBNET, Host, Network
from testbed.report import check
from testbed.wait import eventually

from .clusters import Muster
from .doubles import NameServer, Site, http_check, serving
from .queries import CONSUL_PORT, resolve

FOREIGN_NAMES = ["loopback.test", "agent.test", "bystander.test"]


class Callers:
    """The agent, the caller and a bystander have a host each. A check of any of them would pass."""

    def __init__(self, hosts: list[Host], resolver: NameServer, site: Site) -> None:
        self.host, self.caller, self.bystander = hosts
        self.cluster, self.resolver, self.site = Muster([self.host]), resolver, site
        self.api = Server(self.host.address, CONSUL_PORT)
        # The checks that the agent has accepted, but must not run.
        self.forbidden: set[str] = set()

    def write(self, route: str, body: object = None, **headers: str) -> Response:
        with self.caller.entered():
            return self.api.request("PUT", f"/v1/agent/{route}", json.dumps(body), **headers)

    def register(self, name: str, definition: dict[str, str], address: str = "") -> Response:
        service = {"Name": name, "Address": address or self.caller.address, "Port": 8080}
        return self.write("service/register", service | {"Check": definition | {"CheckID": name}})

    def await_state(self, names: set[str], state: str) -> None:
        def others() -> list[object]:
            checks = self.api.get("/v1/agent/checks")
            return [checks.get(name, name) for name in names if checks.get(name, {}).get("Status") != state]

        eventually(lambda: not others(), lambda: f"these checks to be {state}: {others()}", 90, 0.1)

    def expect_refusal(self, what: str, response: Response, text: str = "") -> None:
        is_refused = 400 <= response.status < 500 and text in response.text
        check(is_refused, f"callers: {what} got {response.status} {response.text}")

    def expect_success(self, response: Response) -> None:
        check(response.status == 200, f"callers: a valid write got {response.status} {response.text}")

    def check_permission(self) -> None:
        service = {"Name": "refused"}
        for route in "service/register", "service/deregister/a", "check/pass/a", "maintenance?enable=true":
            response = self.api.request("PUT", f"/v1/agent/{route}", json.dumps(service))
            self.expect_refusal(f"{route} from outside the subnets", response, "consul_write_from")
        for header, value in [("Origin", "http://page.test"), ("Host", "page.test")]:
            self.expect_refusal(f"a page's {header}", self.write("service/register", service, **{header: value}))
        check(not self.api.get("/v1/agent/services"), "callers: a refused write has registered a service")

    def check_own_address(self) -> None:
        allowed = {
            "own": http_check(self.caller.address, "/own"),
            "own-tcp": {"TCP": f"{self.caller.address}:8080", "Interval": "1s"},
            "own-name": http_check("caller.test"),
            "own-redirect": http_check(self.caller.address, "/?to=http://caller.test:8080/moved"),
        }
        for name, definition in allowed.items():
            self.expect_success(self.register(name, definition))
        self.await_state(set(allowed), "passing")
        check(self.site.count("/moved"), "callers: the redirect was not followed")

    def check_other_addresses(self) -> None:
        self.cluster.put(self.host, "service/register", {"Name": "local"})
        addresses = ["127.0.0.1", "0.0.0.0", "[::ffff:127.0.0.1]", self.host.address, self.bystander.address]
        for target in *addresses, "localhost", *FOREIGN_NAMES:
            for definition in http_check(target), {"TCP": f"{target}:8080", "Interval": "1s"}:
                self.expect_refusal(str(definition), self.register("refused", definition, self.bystander.address))
                for service in "own", "local":
                    separate = definition | {"Name": "refused", "ServiceID": service}
                    self.expect_refusal(str(separate), self.write("check/register", separate))

    def check_names_and_redirects(self) -> None:
        """These checks start as passing, so `critical` shows that the agent has tried them."""
        # These names belong to the caller until the checks are registered.
        names = {f"later-{name}": self.resolver.addresses[name] for name in FOREIGN_NAMES}
        self.resolver.addresses |= {name: [self.caller.address] for name in names}
        definitions = [http_check(name) for name in names]
        definitions += [{"TCP": f"{name}:8080", "Interval": "1s"} for name in names]
        for target in *FOREIGN_NAMES, "localhost", "127.0.0.1", self.host.address, self.bystander.address:
            definitions.append(http_check(self.caller.address, f"/?to=http://{target}:8080/"))
        for number, definition in enumerate(definitions):
            self.expect_success(self.register(f"forbidden-{number}", definition | {"Status": "passing"}))
            self.forbidden.add(f"forbidden-{number}")
        self.expect_success(self.register("both", http_check("both.test")))
        self.resolver.addresses |= names
        self.await_state(self.forbidden, "critical")

    def check_restriction_lasts(self) -> None:
        """Neither a local update of the service nor a restart lifts the restriction of a check."""
        self.cluster.put(self.host, "service/register", {"Name": "forbidden-0", "Tags": ["new"]})
        self.cluster.restart_agent(self.host)
        runs = self.site.count("/own")
        eventually(lambda: self.site.count("/own") >= runs + 3, "three runs of the checks")
        self.await_state(self.forbidden, "critical")

    def check_subnets(self) -> None:
        """The subnet also has the agent's address, which a remote caller still cannot reach."""
        self.host.write("muster.toml", f'check_subnets = ["{SUBNET}.0/24"]')
        self.host.run(*self.cluster.members[self.host].command("reload"))
        self.expect_success(self.register("remote", http_check(self.bystander.address)))
        service = {"Name": "near", "Check": http_check(self.bystander.address) | {"CheckID": "near"}}
        self.cluster.put(self.host, "service/register", service)
        self.await_state({"remote", "near"}, "passing")
        self.expect_refusal("the agent's address", self.register("refused", http_check(self.host.address)))


def run(network: Network) -> None:
    with network.hosts("callers", 3) as hosts:
        agent, caller, bystander = (host.address for host in hosts)
        names = {"caller": [caller], "both": [agent, caller, bystander]}
        names |= {"loopback": ["127.0.0.1"], "agent": [agent], "bystander": [bystander]}
        with (
            serving(NameServer(hosts, {f"{name}.test": found for name, found in names.items()})) as resolver,
            serving(Site(hosts[0])) as local,
            serving(Site(hosts[1])) as site,
            serving(Site(hosts[2])) as other,
        ):
            callers = Callers(hosts, resolver, site)
            eventually(lambda: resolve(agent, "consul.service.muster") == {agent}, "the voter as Consul's server")
            callers.check_permission()
            callers.check_own_address()
            callers.check_other_addresses()
            callers.check_names_and_redirects()
            callers.check_restriction_lasts()
            for request in local.requests + other.requests:
                check(False, f"callers: a remote caller's check has reached {request.headers['Host']}")
            callers.cluster.put(hosts[0], "service/register", {"Name": "local", "Check": http_check("agent.test")})
            eventually(lambda: local.requests, "the same check from a local caller")
            callers.check_subnets()
