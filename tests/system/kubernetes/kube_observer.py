"""Watches the agents and lock holders of a cluster from outside, through /proc, so the manifests need no changes."""

import threading
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from kube_cluster import command_of, processes, read
from testbed.http import Server
from testbed.wait import Unavailable

HOLDER_INTERVAL = 0.02
STATUS_INTERVAL = 0.25


@dataclass(frozen=True)
class Holder:
    """The command that `muster lock` runs."""

    pid: int
    token: int
    pod: str


@dataclass
class Record:
    """What happened since the record was started."""

    longest_gap: float = 0.0
    quorum_kept: bool = True
    lineages: set[str] = field(default_factory=set)
    tokens: set[int] = field(default_factory=set)


def environment_of(process: Path) -> dict[str, str]:
    entries = read(process / "environ").split("\0")
    return dict(entry.split("=", 1) for entry in entries if "=" in entry)


def get(pid: int, target: str) -> Any:
    """The response of the agent with this process ID, or None."""
    try:
        return Server(f"/proc/{pid}/root/run/muster/muster.sock", timeout=2).get(target)
    except Unavailable:
        return None


class Observer:
    def __init__(self) -> None:
        self.record = Record()
        self.holder: Holder | None = None
        self.statuses: dict[int, Any] = {}
        """The status of each agent, by process ID."""
        self.violations: list[str] = []
        self._agents: list[int] = []
        self._last_held = time.monotonic()
        self._last_token = 0
        for loop in [self._watch_holders, self._watch_agents]:
            threading.Thread(target=loop, daemon=True).start()

    def restart(self) -> Record:
        self._last_held = time.monotonic()
        self.record = Record()
        return self.record

    def forget_tokens(self) -> None:
        """The next holder belongs to an unrelated cluster."""
        self._last_token = 0

    def _watch_holders(self) -> None:
        while True:
            commands = {process: command_of(process)[1:] for process in processes()}
            self._agents = [int(process.name) for process, command in commands.items() if command == ["agent"]]
            found = {process: environment_of(process) for process, command in commands.items() if command == ["watch"]}
            # The scan is not atomic. Processes that are still alive after it were alive at the same time.
            holders = [
                Holder(int(process.name), int(environment["MUSTER_TOKEN"]), environment["HOSTNAME"])
                for process, environment in found.items()
                if "MUSTER_TOKEN" in environment and command_of(process)
            ]
            self._note(holders)
            time.sleep(HOLDER_INTERVAL)

    def _note(self, holders: list[Holder]) -> None:
        now, record = time.monotonic(), self.record
        if len(holders) > 1:
            self.violations.append(f"two lock holders: {holders}")
        holder = holders[0] if holders else None
        if holder != self.holder or not holder:
            record.longest_gap = max(record.longest_gap, now - self._last_held)
        if holder:
            if holder != self.holder and holder.token <= self._last_token:
                self.violations.append(f"{holder} follows token {self._last_token}")
            record.tokens.add(holder.token)
            self._last_held, self._last_token = now, holder.token
        self.holder = holder

    def _watch_agents(self) -> None:
        while True:
            record, before = self.record, self.statuses
            statuses = {pid: status for pid in self._agents if (status := get(pid, "/v1/status"))}
            held = {pid for pid, status in statuses.items() if status["quorum"] == "held"}
            lost = [pid for pid in statuses.keys() - held if before.get(pid, {}).get("quorum") == "held"]
            record.quorum_kept &= bool(held) and not lost
            record.lineages |= {str(statuses[pid]["lineage"]) for pid in held}
            self.statuses = statuses
            time.sleep(STATUS_INTERVAL)
