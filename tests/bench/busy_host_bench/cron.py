"""Many cron jobs that are due in the same second on every host, next to jobs that must keep their leases."""

import contextlib
import fcntl
import math
import os
import shlex
import sys
import time
from collections import Counter
from functools import partial
from pathlib import Path
from statistics import median

from outage_bench.systems import Muster
from slow_link_bench.trials import Samples, run_all
from testbed.network import Host
from testbed.processes import Process, set_session_niceness
from testbed.report import Failure, check, table
from testbed.wait import eventually

from .figures import BINARIES

HOSTS, LEASES_PER_HOST, MIN_HOLD = 3, 5, 60
COUNTS = ["Started once", "Missed", "Repeated", "Errors", "Lost leases"]
TIMES = ["Median start", "Last start"]


def prioritize(process: Process) -> None:
    """All hosts share a few cores."""
    for thread in Path(f"/proc/{process.pid}/task").iterdir():
        with contextlib.suppress(ProcessLookupError):
            os.setpriority(os.PRIO_PROCESS, int(thread.name), -20)
    set_session_niceness(process, -20)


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
    return host.start("cron", "sh", "-c", script)


def start_requests(cluster: Muster, host: Host, jobs: int, gate: Path) -> Process:
    program = Path(__file__).with_name("cron_requests.py")
    return host.start("cron", sys.executable, program, cluster.agents[host].socket, str(jobs), str(MIN_HOLD), gate, host.folder)


CLIENTS = {"HTTP API": start_requests, "`muster lock`": start_crontab}

# Each wrapper is a process on every host. With twice as many, some wait for one of two cores until their lease ends.
JOBS = {"HTTP API": 1000, "`muster lock`": 100}


def lines(hosts: list[Host], name: str) -> list[str]:
    return [line for host in hosts for path in host.folder.glob(name) for line in path.read_text().splitlines()]


def measure(samples: Samples, client: str, jobs: int, hosts: list[Host]) -> None:
    cluster, gate = Muster(hosts, [], BINARIES["Muster"]), hosts[0].folder / "gate"
    eventually(lambda: all(one.sees(HOSTS, HOSTS) for one in cluster.agents.values()), "all voters", 60, 0.5)
    leases = [(host, f"{host.name}-{number}") for host in hosts for number in range(LEASES_PER_HOST)]
    holders = [cluster.start_job(*lease) for lease in leases]
    eventually(lambda: all(cluster.runs_job(*lease) for lease in leases), "the other jobs", 60)
    for process in [*holders, *(agent.process for agent in cluster.agents.values())]:
        prioritize(process)
    with gate.open("w") as closed:
        fcntl.flock(closed, fcntl.LOCK_EX)
        crontabs = [CLIENTS[client](cluster, host, jobs, gate) for host in hosts]
        eventually(lambda: len(lines(hosts, "waiting")) == HOSTS * jobs, "the shells of all jobs", 120, 0.5)
        due = time.time()
    # A job that has not ended by then counts as an error.
    with contextlib.suppress(Failure):
        eventually(lambda: all(one.poll() is not None for one in crontabs), "the end of all jobs", 5 * MIN_HOLD, 0.5)
    starts = [line.split() for line in lines(hosts, "starts")]
    runs, delays = Counter(job for job, _ in starts), [float(at) - due for _, at in starts] or [math.inf]
    once = sum(count == 1 for count in runs.values())
    errors = HOSTS * jobs - sum(status in ("0", "124") for status in lines(hosts, "statuses"))
    harms = [jobs - len(runs), len(runs) - once, errors, sum(one.poll() is not None for one in holders)]
    figures = dict(zip(COUNTS + TIMES, [once, *harms, median(delays), max(delays)]))
    for figure, value in figures.items():
        samples.add("cron", client, figure, value=value)
    check(not any(harms), f"{hosts[0].folder.parent}: {figures}")


def row(samples: Samples, client: str, jobs: int, rounds: int) -> list[object]:
    counts, times = ([samples.values["cron", client, figure] for figure in figures] for figures in (COUNTS, TIMES))
    seconds = [f"{median(one):.1f} s" if one else "" for one in times]
    sums = [f"{sum(one):,}" if one else "" for one in counts]
    return [client, f"{jobs:,}", f"{len(counts[0])} of {rounds}", *sums, *seconds]


def run(folder: Path, smoke: bool) -> None:
    jobs, rounds = (dict.fromkeys(JOBS, 30), 1) if smoke else (JOBS, 3)
    samples = Samples()
    for client in CLIENTS:
        run_all([partial(measure, samples, client, jobs[client])], folder, rounds, members=HOSTS)
    table(
        "Cron jobs that are due together",
        f"Each of {HOSTS} hosts starts the same jobs at the same moment, with a `--min-hold` of {MIN_HOLD} s: "
        "either from one process through the API, or with a `muster lock` for each job. "
        f"Meanwhile, {HOSTS * LEASES_PER_HOST} other jobs hold leases. They and the agents have a higher priority, "
        "because all hosts share one machine. An error is an exit status other than 0 and 124, "
        f"or no exit within {5 * MIN_HOLD} s. Each client has {rounds} rounds. The counts are sums over the measured rounds. "
        "The times are medians of those rounds, and cover only the jobs that started.",
        ["Client", "Jobs", "Measured rounds", *COUNTS, *TIMES],
        [row(samples, client, jobs[client], rounds) for client in CLIENTS],
    )
