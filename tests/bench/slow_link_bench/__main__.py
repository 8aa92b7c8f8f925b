"""Runs the parts one after the other, as process 1 of the namespaces that tests/bench/slow-links creates."""

import argparse
import os
import signal
import sys
from pathlib import Path

from testbed.report import failures, log

from . import fast, slow


def main() -> int:
    parts = {"slow": slow.run, "fast": fast.run}
    parser = argparse.ArgumentParser(prog="tests/bench/slow-links")
    parser.add_argument("folder", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--smoke", action="store_true")
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    options = parser.parse_args()
    # The kernel removes everything in the namespaces, so there is no need to wait for the threads.
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda received, _: os._exit(128 + received))
    for name in options.parts:
        parts[name](options.folder, options.smoke)
    if failures:
        (options.folder / "failures").write_text("\n".join(failures))
        log(f"{len(failures)} clusters failed; the logs are in {options.folder}")
    return 1 if failures else 0


sys.exit(main())
