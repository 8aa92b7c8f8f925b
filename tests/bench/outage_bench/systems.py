"""A cluster of each system, observed through the logs of its agents."""

import base64
import json
import os
import re
import secrets
from abc import ABC, abstractmethod
from collections.abc import Sequence

from service_checks.queries import DNS_PORT, MUSTER_PORT, request, resolve
from testbed.network import Host, Process
from testbed.report import wait_for

MUSTER = os.environ.get("MUSTER_BIN", "muster")


class Cluster(ABC):
    # The log lines about a member that has joined, and one that is declared dead.
    joined = r"EventMemberJoin: (h\d+) "
    dead = r"EventMemberFailed: (h\d+) "

    def __init__(self, hosts: list[Host], flags: Sequence[str]) -> None:
        self.hosts, self.flags = hosts, flags
        self.key = base64.b64encode(secrets.token_bytes(32)).decode()
        for host in hosts:
            host.start("agent", *self.agent(host))
        wait_for("all members", lambda: all(len(self.logged(host, self.joined)) == len(hosts) for host in hosts), 120, 0.2)

    @abstractmethod
    def agent(self, host: Host) -> list[str]: ...

    def logged(self, host: Host, pattern: str) -> set[str]:
        return set(re.findall(pattern, host.log("agent").read_text()))

    def has_removed_any(self) -> bool:
        return any(self.logged(host, self.dead) for host in self.hosts)


class Serf(Cluster):
    def agent(self, host: Host) -> list[str]:
        flags = [f"-node={host.name}", f"-bind={host.address}", f"-encrypt={self.key}", "-retry-interval=1s"]
        return ["serf", "agent", *flags, f"-retry-join={self.hosts[0].address}"]


class Consul(Cluster):
    def agent(self, host: Host) -> list[str]:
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
        return ["consul", "agent", f"-config-file={host.write('consul.json', json.dumps(settings))}"]


class Muster(Cluster):
    joined = r"member-up member=(h\d+)"
    dead = r"member-dead member=(h\d+)"

    def agent(self, host: Host) -> list[str]:
        service = '[[service]]\nname = "web"\nport = 80\ncheck = "none"\n'
        flags = [
            f"--config={host.write('muster.toml', service)}",
            f"--key-file={host.write('keys', self.key)}",
            f"--name={host.name}",
            f"--bind={host.address}",
            f"--data-dir={host.folder}/data",
            f"--http=0.0.0.0:{MUSTER_PORT}",
            f"--dns=0.0.0.0:{DNS_PORT}",
            f"--join={self.hosts[0].address}",
        ]
        return [MUSTER, "agent", f"--socket={host.folder}/muster.sock", *flags, *self.flags]

    def coordinator(self) -> Host:
        def find() -> list[Host]:
            name = request(self.hosts[0].address, MUSTER_PORT, "/v1/status").json()["coordinator"]
            found[:] = [host for host in self.hosts if host.name == name]
            return found

        found: list[Host] = []
        wait_for("a coordinator", find)
        return found[0]

    def is_listed(self, host: Host, observer: Host) -> bool:
        return host.address in resolve(observer.address, "web.service.muster")

    def start_job(self, host: Host, lock: str) -> Process:
        job = ["sh", "-c", f"touch {host.folder}/{lock}; exec sleep infinity"]
        return host.start(lock, MUSTER, "lock", f"--socket={host.folder}/muster.sock", lock, "--", *job)

    def runs_job(self, host: Host, lock: str) -> bool:
        return (host.folder / lock).exists()
