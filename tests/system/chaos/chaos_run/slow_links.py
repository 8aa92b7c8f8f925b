"""The faults that slow links down. They record the facts from which checks.py derives what must survive."""

import contextlib
import time
from collections.abc import Callable

from testbed.links import Direction
from testbed.report import log
from testbed.uplink import full_uplink
from testbed.wait import eventually

from .scene import Scene, Victims
from .witnesses import Witness, witnesses

# The longest round trip between two hosts, in seconds. Two are just below the limits of T/2 and 0.75 T.
ROUND_TRIPS = [0.3, 0.6, 0.9, 1.4]
DIRECTIONS: list[Direction] = ["both", "both", "outgoing", "incoming"]

# Within these seconds, a fault that has ended can still cause a verdict or cost a lease.
AFTER_EFFECTS = 3


class Slowdown:
    def __init__(self, scene: Scene, victims: Victims, jobs: list[Witness]) -> None:
        self.cluster, self.dice = scene.cluster, scene.dice
        self.links = [victim.link for victim in victims]
        self.round_trip, self.direction = self.dice.choice(ROUND_TRIPS), self.dice.choice(DIRECTIONS)
        # A round trip between two slow hosts crosses both of their links.
        self.per_link = self.round_trip / min(len(victims), 2)
        self.running = self.await_steady_state(jobs)

    def await_steady_state(self, jobs: list[Witness]) -> dict[Witness, str | None]:
        """Waits until the view and all jobs have outlasted the effects of earlier faults. Returns the jobs' PIDs."""
        first_seen: dict[object, float] = {}

        def steady_jobs() -> dict[Witness, str | None] | None:
            for job in jobs:
                if job.process.poll() is not None:
                    job.start()
            pids, status, now = {job: job.pid() for job in jobs}, self.cluster.machines[0].status(), time.monotonic()
            if not all(pids.values()) or not self.cluster.is_whole():
                first_seen.clear()
                return None
            since = first_seen.setdefault((status.get("epoch"), status.get("view"), *pids.values()), now)
            return pids if now - since >= AFTER_EFFECTS else None

        return eventually(steady_jobs, "a steady cluster with jobs on all hosts", 90, 0.2)

    def observe(self, seconds: float) -> None:
        """Records the jobs that are terminated during this time."""
        end = time.monotonic() + seconds

        def is_over() -> bool:
            for job in [job for job, pid in self.running.items() if job.pid() != pid]:
                job.machine.record("terminated", wrapper=job.wrapper)
                del self.running[job]
            return time.monotonic() >= end

        eventually(is_over, interval=0.1)

    def delay(self, fraction: float) -> None:
        for link in self.links:
            link.delay(0.9 * fraction * self.per_link, 0.1 * fraction * self.per_link, self.direction)

    def step(self) -> None:
        self.delay(1)
        self.observe(self.dice.uniform(10, 25))

    def ramp(self) -> None:
        seconds = self.dice.uniform(3, 8)
        for tenths in range(1, 11):
            self.delay(tenths / 10)
            self.observe(seconds / 10)
        self.observe(10)

    def fill_queues(self) -> None:
        self.direction = "outgoing"
        for _ in range(2):
            with contextlib.ExitStack() as uplinks:
                for link in self.links:
                    uplinks.enter_context(full_uplink(link, self.per_link))
                self.observe(self.dice.uniform(3, 12))
            self.observe(self.dice.uniform(0, 1))


def slow_down(shape: Callable[[Slowdown], None]) -> Callable[[Scene, Victims], None]:
    def run(scene: Scene, victims: Victims) -> None:
        with witnesses(scene.cluster) as jobs:
            slowdown, hosts = Slowdown(scene, victims, jobs), [victim.name for victim in victims]
            members = [f"{one.name}/{one.agent.instance()}" for one in scene.cluster.machines]
            log(f"  round trips of up to {slowdown.round_trip} s on {', '.join(hosts)}")
            began = time.monotonic()
            try:
                shape(slowdown)
                slowdown.delay(0)
                slowdown.observe(AFTER_EFFECTS)
            finally:
                link = {"round_trip": slowdown.round_trip, "direction": slowdown.direction}
                victims[0].record("slow", began=began, hosts=hosts, members=members, **link)

    return run


def choose_slow_hosts(scene: Scene) -> Victims:
    """The coordinator, one other host, or all hosts."""
    machines = scene.cluster.machines
    name = machines[0].agent.coordinator()
    coordinator = [machine for machine in machines if machine.name == name]
    return scene.dice.choice([coordinator, [scene.dice.choice(scene.others(coordinator))], machines])
