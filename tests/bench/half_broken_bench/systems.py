"""How a client of each system finds the endpoints. No system has a check of the service itself."""

import re
from collections.abc import Callable
from dataclasses import dataclass

from outage_bench.systems import Consul, Muster, Serf
from service_checks.queries import resolve
from testbed.network import Host
from testbed.wait import eventually

from .traffic import PORT, Lookup


@dataclass(frozen=True)
class Deployment:
    lookup: Lookup
    # A host that is neither a voter nor a server.
    victim: Host


def muster(hosts: list[Host]) -> Deployment:
    agents = Muster(hosts, []).agents
    eventually(lambda: all(agent.sees(len(hosts), 5) for agent in agents.values()), "five voters", 60, 0.5)
    voters = agents[hosts[0]].api.get("/v1/status")["voters"]
    victim = next(host for host in hosts if host.name not in voters)
    return Deployment(lambda _: resolve("127.0.0.1", "web.service.muster"), victim)


def consul(hosts: list[Host]) -> Deployment:
    # By default, an answer has only three addresses.
    Consul(hosts, [f'-hcl=service {{ name = "web" port = {PORT} }}', "-hcl=dns_config { udp_answer_limit = 64 }"])
    return Deployment(lambda _: resolve("127.0.0.1", "web.service.consul"), hosts[-1])


def serf(hosts: list[Host]) -> Deployment:
    """Serf has no DNS. Its agent logs each change of its member list."""
    Serf(hosts, [])

    def alive(host: Host) -> set[str]:
        events = re.findall(r"EventMember(Join|Failed|Leave): \S+ (\S+)", host.log("agent").read_text())
        latest = {address: event for event, address in events}
        return {address for address, event in latest.items() if event == "Join"}

    return Deployment(alive, hosts[-1])


SYSTEMS: dict[str, Callable[[list[Host]], Deployment]] = {"muster": muster, "serf": serf, "consul": consul}
