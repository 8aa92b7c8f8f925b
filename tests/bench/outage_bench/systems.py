"""A cluster of each system, observed through the logs of its agents."""

import json
import re
from abc import ABC, abstractmethod
from collections.abc import Sequence

from service_checks.queries import DNS_PORT, MUSTER_PORT, resolve
from testbed.agent import Agent, new_key
from testbed.network import Host
from testbed.processes import Process
from testbed.wait import eventually


class Cluster(ABC):
    # The log lines about a member that has joined, and one that is declared dead.
    joined = r"EventMemberJoin: (h\d+) "
    dead = r"EventMemberFailed: (h\d+) "

    def __init__(self, hosts: list[Host], flags: Sequence[str]) -> None:
        self.hosts, self.flags = hosts, flags
        self.key = new_key()
        for host in hosts:
            self.start_agent(host)
        for host in hosts:
            eventually(lambda: len(self.logged(host, self.joined)) == len(hosts), "all members", 120, 0.2)

    @abstractmethod
    def start_agent(self, host: Host) -> None: ...

    def logged(self, host: Host, pattern: str) -> set[str]:
        return set(re.findall(pattern, host.log("agent").read_text()))

    def count(self, host: Host, pattern: str) -> int:
        return len(re.findall(pattern, host.log("agent").read_text()))

    def deaths(self) -> int:
        return sum(self.count(host, self.dead) for host in self.hosts)

    def is_whole(self) -> bool:
        """Whether every member that was declared dead has returned."""
        return all(self.count(of, self.joined) - self.count(of, self.dead) >= len(self.hosts) for of in self.hosts)


class Serf(Cluster):
    def start_agent(self, host: Host) -> None:
        flags = [f"-node={host.name}", f"-bind={host.address}", f"-encrypt={self.key}", "-retry-interval=1s"]
        host.start("agent", "serf", "agent", *flags, f"-retry-join={self.hosts[0].address}")


class Consul(Cluster):
    def start_agent(self, host: Host) -> None:
        settings = {
            "node_name": host.name,
            "bind_addr": host.address,
            "data_dir": f"{host.folder}/data",
            "encrypt": self.key,
            "retry_join": [self.hosts[0].address],
            "retry_interval": "1s",
            "disable_update_check": True,
            **({"server": True, "bootstrap_expect": 3} if host in self.hosts[:3] else {}),
        }
        path = host.write("consul.json", json.dumps(settings))
        host.start("agent", "consul", "agent", f"-config-file={path}", *self.flags)


class Muster(Cluster):
    joined = r"member-up member=(h\d+)"
    dead = r"member-dead member=(h\d+)"

    def __init__(self, hosts: list[Host], flags: Sequence[str], binary: str = "") -> None:
        self.binary = binary
        self.agents: dict[Host, Agent] = {}
        super().__init__(hosts, flags)

    def start_agent(self, host: Host) -> None:
        service = '[[service]]\nname = "web"\nport = 80\ncheck = "none"\n'
        flags = [
            f"--config={host.write('muster.toml', service)}",
            f"--http=0.0.0.0:{MUSTER_PORT}",
            f"--dns=0.0.0.0:{DNS_PORT}",
        ]
        self.agents[host] = Agent.on(host, self.key, self.hosts[:1], *flags, *self.flags, binary=self.binary)
        self.agents[host].spawn()

    def is_whole(self) -> bool:
        return all(agent.sees(len(self.hosts)) for agent in self.agents.values())

    def coordinator(self) -> Host:
        name = self.agents[self.hosts[0]].coordinator()
        return next(host for host in self.hosts if host.name == name)

    def is_listed(self, host: Host, observer: Host) -> bool:
        return host.address in resolve(observer.address, "web.service.muster")

    def start_job(self, host: Host, lock: str) -> Process:
        (host.folder / lock).unlink(missing_ok=True)
        job = ["sh", "-c", f"touch {host.folder}/{lock}; exec sleep infinity"]
        return host.start(lock, *self.agents[host].command("lock", lock, "--", *job))

    def runs_job(self, host: Host, lock: str) -> bool:
        return (host.folder / lock).exists()
