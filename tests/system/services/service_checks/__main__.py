"""Runs the selected parts, as process 1 of the namespaces that tests/system/services/run creates."""

import argparse
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from testbed.network import Network
from testbed.report import Failure, check, failures, log

from . import (
    callers,
    clients,
    fields,
    filters,
    moving,
    names,
    programs,
    propagation,
    records,
    servers,
    speed,
    spring,
    story,
    writes,
)


def main() -> int:
    parts: dict[str, Callable[[Network], None]] = {
        "clients": clients.run,
        "fields": fields.run,
        "records": records.run,
        "writes": writes.run,
        "filters": filters.run,
        "programs": programs.run,
        "py-consul": programs.run_py_consul,
        "nomad": programs.run_nomad_job,
        "spring": spring.run,
        "callers": callers.run,
        "names": names.run,
        "moving": moving.run,
        "servers": servers.run,
        "story": story.run,
        "speed": lambda network: speed.run(network, options.repetitions),
        "propagation": lambda network: propagation.run(network, options.repetitions),
    }
    parser = argparse.ArgumentParser(prog="tests/system/services/run")
    parser.add_argument("parts", nargs="*", metavar="PART")
    parser.add_argument("--repetitions", type=int, default=3, metavar="N")
    options = parser.parse_intermixed_args()
    if not set(options.parts) <= set(parts):
        parser.error(f"the parts are {', '.join(parts)}")
    if options.repetitions < 1:
        parser.error("--repetitions must be at least 1")
    if os.getpid() != 1:
        parser.error("run this through tests/system/services/run, which creates the namespaces")

    folder = Path(tempfile.mkdtemp(prefix="muster-services-"))
    network = Network(folder)
    for name in options.parts or parts:
        started = time.monotonic()
        try:
            parts[name](network)
        except (Failure, OSError) as error:
            check(False, f"{name}: {error}")
        log(f"{name} took {time.monotonic() - started:.0f} s")
    if failures:
        log(f"failed checks: {len(failures)}; the logs are in {folder}")
        return 1
    shutil.rmtree(folder)
    return 0


sys.exit(main())
