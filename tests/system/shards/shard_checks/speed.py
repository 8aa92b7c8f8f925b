"""Measures Muster and kazoo's SetPartitioner, with a Python worker on each of ten hosts."""

import itertools
import os
import random
import time
from collections.abc import Iterator
from statistics import median, median_high

from testbed.network import Host, Network
from testbed.processes import output_of
from testbed.report import duration, log, table
from testbed.schedule import pause

from .fleet import SHARDS, Fleet
from .systems import DEPLOY_BOUNDARY, GRACE, SESSION_TIMEOUT, TIME_BOUNDARY, Muster, System, ZooKeeper

WORKERS = 10

ROWS = [
    "A worker is killed: all its shards have new owners",
    "Its host is switched off",
    "An eleventh worker joins: the table is even",
    "Shards moved by that join",
    "Other shards paused by that join",
    "Every agent or server is restarted in turn: shards moved",
    "Shards paused by those restarts",
    "Every worker is restarted in turn, with `grace`: shards that changed their worker",
    "Shards of other workers paused by each of those restarts",
]


def fail(fleet: Fleet, host: Host, whole_host: bool) -> float:
    """Returns the seconds until all shards of the host's worker run elsewhere."""
    # A failure happens at a random point between two renewals or heartbeats.
    pause(random.random())
    started = time.monotonic()
    if whole_host:
        host.switch_off()
    else:
        fleet.processes[host].kill()
    orphans = fleet.forget(host)
    fleet.await_rest()
    seconds = fleet.time_until_started(started, orphans)
    if whole_host:
        fleet.system.switch_on(host)
    fleet.start(host)
    fleet.await_rest()
    return seconds


def join(fleet: Fleet, host: Host) -> tuple[float, int, int]:
    """Returns the seconds from the request to join until the table is even, the moved shards, and other paused ones."""
    before, launched = fleet.owners(), time.monotonic()
    fleet.start(host)
    fleet.await_rest()
    started = fleet.since(launched, "join")[0].time
    seconds = max(record.time for record in fleet.since(started, "start")) - started
    moved = fleet.moved(started, before)
    result = seconds, len(moved), len(fleet.paused(started) - moved)
    fleet.stop(host)
    fleet.await_rest()
    return result


def restart_servers(fleet: Fleet) -> tuple[int, int]:
    before, started = fleet.owners(), time.monotonic()
    for host in fleet.system.servers:
        fleet.system.restart(host)
        fleet.await_rest()
    # A lease or session that a restart has broken ends within this time.
    pause(SESSION_TIMEOUT)
    fleet.await_rest()
    return len(fleet.moved(started, before)), len(fleet.paused(started))


def restart_workers(fleet: Fleet) -> tuple[int, int]:
    before, started, paused = fleet.owners(), time.monotonic(), []
    for host in list(fleet.processes):
        own, stopped = set(fleet.running[host]), time.monotonic()
        fleet.stop(host)
        fleet.start(host)
        fleet.await_rest()
        paused.append(len(fleet.paused(stopped) - own))
    return len(fleet.moved(started, before)), median_high(paused)


def measure(system: System, hosts: list[Host], repetitions: int) -> Iterator[str]:
    """Yields the cells of the system's column."""
    workers, spare = hosts[:WORKERS], hosts[WORKERS]
    fleet = Fleet(system, "failover", workers)
    for whole_host in False, True:
        # A different host each time, because Muster is slower to readmit one that fails repeatedly.
        victims = itertools.cycle(host for host in reversed(workers[3:]) if not system.is_leader(host))
        yield duration(median(fail(fleet, next(victims), whole_host) for _ in range(repetitions)))
    seconds, moved, paused = zip(*(join(fleet, spare) for _ in range(repetitions)))
    yield from (duration(median(seconds)), f"{max(moved):,}", f"{max(paused):,}")
    yield from (f"{count:,}" for count in restart_servers(fleet))
    for process in fleet.processes.values():
        process.kill()
    yield from (f"{count:,}" for count in restart_workers(Fleet(system, "deploy", workers, with_grace=True)))


def version(package: str) -> str:
    return output_of("dpkg-query", "--show", "--showformat=${source:Upstream-Version}", package)


def run(network: Network, repetitions: int) -> None:
    columns: dict[str, list[str]] = {}
    for system in Muster, ZooKeeper:
        with network.hosts(f"speed-{system.name}", WORKERS + 1) as hosts:
            for cell, title in zip(measure(system(hosts), hosts, repetitions), ROWS):
                log(f"speed: {system.title}: {title}: {cell}")
                columns.setdefault(system.title, []).append(cell)
    note = (
        f"{WORKERS} Python workers and {SHARDS:,} shards, on {len(os.sched_getaffinity(0))} cores. Muster has an agent "
        f"on every host, default settings, and a `grace` of {GRACE} s in the last two rows. "
        f"ZooKeeper {version('zookeeper')} has three servers, without fsync. kazoo {version('python3-kazoo')} has a "
        f"session timeout of {SESSION_TIMEOUT} s, against Muster's lease of 3.8 s, and a `time_boundary` of "
        f"{TIME_BOUNDARY} s (the default is 30 s), or {DEPLOY_BOUNDARY} s in the last two rows to outlast a restart. "
        f"The failed host is not the coordinator or a ZooKeeper server. Times are medians of {repetitions} repetitions."
    )
    table("Speed", note, ["", *columns], zip(ROWS, *columns.values()))
