"""The measurement of tests/bench/fleet, as process 1 of the namespaces that it creates."""

import argparse
import os
import statistics
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from testbed.processes import output_of
from testbed.report import Failure, log, table
from testbed.schedule import pause
from testbed.usage import cpu_seconds, megabytes
from testbed.wait import eventually

from .fleet import ENDPOINTS, Fleet, loopback_bytes
from .holders import Holder, family

LOCKS, STAYING = 6, 100

Figures = Iterator[tuple[str, float]]


def members(fleet: Fleet, count: int) -> Figures:
    fleet.grow(count)
    crowd, agent = fleet.crowd, fleet.member
    idle = fleet.idle(agent)
    yield "An idle second: CPU time (ms)", idle[0]
    yield "An idle second: bytes", idle[1]
    yield "Resident memory (MB)", megabytes(agent, "VmRSS")
    changing = next(iter(crowd.members.values()))
    cpu, traffic = fleet.cost(agent, lambda: crowd.change_health(changing), idle)
    yield "One endpoint change: CPU time (ms)", cpu
    yield "One endpoint change: bytes", traffic
    cpu, traffic = fleet.cost(agent, fleet.join, idle)
    yield "One join: CPU time (ms)", cpu
    yield "One join: bytes", traffic

    def work() -> None:
        for path in "/metrics", "/v1/status", "/v1/members", "/v1/services", "/v1/problems":
            agent.api.request("GET", path)
            crowd.change_health(changing)
            crowd.leave(fleet.join())
            pause(0.3)

    yield "The longest step, with changes and queries (ms)", fleet.longest_step(agent, work)


def departures(fleet: Fleet, count: int) -> Figures:
    fleet.grow(STAYING)
    for _ in range(count // STAYING):
        visitors = [fleet.crowd.join() for _ in range(STAYING)]
        fleet.await_members()
        for member in visitors:
            fleet.crowd.leave(member)
    fleet.await_members()
    yield "An idle second: CPU time (ms)", fleet.idle(fleet.member)[0]
    yield "Resident memory (MB)", megabytes(fleet.member, "VmRSS")
    yield "A newcomer's traffic (KB)", fleet.newcomer_bytes() / 1000


def holders(fleet: Fleet, count: int) -> Figures:
    all, coordinator = [fleet.crowd.join() for _ in range(count)], fleet.address(fleet.coordinator)
    fleet.await_members()
    history = family(coordinator)
    holding = [Holder(member, coordinator, history) for member in all]
    eventually(lambda: holding[0].acquire(LOCKS), "the first locks")
    if not min(holder.acquire(LOCKS) for holder in holding):
        raise Failure("a lock was refused")
    cpu, traffic, rounds = cpu_seconds(fleet.coordinator), loopback_bytes(), 15_000 // count
    for holder in holding * rounds:
        holder.renew()
    yield "One renewal: the coordinator's CPU time (µs)", (cpu_seconds(fleet.coordinator) - cpu) * 1e6 / (rounds * count)
    yield "One renewal: bytes", (loopback_bytes() - traffic) / (rounds * count)
    for holder in holding:
        holder.stream.socket.close()


PARTS = {
    members: (500, f"Each member has {ENDPOINTS} endpoints with a tag and metadata."),
    departures: (400, f"Members with new names join and leave, around {STAYING} that stay."),
    holders: (15, f"Each member holds {LOCKS} locks."),
}


def figure(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def main() -> None:
    parser = argparse.ArgumentParser(prog="tests/bench/fleet")
    parser.add_argument("--only", nargs="+", choices=[part.__name__ for part in PARTS])
    parser.add_argument("--repetitions", type=int, default=3)
    parser.add_argument("--small", action="store_true", help="a tenth of the members and departures, and shorter waits")
    parser.add_argument("--smoke", action="store_true", help="like --small, once")
    options = parser.parse_args()
    output_of(*"ip link set lo up".split())
    releases = {"this release": os.environ["MUSTER_BIN"], "last release": os.environ["MUSTER_EARLIER"]}
    releases = {name: binary for name, binary in releases.items() if binary}
    is_small = options.small or options.smoke
    repetitions = 1 if options.smoke else options.repetitions
    for part, (size, note) in PARTS.items():
        if options.only and part.__name__ not in options.only:
            continue
        size = size // 10 if is_small and part is not holders else size
        samples: dict[str, dict[tuple[str, int], list[float]]] = defaultdict(lambda: defaultdict(list))
        for count, (release, binary) in [(count, one) for count in (size, 10 * size) for one in releases.items()] * repetitions:
            log(f"{count} {part.__name__}, {release}")
            with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
                fleet = Fleet(binary, Path(folder), 3 if is_small else 15)
                with fleet.running():
                    for row, value in part(fleet, count):
                        samples[row][release, count].append(value)
        header, rows = [""], [[row] for row in samples]
        for release in releases:
            header += [f"{size:,}, {release}", f"{10 * size:,}", "Ratio"]
            for row in rows:
                small, large = (statistics.median(samples[row[0]][release, count]) for count in (size, 10 * size))
                row += [figure(small), figure(large), f"{large / small:.1f}"]
        table(f"By the number of {part.__name__}", f"{note} Repetitions: {repetitions}.", header, rows)


main()
