"""Formats stored results as the blocks of docs/benchmarks.md and the README."""

import math
import re
from collections.abc import Callable, Iterable, Sequence
from statistics import median

from .results import Results

# The names in tests/bench/peers, and on the page.
SYSTEMS = {
    "muster": "Muster",
    "muster-fast": "Muster `fast`",
    "serf": "Serf",
    "serf-local": "Serf `local`",
    "consul": "Consul",
    "etcd": "etcd, lease of 2 s",
    "zookeeper": "ZooKeeper, session of 4 s",
    "kinship": "kinship",
    "foca": "foca",
}
SETTINGS = {
    "muster-fast": "Muster `fast`",
    "muster-local": "Muster `local`",
    "muster": "Muster `lan` (default)",
    "muster-wan": "Muster `wan`",
    "muster-period-1s": "Muster `period = 1s`",
    "muster-period-2s": "Muster `period = 2s`",
    "muster-period-10s": "Muster `period = 10s`",
    "serf-local": "Serf `local`",
    "serf": "Serf `lan` (default)",
    "serf-wan": "Serf `wan`",
}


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


def samples(results: Iterable[Results], figure: str, system: str) -> list[float]:
    """The samples in the first of the results that has any."""
    found = ([float(record[3]) for record in each.records() if record[:2] == [figure, system]] for each in results)
    return next(filter(None, found), [])


def idle_packets(results: Sequence[Results], system: str) -> list[float]:
    """Prefers the measurement of idle cost, so that all tables agree."""
    if system in ("etcd", "zookeeper"):
        # The traffic depends on the client library more than on the system.
        return []
    return samples(results, "Packets", system) or samples(results, "CutPackets", system)


def medians(columns: Sequence[list[float]], unit: str = "", best: Callable[..., float] = min) -> list[str]:
    """The median of each list, with the best in bold."""
    values = [median(column) if column else None for column in columns]
    winner = number(best((value for value in values if value is not None), default=0))
    cells = ["" if value is None else number(value) + (unit if math.isfinite(value) else "") for value in values]
    return [f"**{cell}**" if cell == winner + unit else cell for cell in cells]


def with_ranges(columns: Sequence[list[float]]) -> list[str]:
    """Median seconds, each followed by its range."""
    return [
        f"{cell} ({number(min(column))} to {number(max(column))})" if len(column) > 1 else cell
        for cell, column in zip(medians(columns, " s"), columns)
    ]


def counts(columns: Sequence[list[float]]) -> list[str]:
    return [str(len(column) or "") for column in columns]


def environment(*results: Results) -> str:
    runs = sorted({(each.header("date"), each.header("commit"), each.header("machine")) for each in results})
    versions = {
        SYSTEMS[record[1]].split(",")[0]: re.findall(r"\d[\w.-]*", record[2])[0]
        for each in results
        for record in each.records()
        if record[0] == "version" and "-" not in record[1]
    }
    listed = ", ".join(f"{name} {version}" for name, version in versions.items())
    return table(["Date", "Commit", "Machine"], runs) + f"\n\nVersions: {listed}."


def detection(*results: Results) -> str:
    killed, cut = ([samples(results, figure, system) for system in SYSTEMS] for figure in ("KillDead", "CutDead"))
    columns = [SYSTEMS.values(), with_ranges(killed), counts(killed), with_ranges(cut), counts(cut)]
    return table(["System", "3 processes killed", "Runs", "3 hosts cut off", "Runs"], zip(*columns))


def crowded(cut: Results) -> str:
    names = ["muster", "muster-fast"]
    times = [samples([cut], "CutDead", name) for name in names]
    columns = [[SYSTEMS[name] for name in names], with_ranges(times), counts(times)]
    return table(["System", "3 hosts cut off", "Runs"], zip(*columns))


def cost_columns(results: Results, figures: dict[str, str]) -> str:
    def column(figure: str) -> list[list[float]]:
        return [samples([results], figure, system) for system in SYSTEMS]

    columns = [medians(column(figure), best=max if figure == "Requests" else min) for figure in figures]
    return table(["System", *figures.values(), "Runs"], zip(SYSTEMS.values(), *columns, counts(column("Joining"))))


COSTS = {
    "Agreed": "Time to converge (s)",
    "Packets": "Packets/s",
    "Bytes": "Bytes/s",
    "Cpu": "CPU time (ms/s)",
    "Resident": "Resident memory (MB)",
    "Requests": "Member lists/s",
}


def cost(idle: Results) -> str:
    return cost_columns(idle, COSTS)


def large(results: Results) -> str:
    return cost_columns(results, {"KillDead": "3 processes killed (s)", **COSTS})


def tradeoff(*results: Results) -> str:
    cut = [samples(results, "CutDead", name) for name in SETTINGS]
    packets = [idle_packets(results, name) for name in SETTINGS]
    columns = [SETTINGS.values(), medians(packets), with_ranges(cut), counts(cut)]
    picture = "![Detection time against idle packets per second, from the table below.](pictures/tradeoff.svg)"
    return f"{picture}\n\n" + table(["Settings", "Packets/s per member", "3 hosts cut off", "Runs"], zip(*columns))


def outages(results: Results) -> str:
    names = {"muster-fast": "Muster `fast`", "muster": "Muster", "muster-10s": "Muster, tolerance of 10 s", **SYSTEMS}
    figures = {
        "Unlisted": "Out of DNS",
        "Dead": "Declared dead",
        "Takeover": "Lock taken over",
        "CoordinatorDead": "Coordinator: declared dead",
        "CoordinatorTakeover": "Coordinator: lock taken over",
    }

    def column(figure: str) -> list[list[float]]:
        return [samples([results], figure, name) for name in names]

    columns = [medians(column("Tolerated"), " s", max), *(with_ranges(column(figure)) for figure in figures)]
    picture = "![Time until a dead host is declared dead, against the tolerated outage.](pictures/outages.svg)"
    return f"{picture}\n\n" + table(["System", "Tolerated outage", *figures.values()], zip(names.values(), *columns))


def faults(results: Results) -> str:
    systems = ["muster", "muster-fast", "serf", "serf-local"]
    rows = {
        "LossDead": "25% of UDP is lost: false deaths",
        "StoppedDead": "10% of the members are paused for 2 s of every 2.5 s: false deaths",
        "IncomingWell": "10% lose all incoming packets, three times for 5 s: deaths of healthy members",
        "IncomingSick": "The same: removals of each faulty member",
        "OutgoingWell": "10% lose 80% of outgoing packets: deaths of healthy members",
        "OutgoingSick": "The same: removals of each faulty member",
    }

    def cell(figure: str, system: str) -> str:
        values = samples([results], figure, system)
        return f"{round(median(values), 2):g}" if values else ""

    header = ["Fault", *(SYSTEMS[system] for system in systems)]
    return table(header, ([label, *(cell(figure, system) for system in systems)] for figure, label in rows.items()))


def failovers(role: str, results: Iterable[Results]) -> dict[tuple[str, str], list[float]]:
    """The samples by failure and system."""
    found: dict[tuple[str, str], list[float]] = {}
    for kind, system, failure, seconds in (record for each in results for record in each.records()):
        if kind == role:
            found.setdefault((failure, system.removesuffix(", 3 voters")), []).append(float(seconds))
    return found


def failover_table(role: str, results: Iterable[Results]) -> str:
    found = failovers(role, results)
    rows: list[Sequence[str]] = []
    for failure in sorted({failure for failure, _ in found}, reverse=True):
        systems = {system: values for (other, system), values in found.items() if other == failure}
        columns = list(systems.values())
        rows += zip([failure] * len(systems), systems, with_ranges(columns), counts(columns))
    return table(["Failure", "System", f"Time without a {role}", "Runs"], rows)


def summary(*results: Results) -> str:
    *detection, own_failover, peer_failover, tolerance = results
    failover = [own_failover, peer_failover]
    leaders = failovers("coordinator", failover)

    def column(figure: str, unit: str = "") -> list[str]:
        return medians([samples(detection, figure, system) for system in SYSTEMS], unit)

    columns = {
        "3 processes killed": column("KillDead", " s"),
        "3 hosts cut off": column("CutDead", " s"),
        "Tolerated outage": medians([samples([tolerance], "Tolerated", system) for system in SYSTEMS], " s", max),
        "Coordinator's host off": medians(
            [leaders.get(("host off", name.split(",")[0]), []) for name in SYSTEMS.values()], " s"
        ),
        "Idle packets/s per member": medians([idle_packets(detection, system) for system in SYSTEMS]),
        "Resident memory": column("Resident", " MB"),
    }
    return table(["", *columns], zip(SYSTEMS.values(), *columns.values()))


def report(output: str) -> str:
    """The Markdown that a command has printed, without its headings."""
    if "|---" not in output:
        raise LookupError("the results have no table")
    return re.sub(r"^## .*\n+", "", output, flags=re.MULTILINE)


def shards(results: Results) -> str:
    """The manual shows only measurements, so this omits the column `Target` if the results have it."""
    text = report(results.output("tests/system/shards/run"))
    return re.sub(r"^(\|[^|]*\|)[^|]*\|", r"\1", text, flags=re.MULTILINE) if "|  | Target |" in text else text


def latency(results: Results) -> str:
    rows = []
    for command, operation in ("bench-ledgers", "Write a 1 KiB ledger"), ("bench-locks", "Acquire and release a lock"):
        found = re.findall(r"^ *(\w+) +([\d.]+) +([\d.]+) +[\d.]+$", results.output(command), re.MULTILINE)
        columns = [medians([[float(row[at])] for row in found], " ms") for at in (1, 2)]
        rows += [[operation, row[0].replace("muster", "Muster"), *cells] for row, *cells in zip(found, *columns)]
    return table(["Operation", "System", "Median", "99th percentile"], rows)


def phases(results: Results) -> str:
    return report("\n".join(line for line in results.output("bench-phases").splitlines() if line.startswith("|")))


def slow_links(results: Results) -> str:
    return report("\n".join(line for line in results.output("tests/bench/slow-links").splitlines() if "\t" not in line))


def simulations(results: Results, labels: str, *patterns: str) -> list[tuple[str, ...]]:
    """For each simulation with one of these labels: the label, the members, and the match of each pattern."""
    runs = re.findall(rf"^== ({labels}) (\d+)\n(.*?)(?=^== |\Z)", results.output("muster simulate"), re.M | re.S)
    return [
        (label, f"{int(members):,}", *(re.findall(pattern, text, re.MULTILINE)[-1] for pattern in patterns))
        for label, members, text in runs
    ]


def idle_traffic(results: Results) -> str:
    runs = simulations(results, "quiet", r"packets sent, per.* (\S+)$", r"bytes sent, per.* (\S+)$")
    return table(["Members", "Packets/s per member", "Bytes/s per member"], (run[1:] for run in runs))


def mass_failure(results: Results) -> str:
    runs = simulations(results, "crash|crash-host", r"every member, worst.* (\S+)$", r"received in a second.* (\S+)$")
    names = {"crash": "processes killed", "crash-host": "hosts off"}
    header = ["Failure", "Time until all members know, worst run (s)", "Peak bytes/s received by one member"]
    return table(header, ([names[label], seconds, peak] for label, _, seconds, peak in runs))


def simulator(results: Results) -> str:
    runs = simulations(results, "quiet", r"^cost (\S+)", r"^cost \S+ (\d+)")[-2:]
    rows = ([members, seconds, number(int(kib) / 1024)] for _, members, seconds, kib in runs)
    return table(["Members", "CPU time (s)", "Memory (MiB)"], rows)


# Each block's function, and the measurements whose results are its arguments.
TABLES: dict[str, tuple[Callable[..., str], list[str]]] = {
    "environment": (environment, ["settled", "cut", "idle", "peers"]),
    "summary": (summary, ["settled", "cut", "idle", "peers", "failover", "peer-failover", "outages"]),
    "outages": (outages, ["outages"]),
    "slow-links": (slow_links, ["slow-links"]),
    "detection": (detection, ["settled", "cut", "idle", "peers"]),
    "crowded": (crowded, ["cut"]),
    "cost": (cost, ["idle"]),
    "large": (large, ["large"]),
    "tradeoff": (tradeoff, ["settled", "cut", "idle", "peers", "periods"]),
    "faults": (faults, ["faults"]),
    "coordinator": (lambda *results: failover_table("coordinator", results), ["failover", "peer-failover"]),
    "locks": (lambda *results: failover_table("lock holder", results), ["failover", "peer-failover"]),
    "calls": (lambda results: report(results.output("a call")), ["calls"]),
    "latency": (latency, ["calls"]),
    "thousand": (lambda results: report(results.output("tests/bench/thousand")), ["thousand"]),
    "services": (lambda results: report(results.output("tests/system/services/run")), ["services"]),
    "shards": (shards, ["shards"]),
    "phases": (phases, ["simulated"]),
    "idle-traffic": (idle_traffic, ["simulated"]),
    "mass-failure": (mass_failure, ["simulated"]),
    "simulator": (simulator, ["simulated"]),
}
