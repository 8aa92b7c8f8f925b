"""A Muster agent on each host, with three voters and encryption."""

import base64
import os
import secrets
from collections.abc import Callable

import muster
from testbed.network import Host, Process, output_of, terminate
from testbed.report import wait_for

MUSTER = os.environ.get("MUSTER_BIN", "muster")
PATIENCE = 90


def disconnect(host: Host) -> None:
    output_of("ip", "link", "set", "dev", host.name, "nomaster")


def reconnect(host: Host) -> None:
    output_of("ip", "link", "set", "dev", host.name, "master", "switch")


def wait_until(what: str, condition: Callable[[], object]) -> None:
    """Like `wait_for`. An error from an agent counts as not yet."""

    def holds() -> object:
        try:
            return condition()
        except muster.MusterError as error:
            raise OSError(str(error)) from error

    wait_for(what, holds, PATIENCE)


class Agents:
    def __init__(self, hosts: list[Host], *flags: str) -> None:
        self.hosts, self.flags = hosts, flags
        self.key = base64.b64encode(secrets.token_bytes(32)).decode()
        self.processes: dict[Host, Process] = {}
        for host in hosts:
            self.start(host)
        self.await_members()

    def socket(self, host: Host) -> str:
        return f"{host.folder}/muster.sock"

    def client(self, host: Host) -> muster.Client:
        return muster.Client(self.socket(host))

    def start(self, host: Host) -> None:
        flags = [
            f"--socket={self.socket(host)}",
            f"--name={host.name}",
            f"--bind={host.address}",
            f"--key-file={host.write('keys', self.key)}",
            f"--data-dir={host.folder}/data",
            *(f"--join={seed.address}" for seed in self.hosts[:3]),
        ]
        self.processes[host] = host.start("agent", MUSTER, "agent", "--cluster=shards", *flags, *self.flags)

    def restart(self, host: Host) -> None:
        terminate(self.processes[host])
        self.start(host)
        self.await_members()

    def coordinator(self, observer: Host) -> Host:
        name = self.client(observer).coordinator(wait=PATIENCE).name
        return next(host for host in self.hosts if host.name == name)

    def is_complete(self, host: Host) -> bool:
        client = self.client(host)
        up = [member for member in client.members(state="alive") if member.verdict is muster.Verdict.UP]
        has_voters = sum(member.voter for member in up) >= 3
        return len(up) == len(self.hosts) and has_voters and bool(client.coordinator())

    def await_members(self) -> None:
        wait_until("all members", lambda: all(map(self.is_complete, self.hosts)))
