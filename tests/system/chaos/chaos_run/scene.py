"""What every fault and operation works with."""

import contextlib
import random
import signal
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from testbed.report import Failure
from testbed.schedule import pause
from testbed.wait import eventually

from . import accounts, registrations
from .checks.disturbances import Kind
from .checks.events import instances_gone
from .cluster import Cluster, names
from .history import Reader, Recorder
from .machine import LOCKS, RESOURCES, Machine

Victims = list[Machine]

# How soon after a step everything must work again. The second removal of a member delays its return by 30 s.
RECOVERY = 90

# A cluster is steady once it has worked without any change for these seconds, or for `lease` if that is longer.
QUIET = 2.5


class Scene:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.dice = cluster, random.Random()
        self.record, self.history = Recorder(cluster.deployment.history, "test"), Reader(cluster.deployment.history)
        # What happens during the current fault.
        self.meanwhile: Callable[[], None] | None = None
        self.daemons: dict[tuple[int, str], int | None] = {}
        self.entries_read = 0
        self.last_steady = time.monotonic()

    def others(self, victims: Victims) -> Victims:
        return [machine for machine in self.cluster.healthy() if machine not in victims]

    @contextlib.contextmanager
    def disturbing(self, kind: Kind, victims: Victims, **details: object) -> Iterator[None]:
        """Records what the block does to these hosts. The checker accepts no other cause of harm."""
        cluster, impaired = self.cluster, self.cluster.impaired
        coordinator, voters = cluster.roles()
        candidates = names(machine for machine in cluster.machines if machine.settings.is_candidate)
        details |= {"coordinator": coordinator, "voters": voters, "candidates": candidates}
        details |= {"members": names(cluster.machines), "is_mixed": cluster.is_mixed, "began": time.monotonic()}
        cluster.impaired = impaired + victims
        try:
            yield
        finally:
            cluster.impaired = impaired
            self.record("disturbance", kind=kind, hosts=names(victims), **details)

    def hold(self, seconds: float | None = None) -> None:
        """Lets a fault last. By default, that is shorter than the tolerance, about as long as a lease, or longer."""
        tolerance = self.cluster.timing().outage_tolerance
        lengths = [0.3, 0.7 * tolerance, tolerance + 1, tolerance + 3, tolerance + 6]
        meanwhile, self.meanwhile = self.meanwhile, None
        if meanwhile and not seconds and self.dice.random() < 0.4:
            self.hold_until_verdict(max(lengths))
        else:
            pause(seconds or self.dice.choice(lengths) * self.dice.uniform(0.8, 1.2))
        for witness in [machine for machine in self.cluster.healthy() if machine.programs][:1]:
            # The answer may take a second, and must not make the fault longer.
            threading.Thread(target=accounts.record_problems, args=[witness]).start()
        if meanwhile:
            meanwhile()

    def hold_until_verdict(self, longest: float) -> None:
        """An operator who reacts to a verdict acts while the leases of the dead member still run."""
        began = time.monotonic()

        def is_over() -> bool:
            return any(map(instances_gone, self.history.since(began, "event"))) or time.monotonic() > began + longest

        eventually(is_over, timeout=RECOVERY, interval=0.05)

    def restart(self, machine: Machine, number: int = signal.SIGTERM) -> None:
        """Restarts an agent, and waits until it is ready."""
        with self.disturbing("stop" if number == signal.SIGTERM else "kill", [machine]):
            machine.stop_agent(number)
            machine.start_agent()
        self.await_ready(machine)

    def insist(self, machine: Machine, *arguments: str) -> None:
        """Repeats a command until it succeeds."""
        what = f"`muster {arguments[0]}` on {machine.name}"
        eventually(lambda: machine.muster(*arguments) is not None, what, RECOVERY, 0.5, retry_on=Failure)

    def leader(self) -> Machine | None:
        writes = self.history.since(time.monotonic() - 0.5, "write")
        hosts = [write["host"] for write in writes if write["resource"] == "leader lock"]
        return next((machine for machine in self.cluster.machines if machine.name in hosts[-1:]), None)

    def await_ready(self, machine: Machine) -> None:
        eventually(machine.is_ready, f"the readiness of {machine.name}", RECOVERY, 0.2)
        machine.record("ready")

    def await_lock(self, machine: Machine) -> None:
        """Waits until a program of this host has used a lock."""
        began = time.monotonic()

        def has_written() -> bool:
            writes = self.history.since(began, "write")
            return any(one["host"] == machine.name and one["resource"] in LOCKS for one in writes)

        eventually(has_written, f"a lock on {machine.name}", RECOVERY, 0.2)

    def await_whole(self) -> None:
        defect = self.cluster.defect
        eventually(lambda: not defect(), lambda: f"a whole cluster ({defect()})", RECOVERY, 0.2)

    def await_steady(self) -> None:
        """Waits for the end of all effects of the earlier steps, so that those explain no later harm."""
        machines, first_seen = self.cluster.machines, dict[object, float]()
        quiet = max(QUIET, *(machine.first_lease for machine in machines))

        def defect() -> str | None:
            found = self.cluster.defect() or self.idle_workload() or registrations.wrong_list(self.cluster)
            return found or accounts.lasting_problem(self.cluster)

        def is_steady() -> bool:
            if defect():
                first_seen.clear()
                return False
            status, now = machines[0].status(), time.monotonic()
            state = status.get("epoch"), status.get("view"), *self.daemons.values()
            return now - first_seen.setdefault(state, now) >= quiet

        eventually(is_steady, lambda: f"a steady cluster ({defect()})", RECOVERY, 0.25)
        self.record("steady")
        registrations.record_states(self.cluster)
        since, self.last_steady = self.last_steady, time.monotonic()
        for witness in accounts.witnesses(self.cluster):
            accounts.record_incidents(witness, since)
        self.record_status()

    def record_status(self) -> None:
        for machine in self.cluster.healthy():
            if (status := machine.status()).get("quorum") == "held":
                machine.record("status", tolerance=status["outage_tolerance_ms"] / 1000, voters=len(status["voters"]))

    def idle_workload(self) -> str | None:
        entries = self.history.read()
        for entry in entries[self.entries_read :]:
            if entry["op"] in ("started", "terminated"):
                self.daemons[entry["port"], entry["job"]] = entry["pid"] if entry["op"] == "started" else None
        self.entries_read = len(entries)
        for machine in self.cluster.machines:
            for job in "lock", "shard":
                if not Path(f"/proc/{self.daemons.get((machine.port, job))}").exists():
                    return f"the job under the {job} of {machine.name} is not running"
        if not self.history.since(time.monotonic() - 2, "lock-ledger"):
            return "nobody uses the ledger of the lock job-list"
        written = {write["resource"] for write in self.history.since(time.monotonic() - 1, "write")}
        return next((f"the {resource} is vacant" for resource in RESOURCES if resource not in written), None)
