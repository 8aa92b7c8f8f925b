"""What every fault and operation works with."""

import contextlib
import random
import signal
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from testbed.report import Failure
from testbed.schedule import pause
from testbed.wait import eventually

from . import accounts, registrations
from .checks.disturbances import Kind
from .checks.events import instances_gone
from .cluster import Cluster, names
from .history import Entry, Reader, Recorder
from .machine import LOCKS, RESOURCES, Machine
from .timing import PRESETS

Victims = list[Machine]

# How soon after a step everything must work again. The second removal of a member delays its return by 30 s.
RECOVERY = 90

# How soon after all hosts are back the cluster has all its voters.
FULL_TOLERANCE = 10

# A cluster is steady once it has worked without any change for these seconds, or for `lease` if that is longer.
QUIET = 2.5

# The seconds that an operator's command takes in a healthy cluster.
COMMAND_TIME = 0.1


class Scene:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.dice = cluster, random.Random()
        self.record, self.history = Recorder(cluster.deployment.history, "test"), Reader(cluster.deployment.history)
        # What happens during the current step. It returns False if it waits for a later moment.
        self.meanwhile: Callable[[], bool] | None = None
        # Whether the current step is an interruption of another one.
        self.is_interrupting = False
        # What the current step has left to do. The schedule closes it when no interruption is pending.
        self.unfinished = contextlib.ExitStack()
        # The disturbances that are in progress.
        self.ongoing: list[tuple[Kind, Victims]] = []
        self.daemons: dict[tuple[int, str], int | None] = {}
        self.entries_read = 0
        self.last_steady = self.last_disturbed = time.monotonic()

    def others(self, victims: Victims) -> Victims:
        return [machine for machine in self.cluster.healthy() if machine not in victims]

    @contextlib.contextmanager
    def disturbing(self, kind: Kind, victims: Victims, **details: object) -> Iterator[None]:
        """Records what the block does to these hosts. The checker accepts no other cause of harm."""
        cluster, impaired = self.cluster, self.cluster.impaired
        coordinator, voters = cluster.roles()
        candidates = names(machine for machine in cluster.machines if machine.settings.is_candidate)
        details |= {"coordinator": coordinator, "voters": voters, "candidates": candidates}
        details |= {"members": names(cluster.machines), "began": time.monotonic()}
        cluster.impaired = impaired + victims
        self.ongoing.append((kind, victims))
        self.last_disturbed = time.monotonic()
        try:
            yield
        finally:
            self.ongoing.pop()
            cluster.impaired = impaired
            self.record("disturbance", kind=kind, hosts=names(victims), **details)
            # TERM makes an ephemeral member leave permanently, and its next agent joins as a new one.
            if kind == "stop" and (leaving := [victim for victim in victims if victim.settings.is_ephemeral]):
                self.record("disturbance", kind="leave", hosts=names(leaving), **details)

    def allow_overlap(self, within: float = 0) -> bool:
        """Marks a moment at which a step is half done. Returns whether other steps have run.

        They start after a random time of up to `within` seconds.
        """
        meanwhile, self.meanwhile = self.meanwhile, None
        if not meanwhile:
            return False
        if within:
            pause(self.dice.uniform(0, within))
        if meanwhile():
            return True
        self.meanwhile = meanwhile
        return False

    def hold(self, seconds: float | None = None) -> None:
        """Lets a fault last. By default, that is shorter than the tolerance, about as long as a lease, or longer."""
        tolerance = self.cluster.timing().outage_tolerance
        lengths = [0.3, 0.7 * tolerance, tolerance + 1, tolerance + 3, tolerance + 6]
        if self.is_interrupting and self.dice.random() < 0.6:
            # The programs keep their leases over a short fault, so the interrupted step still concerns them afterwards.
            lengths = [0.3, 0.3 * tolerance]
        if self.meanwhile and not seconds and self.dice.random() < 0.4:
            self.hold_until_verdict(max(lengths))
        else:
            pause(seconds or self.dice.choice(lengths) * self.dice.uniform(0.8, 1.2))
        for witness in [machine for machine in self.cluster.healthy() if machine.programs][:1]:
            # The answer may take a second, and must not make the fault longer.
            threading.Thread(target=accounts.record_problems, args=[witness]).start()
        self.allow_overlap()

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
            self.allow_overlap()
            machine.start_agent()
        self.await_ready(machine)

    def insist(self, machine: Machine, *arguments: str) -> None:
        """Repeats a command until it succeeds."""
        what = f"`muster {arguments[0]}` on {machine.name}"
        eventually(lambda: machine.muster(*arguments) is not None, what, RECOVERY, 0.5, retry_on=Failure)

    def operate(self, machine: Machine, *arguments: str) -> None:
        """Runs a command, which may overlap with another step. Only then may it fail, and is repeated."""
        with ThreadPoolExecutor(1) as pool:
            command = pool.submit(machine.muster, *arguments)
            has_overlap = self.allow_overlap(within=COMMAND_TIME)
        if has_overlap and isinstance(command.exception(), Failure):
            self.insist(machine, *arguments)
        else:
            command.result()

    def leader_write(self) -> Entry | None:
        """The latest write under the leader's lock, unless that is vacant."""
        writes = self.history.since(time.monotonic() - 0.5, "write")
        return next((write for write in reversed(writes) if write["resource"] == "leader lock"), None)

    def leader(self) -> Machine | None:
        write = self.leader_write()
        return next((machine for machine in self.cluster.machines if write and machine.name == write["host"]), None)

    def coordinator(self) -> Machine | None:
        name, _ = self.cluster.roles()
        return next((machine for machine in self.cluster.machines if machine.name == name), None)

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
        members, voters = self.cluster.defect_of_members, self.cluster.defect
        eventually(lambda: not members(), lambda: f"a whole cluster ({members()})", RECOVERY, 0.2)
        # docs/cluster.md, "Voters": the times are for the default `lease`, and grow with it.
        limit = FULL_TOLERANCE * max(1, self.cluster.timing().lease / PRESETS["lan"].lease)
        eventually(lambda: not voters(), lambda: f"the full fault tolerance ({voters()})", limit, 0.2)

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
            for job in ["lock", "shard"] if machine.settings.has_jobs else []:
                if not Path(f"/proc/{self.daemons.get((machine.port, job))}").exists():
                    return f"the job under the {job} of {machine.name} is not running"
        if not self.history.since(time.monotonic() - 2, "lock-ledger"):
            return "nobody uses the ledger of the lock job-list"
        written = {write["resource"] for write in self.history.since(time.monotonic() - 1, "write")}
        return next((f"the {resource} is vacant" for resource in RESOURCES if resource not in written), None)
