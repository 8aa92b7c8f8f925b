"""Runs the selected parts, as process 1 of the namespaces that tests/system/shards/run creates."""

import argparse
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from testbed.network import Network
from testbed.report import Failure, log

from . import example, speed


def main() -> int:
    parts: dict[str, Callable[[Network], None]] = {
        "example": lambda network: example.run(network, options.messages, options.rounds),
        "speed": lambda network: speed.run(network, options.repetitions),
    }
    parser = argparse.ArgumentParser(prog="tests/system/shards/run")
    parser.add_argument("parts", nargs="*", metavar="PART")
    parser.add_argument("--messages", type=int, default=100_000, metavar="N")
    parser.add_argument("--rounds", type=int, default=5, metavar="N")
    parser.add_argument("--repetitions", type=int, default=3, metavar="N")
    options = parser.parse_intermixed_args()
    if not set(options.parts) <= set(parts):
        parser.error(f"the parts are {', '.join(parts)}")
    if min(options.rounds, options.repetitions) < 1:
        parser.error("--rounds and --repetitions must be at least 1")
    if options.messages < 4000 * options.rounds:
        parser.error("--messages must be at least 4000 for each round, so that every fault interrupts work")
    if os.getpid() != 1:
        parser.error("run this through tests/system/shards/run, which creates the namespaces")

    folder = Path(tempfile.mkdtemp(prefix="muster-shards-"))
    network, has_failed = Network(folder), False
    for name in options.parts or parts:
        started = time.monotonic()
        try:
            parts[name](network)
        except (Failure, OSError) as error:
            has_failed = True
            log(f"FAILED: {name}: {error}")
        log(f"{name} took {time.monotonic() - started:.0f} s")
    if has_failed:
        log(f"the logs are in {folder}")
        return 1
    shutil.rmtree(folder)
    return 0


sys.exit(main())
