"""Muster and ZooKeeper with the same interface."""

import socket
from abc import ABC, abstractmethod

from testbed.network import Host
from testbed.processes import Process, terminate
from testbed.wait import eventually

from .agents import PATIENCE, Agents

# As long as the lease of a Muster worker, in seconds.
SESSION_TIMEOUT = 3
# How long kazoo waits for the set of workers to be stable. Its default is 30 s.
TIME_BOUNDARY = 0.2
# For rolling restarts of the workers: longer than one restart, which is kazoo's nearest equivalent of `grace`.
DEPLOY_BOUNDARY = 1.5
GRACE = 30


class System(ABC):
    title: str
    name: str
    # The hosts that run an agent or a server.
    servers: list[Host]

    @abstractmethod
    def __init__(self, hosts: list[Host]) -> None: ...

    @abstractmethod
    def arguments(self, host: Host, with_grace: bool) -> list[object]:
        """The last arguments of worker.py."""

    @abstractmethod
    def restart(self, host: Host) -> None:
        """Restarts the host's agent or server gracefully, and waits until it has rejoined."""

    def switch_on(self, host: Host) -> None:
        host.connect()

    def is_leader(self, host: Host) -> bool:
        return False


class Muster(System):
    title, name = "Muster", "muster"

    def __init__(self, hosts: list[Host]) -> None:
        self.servers, self.agents = hosts, Agents(hosts)

    def arguments(self, host: Host, with_grace: bool) -> list[object]:
        return [self.agents[host].socket, GRACE if with_grace else 0]

    def restart(self, host: Host) -> None:
        self.agents.restart(host)

    def switch_on(self, host: Host) -> None:
        host.connect()
        self.agents.restart(host)

    def is_leader(self, host: Host) -> bool:
        return self.agents[host].coordinator() == host.name


class ZooKeeper(System):
    title, name = "kazoo on ZooKeeper", "kazoo"

    def __init__(self, hosts: list[Host]) -> None:
        self.servers = hosts[:3]
        self.processes: dict[Host, Process] = {}
        for host in self.servers:
            self.start(host)
        self.await_servers()

    def start(self, host: Host) -> None:
        settings = [
            # Sessions expire at a tick, so a short one makes the timeout precise.
            "tickTime=200",
            "initLimit=100",
            "syncLimit=25",
            f"dataDir={host.folder}",
            "clientPort=2181",
            "admin.enableServer=false",
            # Muster does not write to disk when a shard moves either.
            "forceSync=no",
            *(f"server.{number}={one.address}:2888:3888" for number, one in enumerate(self.servers, 1)),
        ]
        host.write("myid", str(self.servers.index(host) + 1))
        java = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
        main = ["-cp", "/usr/share/java/zookeeper.jar", "org.apache.zookeeper.server.quorum.QuorumPeerMain"]
        self.processes[host] = host.start("zookeeper", *java, *main, host.write("zoo.cfg", "\n".join(settings)))

    def is_serving(self, host: Host) -> bool:
        with socket.create_connection((host.address, 2181), timeout=2) as connection:
            connection.sendall(b"srvr")
            return b"Mode: " in connection.makefile("rb").read()

    def await_servers(self) -> None:
        eventually(lambda: all(map(self.is_serving, self.servers)), "the ZooKeeper servers", PATIENCE, 0.1, OSError)

    def arguments(self, host: Host, with_grace: bool) -> list[object]:
        addresses = ",".join(f"{server.address}:2181" for server in self.servers)
        return [addresses, SESSION_TIMEOUT, DEPLOY_BOUNDARY if with_grace else TIME_BOUNDARY]

    def restart(self, host: Host) -> None:
        terminate(self.processes[host])
        self.start(host)
        self.await_servers()
