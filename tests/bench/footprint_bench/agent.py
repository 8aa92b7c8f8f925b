"""One agent with default settings, and what it uses."""

import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path


@dataclass
class Usage:
    mebibytes: float
    cores: float


@dataclass
class Agent:
    pid: int
    path: str

    def send(self, method: str, target: str, body: str = "") -> socket.socket:
        connection = socket.socket(socket.AF_UNIX)
        connection.connect(self.path)
        connection.sendall(f"{method} {target} HTTP/1.1\r\nhost: m\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode())
        return connection

    def cpu_seconds(self) -> float:
        # The ID of the process's CPU clock, as `clock_getcpuclockid` computes it.
        return time.clock_gettime(~self.pid << 3 | 2)

    def usage(self, seconds: float, wait: Callable[[float], None]) -> Usage:
        before, start = self.cpu_seconds(), time.monotonic()
        wait(seconds)
        cores = (self.cpu_seconds() - before) / (time.monotonic() - start)
        pages = int(Path(f"/proc/{self.pid}/statm").read_text().split()[1])
        return Usage(pages * os.sysconf("SC_PAGE_SIZE") / 2**20, cores)


def accepted(connection: socket.socket) -> socket.socket:
    response = connection.recv(4096)
    if not response.startswith(b"HTTP/1.1 2"):
        raise ConnectionError(f"the agent has refused a request: {response!r}")
    return connection


@contextmanager
def running(binary: str) -> Iterator[Agent]:
    with tempfile.TemporaryDirectory(prefix="muster-footprint-") as folder:
        path = f"{folder}/agent.sock"
        flags = ["--name=n1", "--bind=127.0.0.1:0", f"--socket={path}", f"--data-dir={folder}/data"]
        command = [binary, "agent", *flags, f"--exit-with-parent={os.getpid()}"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
            try:
                agent = Agent(process.pid, path)
                wait_until_ready(agent)
                yield agent
            finally:
                process.kill()


def wait_until_ready(agent: Agent) -> None:
    deadline = time.monotonic() + 30
    while True:
        try:
            return accepted(agent.send("GET", "/readyz")).close()
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)
