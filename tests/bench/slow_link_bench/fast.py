"""Detection, failover and idle traffic on a fast network, as ratios to an earlier release."""

import os
import random
import re
import time
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from pathlib import Path
from statistics import fmean, quantiles

from outage_bench.systems import Muster
from testbed.network import Host
from testbed.processes import output_of
from testbed.report import table
from testbed.schedule import pause
from testbed.wait import eventually

from .trials import Samples, Trial, await_voters, run_all


@dataclass
class Crash:
    figure: str
    of_coordinator: bool
    of_host: bool
    # For each binary. A time that varies more needs more samples.
    clusters: int


CRASHES = [
    Crash("Killed process declared dead (ms)", of_coordinator=False, of_host=False, clusters=3),
    Crash("Dead host declared dead (ms)", of_coordinator=False, of_host=True, clusters=2),
    Crash("Failover, coordinator killed (ms)", of_coordinator=True, of_host=False, clusters=3),
    Crash("Failover, coordinator's host dead (ms)", of_coordinator=True, of_host=True, clusters=5),
]
# Each figure's column in /proc/net/dev.
IDLE = {"Idle packets/s per member": 9, "Idle bytes/s per member": 8}
BINARIES = {"current": os.environ["MUSTER_BIN"], "earlier": os.environ["MUSTER_EARLIER"]}

# The range of the time between the return of a member and the next crash, in seconds.
REST = (4, 6)


def measure_crashes(samples: Samples, crash: Crash, release: str, seconds: float, hosts: list[Host]) -> None:
    cluster = Muster(hosts, [], BINARIES[release])
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        await_voters(cluster)
        pause(random.uniform(*REST))
        coordinator = cluster.coordinator()
        victim = coordinator if crash.of_coordinator else random.choice([one for one in hosts if one is not coordinator])
        samples.add(crash.figure, release, value=1000 * time_crash(cluster, crash, victim))
        victim.connect()
        cluster.start_agent(victim)


def time_crash(cluster: Muster, crash: Crash, victim: Host) -> float:
    """The seconds until all survivors have logged the verdict, or the new coordinator."""
    logs = {host.log("agent"): host.log("agent").stat().st_size for host in cluster.hosts if host is not victim}

    def logged_at(event: str) -> float | None:
        found = [re.search(rf"(?m)^(\S+)Z \w+ {event}", log.read_bytes()[old:].decode()) for log, old in logs.items()]
        times = [datetime.fromisoformat(f"{line[1]}+00:00").timestamp() for line in found if line]
        return max(times) if len(times) == len(logs) else None

    if crash.of_host:
        victim.disconnect()
    failed = time.time()
    cluster.agents[victim].kill()
    known = eventually(lambda: logged_at(f"member-dead member={victim.name} "), "the verdict", interval=0.25)
    if crash.of_coordinator:
        known = eventually(lambda: logged_at(f"coordinator-changed member=(?!{victim.name} )"), "a new coordinator")
    return known - failed


def measure_idle(samples: Samples, release: str, seconds: float, hosts: list[Host]) -> None:
    def sent() -> dict[str, int]:
        counters = [Path(f"/proc/{host.holder.pid}/net/dev").read_text().partition("eth0:")[2].split() for host in hosts]
        return {figure: sum(int(one[column]) for one in counters) for figure, column in IDLE.items()}

    await_voters(Muster(hosts, [], BINARIES[release]))
    window = seconds / 7
    pause(window)
    for _ in range(6):
        before, began = sent(), time.monotonic()
        pause(window)
        for figure, total in sent().items():
            samples.add(figure, release, value=(total - before[figure]) / (time.monotonic() - began) / len(hosts))


def trimmed_mean(values: list[float]) -> float:
    """Times that depend on a timer's phase are spread evenly, so their median would need more samples."""
    cut = len(values) // 20
    return fmean(sorted(values)[cut : len(values) - cut])


def row(samples: Samples, figure: str) -> list[str]:
    current, earlier = (samples.values[figure, release] for release in BINARIES)
    counts = f"{len(current)} and {len(earlier)}"
    if not current or not earlier:
        return [figure, "", "", "", "", counts]

    def resampled(values: list[float]) -> float:
        return trimmed_mean(random.choices(values, k=len(values)))

    low, *_, high = quantiles((resampled(current) / resampled(earlier) for _ in range(2000)), n=40)
    new, old = trimmed_mean(current), trimmed_mean(earlier)
    return [figure, f"{new:,.1f}", f"{old:,.1f}", f"{new / old:.2f}", f"{low:.2f} to {high:.2f}", counts]


def run(folder: Path, smoke: bool) -> None:
    samples, seconds = Samples(), 14 if smoke else 250
    trials: list[Trial] = [partial(measure_idle, samples, release, seconds) for release in BINARIES]
    for crash in CRASHES:
        releases = (1 if smoke else crash.clusters) * [*BINARIES]
        trials += [partial(measure_crashes, samples, crash, release, seconds) for release in releases]
    load = run_all(trials, folder)
    version = output_of(BINARIES["earlier"], "--version").split()[1]
    table(
        "Cost on a fast network",
        "Each cluster has five hosts with default settings, and all clusters run at the same time. The values are means, "
        "without the highest and lowest 5%. A time ends when all survivors have logged the event. The confidence "
        f"interval of the ratio is bootstrapped. {load}",
        ["Figure", "Current", f"Release {version}", "Ratio", "95% interval", "Samples"],
        [row(samples, figure) for figure in [*(crash.figure for crash in CRASHES), *IDLE]],
    )
