"""Judges a history. It shares no code with Muster, and knows only what the programs and the faults recorded."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from .history import Entry

# The seconds after which an endpoint whose program was killed must have left every list.
UNLISTED_WITHIN = 30

# A ledger whose last write is this close before a fault that loses copies may be lost too.
LEDGER_AT_RISK = 60

# The default `outage_tolerance`, in seconds.
TOLERANCE = 2


@dataclass(frozen=True)
class Violation:
    t: float
    rule: str
    detail: str


@dataclass
class Tenure:
    """The time in which one holder used a lock or shard."""

    resource: str
    host: str
    token: int
    first: float
    last: float

    @property
    def lease(self) -> tuple[str, str, int]:
        return self.resource, self.host, self.token

    def __str__(self) -> str:
        return f"{self.host} with token {self.token}"


@dataclass(frozen=True)
class Window:
    """The time of a fault. It `voids` a guarantee if the manual says so."""

    name: str
    hosts: tuple[str, ...]
    voids: tuple[str, ...]
    first: float
    last: float


def having(op: str, history: Iterable[Entry]) -> list[Entry]:
    return sorted((entry for entry in history if entry["op"] == op), key=lambda entry: entry["t"])


def windows(history: list[Entry]) -> list[Window]:
    faults = having("fault", history)
    return [Window(one["name"], tuple(one["hosts"]), tuple(one["voids"]), one["began"], one["t"]) for one in faults]


def is_void(guarantee: str, faults: list[Window], first: float, last: float) -> bool:
    return any(guarantee in one.voids and one.first <= last and first <= one.last for one in faults)


def tenures(history: list[Entry]) -> list[Tenure]:
    """In the order of their first writes."""
    found: dict[object, Tenure] = {}
    for write in having("write", history):
        new = Tenure(write["resource"], write["host"], write["token"], write["t"], write["t"])
        found.setdefault((new.resource, new.host, write["holder"]), new).last = write["t"]
    return list(found.values())


def check_holders(history: list[Entry]) -> Iterator[Violation]:
    """A fenced register would reject every write of a holder whose token is not the highest so far."""
    faults = windows(history)
    latest: dict[str, Tenure] = {}
    highest: dict[str, Tenure] = {}
    leases: set[tuple[str, str, int]] = set()
    for new in tenures(history):
        is_split = is_void("one cluster", faults, new.first, new.first)
        if (old := latest.get(new.resource)) and new.first < old.last and not is_split:
            detail = f"{new.resource}: {old} and {new} overlap for {min(old.last, new.last) - new.first:.2f} s"
            yield Violation(new.first, "one holder", detail)
        top = highest.get(new.resource)
        if top and not is_split and new.token <= top.token:
            # A lease has several tenures if its work is long or restarts, and a merge does not end it.
            is_parallel = is_void("one cluster", faults, top.first, top.first) and new.lease in leases
            if new.lease != top.lease and not is_parallel:
                yield Violation(new.first, "tokens increase", f"{new.resource}: {new} follows {top}")
        leases.add(new.lease)
        latest[new.resource] = max(old or new, new, key=lambda one: one.last)
        highest[new.resource] = max(top or new, new, key=lambda one: one.token)


def check_calls(history: list[Entry]) -> Iterator[Violation]:
    executions = Counter(entry["call"] for entry in having("execute", history))
    allowed = {"answered": [1], "not-done": [0], "unknown": [0, 1]}
    for call in having("call", history):
        times = executions[call["call"]]
        if times not in allowed[call["outcome"]] or call.get("answer", call["call"]) != call["call"]:
            detail = f"{call['call']} is {call['outcome']} ({call.get('answer')}), and was executed {times} times"
            yield Violation(call["t"], "true outcomes", detail)


def check_ledgers(history: list[Entry]) -> Iterator[Violation]:
    """A takeover reads the last step that is ever acknowledged, or a later one."""
    stored = {entry["job"]: entry for entry in having("stored", history)}
    for taken in having("taken", history):
        if (last := stored.get(taken["job"])) and last["step"] > taken["step"]:
            detail = f"job {taken['job']} was taken over at step {taken['step']}, but {last['step']} was acknowledged"
            yield Violation(taken["t"], "no write is lost", detail)


def untaken_jobs(history: list[Entry]) -> list[str]:
    """The jobs that their hosts have given up, and that no takeover has read."""
    faults, stored = windows(history), having("stored", history)
    ends = {entry["job"]: entry["t"] for entry in stored}
    settled = {entry["job"] for entry in [*{one["host"]: one for one in stored}.values(), *having("taken", history)]}
    return [job for job, t in ends.items() if job not in settled and not is_void("copies", faults, t, t + LEDGER_AT_RISK)]


def check_services(history: list[Entry]) -> Iterator[Violation]:
    ended = {entry["port"]: entry["t"] for entry in having("ended", history)}
    reported: set[int] = set()
    for listed in having("listed", history):
        for port in set(listed["ports"]) & ended.keys() - reported:
            if (age := listed["t"] - ended[port]) > UNLISTED_WITHIN:
                reported.add(port)
                yield Violation(listed["t"], "true lists", f"{listed['host']} lists port {port} {age:.0f} s after its end")


def check_views(history: list[Entry]) -> Iterator[Violation]:
    """Histories have different epochs, so an epoch and a number identify a view."""
    admitted: dict[tuple[int, str], set[int]] = defaultdict(set)
    for seen in having("view", history):
        for subject, view in seen["up"].items():
            known = admitted[seen["epoch"], subject]
            if known and view not in known:
                yield Violation(seen["t"], "same views", f"{subject} was admitted in the views {known} and {view}")
            known.add(view)
    coordinators: dict[int, str] = {}
    previous: dict[str, Entry] = {}
    for event in having("event", history):
        if event["type"] == "coordinator-changed":
            if (first := coordinators.setdefault(event["epoch"], event["subject"])) != event["subject"]:
                yield Violation(event["t"], "same views", f"epoch {event['epoch']} has {first} and {event['subject']}")
        if (before := previous.get(event["stream"])) and not follows(before, event):
            yield Violation(event["t"], "events in order", f"{event} follows {before}")
        previous[event["stream"]] = event


def follows(before: Entry, event: Entry) -> bool:
    (old_agent, old), (agent, new) = (map(int, one["cursor"].split(".")) for one in (before, event))
    return agent != old_agent or (new > old and (event["epoch"] != before["epoch"] or event["view"] >= before["view"]))


def check_slow_links(history: list[Entry]) -> Iterator[Violation]:
    """Only the instances that were members when the link became slow count: a verdict can be reported late."""
    deaths = [event for event in having("event", history) if event["type"] == "member-dead"]
    terminated = having("terminated", history)
    for slow in having("slow", history):
        cause = f"with round trips of up to {slow['round_trip']} s on {', '.join(slow['hosts'])}"
        is_minority = 2 * len(slow["hosts"]) < len(slow["members"])
        hosts = {member.partition("/")[0]: member for member in slow["members"]}
        healthy = hosts.keys() - slow["hosts"] if is_minority else set()
        stay_alive = {hosts[host] for host in (hosts if slow["round_trip"] <= 0.75 * TOLERANCE else healthy)}
        keep_jobs = hosts.keys() if slow["round_trip"] <= TOLERANCE / 2 else healthy
        for death in deaths:
            if slow["began"] <= death["t"] <= slow["t"] and death["subject"] in stay_alive:
                stay_alive.remove(death["subject"])
                yield Violation(death["t"], "slow is not dead", f"{death['subject']} was declared dead {cause}")
        for job in terminated:
            if slow["began"] <= job["t"] <= slow["t"] and job["host"] in keep_jobs:
                detail = f"the job under `muster {job['wrapper']}` on {job['host']} was terminated {cause}"
                yield Violation(job["t"], "jobs survive slow links", detail)


def check_crashes(history: list[Entry]) -> Iterator[Violation]:
    for crash in having("crash", history):
        yield Violation(crash["t"], "no crash", f"{crash['host']}: {crash['trace']}")


def violations(history: list[Entry]) -> list[Violation]:
    checks = check_holders, check_calls, check_ledgers, check_services, check_views, check_slow_links, check_crashes
    return sorted((found for check in checks for found in check(history)), key=lambda found: found.t)


def missing_progress(history: list[Entry], since: float, ports: dict[str, int], resources: list[str]) -> list[str]:
    """What has not worked since that time. `ports` has the endpoint of each host."""
    recent = [entry for entry in history if entry["t"] >= since]
    written = {entry["resource"] for entry in having("write", recent)}
    missing = [f"a holder of {resource}" for resource in resources if resource not in written]
    successes = {
        "an answered call": [entry for entry in having("call", recent) if entry["outcome"] == "answered"],
        "an executed call": having("execute", recent),
        "a ledger write": having("stored", recent),
        "the full service": [entry for entry in having("listed", recent) if entry["ports"] == sorted(ports.values())],
    }
    for what, entries in successes.items():
        missing += [f"{what} on {host}" for host in sorted(ports.keys() - {entry["host"] for entry in entries})]
    views = {entry["host"]: (entry["epoch"], entry["view"], sorted(entry["up"])) for entry in having("view", recent)}
    if len(views) < len(ports) or any(one != min(views.values()) or len(one[2]) != len(ports) for one in views.values()):
        missing.append(f"one view with all hosts: {views}")
    return missing + [f"a takeover of job {job}" for job in untaken_jobs(history)]
