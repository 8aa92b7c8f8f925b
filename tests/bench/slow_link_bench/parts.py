"""The command line of a benchmark whose parts run one after the other."""

import argparse
import os
import signal
from collections.abc import Callable
from pathlib import Path

from testbed.report import failures, log


def run_parts(command: str, parts: dict[str, Callable[[Path, bool], None]]) -> int:
    parser = argparse.ArgumentParser(prog=command)
    parser.add_argument("folder", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--smoke", action="store_true")
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    options = parser.parse_args()
    exit_on_signals()
    for name in options.parts:
        parts[name](options.folder, options.smoke)
    return report_failures(options.folder)


def exit_on_signals() -> None:
    """The kernel removes everything in the namespaces, so there is no need to wait for the threads."""
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda received, _: os._exit(128 + received))


def report_failures(folder: Path) -> int:
    """Returns the exit status."""
    if failures:
        (folder / "failures").write_text("\n".join(failures))
        log(f"{len(failures)} clusters failed; the logs are in {folder}")
    return 1 if failures else 0
