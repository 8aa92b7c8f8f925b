"""A second cluster from the template of the first: it has the same name, key, member names, locks and service."""

import contextlib
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from testbed.agent import Agent
from testbed.links import ip
from testbed.network import Host
from testbed.wait import eventually

from .history import Reader, having
from .machine import PORTS, PROGRAMS, Machine, keys_of
from .scene import Scene, Victims

HOST_NUMBERS = [251, 252, 253]
SIZE = len(HOST_NUMBERS)
BRIDGE = "second"


class Twin:
    """A host of the second cluster, which has the name of `original`."""

    def __init__(self, host: Host, original: Machine, seeds: list[Host]) -> None:
        self.host, self.original = host, original
        self.agent = Agent.on(host, keys_of(original.host)[0], seeds, f"--name={original.settings.name}")

    def start_programs(self, history: Path) -> None:
        port, known = str(next(PORTS)), [str(history), self.host.name]
        job = [sys.executable, "-S", f"{PROGRAMS}/daemon.py", *known, port, "lock"]
        self.host.start("own-lock", *self.agent.command("lock", f"own-{self.original.port}", "--", *job))
        library = [sys.executable, f"{PROGRAMS}/library.py", *known, self.agent.socket, port, port]
        self.host.start("library", *library, "keep_ledger", "list_services", "watch", "list_members")


def take_address(host: Host, former: Host) -> None:
    """It takes the MAC address too, so that no ARP cache delays the first contact."""
    host.address, host.mac = former.address, former.mac
    host.run("ip", "address", "flush", "dev", "eth0")
    host.run("ip", "link", "set", "eth0", "address", host.mac)
    host.run("ip", "address", "add", f"{host.address}/24", "dev", "eth0")


def form(twins: list[Twin], history: Reader) -> None:
    def is_working() -> bool:
        entries = history.read()
        complete = {entry["host"] for entry in having("listed", entries) if len(entry["ports"]) == SIZE}
        return len(having("started", entries)) == len(complete) == SIZE

    for twin in twins:
        twin.agent.start()
    eventually(lambda: all(twin.agent.sees(SIZE, SIZE) for twin in twins), "the second cluster", interval=0.2)
    history.path.touch()
    for twin in twins:
        twin.start_programs(history.path)
    eventually(is_working, "the programs of the second cluster", interval=0.2)


@contextlib.contextmanager
def second_cluster(scene: Scene, originals: Victims, address_of: Machine | None = None) -> Iterator[list[Twin]]:
    """It forms on a network of its own, because an agent without a cluster joins any whose seeds name its address."""
    # A member that waits for its readmission is absent, and two absent names would make the second cluster merge.
    for machine in scene.cluster.healthy():
        scene.await_ready(machine)
    folder = Path(tempfile.mkdtemp(prefix="second-", dir=scene.history.path.parent))
    history, hosts = Reader(folder / "history"), [Host(number, folder) for number in HOST_NUMBERS]
    with contextlib.ExitStack() as cleanup:
        ip(f"link add name {BRIDGE} up type bridge")
        cleanup.callback(ip, f"link delete dev {BRIDGE}")
        for host in hosts:
            cleanup.callback(host.remove)
            ip(f"link set dev {host.port} master {BRIDGE}")
        if address_of:
            take_address(hosts[0], address_of.host)
        twins = [Twin(host, original, hosts) for host, original in zip(hosts, originals)]
        form(twins, history)
        began = time.monotonic()
        for host in hosts:
            host.connect()
        try:
            yield twins
        finally:
            # The leader's service does not exist here, so an empty list of it is no harm.
            entries = [one for one in history.read() if one.get("service") != "leader" or one["ports"]]
            scene.record("second-cluster", history=[one for one in entries if one["t"] >= began])
