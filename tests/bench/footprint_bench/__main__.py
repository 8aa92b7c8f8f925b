"""Runs the parts, and prints a table for each."""

import argparse
import os
import select
import statistics
import time
from contextlib import ExitStack

from testbed.schedule import pause

from .agent import Agent, Usage, accepted, running

# The apps that are attached at one time.
BATCH = 10


def hold_locks(binary: str, count: int, seconds: float) -> tuple[Usage, float]:
    """Returns the usage, and the renewals that a lock has received per second."""
    renewals = 0

    def read_for(duration: float) -> None:
        nonlocal renewals
        end = time.monotonic() + duration
        while True:
            for descriptor, _ in poll.poll(max(0, end - time.monotonic()), count):
                lines = os.read(descriptor, 4096)
                if not lines or b'"lost"' in lines:
                    raise ConnectionError(f"a lock was lost: {lines!r}")
                renewals += lines.count(b'"held"')
            if time.monotonic() >= end:
                return

    with running(binary) as agent, select.epoll() as poll, ExitStack() as locks:
        for first in range(0, count, 100):
            for lock in [agent.send("POST", f"/v1/locks/lock-{first + at}") for at in range(100)]:
                poll.register(locks.enter_context(accepted(lock)), select.EPOLLIN)
            read_for(0)
        read_for(seconds / 2)
        renewals = 0
        return agent.usage(seconds, read_for), renewals / count / seconds


def locks(is_smoke: bool) -> None:
    count, seconds, runs = (200, 1, 1) if is_smoke else (4000, 10, 3)
    binaries = {"Last release": os.environ["MUSTER_EARLIER"], "This release": os.environ["MUSTER_BIN"]}
    results = [{name: hold_locks(binary, count, seconds) for name, binary in binaries.items()} for _ in range(runs)]
    print(f"One client reads all renewals of a sole member. Each figure is the median of {runs} runs of {seconds} s.\n")
    print(f"| {count:,} locks | Resident memory | Cores | Renewals of a lock per second |\n|---|---|---|---|")
    for name in binaries:
        memory = statistics.median(run[name][0].mebibytes for run in results)
        cores = statistics.median(run[name][0].cores for run in results)
        rate = statistics.median(run[name][1] for run in results)
        print(f"| {name} | {memory:.0f} MiB | {cores:.2f} | {rate:.1f} |")


def use_names(agent: Agent, first: int, end: int) -> None:
    for start in range(first, end, BATCH):
        batch = range(start, start + BATCH)
        fields = '{"port":80,"check":"none","service":"service-%07d"}'
        apps = [agent.send("POST", f"/v1/apps/app-{at:07}", fields % at) for at in batch]
        for app in apps:
            accepted(app)
        for deletion in [agent.send("DELETE", f"/v1/apps/app-{at:07}") for at in batch]:
            accepted(deletion).close()
        for app in apps:
            app.close()


def names(is_smoke: bool) -> None:
    counts, seconds = ([100, 1000], 1) if is_smoke else ([100_000, 1_000_000], 30)
    print(f"Each app has a service of its own, and is detached immediately. The agent then rests for {seconds} s.\n")
    print("| New names of apps, and of services | Resident memory | Idle CPU time |\n|---|---|---|")
    with running(os.environ["MUSTER_BIN"]) as agent:
        for first, end in zip([0, *counts], counts):
            use_names(agent, first, end)
            pause(seconds)
            usage = agent.usage(seconds, pause)
            print(f"| {end:,} | {usage.mebibytes:.1f} MiB | {usage.cores * 1000:.2f} ms/s |", flush=True)


def main() -> None:
    parts = {"locks": locks, "names": names}
    parser = argparse.ArgumentParser(prog="tests/bench/footprint")
    parser.add_argument("--smoke", action="store_true")
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    options = parser.parse_args()
    for part in options.parts:
        parts[part](options.smoke)
        print()


if __name__ == "__main__":
    main()
