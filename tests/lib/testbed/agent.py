"""A real agent. By default, `MUSTER_BIN` is its binary."""

from __future__ import annotations

import base64
import os
import re
import secrets
import signal
import subprocess
from collections.abc import Iterable
from pathlib import Path

from .http import Server
from .network import Host
from .processes import ENVIRONMENT, Child, set_session_niceness
from .report import Failure
from .wait import eventually


def new_key() -> str:
    """An encryption key, in the format of Muster, Serf and Consul."""
    return base64.b64encode(secrets.token_bytes(32)).decode()


def with_defaults(flags: Iterable[str], *defaults: str) -> list[str]:
    """Adds each `--name=value` whose name is not among the flags."""
    flags = list(flags)
    names = {flag.partition("=")[0] for flag in flags}
    return [flag for flag in defaults if flag.partition("=")[0] not in names] + flags


class Agent(Child):
    """Runs on `host` and logs there, or else shares the network and the standard error of the test."""

    def __init__(self, name: str, folder: Path, *flags: str, host: Host | None = None, binary: str = "") -> None:
        self.name, self.flags, self.host = name, flags, host
        self.binary = binary or os.environ["MUSTER_BIN"]
        self.socket = str(folder / f"{name}.sock")
        self.api = Server(self.socket)
        self.niceness = 0

    @classmethod
    def on(cls, host: Host, key: str, seeds: Iterable[Host], *flags: str, binary: str = "") -> Agent:
        """An agent as in production: with encryption, a data directory and the default timeouts."""
        place = [f"--bind={host.address}", f"--key-file={host.write('keys', key)}", f"--data-dir={host.folder}/data"]
        settings = with_defaults(flags, *place, *(f"--join={seed.address}" for seed in seeds))
        return cls(host.name, host.folder, *settings, host=host, binary=binary)

    def command(self, subcommand: str, *arguments: str) -> list[str]:
        """A `muster` command that uses this agent."""
        return [self.binary, subcommand, f"--socket={self.socket}", *arguments]

    def spawn(self) -> None:
        """Starts the process, and does not wait for it."""
        command = self.command("agent", *with_defaults(self.flags, f"--name={self.name}"))
        if self.niceness:
            command = ["nice", f"--adjustment={self.niceness}", *command]
        if self.host:
            self.process = self.host.start("agent", *command)
            if self.niceness:
                set_session_niceness(self.process, self.niceness)
        else:
            self.process = subprocess.Popen(command, env=ENVIRONMENT, stdout=subprocess.DEVNULL)

    def start(self) -> None:
        """Starts the process, and waits until it answers."""

        def answers() -> object:
            if self.process.poll() is not None:
                raise Failure(f"the agent {self.name} exited with status {self.process.returncode}")
            return self.api.get("/v1/status")

        self.spawn()
        eventually(answers, f"the agent {self.name}")

    def restart(self, number: int = signal.SIGKILL) -> None:
        self.stop(number)
        self.start()

    @property
    def addr(self) -> str:
        return str(self.api.get("/v1/status")["addr"])

    def instance(self) -> int:
        return int(self.api.get(f"/v1/members/{self.name}")["instance"])

    def coordinator(self, timeout: float = 90) -> str:
        """Waits for a coordinator, and returns its name."""
        return str(eventually(lambda: self.api.get("/v1/coordinator"), "a coordinator", timeout)["name"])

    def sees(self, members: int, voters: int = 1) -> bool:
        """Whether it has a coordinator, exactly that many members are alive and up, and at least that many vote."""
        up = [one for one in self.api.get("/v1/members?state=alive")["members"] if one["verdict"] == "up"]
        has_voters = sum(one["voter"] for one in up) >= voters
        return len(up) == members and has_voters and self.api.request("GET", "/v1/coordinator").status == 200

    def await_links(self) -> None:
        """Waits until its buddies monitor it, so that they notice immediately if it exits."""

        def is_monitored() -> bool:
            links = self.api.get("/v1/ring")["links"]
            return any(not link["ours"] for link in links) and all(link["state"] == "up" for link in links)

        eventually(is_monitored, f"the links of {self.name}")

    def metrics(self) -> str:
        return self.api.request("GET", "/metrics").text

    def samples(self, metric: str) -> list[float]:
        """The value of a metric for each combination of its labels."""
        return [float(value) for value in re.findall(rf"^{metric}(?:{{.*}})? (\S+)$", self.metrics(), re.MULTILINE)]

    def await_subscribers(self, count: int) -> None:
        """Waits until this many event streams have started. Each has every later event."""
        eventually(lambda: self.samples("muster_subscribers") == [count], f"{count} subscribers on {self.name}")
