"""Fixtures that start real agents and other programs. `MUSTER_BIN` is the `muster` binary."""

from __future__ import annotations

import ctypes
import faulthandler
import os
import shlex
import signal
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from socketserver import TCPServer
from typing import Any, Callable, Dict, Generator, Iterator, List, Optional, Tuple

import pytest

import muster
from testbed.agent import Agent
from testbed.loopback import HOST, SHORT_TIMEOUTS, loopback
from testbed.wait import eventually


class Sidecar(Agent):
    def client(self) -> muster.Client:
        return muster.Client(self.socket)


@pytest.fixture
def cluster(request: pytest.FixtureRequest) -> Iterator[Callable[..., Sidecar]]:
    """Returns a function that starts an agent and joins it to the first one."""
    flags = [SHORT_TIMEOUTS] if request.node.get_closest_marker("short_timeouts") else []
    with loopback(Sidecar, *flags) as agents:
        yield agents.start


@pytest.fixture
def sidecar(cluster: Callable[..., Sidecar]) -> Sidecar:
    """A cluster of one agent, which has elected itself."""
    one = cluster("n1")
    one.client().coordinator(wait=20)
    return one


@pytest.fixture
def trio(cluster: Callable[..., Sidecar], tmp_path: Path) -> List[Sidecar]:
    """Three voters that find each other again after a restart."""
    # These ports are below the ephemeral range, so nothing takes them during a restart.
    addresses = [f"{HOST}:{port}" for port in (7001, 7002, 7003)]
    # The long lease lets locks survive a restart on a slow machine too.
    common = ["--lease=5s", *(f"--join={address}" for address in addresses)]
    sidecars = [
        cluster(f"n{number}", f"--bind={address}", f"--data-dir={tmp_path}/n{number}", *common)
        for number, address in enumerate(addresses, 1)
    ]
    client = sidecars[0].client()
    eventually(lambda: sum(member.voter for member in client.members()) == 3, timeout=60)
    return sidecars


class Programs:
    """Starts programs, collects their output, and kills them at the end of the test."""

    def __init__(self) -> None:
        self.started: List["subprocess.Popen[str]"] = []
        self.readers: List[threading.Thread] = []

    def start(self, *command: Any, **options: Any) -> Any:
        process = subprocess.Popen(
            [str(word) for word in command],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
            **options,
        )
        self.started.append(process)
        lines: List[str] = []
        output = process.stdout
        assert output is not None
        reader = threading.Thread(target=lambda: lines.extend(output), daemon=True)
        reader.start()
        self.readers.append(reader)
        return process, Output(process, lines)

    def end(self) -> None:
        for process in self.started:
            try:
                os.killpg(process.pid, 9)
            except ProcessLookupError:
                pass
            process.wait()
        for process, reader in zip(self.started, self.readers):
            reader.join()
            assert process.stdout is not None
            process.stdout.close()


class Output:
    """The lines that a program has printed so far."""

    def __init__(self, process: "subprocess.Popen[str]", lines: List[str]) -> None:
        self.process, self.lines = process, lines

    def has(self, words: str) -> Optional[str]:
        return next((line for line in list(self.lines) if words in line), None)

    def wait_for(self, words: str) -> str:
        return eventually(lambda: self.has(words), lambda: f"{words!r} in {self.lines}")

    def end(self) -> None:
        """Terminates the program's whole process group."""
        os.killpg(self.process.pid, signal.SIGTERM)
        self.process.wait()


@pytest.fixture
def programs() -> Iterator[Programs]:
    all_of_them = Programs()
    yield all_of_them
    all_of_them.end()


class Web(HTTPServer):
    """A server that responds with `status`, and records each request's path and status."""

    status = 200

    def __init__(self) -> None:
        super().__init__((HOST, 0), Handler)
        self.requests: List[Tuple[str, int]] = []

    def server_bind(self) -> None:
        # `HTTPServer` would look up the name of the address in DNS.
        TCPServer.server_bind(self)
        self.server_port = self.server_address[1]


class Handler(BaseHTTPRequestHandler):
    server: Web

    def do_GET(self) -> None:
        status = self.server.status
        self.server.requests.append((self.path, status))
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_: Any) -> None:
        pass


@pytest.fixture
def web() -> Iterator[Web]:
    with Web() as server:
        thread = threading.Thread(target=server.serve_forever, args=[0.02])
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, Any, Any]:
    """Fails a test that hangs, with the stack of every thread. Its fixtures then stop its processes,
    before `faulthandler_timeout` would terminate pytest."""
    limit = float(item.config.getini("faulthandler_timeout")) * 3 / 4

    def fail(*_: Any) -> None:
        faulthandler.dump_traceback(2)
        pytest.fail(f"the test did not finish within {limit} s")

    before = signal.signal(signal.SIGALRM, fail)
    signal.setitimer(signal.ITIMER_REAL, limit)
    try:
        return (yield)
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


@pytest.fixture(autouse=True)
def interruptible() -> Iterator[None]:
    """Restores the Ctrl-C handler. A shell's background jobs ignore SIGINT, and Python inherits
    that."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.fixture(autouse=True)
def names_of_doctests(request: pytest.FixtureRequest, doctest_namespace: Dict[str, Any]) -> None:
    """Defines SOCKET and OTHER_SOCKET for the doctests."""
    if type(request.node).__name__ == "DoctestItem":
        # The examples show this address.
        one = request.getfixturevalue("cluster")("n1", "--bind=127.0.0.1:0")
        one.client().coordinator(wait=20)
        doctest_namespace["SOCKET"] = one.socket
        folder = request.getfixturevalue("tmp_path")
        doctest_namespace["OTHER_SOCKET"] = str(folder / "other.sock")


def watch_from_now(client: muster.Client, **options: Any) -> muster.Events:
    """Opens a stream that has every later event, even if the agent reads its request late."""
    return client.watch(since=client.members().cursor, **options)


def outlast_a_lease(sidecar: Sidecar, *, hold_gil: bool = True) -> None:
    """Returns once another process has held a lock for longer than a lease."""
    assert SHORT_TIMEOUTS in sidecar.flags, "mark the test with `short_timeouts`"
    command = shlex.join(sidecar.command("lock", "--min-hold=6s", "outlast", "--", "true"))
    library = ctypes.PyDLL(None) if hold_gil else ctypes.CDLL(None)
    assert library.system(command.encode()) == 0
