"""A Muster cluster and a Consul cluster with the same interface. Both encrypt their gossip."""

import json
import os
import signal
import sys
from abc import ABC, abstractmethod
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from testbed.agent import Agent, new_key
from testbed.http import Response, Server
from testbed.network import SUBNET, Host
from testbed.processes import Process, terminate
from testbed.report import Failure
from testbed.schedule import pause
from testbed.wait import eventually

from .queries import CONSUL_PORT, DNS_PORT, MUSTER_PORT, resolve

DATACENTER = "dc1"
DRAIN_SECONDS = 2
FILLER_PORT = 9000
STATES = ["passing", "warning", "critical"]


@dataclass
class Endpoint:
    host: Host
    app: str = "web"
    service: str = "web"
    port: int = 8080
    check: str = "/healthz"
    address: str = ""
    tags: list[str] = field(default_factory=list)
    meta: dict[str, str] = field(default_factory=dict)

    @property
    def name(self) -> str:
        """The body of the backend's responses."""
        return f"{self.host.name}/{self.app}"

    def command(self) -> list[str]:
        return [sys.executable, "-IS", str(Path(__file__).with_name("backend.py")), self.name, str(self.port)]


def toml(value: object) -> str:
    if isinstance(value, dict):
        return "{ " + ", ".join(f"{key} = {toml(child)}" for key, child in value.items()) + " }"
    return json.dumps(value)


class Cluster(ABC):
    title: str
    domain: str

    def __init__(self, hosts: list[Host], fillers: int = 0) -> None:
        """Starts an agent on each host, with `fillers` services named `filler-N` that have a TCP check."""
        self.hosts = hosts
        self.seeds = hosts[: 3 if len(hosts) >= 5 else 1]
        self.key = new_key()
        self.fillers = [f"filler-{number}" for number in range(fillers)]
        self.agents: dict[Host, Process] = {}
        self.backends: dict[str, Process] = {}
        for host in hosts:
            if fillers:
                host.start("filler", *Endpoint(host, "filler", port=FILLER_PORT).command())
            self.start_agent(host)
        self.await_members()
        eventually(lambda: all(map(self.is_everywhere, self.fillers)), f"the endpoints of {self.title}")

    @abstractmethod
    def start_agent(self, host: Host) -> None: ...

    @abstractmethod
    def is_complete(self, host: Host) -> bool:
        """Whether the host's agent has a leader and sees all members."""

    @abstractmethod
    def start_backend(self, endpoint: Endpoint) -> None: ...

    @abstractmethod
    def register(self, host: Host, services: list[dict[str, Any]]) -> None:
        """Adds services that have the keys of Muster's configuration file, and starts no process for them."""

    @abstractmethod
    def drain_and_restart(self, endpoint: Endpoint) -> None: ...

    @abstractmethod
    def backend_pid(self, endpoint: Endpoint) -> int: ...

    def kill_backend(self, endpoint: Endpoint) -> None:
        os.kill(self.backend_pid(endpoint), signal.SIGKILL)

    def restart_agent(self, host: Host) -> None:
        terminate(self.agents[host])
        self.start_agent(host)
        self.await_members()

    def await_members(self) -> None:
        eventually(lambda: all(map(self.is_complete, self.hosts)), f"all members of {self.title}", 60, 0.1)

    def get(self, host: Host, route: str) -> Any:
        """Reads a route of Consul's API."""
        return Server(host.address, CONSUL_PORT).get(f"/v1/{route}")

    def send(self, host: Host, route: str, body: object = None, method: str = "PUT") -> Response:
        """Sends a request to Consul's API from the agent's own host. A string is sent as it is."""
        text = body if body is None or isinstance(body, str) else json.dumps(body)
        with host.entered():
            return Server("127.0.0.1", CONSUL_PORT).request(method, f"/v1/{route}", text)

    def put(self, host: Host, route: str, body: object = None) -> None:
        """A write below `agent/` that must succeed."""
        response = self.send(host, f"agent/{route}", body)
        if response.status != 200:
            raise Failure(f"{self.title} refused {route}: {response.text}")

    def await_empty_lists(self, host: Host) -> None:
        """A new Muster cluster refuses to return an empty list until `restart_grace` has passed."""
        eventually(lambda: self.get(host, "health/service/unknown") == [], "an empty list")

    def await_states(self, observer: Host, service: str, wanted: list[str]) -> list[Any]:
        """Waits until the worst checks of the endpoints, in the order of their IDs, have these states."""
        found: list[Any] = []

        def states() -> list[str]:
            return [max((check["Status"] for check in one["Checks"]), key=STATES.index) for one in found]

        def has_arrived() -> bool:
            found[:] = sorted(self.get(observer, f"health/service/{service}"), key=lambda one: one["Service"]["ID"])
            return states() == wanted

        eventually(has_arrived, lambda: f"{service} to be {wanted} in {self.title}, not {states()}")
        return [one["Service"] for one in found]

    def is_everywhere(self, service: str) -> bool:
        return len(self.get(self.hosts[0], f"health/service/{service}?passing")) == len(self.hosts)

    def is_listed(self, endpoint: Endpoint, observer: Host) -> bool:
        return endpoint.host.address in resolve(observer.address, f"{endpoint.service}.service.{self.domain}")

    def await_listed(self, endpoints: list[Endpoint], observer: Host) -> None:
        eventually(lambda: all(self.is_listed(e, observer) for e in endpoints), f"the backends in {self.title}'s DNS")


class Muster(Cluster):
    title, domain = "Muster", "muster"
    dns_port = DNS_PORT

    def __init__(self, hosts: list[Host], fillers: int = 0) -> None:
        self.members: dict[Host, Agent] = {}
        super().__init__(hosts, fillers)

    def start_agent(self, host: Host) -> None:
        services = (f'[[service]]\nname = "{name}"\nport = {FILLER_PORT}\n' for name in self.fillers)
        flags = [
            f"--config={host.write('muster.toml', ''.join(services))}",
            f"--cluster={DATACENTER}",
            f"--tag=rack={host.name}",
            f"--http=0.0.0.0:{MUSTER_PORT}",
            f"--dns=0.0.0.0:{self.dns_port}",
            f"--consul-http=0.0.0.0:{CONSUL_PORT}",
            "--consul-write-from=127.0.0.0/8",
            # This includes the hosts, but not the test itself.
            f"--consul-write-from={SUBNET}.0/25",
        ]
        agent = self.members[host] = Agent.on(host, self.key, self.seeds, *flags)
        agent.spawn()
        self.agents[host] = agent.process

    def is_complete(self, host: Host) -> bool:
        return self.members[host].sees(len(self.hosts))

    def start_backend(self, endpoint: Endpoint) -> None:
        if endpoint.name in self.backends:
            eventually(lambda: self.backends[endpoint.name].poll() is not None, "the exit of `muster attach`")
        flags = [
            f"--name={endpoint.app}",
            f"--service={endpoint.service}",
            f"--port={endpoint.port}",
            f"--check=http:{endpoint.check}",
            f"--drain={DRAIN_SECONDS}s",
            *([f"--address={endpoint.address}"] if endpoint.address else []),
            *(f"--tag={tag}" for tag in endpoint.tags),
            *(f"--meta={key}={value}" for key, value in endpoint.meta.items()),
        ]
        command = self.members[endpoint.host].command("attach", *flags, "--", *endpoint.command())
        self.backends[endpoint.name] = endpoint.host.start(endpoint.app, *command)

    def register(self, host: Host, services: list[dict[str, Any]]) -> None:
        with (host.folder / "muster.toml").open("a") as file:
            for service in services:
                file.write("[[service]]\n" + "".join(f"{key} = {toml(value)}\n" for key, value in service.items()))
        host.run(*self.members[host].command("reload"))

    def drain_and_restart(self, endpoint: Endpoint) -> None:
        terminate(self.backends[endpoint.name])
        self.start_backend(endpoint)

    def backend_pid(self, endpoint: Endpoint) -> int:
        """The server, which is a descendant of `muster attach`."""
        wanted = "\0".join([*endpoint.command(), ""]).encode()
        for path in Path("/proc").glob("[0-9]*/cmdline"):
            pid = int(path.parent.name)
            try:
                if os.getsid(pid) == self.backends[endpoint.name].pid and path.read_bytes() == wanted:
                    return pid
            except OSError:
                continue
        raise Failure(f"the backend {endpoint.name} is not running")


class Consul(Cluster):
    """The seeds are servers, with the Raft timing that Consul recommends for production."""

    title, domain = "Consul", "consul"

    def start_agent(self, host: Host) -> None:
        check = {"tcp": f"{host.address}:{FILLER_PORT}", "interval": "1s"}
        settings = {
            "datacenter": DATACENTER,
            "node_name": host.name,
            "node_meta": {"rack": host.name},
            "bind_addr": host.address,
            "client_addr": "0.0.0.0",
            "data_dir": f"{host.folder}/data",
            "encrypt": self.key,
            "retry_join": [seed.address for seed in self.seeds],
            "retry_interval": "1s",
            "disable_update_check": True,
            "performance": {"raft_multiplier": 1},
            "services": [{"name": name, "port": FILLER_PORT, "check": check} for name in self.fillers],
        }
        if host in self.seeds:
            settings |= {"server": True, "bootstrap_expect": len(self.seeds)}
        path = host.write("consul.json", json.dumps(settings))
        self.agents[host] = host.start("agent", "consul", "agent", f"-config-file={path}", *self.flags(host))

    def flags(self, host: Host) -> list[str]:
        return []

    def is_complete(self, host: Host) -> bool:
        alive = [member for member in self.get(host, "agent/members") if member["Status"] == 1]
        if len(alive) != len(self.hosts) or not self.get(host, "status/leader"):
            return False
        passing = [check for check in self.get(host, "health/state/passing") if check["CheckID"] == "serfHealth"]
        return len(passing) == len(self.hosts) and len(self.get(host, "status/peers")) == len(self.seeds)

    def start_backend(self, endpoint: Endpoint) -> None:
        is_registered = endpoint.name in self.backends
        self.backends[endpoint.name] = endpoint.host.start(endpoint.app, *endpoint.command())
        if is_registered:
            return
        service = {
            "ID": endpoint.app,
            "Name": endpoint.service,
            "Port": endpoint.port,
            "Address": endpoint.address,
            "Tags": endpoint.tags,
            "Meta": endpoint.meta,
            "Check": {"HTTP": f"http://{endpoint.host.address}:{endpoint.port}{endpoint.check}", "Interval": "1s"},
        }
        self.put(endpoint.host, "service/register", service)

    def register(self, host: Host, services: list[dict[str, Any]]) -> None:
        """Supports the default check and `"none"`."""
        for service in services:
            body: dict[str, Any] = {key: service[key] for key in ("port", "address", "tags") if key in service}
            body |= {"ID": service["name"], "Name": service.get("service", service["name"])}
            if service.get("check") != "none":
                body["Check"] = {"TCP": f"{host.address}:{service['port']}", "Interval": "1s"}
            self.put(host, "service/register", body)

    def drain_and_restart(self, endpoint: Endpoint) -> None:
        self.put(endpoint.host, f"service/maintenance/{endpoint.app}?enable=true")
        pause(DRAIN_SECONDS)
        terminate(self.backends[endpoint.name])
        self.start_backend(endpoint)
        backend = Server(endpoint.host.address, endpoint.port)
        eventually(lambda: backend.request("GET", "/").status == 200, "the restarted backend")
        self.put(endpoint.host, f"service/maintenance/{endpoint.app}?enable=false")

    def backend_pid(self, endpoint: Endpoint) -> int:
        return self.backends[endpoint.name].pid


SYSTEMS: list[type[Cluster]] = [Muster, Consul]
