"""Five hosts, each with an agent, a disk of its own, and the programs."""

import contextlib
import itertools
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

from testbed.agent import Agent, new_key
from testbed.http import Server
from testbed.links import Link
from testbed.processes import Process, kill_group, output_of
from testbed.wait import Unavailable

from .history import Recorder, Sabotage

HERE = Path(__file__).parent
RESOURCES = [f"{kind} lock" for kind in ("muster", "library", "go", "node")]
RESOURCES += [f"{kind} shard {number}" for kind in ("muster", "library") for number in range(3)]
PORTS = itertools.count(10_000)


class Machine:
    agent: Agent

    def __init__(self, link: Link, cluster: "Cluster") -> None:
        self.link, host = link, link.host
        self.host, self.cluster, self.name = host, cluster, host.name
        self.disk = host.folder / "disk"
        self.record = Recorder(cluster.history, host.name)
        self.sabotage = Sabotage(cluster.history, host.name)
        self.programs: list[Process] = []
        self.port = 0
        image = host.folder / "disk.img"
        self.disk.mkdir()
        output_of("mkfs.ext4", "-q", "-m0", "-F", image, "32M")
        output_of("mount", "-o", "loop", image, self.disk)
        image.unlink()

    def start_agent(self, binary: str | None = None, has_seeds: bool = True) -> None:
        seeds, binary = self.cluster.hosts if has_seeds else [], binary or self.cluster.binary
        self.agent = Agent.on(self.host, self.cluster.key, seeds, f"--data-dir={self.disk}/muster", binary=binary)
        self.agent.spawn()

    def stop_agent(self, number: int) -> None:
        if (status := self.agent.process.poll()) is not None:
            self.record("crash", trace=f"the agent exited by itself with status {status}")
        self.agent.stop(number)

    def start_programs(self) -> None:
        self.port, known = next(PORTS), [str(self.cluster.history), self.name]
        job = [sys.executable, "-S", str(HERE / "job.py"), *known]
        forever = ["sh", "-c", 'while :; do "$@"; sleep 0.2; done', "sh", self.cluster.binary]
        forever.append(f"--socket={self.agent.socket}")
        arguments = [*known, self.agent.socket, str(self.port)]
        self.programs = [
            self.host.start("program", sys.executable, HERE / "program.py", *arguments, *self.cluster.names),
            self.host.start("go", os.environ["MUSTER_GO_WORKLOAD"], *arguments),
            self.host.start("node", "node", HERE.parent / "workloads/lock.mjs", *arguments),
            self.host.start("lock", *forever, "lock", "wrapped", "--watchdog=3s", "--", *job, "5"),
            self.host.start("shard", *forever, "shard", "wrapped", "--count=3", "--watchdog=3s", "--", *job, "inf"),
        ]

    def signal_programs(self, number: int) -> None:
        for program in self.programs:
            os.killpg(program.pid, number)

    def kill_programs(self) -> None:
        for program in self.programs:
            kill_group(program)
            program.wait()
        self.record("ended", port=self.port)

    def power_off(self) -> None:
        self.host.disconnect()
        self.kill_programs()
        self.stop_agent(signal.SIGKILL)

    def power_on(self) -> None:
        self.host.connect()
        self.start_agent()
        self.start_programs()

    def wipe_disk(self) -> None:
        shutil.rmtree(self.disk / "muster")

    def status(self) -> dict[str, Any]:
        """Empty if the agent does not answer."""
        with contextlib.suppress(Unavailable):
            status: dict[str, Any] = Server(self.agent.socket, timeout=2).get("/v1/status")
            return status
        return {}


class Cluster:
    def __init__(self, links: list[Link], history: Path, binary: str) -> None:
        self.history, self.binary = history, binary
        self.key = new_key()
        self.hosts, self.names = [link.host for link in links], [link.host.name for link in links]
        self.machines = [Machine(link, self) for link in links]
        for machine in self.machines:
            machine.power_on()

    def is_whole(self) -> bool:
        """Whether all hosts are working voters of one cluster, so that it can take the next fault."""
        statuses = [machine.status() for machine in self.machines]
        agreed = {(one.get("lineage"), one.get("view"), one.get("epoch")) for one in statuses}
        return len(agreed) == 1 and all(
            one.get("role") == "voter" and one["quorum"] == "held" and one["members"]["alive"] == len(statuses)
            for one in statuses
        ) and not any(one["memory_failed"] for one in statuses)

    def thaw(self) -> None:
        """A process that waits for a frozen disk cannot even be killed."""
        for machine in self.machines:
            subprocess.run(["fsfreeze", "--unfreeze", machine.disk], capture_output=True, check=False)
