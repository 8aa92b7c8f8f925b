"""A name server and an HTTP server that run in the test, so that it can steer them and see their requests."""

import contextlib
import socket
import socketserver
import struct
import threading
from collections import Counter
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Literal, TypeVar

from testbed.network import GATEWAY, Host

from .queries import NOERROR, NXDOMAIN

SERVFAIL = 2
S = TypeVar("S", bound=socketserver.BaseServer)


@contextlib.contextmanager
def serving(server: S) -> Iterator[S]:
    with server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield server
        finally:
            server.shutdown()


class NameServer(socketserver.UDPServer):
    """The resolver of the agents that start on these hosts. They wait 150 s for it, which is longer than any test."""

    def __init__(self, hosts: list[Host], addresses: dict[str, list[str]]) -> None:
        super().__init__((GATEWAY, 53), socketserver.BaseRequestHandler)
        self.addresses = addresses
        self.mode: Literal["answering", "failing", "silent"] = "answering"
        # By mode and name.
        self.queries = Counter[tuple[str, str]]()
        self.withheld: list[tuple[bytes, Any]] = []
        script = 'mount --bind "$0" /etc/resolv.conf && mount --bind "$1" /etc/nsswitch.conf && shift && exec "$@"'
        for host in hosts:
            servers = host.write("resolv.conf", f"nameserver {GATEWAY}\nsearch .\noptions timeout:30 attempts:5\n")
            sources = host.write("nsswitch.conf", "hosts: files dns\n")
            host.launchers["agent"] = ["unshare", "--mount", "sh", "-c", script, servers, sources]

    def finish_request(self, request: Any, client_address: Any) -> None:
        self.answer(request[0], client_address)

    def service_actions(self) -> None:
        while self.mode != "silent" and self.withheld:
            self.answer(*self.withheld.pop())

    def answer(self, query: bytes, client: Any) -> None:
        labels, end = [], 12
        while length := query[end]:
            labels.append(query[end + 1 : end + 1 + length].decode())
            end += 1 + length
        name, mode = ".".join(labels).lower(), self.mode
        self.queries[mode, name] += 1
        if mode == "silent":
            self.withheld.append((query, client))
            return
        status = SERVFAIL if mode == "failing" else NOERROR if name in self.addresses else NXDOMAIN
        found = self.addresses[name] if status == NOERROR and query[end + 1 : end + 3] == b"\0\1" else []
        header = query[:2] + struct.pack("!5H", 0x8180 | status, 1, len(found), 0, 0)
        records = (struct.pack("!3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(address) for address in found)
        self.socket.sendto(header + query[12 : end + 5] + b"".join(records), client)


class Page(BaseHTTPRequestHandler):
    server: "Site"

    def do_GET(self) -> None:
        self.server.requests.append(self)
        _, redirects, location = self.path.partition("?to=")
        with contextlib.suppress(ConnectionError):
            self.send_response(302 if redirects else self.server.status)
            if redirects:
                self.send_header("Location", location)
            self.send_header("Content-Length", "0")
            self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass


class Site(ThreadingHTTPServer):
    """Listens on port 8080 of all addresses of a host. `?to=URL` redirects."""

    def __init__(self, host: Host) -> None:
        self.status = 200
        self.requests: list[Page] = []
        with host.entered():
            super().__init__(("", 8080), Page)

    def server_bind(self) -> None:
        """The base class would look up the host's name."""
        socketserver.TCPServer.server_bind(self)

    def count(self, path: str) -> int:
        return sum(request.path == path for request in self.requests)


def http_check(host: str, path: str = "/") -> dict[str, str]:
    """The definition of a check of a `Site`."""
    return {"HTTP": f"http://{host}:8080{path}", "Interval": "1s", "Timeout": "30s"}
