"""Runs a measurement, and stores and reads its raw output: one text file for each measurement."""

import contextlib
import datetime
import os
import platform
import re
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from .plan import Measurement

# A measurement is stopped when it has taken this many times as long as expected.
OVERRUN = 2


@dataclass
class Results:
    text: str

    def header(self, name: str) -> str:
        return str(re.findall(rf"^# {name}: (.*)", self.text, re.MULTILINE)[0])

    def failures(self) -> list[int]:
        """The exit statuses of the commands that failed or were stopped. `tables.block` checks them."""
        return [int(status) for status in re.findall(r"^# exit status (-?\d+)", self.text, re.MULTILINE)]

    def records(self) -> list[list[str]]:
        """The output of `--format samples`."""
        return [line.split("\t") for line in self.text.splitlines() if "\t" in line]

    def outputs(self, command: str) -> list[str]:
        """The outputs of the commands that contain this text."""
        sections = (section.partition("\n") for section in self.text.split("\n$ ")[1:])
        found = [re.sub(r"^# exit status.*", "", text, flags=re.M).strip() for line, _, text in sections if command in line]
        if not found:
            raise LookupError(f"no output of {command}")
        return found

    def output(self, command: str) -> str:
        return self.outputs(command)[0]


def machine() -> str:
    models = re.findall(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    model = models[0] if models else platform.machine()
    kernel = ".".join(re.findall(r"\d+", platform.release())[:2])
    return f"{len(os.sched_getaffinity(0))} cores ({model}), Linux {kernel}"


def run_stage(commands: list[str], seconds: float) -> list[tuple[int, str]]:
    """Runs the commands at the same time. Returns the exit status and output of each."""
    with contextlib.ExitStack() as stack:
        running = []
        for command in commands:
            print(f"  $ {command}", flush=True)
            output = stack.enter_context(tempfile.TemporaryFile("w+"))
            # `timeout` forwards signals to all processes of the command.
            words = ["timeout", "--kill-after=5", f"{seconds:.0f}", "bash", "-o", "pipefail", "-c", command]
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=output)
            stack.callback(process.terminate)
            running.append((process, output))
        ended = []
        for process, output in running:
            status = process.wait()
            output.seek(0)
            ended.append((status, output.read()))
        return ended


def measure(measurement: Measurement, commit: str, file: Path, deadline: float) -> bool:
    """Returns whether all commands succeeded. What a failed command has printed is stored too."""
    started, sections, succeeded = time.monotonic(), [], True
    for commands in measurement.stages:
        # A stage that hangs must leave some time for the next one.
        left = max(OVERRUN * measurement.seconds - (time.monotonic() - started), measurement.seconds / 2)
        left = max(min(left, deadline - time.monotonic()), 1)
        for command, (status, output) in zip(commands, run_stage(commands, left)):
            sections.append(f"$ {command}\n{output.strip()}\n" + (f"# exit status {status}\n" if status else ""))
            succeeded &= status == 0
    header = {
        "commit": commit,
        "date": datetime.date.today(),
        "machine": machine(),
        "seconds": round(time.monotonic() - started),
    }
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("\n".join(["".join(f"# {name}: {value}\n" for name, value in header.items()), *sections]))
    return succeeded
