"""Runs the faults and judges the history, as process 1 of the namespaces that tests/chaos creates."""

import argparse
import contextlib
import os
import random
import signal
import sys
import time
from pathlib import Path

from testbed.links import adjustable_link
from testbed.network import Host, Network
from testbed.report import Failure, log
from testbed.schedule import pause
from testbed.wait import eventually

from . import checks, report
from .cluster import RESOURCES, Cluster, Machine
from .faults import FAULTS, inject
from .history import Reader
from .scene import Scene

# How soon after a fault everything must work again. The second removal of a member delays its return by 30 s.
RECOVERY = 90


def await_progress(scene: Scene) -> None:
    since = time.monotonic()
    ports = {machine.name: machine.port for machine in scene.cluster.machines}

    def missing() -> list[str]:
        return checks.missing_progress(scene.history.read(), since, ports, RESOURCES)

    try:
        eventually(lambda: not missing(), "progress", RECOVERY, 1)
    except Failure:
        raise Failure(f"{RECOVERY} s after the last fault, these are missing: {'; '.join(missing())}") from None


def run(scene: Scene, names: list[str], seconds: float) -> None:
    """Injects each fault once, in the order that the seed gives, and then starts over."""
    eventually(scene.cluster.is_whole, "a cluster of five voters", RECOVERY, 0.2)
    end, deck = time.monotonic() + seconds, list[str]()
    was_removed: set[Machine] = set()
    while time.monotonic() < end:
        deck = deck or scene.dice.sample(names, len(names))
        log(name := deck.pop())
        inject(name, scene, was_removed)
        eventually(scene.cluster.is_whole, f"a whole cluster after {name}", RECOVERY, 0.2)
        pause(scene.dice.uniform(0, 3))
    await_progress(scene)


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/chaos")
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000))
    parser.add_argument("--faults", nargs="+", choices=FAULTS, metavar="|".join(FAULTS))
    parser.add_argument("--output", type=Path, required=True)
    options, earlier = parser.parse_args(), os.environ.get("MUSTER_EARLIER")
    if not earlier and "downgrade" in (options.faults or []):
        parser.error("the fault `downgrade` needs the binary of the previous release in MUSTER_EARLIER")
    names = options.faults or [name for name in FAULTS if earlier or name != "downgrade"]
    folder, began = options.output.resolve() / f"{options.seed}-{time.strftime('%H%M%S')}", time.monotonic()
    log(f"seed {options.seed}, logs in {folder}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    Network(folder)
    with contextlib.ExitStack() as cleanup:
        links = [cleanup.enter_context(adjustable_link(Host(number, folder))) for number in range(1, 6)]
        cluster = Cluster(links, folder / "history", os.environ["MUSTER_BIN"])
        scene, found = Scene(cluster, random.Random(options.seed), Reader(cluster.history), earlier), []
        try:
            run(scene, names, options.seconds)
        except Failure as failure:
            found.append(checks.Violation(time.monotonic(), "progress", str(failure)))
        except KeyboardInterrupt:
            log("interrupted, so progress is not checked")
        finally:
            cluster.thaw()
        history = scene.history.read()
    found = checks.violations(history) + found
    (folder / "report.html").write_text(report.page(f"Seed {options.seed}", history, found, began))
    for violation in found[:20]:
        print(f"{violation.t - began:.1f} s: {violation.rule}: {violation.detail}")
    print(f"{report.summary(history)}: {len(found)} violations. The report is {folder / 'report.html'}")
    return 1 if found else 0


sys.exit(main())
