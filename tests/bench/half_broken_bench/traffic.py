"""A service on every host, and clients that look it up before each request."""

import contextlib
import random
import socket
import socketserver
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from testbed.network import Host
from testbed.schedule import pause
from testbed.wait import Unavailable

PORT = 80
RESPONSE = bytes(2000)

# The seconds between two requests of a client, and until it gives one up.
INTERVAL = 0.2
TIMEOUT = 1

# Returns the addresses that the agent of this host lists. It is called in that host's network namespace.
Lookup = Callable[[Host], set[str]]


class Responder(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        with contextlib.suppress(OSError):
            self.request.settimeout(2 * TIMEOUT)
            self.request.recv(16)
            self.request.sendall(RESPONSE)


@contextlib.contextmanager
def serving(host: Host) -> Iterator[None]:
    with host.entered():
        server = socketserver.ThreadingTCPServer((host.address, PORT), Responder)
    with server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
        finally:
            server.shutdown()


@dataclass(frozen=True)
class Listing:
    # The seconds since the client started.
    at: float
    addresses: set[str]


@dataclass(frozen=True)
class Observations:
    listings: list[Listing]
    # Whether each request succeeded.
    successes: list[bool]


def run_client(host: Host, lookup: Lookup, seconds: float) -> Observations:
    """A slow request does not delay the next one. If a lookup fails, the client uses its last list."""
    began, requests = time.monotonic(), []
    # The threads of the pool inherit the namespace.
    with host.entered(), ThreadPoolExecutor(int(3 * TIMEOUT / INTERVAL)) as pool:
        listings = [Listing(0, lookup(host))]
        while time.monotonic() < began + seconds:
            with contextlib.suppress(Unavailable):
                listings.append(Listing(time.monotonic() - began, lookup(host)))
            requests.append(pool.submit(fetch, listings[-1].addresses))
            pause(INTERVAL)
    return Observations(listings, [request.result() for request in requests])


def fetch(addresses: set[str]) -> bool:
    """Returns whether a random endpoint has answered in time."""
    if not addresses:
        return False
    deadline = time.monotonic() + TIMEOUT
    try:
        with socket.create_connection((random.choice(list(addresses)), PORT), TIMEOUT) as connection:
            connection.sendall(b"GET")
            with connection.makefile("rb") as response:
                return response.read(len(RESPONSE)) == RESPONSE and time.monotonic() < deadline
    except OSError:
        return False
