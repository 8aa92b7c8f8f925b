"""Agents on loopback, which any user can run."""

from __future__ import annotations

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Generic, TypeVar

from .agent import Agent, with_defaults

A = TypeVar("A", bound=Agent)

#: A loopback address that only this process uses. Tests can run in several processes, and must not take or contact the
#: port of an agent that another test has killed.
HOST = ".".join(map(str, (0x7F800000 + os.getpid()).to_bytes(4, "big")))

#: The default, in seconds. It outlasts every wait, so that a busy machine causes no verdict and no lost lease.
OUTAGE_TOLERANCE = 60

#: The flag for a test that waits for a lease to expire, or for a verdict. Even the verdict on a killed agent can take
#: the whole tolerance, if that agent had only just joined.
SHORT_TIMEOUTS = "--outage-tolerance=2s"


class Loopback(Generic[A]):
    def __init__(self, kind: type[A], folder: Path, flags: list[str]) -> None:
        self.kind, self.folder, self.flags = kind, folder, flags
        self.agents: list[A] = []

    def start(self, name: str, *flags: str, seeds: list[A] | None = None, binary: str = "") -> A:
        """Starts an agent. By default, it joins the first one."""
        joins = [f"--join={seed.addr}" for seed in (self.agents[:1] if seeds is None else seeds)]
        agent = self.kind(name, self.folder, *with_defaults(flags, *self.flags, *joins), binary=binary)
        self.agents.append(agent)
        agent.start()
        return agent


@contextlib.contextmanager
def loopback(kind: type[A], *flags: str) -> Iterator[Loopback[A]]:
    """Agents of this class and with these flags, which are killed at the end of the block."""
    defaults = ["--cluster=test", "--preset=local", f"--outage-tolerance={OUTAGE_TOLERANCE}s", f"--bind={HOST}:0"]
    # Not pytest's `tmp_path`, which can be too long for a socket.
    with tempfile.TemporaryDirectory() as folder:
        cluster = Loopback(kind, Path(folder), with_defaults(flags, *defaults, "--exit-with-parent"))
        try:
            yield cluster
        finally:
            for agent in cluster.agents:
                # It has no process if its binary is missing.
                if hasattr(agent, "process"):
                    agent.kill()
