"""Clusters that elect a leader."""

from typing import Protocol

from outage_bench.systems import Muster
from testbed.http import Server
from testbed.network import Host
from testbed.wait import eventually


class Electorate(Protocol):
    def leads(self, host: Host) -> bool:
        """Whether this host reports that it leads."""


class MusterVoters:
    def __init__(self, hosts: list[Host], binary: str) -> None:
        self.agents = Muster(hosts, [], binary).agents
        eventually(lambda: all(one.sees(len(hosts), len(hosts)) for one in self.agents.values()), "all voters", 60, 0.5)

    def leads(self, host: Host) -> bool:
        answer = self.agents[host].api.request("GET", "/v1/coordinator")
        return answer.status == 200 and answer.json()["name"] == host.name


class Etcd:
    def __init__(self, hosts: list[Host]) -> None:
        peers = ",".join(f"{host.name}=http://{host.address}:2380" for host in hosts)
        for host in hosts:
            flags = [f"--name={host.name}", f"--data-dir={host.folder}/data", f"--initial-cluster={peers}"]
            flags += [f"--{use}-peer-urls=http://{host.address}:2380" for use in ("listen", "initial-advertise")]
            flags += [f"--{use}-client-urls=http://{host.address}:2379" for use in ("listen", "advertise")]
            host.start("agent", "etcd", *flags)
        eventually(lambda: sum(map(self.leads, hosts)) == 1, "the leader of etcd", 60, 0.5)

    def leads(self, host: Host) -> bool:
        status = Server(host.address, 2379).request("POST", "/v3/maintenance/status", "{}").json()
        return bool(status.get("leader") == status["header"]["member_id"])
