"""The measurement of tests/bench/thousand, as process 1 of the namespaces that it creates.

Only the hosts that are cut off have a network namespace. The other agents have an address each in this one, because
the kernel's table of neighbours cannot hold a thousand hosts that all talk to each other.
"""

import argparse
import json
import os
import selectors
import socket
import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

from testbed.agent import Agent, new_key
from testbed.network import GATEWAY, Host, Network
from testbed.processes import output_of
from testbed.report import Failure, duration, log, table
from testbed.schedule import pause
from testbed.usage import cpu_seconds, megabytes
from testbed.wait import eventually

VOTERS = 5


def local_address(number: int) -> str:
    return f"10.78.{number // 250}.{number % 250 + 1}"


def start(number: int, folder: Path, host: Host | None, binary: str = "") -> Agent:
    flags = [f"--key-file={folder}/keys", "--log-level=error", f"--data-dir={folder}/n{number}"]
    flags += [f"--bind={host.address if host else local_address(number)}"]
    flags += [f"--join={','.join(map(local_address, range(VOTERS)))}"]
    agent = Agent(f"n{number}", folder, *flags, host=host, binary=binary)
    agent.spawn()
    return agent


def await_agreement(agents: list[Agent]) -> None:
    """Waits until every agent has a view in which all are up, and sees all as alive."""

    def is_complete() -> bool:
        return sum(one["verdict"] == "up" for one in agents[0].api.get("/v1/members")["members"]) == len(agents)

    def agrees(agent: Agent) -> bool:
        status = agent.api.get("/v1/status")
        return bool(status["view"] >= view and status["members"]["alive"] == len(agents))

    eventually(is_complete, "a view with all members", 600, len(agents) / 1000)
    view = agents[0].api.get("/v1/status")["view"]
    for agent in agents:
        eventually(lambda: agrees(agent), f"the view on {agent.name}", 300, 0.2)


class Verdicts:
    """The deaths that each agent has reported."""

    def __init__(self, agents: list[Agent]) -> None:
        self.selector = selectors.DefaultSelector()
        self.reported: dict[str, set[str]] = {agent.name: set() for agent in agents}
        for agent in agents:
            # The selector needs a stream without buffering or chunks.
            stream = socket.socket(socket.AF_UNIX)
            stream.settimeout(60)
            stream.connect(agent.socket)
            stream.sendall(b"GET /v1/events?types=member-dead HTTP/1.0\r\n\r\n")
            stream.recv(4096)
            self.selector.register(stream, selectors.EVENT_READ, (agent.name, bytearray()))

    def read(self) -> None:
        for key, _ in self.selector.select(1):
            name, unread = key.data
            if not (data := os.read(key.fd, 65536)):
                self.selector.unregister(key.fileobj)
            *lines, unread[:] = (unread + data).split(b"\n")
            self.reported[name] |= {json.loads(line[5:])["member"]["name"] for line in lines if line[:5] == b"data:"}

    def fail(self, victim: Agent) -> float:
        """Returns the seconds until all survivors have reported the verdict."""
        del self.reported[victim.name]
        stream = next(key for key in self.selector.get_map().values() if key.data[0] == victim.name)
        self.selector.unregister(stream.fileobj)
        began = time.monotonic()
        if victim.host:
            victim.host.switch_off()
        else:
            victim.process.kill()
        while not all(victim.name in names for names in self.reported.values()):
            if time.monotonic() > began + 60:
                raise Failure(f"not all members have reported {victim.name} as dead after a minute")
            self.read()
        return time.monotonic() - began


def spread(samples: list[float]) -> str:
    return f"{duration(statistics.median(samples))} ({duration(min(samples))} to {duration(max(samples))})"


def form(folder: Path, places: Sequence[Host | None], binary: str = "") -> tuple[list[Agent], float]:
    """Starts the voters, and then all others at once. Returns the seconds from then until they agree."""
    (folder / "keys").touch(0o600)
    (folder / "keys").write_text(new_key())
    agents = [start(number, folder, None, binary) for number in range(VOTERS)]
    await_agreement(agents)
    began = time.monotonic()
    agents += [start(number, folder, places[number], binary) for number in range(VOTERS, len(places))]
    await_agreement(agents)
    return agents, time.monotonic() - began


def idle_cost(agents: list[Agent], settle: float) -> dict[str, float]:
    """The CPU time of each agent, in milliseconds a second."""
    pause(settle)
    before = [cpu_seconds(agent) for agent in agents]
    pause(settle)
    return {agent.name: (cpu_seconds(agent) - earlier) * 1000 / settle for agent, earlier in zip(agents, before)}


def kill(agents: list[Agent]) -> None:
    """Otherwise they would log an error when the key file is removed."""
    for agent in agents:
        agent.process.kill()
    for agent in agents:
        agent.process.wait()


def sample(folder: Path, binary: str, members: int, settle: float) -> dict[str, float]:
    """One run of the comparison."""
    agents, seconds = form(folder, [None] * members, binary)
    idle = statistics.median(idle_cost(agents, settle).values())
    began, newcomer = time.monotonic(), start(members, folder, None, binary)
    eventually(lambda: newcomer.api.get("/v1/status")["lifecycle"] == "member", "the newcomer's admission", interval=0.005)
    joined = time.monotonic() - began
    kill([*agents, newcomer])
    log(f"{binary}: formed after {duration(seconds)}")
    return {
        "Time until every member has all others in its view (s)": seconds,
        "Idle CPU time of the median member (ms/s)": idle,
        "One more agent, from its start until it is a member (s)": joined,
    }


def compare(folder: Path, members: int, repetitions: int, settle: float) -> None:
    samples: dict[str, tuple[list[float], list[float]]] = defaultdict(lambda: ([], []))
    for position, variable in [*enumerate(["MUSTER_BIN", "MUSTER_EARLIER"])] * repetitions:
        with tempfile.TemporaryDirectory(dir=folder) as own:
            for name, value in sample(Path(own), os.environ[variable], members, settle).items():
                samples[name][position].append(value)
    rows = []
    for name, both in samples.items():
        cells = [f"{statistics.median(one):.3g} ({min(one):.3g} to {max(one):.3g})" for one in both]
        rows += [[name, *cells, f"{statistics.median(both[0]) / statistics.median(both[1]):.2f}"]]
    note = f"{members - VOTERS:,} agents join a cluster of {VOTERS} at once. Repetitions: {repetitions}."
    table("Two releases", note, [f"{members:,} agents", "This release", "Last release", "Ratio"], rows)


def measure(folder: Path, members: int, failures: int, settle: float) -> None:
    hosts = [Host(number + 1, folder) for number in range(failures)]
    for host in hosts:
        host.run("ip", "route", "add", "default", "via", GATEWAY)
    agents, seconds = form(folder, [*[None] * (members - failures), *hosts])
    rows = [["Time until every member has all others in its view", duration(seconds)]]
    counts = {name: agents[-members // 2].samples(f"muster_{name}_total") for name in ("datagrams_sent", "pulls")}
    log(f"formed after {rows[0][1]}, in {agents[0].api.get('/v1/status')['view']} views; one member: {counts}")
    coordinator = agents[int(agents[0].coordinator()[1:])]
    rows += [["The coordinator's CPU time until then", duration(cpu_seconds(coordinator))]]

    verdicts = Verdicts(agents)
    used = idle_cost(agents, settle)
    memory = {agent.name: megabytes(agent, "VmRSS") for agent in agents}
    for name, unit, values in ("Idle CPU time", "ms/s", used), ("Resident memory", "MB", memory):
        both = f"{values[coordinator.name]:.1f} {unit}, {statistics.median(values.values()):.1f} {unit}"
        rows += [[f"{name}: the coordinator, the median member", both]]
    rows += [["The coordinator's peak memory", f"{megabytes(coordinator, 'VmHWM'):.1f} MB"]]

    voters = {one["name"] for one in coordinator.api.get("/v1/members")["members"] if one["voter"]}
    killed = [agent for agent in agents if agent.name not in voters and not agent.host][:failures]
    cut_off = agents[-failures:]
    for name, victims in ("A process is killed", killed), ("A host is cut off", cut_off):
        samples = []
        for victim in victims:
            samples.append(verdicts.fail(victim))
            pause(settle / 3)
        rows += [[f"{name}: all survivors have the verdict", spread(samples)]]
    dead = set().union(*verdicts.reported.values())
    rows += [["Healthy members declared dead", str(len(dead - {agent.name for agent in killed + cut_off}))]]
    kill(agents)
    note = (
        f"{members - VOTERS:,} agents join a cluster of {VOTERS} at once, with encryption and default settings. They log "
        f"only errors, and have their data directories in memory. {failures} members fail in each way, one at a time."
    )
    table("A large cluster", note, ["", f"{members:,} agents"], rows)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="tests/bench/thousand")
    parser.add_argument("--members", type=int, default=1000)
    parser.add_argument("--failures", type=int, default=3)
    parser.add_argument("--settle", type=float, default=20, help="the seconds before and of the idle measurement")
    parser.add_argument("--compare", type=int, metavar="REPETITIONS", help="take turns with the last release, without failures")
    options = parser.parse_args()
    # Real hosts do not share one disk.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as temporary:
        Network(Path(temporary))
        output_of(*"ip route add local 10.78.0.0/16 dev lo".split())
        if options.compare:
            compare(Path(temporary), options.members, options.compare, options.settle)
        else:
            measure(Path(temporary), options.members, options.failures, options.settle)
