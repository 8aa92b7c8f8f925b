"""An HTTP client for UNIX sockets and TCP, fast enough to poll every few milliseconds."""

from __future__ import annotations

import contextlib
import json
import socket
from collections.abc import Iterator
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException, HTTPMessage, HTTPResponse
from typing import Any

from .wait import TIMEOUT, Unavailable


@dataclass(frozen=True)
class Response:
    status: int
    headers: HTTPMessage
    text: str

    def json(self) -> Any:
        """The body of a successful response."""
        if self.status != 200:
            raise Unavailable(f"status {self.status}: {self.text.strip()}")
        return json.loads(self.text)


@dataclass(frozen=True)
class Server:
    """An IPv4 address with a port, or the path of a UNIX socket."""

    address: str
    port: int | None = None
    timeout: float = TIMEOUT

    @contextlib.contextmanager
    def stream(self, method: str, path: str, body: str | None = None, **headers: str) -> Iterator[HTTPResponse]:
        """Yields the response as soon as its headers have arrived."""
        connection = HTTPConnection(self.address if self.port else "muster", self.port, self.timeout)
        try:
            if not self.port:
                connection.sock = socket.socket(socket.AF_UNIX)
                connection.sock.settimeout(self.timeout)
                connection.sock.connect(self.address)
            connection.request(method, path, body, headers)
            with connection.getresponse() as response:
                yield response
        except (OSError, HTTPException) as error:
            raise Unavailable(f"{method} {path} on {self.address}: {error!r}") from error
        finally:
            connection.close()

    def request(self, method: str, path: str, body: str | None = None, **headers: str) -> Response:
        """Returns the response, whatever its status."""
        with self.stream(method, path, body, **headers) as response:
            return Response(response.status, response.headers, response.read().decode())

    def get(self, path: str) -> Any:
        return self.request("GET", path).json()
