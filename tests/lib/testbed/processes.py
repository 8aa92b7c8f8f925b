"""Running commands, and stopping and suspending processes."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .report import Failure
from .wait import TIMEOUT, eventually

Process = subprocess.Popen[Any]

# The caller's settings must not redirect an agent or a client.
FOREIGN = ("MUSTER_", "CONSUL_", "NOMAD_", "VAULT_", "SERF_", "TRAEFIK_", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY")
ENVIRONMENT = {key: value for key, value in os.environ.items() if not key.upper().startswith(FOREIGN)}


def output_of(*command: str | Path, stdin: str = "", timeout: float | None = TIMEOUT) -> str:
    text = " ".join(map(str, command))
    try:
        done = subprocess.run(command, input=stdin, env=ENVIRONMENT, capture_output=True, text=True, timeout=timeout)
    except subprocess.TimeoutExpired:
        raise Failure(f"`{text}` timed out") from None
    if done.returncode != 0:
        raise Failure(f"`{text}` exited with status {done.returncode}: {done.stdout}{done.stderr}".strip())
    return done.stdout


def terminate(process: Process, number: int = signal.SIGTERM) -> None:
    """Sends the signal, and waits for the exit."""
    process.send_signal(number)
    eventually(lambda: process.poll() is not None, f"the exit of {process.args!r}", 60, 0.005)


def set_session_niceness(leader: Process, niceness: int) -> None:
    """If the kernel groups sessions, the niceness of a process counts only within its own."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        Path(f"/proc/{leader.pid}/autogroup").write_text(str(niceness))


def kill_group(process: Process) -> None:
    """Kills a process that `Host.start` started, and its children."""
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)


class Child:
    """A child process. Each method returns when its signal has taken effect."""

    process: Process

    def pause(self) -> None:
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self.pause()
        try:
            yield
        finally:
            self.resume()

    def stop(self, number: int = signal.SIGTERM) -> None:
        terminate(self.process, number)

    def kill(self) -> None:
        self.stop(signal.SIGKILL)
