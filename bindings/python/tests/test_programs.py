"""Interpreter shutdown."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

START = """
import muster, sys, threading

socket, other = sys.argv[1:]
"""

AGENT = 'muster.Agent(name="a", bind="127.0.0.1:0", cluster="test", preset="local", socket=other)'


def assert_exits_cleanly(program: str, *arguments: str) -> None:
    command = [sys.executable, "-W", "error", "-c", START + program, *arguments]
    ended = subprocess.run(command, capture_output=True, timeout=60, text=True)
    assert (ended.returncode, ended.stderr) == (0, "")


@pytest.mark.parametrize(
    "made",
    [
        "muster.Client(socket)",
        "muster.aio.Client(socket)",
        "muster.Client(socket).watch()",
        "muster.Client(socket).attach('web')",
        "muster.Client(socket).lock('a')",
        AGENT,
    ],
)
def test_handles_that_are_open_at_interpreter_shutdown(sidecar: Any, tmp_path: Path, made: str) -> None:
    # At shutdown, objects in `__main__` are freed before the package, and objects in `sys` after
    # it.
    for holder in ["sys", "sys.modules['__main__']"]:
        assert_exits_cleanly(f"{holder}.kept = {made}", sidecar.socket, str(tmp_path / "other.sock"))


@pytest.mark.parametrize(
    "wait",
    [
        "muster.Client(socket).watch(types='app-up').wait()",
        "muster.Client(other, wait=60)",
        "muster.Client(socket).members(at_least=1000000, timeout=60)",
        "with muster.Client(socket).lock('a'): muster.Client(socket).lock('a')",
    ],
)
def test_threads_that_are_waiting_at_interpreter_shutdown(
    sidecar: Any, tmp_path: Path, wait: str
) -> None:
    program = f"""
begun = threading.Event()
def run():
    begun.set()
    {wait}
threading.Thread(target=run, daemon=True).start()
begun.wait()
"""
    assert_exits_cleanly(program, sidecar.socket, str(tmp_path / "other.sock"))
