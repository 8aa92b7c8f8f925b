"""Finds everything in a history that an operator would count as harm."""

import itertools
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum, auto

from ..crontab import MIN_HOLD, PERIOD
from ..history import CANDIDATE_LOCKS, Entry, having, host_of
from .events import instances_gone
from .timeline import Timeline

# The seconds that a lock, a shard or the leader's endpoint may take to pass from one healthy program to the next.
HANDOVER = 2


class Effect(Enum):
    VERDICT = "verdict"
    LOCK_JOB = "terminated lock job"
    SHARD_JOB = "terminated shard job"
    LEADER_JOB = "terminated leader"
    SHORT_GRACE = "shortened grace"
    SKIPPED_CRON = "skipped cron job"
    LATE_CRON = "late cron job"
    REPEATED_CRON = "repeated cron job"
    VACANT_LOCK = "vacant lock"
    UNOWNED_SHARD = "unowned shard"
    EMPTY_SERVICE = "empty service"
    LOST_QUORUM = "lost quorum"
    SOLE_VOTER = "reduction to one voter"


class Role(Enum):
    VICTIM = auto()
    HOLDER = auto()
    SUCCESSOR = auto()
    WAITER = auto()


JOBS = {"lock": Effect.LOCK_JOB, "shard": Effect.SHARD_JOB, "leader": Effect.LEADER_JOB}


@dataclass(frozen=True)
class Harm:
    effect: Effect
    # The affected host, unless the harm is to the whole cluster.
    host: str | None
    first: float
    last: float
    detail: str
    # The hosts that had the lock, the shard or an endpoint before, and those that got it.
    holders: set[str] = field(default_factory=set)
    successors: set[str] = field(default_factory=set)
    # Whether it concerns a workload that some hosts do not run.
    needs_candidate: bool = False
    # The hosts that compete for the lock.
    waiters: set[str] = field(default_factory=set)

    def hosts_as(self, role: Role) -> set[str]:
        victims = {self.host} if self.host else set()
        return {Role.VICTIM: victims, Role.HOLDER: self.holders, Role.SUCCESSOR: self.successors, Role.WAITER: self.waiters}[role]


def verdicts(history: list[Entry]) -> Iterator[Harm]:
    """Only the first report counts, because a host that was cut off learns of a verdict late."""
    known: set[str] = set()
    # A paused agent answers an early request with a late list.
    lists = [entry | {"t": entry["answered"]} for entry in having("view", history)]
    for entry in sorted(having("event", history) + lists, key=lambda entry: entry["t"]):
        for subject in instances_gone(entry) - known:
            known.add(subject)
            yield Harm(Effect.VERDICT, host_of(subject), entry["t"], entry["t"], subject)


def terminated_jobs(history: list[Entry]) -> Iterator[Harm]:
    """A job that is killed without TERM shows only by its next start."""
    running: set[tuple[int, str]] = set()
    for entry in sorted(having("started", history) + having("terminated", history), key=lambda entry: entry["t"]):
        job, host, t = (entry["port"], entry["job"]), entry["host"], entry["t"]
        if entry["op"] == "terminated":
            running.discard(job)
            yield Harm(JOBS[entry["job"]], host, t, t, f"on {host}")
        elif job in running:
            yield Harm(JOBS[entry["job"]], host, t, t, f"on {host}, without TERM")
        # The leader's next start on the same host can be much later. Its lock shows as vacant instead.
        elif entry["job"] != "leader":
            running.add(job)


def short_graces(history: list[Entry]) -> Iterator[Harm]:
    """KILL comes shortly before the end of the grace."""
    timeline, end = Timeline(history), max(entry["t"] for entry in history)
    kills = {entry["pid"]: entry["t"] for entry in having("stopping", history)}
    for entry in having("terminated", history):
        host, t = entry["host"], entry["t"]
        if (killed := kills.get(entry["pid"], end)) < end - 1:
            grace = timeline.lowest(t - timeline.highest(t, t).longest_lock_lease, t).termination_grace
            if killed - t < 0.8 * grace - 0.4:
                yield Harm(Effect.SHORT_GRACE, host, t, killed + 0.2, f"{killed - t:.1f} s of {grace} s on {host}")


def skipped_cron_jobs(history: list[Entry]) -> Iterator[Harm]:
    """A job must be skipped if a delayed run of the same line is within its `--min-hold`."""
    runs, end = having("cron-ran", history), max(entry["t"] for entry in history)
    ran, hosts = {run["due"]: {run["host"]} for run in runs}, {entry["host"] for entry in history}
    attempts: dict[int, list[Entry]] = defaultdict(list)
    for entry in having("cron", history):
        attempts[entry["due"]].append(entry)
    for due, exits in attempts.items():
        if due not in ran and exits[-1]["t"] < end - HANDOVER:
            statuses = {entry["host"]: entry["status"] for entry in exits}
            last, holders = exits[-1]["t"], ran.get(due - PERIOD, hosts)
            if not any((run["due"] - due) % PERIOD == 0 and due - MIN_HOLD < run["t"] < last + HANDOVER for run in runs):
                yield Harm(Effect.SKIPPED_CRON, None, due, last, f"with the exit statuses {statuses}", holders)


def repeated_cron_jobs(history: list[Entry]) -> Iterator[Harm]:
    """A wrapper that begins after `--min-hold` asks for a new run. Its lateness needs a cause instead."""
    latest: dict[int, Entry] = {}
    for run in having("cron-ran", history):
        if (delay := run["begun_by"] - run["due"]) >= MIN_HOLD:
            yield Harm(Effect.LATE_CRON, run["host"], run["due"], run["begun_by"], f"by {delay:.1f} s on {run['host']}")
            continue
        if before := latest.get(run["due"]):
            detail = f"on {before['host']}, and {run['t'] - before['t']:.1f} s later on {run['host']}"
            yield Harm(Effect.REPEATED_CRON, before["host"], run["due"], run["t"], detail, successors={run["host"]})
        latest[run["due"]] = run


def grantees(grants: list[Entry], resource: str, first: float, last: float) -> set[str]:
    return {one["hosts"][resource] for one in grants if first <= one["t"] <= last and resource in one["hosts"]}


def vacancies(history: list[Entry]) -> Iterator[Harm]:
    """A vacancy that does not end is a lack of progress."""
    latest, grants = dict[str, Entry](), having("granted", history)
    writers = {(write["resource"], write["host"]) for write in having("write", history)}
    for write in having("write", history):
        resource = write["resource"]
        before, latest[resource] = latest.get(resource, write), write
        first, last = before["t"], write["t"]
        if last - first > HANDOVER and (resource.endswith(" lock") or " shard " in resource):
            effect = Effect.UNOWNED_SHARD if " shard " in resource else Effect.VACANT_LOCK
            holders = {before["host"]}
            successors = (grantees(grants, resource, first, last) - holders) | {write["host"]}
            detail = f"{resource}, from {before['host']} to {write['host']}, for {last - first:.1f} s"
            waiters = {host for written, host in writers if written == resource}
            yield Harm(effect, None, first, last, detail, holders, successors, resource in CANDIDATE_LOCKS, waiters)


def empty_services(history: list[Entry]) -> Iterator[Harm]:
    owners, grants = {one["port"]: one["host"] for one in having("started", history)}, having("granted", history)
    answers: dict[tuple[str, str], list[Entry]] = defaultdict(list)
    for listed in having("listed", history):
        answers[listed["host"], listed["service"]].append(listed)
    for (host, service), entries in answers.items():
        holders: set[str] = set()
        for has_endpoints, group in itertools.groupby(entries, lambda entry: bool(entry["ports"])):
            lists = list(group)
            first, last = lists[0]["t"], lists[-1]["t"]
            if has_endpoints:
                holders = {owners[port] for port in lists[-1]["ports"] if port in owners}
                continue
            # A holder may have failed before this host listed it.
            granted = grantees(grants, f"{service} lock", first - HANDOVER, last + HANDOVER)
            detail = f"{service} on {host}, for {last - first:.1f} s"
            yield Harm(Effect.EMPTY_SERVICE, host, first, last, detail, holders | granted, granted - holders, True)


def lost_quorums(history: list[Entry]) -> Iterator[Harm]:
    for event in having("event", history):
        if event["type"] == "quorum-lost":
            yield Harm(Effect.LOST_QUORUM, event["host"], event["t"], event["t"], f"on {event['host']}")


def sole_voters(history: list[Entry]) -> Iterator[Harm]:
    for before, after in itertools.pairwise(having("status", history)):
        if before["voters"] > after["voters"] == 1:
            yield Harm(Effect.SOLE_VOTER, None, before["t"], after["t"], f"from {before['voters']}")


FINDERS = [
    verdicts,
    terminated_jobs,
    short_graces,
    skipped_cron_jobs,
    repeated_cron_jobs,
    vacancies,
    empty_services,
    lost_quorums,
    sole_voters,
]


def harms(history: list[Entry]) -> list[Harm]:
    return [harm for find in FINDERS for harm in find(history)]
