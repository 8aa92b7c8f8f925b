"""False deaths on slow links, and the time to detect a slow host that then fails."""

import contextlib
import math
import random
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from outage_bench.systems import Cluster, Muster, Serf
from testbed.links import adjustable_link
from testbed.network import Host
from testbed.report import check, table
from testbed.schedule import pause
from testbed.uplink import full_uplink
from testbed.wait import eventually

from .timing import PATIENCE, seconds_until, spread
from .trials import Samples, await_voters, run_all


@dataclass
class Scenario:
    name: str
    # In seconds: the round trip between all hosts, that of one host after a step, and the length of one host's queue.
    steady: float = 0
    step: float = 0
    queue: float = 0


SCENARIOS = [
    *(Scenario(f"Round trips of {ms} ms", steady=ms / 1000) for ms in (30, 80, 200)),
    *(Scenario(f"One host steps to {ms:,} ms", step=ms / 1000) for ms in (300, 1500)),
    Scenario("One full uplink, queue of 1 s", queue=1),
]
SYSTEMS: dict[str, type[Cluster]] = {"Muster": Muster, "Serf": Serf}


def measure(samples: Samples, scenario: Scenario, system: str, seconds: float, hosts: list[Host]) -> None:
    record = partial(samples.add, scenario.name, system)
    with contextlib.ExitStack() as cleanup:
        links = {host: cleanup.enter_context(adjustable_link(host)) for host in hosts}
        for link in links.values():
            link.delay(scenario.steady / 2, scenario.steady / 20)
        cluster, victim, jobs = SYSTEMS[system](hosts, []), hosts[-1], []
        if isinstance(cluster, Muster):
            await_voters(cluster)
            coordinator = cluster.coordinator()
            victim = coordinator if scenario.queue else random.choice([one for one in hosts if one is not coordinator])
        others = [host for host in hosts if host is not victim]
        if isinstance(cluster, Muster):
            jobs = [cluster.start_job(host, host.name) for host in others]
            eventually(lambda: all(cluster.runs_job(host, host.name) for host in others), "the jobs", interval=0.2)
        pause(seconds / 3)
        if scenario.step:
            links[victim].delay(scenario.step)
        if scenario.queue:
            cleanup.enter_context(full_uplink(links[victim], scenario.queue))
        pause(seconds + random.random())
        dead = {name for host in hosts for name in cluster.logged(host, cluster.dead)}
        record("false deaths", value=len(dead))
        if jobs:
            terminated = sum(job.poll() is not None for job in jobs)
            record("terminated jobs", value=terminated)
            harm = f"{len(dead)} false deaths and {terminated} terminated jobs"
            check(not dead and not terminated, f"{victim.folder}: {scenario.name}: {harm}")

        def is_detected() -> bool:
            return any(victim.name in cluster.logged(host, cluster.dead) for host in others)

        if not is_detected():
            victim.switch_off()
            detection = seconds_until(is_detected, interval=0.05)
            record("detection", value=detection)
            check(math.isfinite(detection), f"{victim.folder}: {scenario.name}: {system} did not detect the dead host")


def row(samples: Samples, scenario: str, system: str, runs: int) -> list[object]:
    figures = "false deaths", "terminated jobs", "detection"
    deaths, jobs, times = (samples.values[scenario, system, figure] for figure in figures)
    detection = spread(times, runs)
    return [scenario, system, len(deaths), sum(deaths) if deaths else "", sum(jobs) if jobs else "", detection]


def run(folder: Path, smoke: bool) -> None:
    rounds, seconds = (1, 5) if smoke else (4, 30)
    samples, cases = Samples(), [(scenario, system) for scenario in SCENARIOS for system in SYSTEMS]
    load = run_all([partial(measure, samples, *case, seconds) for case in cases], folder, rounds)
    table(
        "False deaths and detection",
        f"Each run has five hosts with default settings. After {seconds} s on the slow network, a slow host is switched "
        f"off. The time runs until the first member declares it dead, for at most {PATIENCE} s. With Muster, the four other "
        f"hosts run a job under a lock, and the full uplink is the coordinator's. {load}",
        ["Network", "System", "Runs", "False deaths", "Terminated jobs", "Dead host detected"],
        [row(samples, scenario.name, system, rounds) for scenario, system in cases],
    )
