"""Many cron jobs that are due in the same second on every host, next to jobs that must keep their leases."""

import fcntl
import math
import shlex
import time
from collections import Counter
from functools import partial
from pathlib import Path
from statistics import median

from outage_bench.systems import Muster
from slow_link_bench.trials import Samples, run_all
from testbed.network import Host
from testbed.processes import Process
from testbed.report import check, table
from testbed.wait import eventually

from .figures import BINARIES

HOSTS, LEASES_PER_HOST, MIN_HOLD = 3, 5, 60
COUNTS = ["Started once", "Missed", "Repeated", "Errors", "Lost leases"]
TIMES = ["Median start", "Last start"]

# All hosts share a few cores. An agent must not wait for the jobs of other hosts, which it would not on its own.
NICENESS = 10


def start_crontab(cluster: Muster, host: Host, jobs: int, gate: Path) -> Process:
    """Forks a shell for each line, which waits for the file lock on `gate`."""
    lock = shlex.join(cluster.agents[host].command("lock", f"--min-hold={MIN_HOLD}s"))
    script = f"""
        for job in $(seq {jobs}); do
            (
                echo >>{host.folder}/waiting
                flock --shared --no-fork {gate} {lock} cron-$job -- date "+$job %s.%N" >>{host.folder}/starts
                echo $? >>{host.folder}/statuses
            ) &
        done
        wait
    """
    return host.start("cron", "nice", f"-n{NICENESS}", "sh", "-c", script)


def lines(hosts: list[Host], name: str) -> list[str]:
    return [line for host in hosts for path in host.folder.glob(name) for line in path.read_text().splitlines()]


def measure(samples: Samples, system: str, jobs: int, hosts: list[Host]) -> None:
    cluster, gate = Muster(hosts, [], BINARIES[system]), hosts[0].folder / "gate"
    eventually(lambda: all(one.sees(HOSTS, HOSTS) for one in cluster.agents.values()), "all voters", 60, 0.5)
    leases = [(host, f"{host.name}-{number}") for host in hosts for number in range(LEASES_PER_HOST)]
    holders = [cluster.start_job(*lease) for lease in leases]
    eventually(lambda: all(cluster.runs_job(*lease) for lease in leases), "the other jobs", 60)
    with gate.open("w") as closed:
        fcntl.flock(closed, fcntl.LOCK_EX)
        crontabs = [start_crontab(cluster, host, jobs, gate) for host in hosts]
        eventually(lambda: len(lines(hosts, "waiting")) == HOSTS * jobs, "the shells of all jobs", 120, 0.5)
        due = time.time()
    eventually(lambda: all(one.poll() is not None for one in crontabs), "the end of all jobs", 5 * MIN_HOLD, 0.5)
    starts = [line.split() for line in lines(hosts, "starts")]
    runs, delays = Counter(job for job, _ in starts), [float(at) - due for _, at in starts] or [math.inf]
    once = sum(count == 1 for count in runs.values())
    errors = sum(status not in ("0", "124") for status in lines(hosts, "statuses"))
    harms = [jobs - len(runs), len(runs) - once, errors, sum(one.poll() is not None for one in holders)]
    figures = dict(zip(COUNTS + TIMES, [once, *harms, median(delays), max(delays)]))
    for figure, value in figures.items():
        samples.add("cron", system, figure, value=value)
    check(system != "Muster" or not any(harms), f"{hosts[0].folder.parent}: {figures}")


def row(samples: Samples, system: str) -> list[object]:
    def cell(figure: str) -> str:
        return "".join(f"{one:.1f} s" if figure in TIMES else f"{one:,}" for one in samples.values["cron", system, figure])

    return [system, *map(cell, COUNTS + TIMES)]


def run(folder: Path, smoke: bool) -> None:
    jobs, samples = 30 if smoke else 1000, Samples()
    for system in BINARIES:
        run_all([partial(measure, samples, system, jobs)], folder, members=HOSTS)
    table(
        "Cron jobs that are due together",
        f"Each of {HOSTS} hosts starts the same {jobs:,} jobs at the same moment, under `muster lock --min-hold {MIN_HOLD}s`. "
        f"They run with a niceness of {NICENESS}, because all hosts share one machine. Meanwhile, "
        f"{HOSTS * LEASES_PER_HOST} other jobs hold leases. An error is an exit status other than 0 and 124.",
        ["System", *COUNTS, *TIMES],
        [row(samples, system) for system in BINARIES],
    )
