"""Jobs that nothing competes with, so that only a lost lease can terminate them."""

import contextlib
import itertools
from collections.abc import Iterator
from pathlib import Path

from testbed.processes import terminate

from .cluster import Cluster, Machine

NUMBERS = itertools.count(1)


class Witness:
    """A job under `muster lock` or `muster shard`. Its name is new, so no earlier fault has left any state about it."""

    def __init__(self, machine: Machine, wrapper: str, *options: str) -> None:
        self.machine, self.wrapper, self.options = machine, wrapper, options
        self.start()

    def start(self) -> None:
        name = f"witness-{next(NUMBERS)}"
        self.pids = self.machine.host.write(f"witness-{self.wrapper}.pids", "")
        job = ["sh", "-c", 'echo $$ >>"$0"; exec sleep infinity', str(self.pids)]
        command = self.machine.agent.command(self.wrapper, name, *self.options, "--", *job)
        self.process = self.machine.host.start("witness", *command)

    def pid(self) -> str | None:
        """The ID of the job's process, if it is running. `muster shard` restarts a job that it has terminated."""
        pids = self.pids.read_text().split()
        return pids[-1] if pids and Path("/proc", pids[-1]).exists() else None


@contextlib.contextmanager
def witnesses(cluster: Cluster) -> Iterator[list[Witness]]:
    wrappers = ["lock"], ["shard", "--count=1"]
    started = [Witness(machine, *wrapper) for machine in cluster.machines for wrapper in wrappers]
    try:
        yield started
    finally:
        for witness in started:
            terminate(witness.process)
