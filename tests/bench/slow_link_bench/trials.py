"""Runs trials at the same time, each on its own hosts, and collects their samples."""

import ctypes
import tempfile
from collections import defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from outage_bench.systems import Muster
from testbed.network import Host, Network
from testbed.processes import output_of
from testbed.report import Failure, check
from testbed.schedule import pause
from testbed.wait import eventually

MEMBERS = 5
CLONE_NEWNET = 0x40000000

Trial = Callable[[list[Host]], None]


class Samples:
    def __init__(self) -> None:
        self.values: dict[tuple[str, ...], list[float]] = defaultdict(list)

    def add(self, *labels: str, value: float) -> None:
        self.values[labels].append(value)
        print("\t".join([*labels, f"{value:.5g}\n"]), end="", flush=True)


def run_all(trials: Sequence[Trial], folder: Path, rounds: int = 1, members: int = MEMBERS) -> str:
    """Returns a note on what distorts the figures: the CPU load, and any aborted runs."""
    aborted: list[Failure] = []

    def repeat(trial: Trial, logs: Path) -> None:
        isolate_thread()
        network = Network(logs)
        for _ in range(rounds):
            try:
                with network.hosts("run", members) as hosts:
                    disable_neighbour_discovery(hosts)
                    trial(hosts)
            except Failure as failure:
                aborted.append(failure)
                check(False, f"{logs}: {failure}")

    before = cpu_ticks()
    with ThreadPoolExecutor(len(trials)) as pool:
        running = []
        for trial in trials:
            running.append(pool.submit(repeat, trial, Path(tempfile.mkdtemp(dir=folder))))
            # Clusters that start together would delay each other's timers.
            pause(0.7)
        for task in running:
            task.result()
    idle, total = (new - old for new, old in zip(cpu_ticks(), before))
    note = f" Aborted runs: {len(aborted)} of {len(trials) * rounds}." if aborted else ""
    return f"The machine's CPUs were {1 - idle / total:.0%} busy.{note}"


def cpu_ticks() -> tuple[int, int]:
    """The idle time and the total time."""
    ticks = [int(field) for field in Path("/proc/stat").read_text().split()[1:9]]
    return ticks[3] + ticks[4], sum(ticks)


def isolate_thread() -> None:
    """Gives this thread its own network. A shared switch would flood all clusters with the packets for a dead host."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a network namespace")


def disable_neighbour_discovery(hosts: list[Host]) -> None:
    """It would count as idle traffic, and add a round trip that a routed link does not have."""
    entries = "".join(f"neighbour replace {host.address} lladdr {host.mac} dev eth0\n" for host in hosts)
    for host in hosts:
        output_of(*host.enter, "ip", "-batch", "-", stdin=f"{entries}address flush dev eth0 scope link\n")


def await_voters(cluster: Muster) -> None:
    agents = cluster.agents.values()
    eventually(lambda: all(agent.sees(MEMBERS, MEMBERS) for agent in agents), "five voters", 60, 0.5)
