"""Fixtures that start real agents and other programs. `MUSTER_BIN` is the `muster` binary."""

from __future__ import annotations

import ctypes
import faulthandler
import inspect
import os
import signal
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from socketserver import TCPServer
from typing import Any, Callable, Dict, Generator, Iterator, List, Optional, Tuple

import pytest

import muster

#: A loopback address that only this process uses. Tests can run in several processes, and must not
#: take or contact the port of an agent that another test has killed.
HOST = ".".join(map(str, (0x7F800000 + os.getpid()).to_bytes(4, "big")))


class Sidecar:
    """An agent process on loopback that can be killed and restarted."""

    def __init__(self, folder: Path, name: str, *more: str) -> None:
        self.name = name
        self.socket = str(folder / f"{name}.sock")
        self._more = more
        self.process: Optional["subprocess.Popen[bytes]"] = None
        self.start()

    def start(self) -> None:
        binary = os.environ["MUSTER_BIN"]
        command = [binary, "agent", "--cluster=test", "--preset=local"]
        if not any(flag.startswith("--bind=") for flag in self._more):
            command.append(f"--bind={HOST}:0")
        command += [f"--name={self.name}", f"--socket={self.socket}", "--exit-with-parent"]
        self.process = subprocess.Popen([*command, *self._more], stdout=subprocess.DEVNULL)
        muster.Client(self.socket, wait=20)

    def client(self) -> muster.Client:
        return muster.Client(self.socket)

    @property
    def addr(self) -> str:
        return self.client().member(self.name).addr

    def await_subscribers(self, count: int) -> None:
        """Waits until this many event streams have started. Each has every later event."""
        line = f"muster_subscribers {count}.0"
        eventually(lambda: line in self.client().request("GET", "/metrics").splitlines())

    def stop(self) -> None:
        """Stops it gracefully."""
        if self.process is not None:
            self.process.terminate()
            self.process.wait()
            self.process = None

    def kill(self) -> None:
        if self.process is not None:
            self.process.send_signal(signal.SIGKILL)
            self.process.wait()
            self.process = None


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Callable[..., Sidecar]]:
    """Returns a function that starts an agent and joins it to the first one."""
    sidecars: List[Sidecar] = []

    def start(name: str, *more: str) -> Sidecar:
        join = [f"--join={sidecars[0].addr}"] if sidecars else []
        sidecars.append(Sidecar(tmp_path, name, *join, *more))
        return sidecars[-1]

    yield start
    for sidecar in sidecars:
        sidecar.kill()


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
    eventually(lambda: sum(member.voter for member in client.members()) == 3, 60)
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

    def wait_for(self, words: str, timeout: float = 30.0) -> str:
        try:
            return str(eventually(lambda: self.has(words), timeout))
        except AssertionError:
            raise AssertionError(f"{words!r} is not in the output: {self.lines}") from None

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


def eventually(check: Callable[[], Any], timeout: float = 20.0) -> Any:
    """Polls `check` until it returns a true value, and returns that value."""
    end = time.monotonic() + timeout
    while True:
        found = check()
        if found:
            return found
        assert time.monotonic() < end, f"waited {timeout} s, and the result is still {found!r}:\n{source_of(check)}"
        time.sleep(0.02)


def source_of(function: Callable[[], Any]) -> str:
    try:
        return inspect.getsource(function)
    except (OSError, TypeError):
        return repr(function)


def watch_from_now(client: muster.Client, **options: Any) -> muster.Events:
    """Opens a stream that has every later event, even if the agent reads its request late."""
    return client.watch(since=client.members().cursor, **options)


def outlast_a_lease(sidecar: Sidecar, *, hold_gil: bool = True) -> None:
    """Returns once another process has held a lock for longer than a lease."""
    command = f"{os.environ['MUSTER_BIN']} lock --socket {sidecar.socket} --min-hold 6s outlast -- true"
    library = ctypes.PyDLL(None) if hold_gil else ctypes.CDLL(None)
    assert library.system(command.encode()) == 0
