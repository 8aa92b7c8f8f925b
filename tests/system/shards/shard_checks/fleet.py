"""The workers of one group, and which shards they run according to their own output."""

import sys
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from testbed.network import Host
from testbed.processes import Process, terminate
from testbed.wait import eventually

from .agents import PATIENCE
from .systems import System

SHARDS = 1024
# The table is at rest when it is even, and has not changed for this many seconds.
QUIET = 0.3


@dataclass(frozen=True)
class Record:
    time: float
    action: str
    shard: int
    host: Host


class Fleet:
    def __init__(self, system: System, group: str, hosts: list[Host], with_grace: bool = False) -> None:
        self.system, self.group, self.with_grace = system, group, with_grace
        self.processes: dict[Host, Process] = {}
        self.running: dict[Host, set[int]] = {}
        self.offsets: dict[Host, int] = {}
        self.records: list[Record] = []
        for host in hosts:
            self.start(host)
        self.await_rest()

    def start(self, host: Host) -> None:
        arguments = [self.system.name, host.name, self.group, SHARDS, *self.system.arguments(host, self.with_grace)]
        program = Path(__file__).with_name("worker.py")
        self.processes[host] = host.start(self.group, sys.executable, program, *map(str, arguments))
        self.running[host] = set()

    def forget(self, host: Host) -> set[int]:
        """Waits for the exit of a worker, and returns the shards that it was running."""
        self.processes.pop(host).wait()
        self.read()
        return self.running.pop(host)

    def stop(self, host: Host) -> None:
        terminate(self.processes[host])
        self.forget(host)

    def read(self) -> None:
        for host, running in self.running.items():
            with host.log(self.group).open("rb") as log:
                log.seek(self.offsets.setdefault(host, 0))
                text = log.read()
            text = text[: text.rfind(b"\n") + 1]
            self.offsets[host] += len(text)
            for line in text.decode().splitlines():
                if line.startswith("@ "):
                    _, at, action, shard = line.split()
                    self.records.append(Record(float(at), action, int(shard), host))
                    if action == "start":
                        running.add(int(shard))
                    elif action == "stop":
                        running.discard(int(shard))

    def owners(self) -> dict[int, Host]:
        return {shard: host for host, shards in self.running.items() for shard in shards}

    def await_rest(self) -> None:
        seen, changed = -1, 0.0

        def is_at_rest() -> bool:
            nonlocal seen, changed
            self.read()
            if seen != len(self.records):
                seen, changed = len(self.records), time.monotonic()
            counts = [len(shards) for shards in self.running.values()]
            is_even = sum(counts) == len(self.owners()) == SHARDS and max(counts) - min(counts) <= 1
            return is_even and time.monotonic() - changed >= QUIET

        eventually(is_at_rest, f"an even table in {self.system.title}", PATIENCE, 0.1)

    def since(self, start: float, action: str) -> list[Record]:
        return [record for record in self.records if record.time >= start and record.action == action]

    def time_until_started(self, start: float, shards: Iterable[int]) -> float:
        """The seconds until the last of these shards had started for the first time."""
        latest_first = sorted(self.since(start, "start"), key=lambda record: -record.time)
        first = {record.shard: record.time for record in latest_first}
        return max(first[shard] for shard in shards) - start

    def moved(self, start: float, before: dict[int, Host]) -> set[int]:
        """The shards that started on another worker than before, even temporarily."""
        return {record.shard for record in self.since(start, "start") if record.host is not before[record.shard]}

    def paused(self, start: float) -> set[int]:
        return {record.shard for record in self.since(start, "stop")}
