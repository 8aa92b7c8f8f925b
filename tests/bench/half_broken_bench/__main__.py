"""Runs a cluster for each system and fault side by side, as process 1 of the namespaces of tests/bench/half-broken."""

import argparse
import contextlib
import itertools
import math
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path

from slow_link_bench.parts import exit_on_signals, report_failures
from slow_link_bench.trials import Samples, run_all
from testbed.faults import dropping, flapping
from testbed.network import Host
from testbed.schedule import pause
from testbed.wait import eventually

from .systems import SYSTEMS
from .traffic import Observations, run_client, serving

MEMBERS = 7

# The seconds from the first complete lists until the fault.
SETTLE = 15

# A host that was listed this close to the end of its fault, in seconds, did not stay unlisted.
LAST_PART = 5


def outgoing_loss(percent: int, host: Host) -> AbstractContextManager[None]:
    return dropping(f"iifname {host.port} numgen random mod 100 < {percent}")


FAULTS: dict[str, Callable[[Host], AbstractContextManager[None]]] = {
    "loss-50": partial(outgoing_loss, 50),
    "loss-80": partial(outgoing_loss, 80),
    "flapping": lambda host: flapping(host, down=1.5, up=1.5),
}


def trial(system: str, fault: str, seconds: float, samples: Samples, hosts: list[Host]) -> None:
    deployment = SYSTEMS[system](hosts)

    def lists_all(host: Host) -> bool:
        with host.entered():
            return len(deployment.lookup(host)) == len(hosts)

    eventually(lambda: all(map(lists_all, hosts)), "complete lists", 60, 0.5)
    pause(SETTLE)
    clients = [host for host in hosts if host is not deployment.victim]
    with contextlib.ExitStack() as stack:
        for host in hosts:
            stack.enter_context(serving(host))
        with FAULTS[fault](deployment.victim), ThreadPoolExecutor(len(clients)) as pool:
            observed = list(pool.map(lambda host: run_client(host, deployment.lookup, seconds), clients))
    for figure, value in figures(observed, deployment.victim.address, seconds).items():
        samples.add(f"{fault} {figure}", system, str(len(hosts)), value=value)


def figures(observed: list[Observations], victim: str, seconds: float) -> dict[str, float]:
    """The times and the changes are those of the client with the worst figure."""
    listings = [client.listings for client in observed]
    successes = [success for client in observed for success in client.successes]
    first_out = max(next((one.at for one in seen if victim not in one.addresses), math.inf) for seen in listings)
    last_in = max((one.at for seen in listings for one in seen if victim in one.addresses), default=0)
    return {
        "unlisted": first_out,
        "stays unlisted": max(first_out, last_in) if last_in < seconds - LAST_PART else math.inf,
        "failed percent": 100 * successes.count(False) / len(successes),
        "changes": max(sum(old.addresses != new.addresses for old, new in itertools.pairwise(seen)) for seen in listings),
    }


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/bench/half-broken")
    parser.add_argument("logs", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--repetitions", type=int, default=3, metavar="N")
    parser.add_argument("--seconds", type=float, default=40)
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=list(SYSTEMS))
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS))
    options, samples = parser.parse_args(), Samples()
    exit_on_signals()
    cells = itertools.product(options.faults, options.systems)
    trials = [partial(trial, system, fault, options.seconds, samples) for fault, system in cells]
    for _ in range(options.repetitions):
        print(run_all(trials, options.logs, members=MEMBERS), flush=True)
    return report_failures(options.logs)


sys.exit(main())
