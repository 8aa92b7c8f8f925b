"""Hosts as network namespaces on one bridge. The test itself is attached to the bridge too."""

from __future__ import annotations

import contextlib
import ctypes
import itertools
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from .processes import ENVIRONMENT, Process, kill_group, output_of
from .wait import eventually

SUBNET = "10.77.0"
#: The address of the test itself.
GATEWAY = f"{SUBNET}.254"


def enter_namespace(descriptor: int) -> None:
    """`os.setns` needs Python 3.12."""
    if ctypes.CDLL(None, use_errno=True).setns(descriptor, 0) != 0:
        raise OSError(ctypes.get_errno(), "cannot enter a network namespace")


class Host:
    def __init__(self, number: int, folder: Path, switch: str = "switch") -> None:
        self.switch = switch
        self.name, self.address = f"h{number}", f"{SUBNET}.{number}"
        #: The interface that attaches it to the switch.
        self.port = self.name
        self.folder = folder / self.name
        self.folder.mkdir(parents=True)
        self.processes: list[Process] = []
        #: The prefix of the command of each process with this name.
        self.launchers: dict[str, list[str | Path]] = {}
        self.holder = subprocess.Popen(["unshare", "--net", "sleep", "infinity"])
        namespace, own = f"/proc/{self.holder.pid}/ns/net", os.readlink("/proc/thread-self/ns/net")
        eventually(lambda: os.readlink(namespace) != own, "a network namespace", interval=0.005)
        self.enter = ["nsenter", f"--net={namespace}"]
        # The same MAC address in every cluster keeps the bridge's ARP cache valid.
        self.mac = f"02:00:00:00:00:{number:02x}"
        peer = f"peer name eth0 address {self.mac} netns {self.holder.pid}"
        output_of(*f"ip link add name {self.name} type veth {peer}".split())
        self.connect()
        self.run("sh", "-ec", f"ip link set lo up; ip address add {self.address}/24 dev eth0; ip link set eth0 up")

    def run(self, *command: str | Path) -> str:
        return output_of(*self.enter, *command)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """The sockets that this thread creates in the block belong to the host."""
        with open("/proc/thread-self/ns/net") as own, open(f"/proc/{self.holder.pid}/ns/net") as other:
            enter_namespace(other.fileno())
            try:
                yield
            finally:
                enter_namespace(own.fileno())

    def log(self, name: str) -> Path:
        return self.folder / f"{name}.log"

    def start(self, name: str, *command: str | Path) -> Process:
        with self.log(name).open("ab") as log:
            process = subprocess.Popen(
                [*self.enter, *self.launchers.get(name, []), *command],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=ENVIRONMENT,
                start_new_session=True,
            )
        self.processes.append(process)
        return process

    def write(self, name: str, text: str) -> Path:
        path = self.folder / name
        path.write_text(text)
        path.chmod(0o600)
        return path

    def connect(self) -> None:
        output_of("ip", "link", "set", "dev", self.port, "master", self.switch, "up")

    def disconnect(self) -> None:
        output_of("ip", "link", "set", "dev", self.port, "nomaster")

    def switch_off(self) -> None:
        """Disconnects the host before its processes die, so that no other host sees a connection close."""
        self.disconnect()
        for process in self.processes:
            kill_group(process)

    def remove(self) -> None:
        self.switch_off()
        output_of("ip", "link", "delete", "dev", self.name)
        self.holder.kill()
        for process in [*self.processes, self.holder]:
            process.wait()


class Network:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.serial = itertools.count(1)
        output_of(*"ip link set lo up".split())
        output_of(*"ip link add name switch address 02:00:00:00:00:fe type bridge".split())
        output_of(*f"ip address add {GATEWAY}/24 dev switch".split())
        output_of(*"ip link set dev switch up".split())

    @contextlib.contextmanager
    def hosts(self, label: str, count: int) -> Iterator[list[Host]]:
        """Creates the hosts h1, h2 and so on. Their logs are in a directory named after the label."""
        folder = self.folder / f"{next(self.serial)}-{label}"
        output_of(*"ip neighbour flush dev switch".split())
        hosts: list[Host] = []
        try:
            for number in range(1, count + 1):
                hosts.append(Host(number, folder))
            yield hosts
        finally:
            for host in hosts:
                host.remove()
