"""The time to replace a killed coordinator or leader while all disks are slow, and the syncs that it takes."""

import contextlib
import math
import random
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from statistics import mean, median

from slow_link_bench.timing import PATIENCE, seconds_until, spread
from slow_link_bench.trials import Samples, run_all
from testbed.network import Host
from testbed.processes import output_of
from testbed.report import table
from testbed.schedule import pause
from testbed.slow_disk import SlowDisk
from testbed.wait import eventually

from .figures import BINARIES
from .leaders import Electorate, Etcd, MusterVoters

VOTERS = 3
SYNC_MILLISECONDS = [10, 100, 300]

# The seconds of slow syncs before the failure, and the seconds without a sync that end a failover.
ADAPTATION, QUIET = 12, 2


@contextlib.contextmanager
def disk_in_ram(host: Host) -> Iterator[SlowDisk]:
    """A real disk would add its own time to each sync."""
    output_of("mount", "--mkdir", "-t", "tmpfs", "-o", "mode=700", "data", host.folder / "data")
    try:
        yield SlowDisk(host, "agent")
    finally:
        output_of("umount", "--lazy", host.folder / "data")


def await_quiet(disks: list[SlowDisk]) -> None:
    first_seen: dict[int, float] = {}

    def is_quiet() -> bool:
        now = time.monotonic()
        return now - first_seen.setdefault(sum(disk.syncs() for disk in disks), now) >= QUIET

    seconds_until(is_quiet)


def measure(samples: Samples, milliseconds: int, system: str, hosts: list[Host]) -> None:
    with contextlib.ExitStack() as mounts:
        fail_over(samples, milliseconds, system, {host: mounts.enter_context(disk_in_ram(host)) for host in hosts})


def fail_over(samples: Samples, milliseconds: int, system: str, disks: dict[Host, SlowDisk]) -> None:
    record = partial(samples.add, f"{milliseconds} ms", system)
    hosts = list(disks)
    cluster: Electorate = MusterVoters(hosts, BINARIES[system]) if system in BINARIES else Etcd(hosts)
    for disk in disks.values():
        disk.delay(milliseconds / 1000)
    pause(ADAPTATION + random.random())
    leader = eventually(lambda: next(filter(cluster.leads, hosts), None), f"the leader of {system}")
    del disks[leader]
    before = mean(disk.syncs() for disk in disks.values())
    leader.processes[0].kill()
    seconds = seconds_until(lambda: any(map(cluster.leads, disks)))
    record("failover", value=seconds)
    if math.isfinite(seconds):
        await_quiet(list(disks.values()))
        record("syncs", value=mean(disk.syncs() for disk in disks.values()) - before)


def row(samples: Samples, sync: str, system: str, runs: int) -> list[object]:
    times, syncs = (samples.values[sync, system, figure] for figure in ("failover", "syncs"))
    return [sync, system, len(times), spread(times, runs), f"{median(syncs):g}" if syncs else ""]


def run(folder: Path, smoke: bool) -> None:
    samples, cases = Samples(), [(sync, system) for sync in SYNC_MILLISECONDS for system in [*BINARIES, "etcd"]]
    rounds = 1 if smoke else 5
    load = run_all([partial(measure, samples, *case) for case in cases], folder, rounds, VOTERS)
    table(
        "Failover on slow disks",
        f"Each run has three voters or servers, whose data is in RAM. After every sync has been delayed for {ADAPTATION} s, "
        "the coordinator or leader is killed. The time runs until another one reports that it has taken over, "
        f"for at most {PATIENCE} s. The syncs of the survivors are counted until there is none for {QUIET} s, "
        f"but for at most {PATIENCE} s, so "
        f"Muster's include the verdict. They are not counted after a timeout. {load}",
        ["Sync", "System", "Runs", "Replaced after", "Syncs per voter"],
        [row(samples, f"{sync} ms", system, rounds) for sync, system in cases],
    )
