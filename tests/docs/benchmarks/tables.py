"""Formats stored results as the blocks of docs/benchmarks.md and the README.

Each comparison is made from the results of one measurement, and so from one run on one machine. It is refused unless
all its systems were measured at one size, and at least `REPETITIONS` times. The results of a failed command are refused too,
unless their table accounts for every run.
"""

import math
import re
from collections.abc import Callable, Iterable, Sequence
from statistics import mean, median

from .plan import FAILOVER_SIZE, REPETITIONS
from .results import Results

# The names in the benchmarks, and on the page.
SYSTEMS = {
    "muster": "Muster",
    "muster-5s": "Muster, tolerance of 5 s",
    "muster-fast": "Muster `fast`",
    "serf": "Serf",
    "consul": "Consul",
}

# Some benchmarks also run the last release. The manual describes only this one.
LAST_RELEASE = re.compile(r"\blast release\b", re.IGNORECASE)


def table(header: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Omits the rows that have only a label."""
    rows = [row for row in rows if any(row[1:])]
    if not rows:
        raise LookupError("the results are empty")
    lines = ["|" + "".join(f" {cell} |" if cell != "" else " |" for cell in row) for row in [header, *rows]]
    lines.insert(1, "|" + "---|" * len(header))
    return "\n".join(lines)


def number(value: float) -> str:
    if math.isinf(value):
        return "timed out"
    decimals = 0 if value >= 100 or value == 0 else 1 if value >= 10 else 2 if value >= 0.1 else 3
    return f"{value:,.{decimals}f}"


def require_repetitions(count: int, subject: str) -> None:
    if count < REPETITIONS:
        raise ValueError(f"a comparison needs {REPETITIONS} runs of each system, and {subject} has {count}")


def column(results: Results, figure: str) -> list[list[float]]:
    """The samples of each of `SYSTEMS`, which are none if it was not measured."""
    records = [record for record in results.records() if record[0] != "version"]
    if len(sizes := {record[2] for record in records}) > 1:
        raise ValueError(f"a comparison needs one size, and the results have {', '.join(sorted(sizes))} members")
    found = [[float(record[3]) for record in records if record[:2] == [figure, system]] for system in SYSTEMS]
    for system, values in zip(SYSTEMS, found):
        if values:
            require_repetitions(len(values), f"{figure} of {system}")
    return found


def medians(columns: Sequence[list[float]], unit: str = "") -> list[str]:
    values = [median(samples) if samples else None for samples in columns]
    return ["" if value is None else number(value) + (unit if math.isfinite(value) else "") for value in values]


def with_ranges(columns: Sequence[list[float]]) -> list[str]:
    """Median seconds, each followed by its range."""
    return [
        f"{cell} ({number(min(samples))} to {number(max(samples))})" if len(set(samples)) > 1 else cell
        for cell, samples in zip(medians(columns, " s"), columns)
    ]


def idle(results: Results) -> str:
    figures = {"Packets": "Packets/s", "Bytes": "Bytes/s", "Cpu": "CPU time (ms/s)", "Resident": "Resident memory (MB)"}
    measured = dict(zip(SYSTEMS, column(results, "Packets")))
    for system in "muster", "serf":
        require_repetitions(len(measured[system]), system)
    columns = [medians(column(results, figure)) for figure in figures]
    return table(["System", *figures.values()], zip(SYSTEMS.values(), *columns))


def beyond_tolerance(results: Results) -> list[list[float]]:
    """For each of `SYSTEMS`, how long after each tolerated outage a dead host is declared dead."""
    tolerated, dead = column(results, "Tolerated"), column(results, "Dead")
    return [[median(times) - outage for outage in outages] if times else [] for outages, times in zip(tolerated, dead)]


def outages(results: Results) -> str:
    picture = "![Time until a dead host is declared dead, against the tolerated outage.](pictures/outages.svg)"
    header = ["System", "Tolerated outage", "Dead host declared dead", "Difference", "Killed agent declared dead"]
    columns = column(results, "Tolerated"), column(results, "Dead"), beyond_tolerance(results), column(results, "Killed")
    return f"{picture}\n\n{table(header, zip(SYSTEMS.values(), *map(with_ranges, columns)))}"


def dead_coordinator(results: Results) -> str:
    times = with_ranges(column(results, "CoordinatorDead"))
    return table(["System", "Coordinator declared dead"], zip(SYSTEMS.values(), times))


def half_broken(results: Results) -> str:
    labels = {"loss-50": "50% loss", "loss-80": "80% loss", "flapping": "Flapping link"}

    def rows(fault: str) -> Iterable[Sequence[str]]:
        times = [with_ranges(column(results, f"{fault} {figure}")) for figure in ("unlisted", "stays unlisted")]
        failed, changes = (column(results, f"{fault} {figure}") for figure in ("failed percent", "changes"))
        for system, *cells, percents, counts in zip(SYSTEMS.values(), *times, failed, changes):
            if percents:
                cells = [cell.replace(number(math.inf), "never") for cell in cells]
                yield [labels[fault], system, *cells, f"{median(percents):.1f}%", f"{median(counts):g}"]

    header = ["Fault", "System", "First unlisted", "Stays unlisted from", "Failed requests", "List changes"]
    load = max(map(int, re.findall(r"CPUs were (\d+)% busy", results.text)))
    note = f"The machine's CPUs were up to {load}% busy."
    return f"{note}\n\n{table(header, (row for fault in labels for row in rows(fault)))}"


def faults(results: Results) -> str:
    rows = {
        "LossDead": "25% of UDP is lost: false deaths",
        "StoppedDead": "10% of the members are paused for 2 s of every 2.5 s: false deaths",
        "IncomingWell": "10% lose all incoming packets, three times for 5 s: deaths of healthy members",
        "IncomingSick": "The same: removals of each faulty member",
        "OutgoingWell": "10% lose 80% of outgoing packets: deaths of healthy members",
        "OutgoingSick": "The same: removals of each faulty member",
    }

    def cells(figure: str) -> list[str]:
        found = dict(zip(SYSTEMS, column(results, figure)))
        return [f"{round(mean(found[system]), 2):g}" for system in ("muster", "serf")]

    return table(["Fault", "Muster", "Serf"], ([label, *cells(figure)] for figure, label in rows.items()))


def failovers(role: str, results: Results) -> dict[tuple[str, str], list[float]]:
    """The samples, by the kind of failure and the system."""
    for command in re.findall(r"^\$ .*(tests/bench/failover .*)", results.text, re.MULTILINE):
        if f" {FAILOVER_SIZE} " not in command:
            raise ValueError(f"a comparison needs one size, and `{command}` lacks `{FAILOVER_SIZE}`")
    found: dict[tuple[str, str], list[float]] = {}
    for kind, system, failure, seconds in results.records():
        if kind == role:
            found.setdefault((failure, system.removesuffix(", 3 voters")), []).append(float(seconds))
    for (failure, system), values in found.items():
        require_repetitions(len(values), f"{system} with the {failure}")
    return found


def failover_table(role: str, results: Results) -> str:
    found = failovers(role, results)
    failures, systems = ("process killed", "host off"), dict.fromkeys(system for _, system in found)
    columns = [with_ranges([found.get((failure, system), []) for system in systems]) for failure in failures]
    return table(["System", *map(str.capitalize, failures)], zip(systems, *columns))


def report(output: str) -> str:
    """The Markdown that a command has printed, without its headings and the rows of the last release."""
    if "|---" not in output:
        raise LookupError("the results have no table")
    lines = re.sub(r"^## .*\n+", "", output, flags=re.MULTILINE).splitlines()
    kept = (line for line in lines if not (line.startswith("|") and LAST_RELEASE.search(line)))
    return "\n".join(kept).replace("| This release |", "| Muster |")


def repeated_report(command: str, results: Results) -> str:
    """The tables of commands that repeat their runs themselves, and say how often."""
    text = "\n\n".join(map(report, results.outputs(command)))
    counts = re.findall(r"Repetitions: (\d+)|(\d+) (?:repetitions|rounds|runs of)|\| (?:Muster|Serf) \| (\d+) \|", text)
    require_repetitions(min((int("".join(count)) for count in counts), default=1), command)
    return text


def fleet(results: Results) -> str:
    """The sizes count members: those that are present, or those that have come and gone."""
    return repeated_report("tests/bench/fleet", results).replace(", this release |", " members |")


def shards(results: Results) -> str:
    """The manual shows only measurements, so this omits the column `Target` if the results have it."""
    text = repeated_report("tests/system/shards/run", results)
    return re.sub(r"^(\|[^|]*\|)[^|]*\|", r"\1", text, flags=re.MULTILINE) if "|  | Target |" in text else text


def thousand(results: Results) -> str:
    return report(results.output("tests/bench/thousand"))


def runs(results: Results, command: str, pattern: str) -> dict[str, list[list[float]]]:
    """For each label, which is the first group of the pattern, the samples of the other groups."""
    found: dict[str, list[list[float]]] = {}
    for label, *values in re.findall(pattern, "\n".join(results.outputs(command)), re.MULTILINE):
        found.setdefault(label, []).append([float(value) for value in values])
    for label, rows in found.items():
        require_repetitions(len(rows), label)
    return {label: [list(values) for values in zip(*rows)] for label, rows in found.items()}


def calls(results: Results) -> str:
    found = runs(results, "a call", r"^\| ([^|]+) \| ([\d.]+)(?: ms)? \| ([\d.]+)(?: ms)? \|")
    rows = ([label, *medians(columns, "" if "a second" in label else " ms")] for label, columns in found.items())
    return table(["A call between two hosts", "Muster", "NATS"], (row for row in rows if "99th" not in row[0]))


def latency(results: Results) -> str:
    rows = []
    for command, operation in ("bench-ledgers", "Write a 1 KiB ledger"), ("bench-locks", "Acquire and release a lock"):
        found = runs(results, command, r"^ *(\w+) +([\d.]+) +([\d.]+) +[\d.]+$")
        rows += [[operation, SYSTEMS.get(name, name), *medians(columns, " ms")] for name, columns in found.items()]
    return table(["Operation", "System", "Median", "99th percentile"], rows)


def phases(results: Results) -> str:
    _, *rest = (line for line in results.output("bench-phases").splitlines() if line.startswith("|"))
    head = "| Members | Next probe | Probe timeout | Confirmation | Commit | Delivery | Median total | Longest total |"
    return report("\n".join([head, *rest]))


def trials(results: Results, figure: str) -> dict[tuple[str, str], list[float]]:
    """The samples of tests/bench/slow-links or tests/bench/busy-hosts, by the case and the system."""
    found: dict[tuple[str, str], list[float]] = {}
    for case, system, *_, value in (record for record in results.records() if record[2:-1] == [figure]):
        found.setdefault((case, system), []).append(float(value))
    return found


def first_table(command: str, results: Results) -> str:
    """With its note and the number of timeouts, and without the samples."""
    lines = repeated_report(command, results).splitlines()
    note, rows, *_ = re.split(r"\n\n+", "\n".join(line for line in lines if "\t" not in line).strip())
    timeouts = [
        f"{times.count(math.inf)} of {len(times)} for {system} ({case})"
        for figure in ("detection", "failover")
        for (case, system), times in trials(results, figure).items()
        if math.inf in times and not LAST_RELEASE.search(system)
    ]
    remarks = [f"Runs that timed out, and count as the slowest: {'; '.join(timeouts)}."] if timeouts else []
    return "\n\n".join([note, rows, *remarks])


def best_peers(outages: Results, services: Results, half_broken: Results, failover: Results, slow_links: Results) -> str:
    """Muster's default settings against the other systems with the lowest median."""

    def by_system(columns: Sequence[list[float]]) -> dict[str, float]:
        return {system: median(samples) for system, samples in zip(SYSTEMS.values(), columns) if samples}

    def shown(seconds: float) -> str:
        return f"{number(seconds)} s" if math.isfinite(seconds) else "never"

    def dns(label: str) -> dict[str, float]:
        text = repeated_report("tests/system/services/run", services)
        systems, cells = (re.findall(rf"^\| {start}[^|]*\| (.*) \|$", text, re.M)[0].split(" | ") for start in ("", label))
        return {system: float(cell.split()[0]) / (1000 if "ms" in cell else 1) for system, cell in zip(systems, cells)}

    def of_case(wanted: str, samples: dict[tuple[str, str], list[float]]) -> dict[str, float]:
        return {system: median(times) for (case, system), times in samples.items() if case == wanted}

    def row(label: str, times: dict[str, float]) -> list[str]:
        peers = {system: seconds for system, seconds in times.items() if not system.startswith("Muster")}
        best = min(peers.values())
        cell = f"{shown(best)} ({', '.join(system for system, seconds in peers.items() if seconds == best)})"
        return [label, shown(times["Muster"]), f"**{cell}**" if best < times["Muster"] else cell]

    locks, detected, step = failovers("lock holder", failover), trials(slow_links, "detection"), "One host steps to 1,500 ms"
    for (case, system), started in trials(slow_links, "false deaths").items():
        if case == step:
            require_repetitions(len(started), system)
            if (timed := sum(map(math.isfinite, detected.get((case, system), [])))) < len(started):
                raise ValueError(f"{case}: {system} has a time in only {timed} of {len(started)} runs")
    rows = [
        row("A killed agent is declared dead", by_system(column(outages, "Killed"))),
        row("A dead host is declared dead", by_system(column(outages, "Dead"))),
        row("The same, minus the longest outage that the system tolerates", by_system(beyond_tolerance(outages))),
        row("A dead host on a slow link (1.5 s round trip) is declared dead", of_case(step, detected)),
        row("A killed process leaves DNS", dns("Killed process leaves DNS")),
        row("A dead host leaves DNS", dns("Endpoint of a switched-off host")),
        row("A host that loses half of its packets stays unlisted", by_system(column(half_broken, "loss-50 stays unlisted"))),
        row("The lock of a killed process passes on", of_case("process killed", locks)),
        row("The lock of a dead host passes on", of_case("host off", locks)),
    ]
    return table(["Time until", "Muster", "Best peer"], rows)


def simulations(results: Results, labels: str, *patterns: str) -> list[tuple[str, ...]]:
    """For each simulation with one of these labels: the label, the members, and the match of each pattern."""
    found = re.findall(rf"^== ({labels}) (\d+)\n(.*?)(?=^== |\Z)", results.output("muster simulate"), re.M | re.S)
    return [
        (label, f"{int(members):,}", *(re.findall(pattern, text, re.MULTILINE)[-1] for pattern in patterns))
        for label, members, text in found
    ]


def idle_traffic(results: Results) -> str:
    found = simulations(results, "quiet", r"packets sent, per.* (\S+)$", r"bytes sent, per.* (\S+)$")
    return table(["Members", "Packets/s per member", "Bytes/s per member"], (run[1:] for run in found))


def mass_failure(results: Results) -> str:
    """A death that was never detected has no time, so the table also counts the detected deaths."""
    columns = {
        "Deaths": "member faults",
        "Known to all members": "detected by every member",
        "Runs that lost the quorum": "ended without quorum",
        "Slowest of the known deaths (s)": "every member, worst",
        "Peak bytes/s received by one member": "received in a second",
    }
    found = simulations(results, "crash|crash-host", *(rf"{line}.* (\S+)$" for line in columns.values()))
    names = {"crash": "processes killed", "crash-host": "hosts off"}
    return table(["Failure", *columns], ([names[label], *cells] for label, _, *cells in found))


def simulator(results: Results) -> str:
    found = simulations(results, "quiet", r"^cost (\S+)", r"^cost \S+ (\d+)")[-2:]
    rows = ([members, seconds, number(int(kib) / 1024)] for _, members, seconds, kib in found)
    return table(["Members", "CPU time (s)", "Memory (MiB)"], rows)


# Each block's function, and the measurements whose results are its arguments, separated by spaces.
TABLES: dict[str, tuple[Callable[..., str], str]] = {
    "best-peers": (best_peers, "outages services half-broken failover slow-links"),
    "outages": (outages, "outages"),
    "dead-coordinator": (dead_coordinator, "outages"),
    "half-broken": (half_broken, "half-broken"),
    "slow-links": (lambda results: first_table("tests/bench/slow-links", results), "slow-links"),
    "slow-disks": (lambda results: first_table("tests/bench/busy-hosts", results), "slow-disks"),
    "cron": (lambda results: first_table("tests/bench/busy-hosts", results), "cron"),
    "stalls": (lambda results: first_table("tests/bench/busy-hosts", results), "stalls"),
    "idle": (idle, "idle"),
    "faults": (faults, "faults"),
    "coordinator": (lambda results: failover_table("coordinator", results), "failover"),
    "locks": (lambda results: failover_table("lock holder", results), "failover"),
    "calls": (calls, "calls"),
    "latency": (latency, "calls"),
    "fleet": (fleet, "fleet"),
    "many-locks": (lambda results: repeated_report("tests/bench/footprint", results), "many-locks"),
    "thousand": (thousand, "thousand"),
    "services": (lambda results: repeated_report("tests/system/services/run", results), "services"),
    "killed-peer": (lambda results: repeated_report("tests/bench/killed-peer", results), "killed-peer"),
    "registration": (lambda results: repeated_report("tests/system/services/run", results), "registration"),
    "shards": (shards, "shards"),
    "phases": (phases, "simulated"),
    "idle-traffic": (idle_traffic, "simulated"),
    "mass-failure": (mass_failure, "simulated"),
    "simulator": (simulator, "simulated"),
}

# These benchmarks continue after a failed run, account for it in their table, and then exit with status 1.
REPORT_FAILED_RUNS = {"slow-links", "slow-disks", "cron", "stalls"}


def block(name: str, load: Callable[[str], Results]) -> tuple[str, str]:
    """Returns the commit at which a table was measured, and the table. `load` returns the results of a measurement."""
    function, sources = TABLES[name]
    measured, remark = {source: load(source) for source in sources.split()}, ""
    for source, results in measured.items():
        if statuses := results.failures():
            if name not in REPORT_FAILED_RUNS or statuses != [1]:
                raise ValueError(f"{len(statuses)} of the commands of `{source}` failed, the first with status {statuses[0]}")
            remark = "\n\nAt least one run failed the benchmark's checks."
    commits = {results.header("commit") for results in measured.values()}
    return commits.pop() if len(commits) == 1 else "several commits", function(*measured.values()) + remark


def environment(results: dict[str, Results]) -> str:
    """The commit and the machine of each measurement."""
    places: dict[tuple[str, ...], list[str]] = {}
    for name, one in results.items():
        label = f"`{name}`" + (" (failed)" if one.failures() else "")
        places.setdefault(tuple(map(one.header, ("commit", "machine"))), []).append(label)
    rows = ([", ".join(names), *place] for place, names in places.items())
    return table(["Measurements", "Commit", "Machine"], rows)
