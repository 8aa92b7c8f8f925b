"""Follows docs/moving.md with its own code blocks: from Consul and back, and from Serf."""

import json
import os
from pathlib import Path

from testbed.agent import Agent, new_key
from testbed.http import Server
from testbed.network import Host, Network
from testbed.processes import terminate
from testbed.report import Failure, check, log
from testbed.wait import eventually

from .clusters import Consul, Endpoint
from .manual import code_block
from .programs import DEFINITION, FOLDER
from .queries import resolve


def block(host: Host, containing: str) -> str:
    """The code block with the paths and the addresses of this test."""
    text = code_block(containing, "moving.md").replace("10.0.0.", "10.77.0.")
    return text.replace("/etc/", f"{host.folder}/").replace("/usr/local/bin/", f"{host.folder}/")


def shell(host: Host, containing: str) -> list[str]:
    path = f"PATH={host.folder}:{Path(os.environ['MUSTER_BIN']).parent}:{os.environ['PATH']}"
    return ["env", path, f"MUSTER_SOCKET={host.folder}/{host.name}.sock", "bash", "-ec", block(host, containing)]


def configure(host: Host, key: str, containing: str) -> Agent:
    (host.folder / "muster").mkdir()
    host.write("muster/keys", key)
    settings = host.write("muster/muster.toml", block(host, containing))
    return Agent(host.name, host.folder, f"--config={settings}", f"--data-dir={host.folder}/muster/data", host=host)


class Fleet(Consul):
    """Every host has the service `files` in a file, and a program that registers `orders` on port 8500."""

    def flags(self, host: Host) -> list[str]:
        (host.folder / "consul.d").mkdir(exist_ok=True)
        host.write("consul.d/web.hcl", DEFINITION)
        return [f"-config-dir={host.folder}/consul.d"]

    def program(self, host: Host, *steps: str) -> None:
        for step in steps:
            host.run(os.environ["PYTHON_WITH_CONSUL"], FOLDER / "with_py_consul.py", step)

    def await_everywhere(self, service: str, providers: list[Host]) -> None:
        """The readers keep their ports and names. A copy must never duplicate an endpoint."""
        wanted = {host.address for host in providers}

        def is_right() -> bool:
            entries = Server("127.0.0.1", 8500).get(f"/v1/health/service/{service}?passing")
            return len(entries) == len(wanted) and resolve("127.0.0.1", f"{service}.service.dc1.consul") == wanted

        for host in self.hosts:
            with host.entered():
                eventually(is_right, f"{service} on {len(wanted)} hosts, as seen from {host.name}", interval=0.1)

    def swap(self, host: Host, agent: Agent, commands: str) -> None:
        self.program(host, "deregister")
        terminate(self.agents[host])
        agent.stop()
        host.run(*shell(host, commands))
        self.start_agent(host)
        agent.start()
        for port in 8500, 18500:
            with host.entered():
                eventually(lambda: Server("127.0.0.1", port).get("/v1/catalog/services"), f"port {port}")
        self.program(host, "register", "pass")
        host.run(host.folder / "copy-services")
        for service in "files", "orders":
            self.await_everywhere(service, self.hosts)


def from_consul(hosts: list[Host]) -> None:
    fleet, key = Fleet(hosts), new_key()
    agents = {host: configure(host, key, "consul_write_from") for host in hosts}
    for host, agent in agents.items():
        host.start("backend", *Endpoint(host).command())
        fleet.program(host, "register", "pass")
        host.run(*shell(host, "muster doctor"))
        agent.start()
    eventually(lambda: all(agent.sees(len(hosts)) for agent in agents.values()), "Muster's members")
    for host in hosts:
        host.write("copy-services", block(host, "copy()")).chmod(0o700)
        host.run(host.folder / "copy-services")
    fleet.await_everywhere("orders", hosts)
    eventually(lambda: hosts[0].run(*shell(hosts[0], "diff ")) == "", "equal catalogs", interval=0.5, retry_on=Failure)

    log("moving: maintenance")
    for switch, providers in ("-enable", hosts[1:]), ("-disable", hosts):
        hosts[0].run("consul", "maint", switch)
        hosts[0].run(hosts[0].folder / "copy-services")
        fleet.await_everywhere("files", providers)
        eventually(lambda: hosts[1].run(*shell(hosts[1], "diff ")) == "", "equal catalogs", retry_on=Failure)

    log("moving: one host, and back")
    first = hosts[-1]
    fleet.swap(first, agents[first], '"ports"')
    for host in hosts[1:]:
        fleet.program(host, "fail")
    fleet.await_everywhere("orders", hosts[:1])
    for host in hosts[1:]:
        fleet.program(host, "pass")
    fleet.swap(first, agents[first], "rm /etc/")

    log("moving: all hosts")
    register = ["consul", "services", "register", "-name=once", "-port=9100"]
    first.run(*register)
    for host in reversed(hosts):
        fleet.swap(host, agents[host], '"ports"')
    remaining = first.run(*shell(first, "only in Consul"))
    check(remaining.strip() == "only in Consul: once, ID once, port 9100", f"moving: the last step prints {remaining}")
    first.run(*register)
    first.run(first.folder / "copy-services")
    check(not first.run(*shell(first, "only in Consul")), "moving: a copy remains after the registration")
    for host in reversed(hosts):
        terminate(fleet.agents[host])
    for service in "files", "orders":
        fleet.await_everywhere(service, hosts)
    fleet.await_everywhere("once", [first])
    endpoints = agents[first].api.get("/v1/services/orders?all=true")["endpoints"]
    check(len(endpoints) == len(hosts), f"moving: copies remain: {endpoints}")


def from_serf(hosts: list[Host]) -> None:
    """The same handler must get the same input from both systems."""
    key, (first, leaving, failing) = new_key(), hosts
    variables = "$SERF_SELF_NAME $SERF_SELF_ROLE $SERF_TAG_ROLE $SERF_EVENT"
    script = f'sed "s/^/{variables} /" >>"{first.folder}/${{MUSTER_EVENT_TYPE:+new-}}input"'
    handler = first.write("handler", f"#!/bin/sh\n{script}\n")
    for path in handler, first.write("serf-handler", block(first, "SERF_EVENT")):
        path.chmod(0o700)
    agents = {host: configure(host, key, ":7947") for host in hosts}
    for host, agent in agents.items():
        settings = {"node_name": host.name, "bind": host.address, "tags": {"role": "web"}, "retry_interval": "1s"}
        extra = f"-event-handler={handler}" if host is first else f"-retry-join={first.address}"
        host.start("serf", "serf", "agent", f"-config-file={host.write('serf.json', json.dumps(settings))}", extra)
        agent.start()
    eventually(lambda: all(agent.sees(3, voters=3) for agent in agents.values()), "Muster's members")
    first.start("watch", *shell(first, "--catch-up"))
    wanted: list[str] = []

    def expect(event: str, *subjects: Host) -> None:
        wanted.extend(f"{first.name} web web {event} {host.name}\t{host.address}\tweb\trole=web" for host in subjects)
        for path in first.folder / "input", first.folder / "new-input":
            path.touch()
            eventually(lambda: sorted(path.read_text().splitlines()) == sorted(wanted), f"{event} in {path}")

    expect("member-join", *hosts)
    failing.switch_off()
    expect("member-failed", failing)
    leaving.run("serf", "leave")
    leaving.run(*agents[leaving].command("leave"))
    expect("member-leave", leaving)


def run(network: Network) -> None:
    for move in from_consul, from_serf:
        with network.hosts(move.__name__, 3) as hosts:
            move(hosts)
