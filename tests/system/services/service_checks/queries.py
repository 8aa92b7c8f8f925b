"""Minimal HTTP and DNS clients, fast enough to poll every few milliseconds."""

import http.client
import json
import socket
import struct
from dataclasses import dataclass
from typing import Any

DNS_PORT, CONSUL_PORT, MUSTER_PORT = 8600, 8500, 7980
NOERROR, NXDOMAIN = 0, 3


@dataclass(frozen=True)
class Response:
    status: int
    # The names are spelled as the server sent them.
    headers: dict[str, str]
    text: str

    def json(self) -> Any:
        if self.status != 200:
            raise OSError(f"status {self.status}: {self.text.strip()}")
        return json.loads(self.text)


def request(address: str, port: int, path: str, method: str = "GET", body: object = None, host: str = "") -> Response:
    connection = http.client.HTTPConnection(address, port, timeout=10)
    try:
        connection.request(method, path, None if body is None else json.dumps(body), {"Host": host} if host else {})
        response = connection.getresponse()
        return Response(response.status, dict(response.getheaders()), response.read().decode())
    except http.client.HTTPException as error:
        raise OSError(f"invalid response to {path}: {error!r}") from error
    finally:
        connection.close()


def dns_query(name: str) -> bytes:
    """A query for A records."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, 1, 1)


def resolve(server: str, name: str) -> set[str]:
    """The addresses of a name. A timeout or SERVFAIL raises OSError, so that it never counts as an empty list."""
    query = dns_query(name)
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(1)
        client.connect((server, DNS_PORT))
        client.send(query)
        message = client.recv(4096)
    _, flags, _, answers = struct.unpack_from("!4H", message)
    if flags & 15 not in (NOERROR, NXDOMAIN):
        raise OSError(f"DNS response code {flags & 15}")
    addresses, offset = set(), len(query)
    for _ in range(answers):
        # A name ends with an empty label, or with a compression pointer of two bytes.
        while 0 < message[offset] < 0xC0:
            offset += 1 + message[offset]
        offset += 2 if message[offset] else 1
        kind, _, _, length = struct.unpack_from("!HHIH", message, offset)
        offset += 10 + length
        if kind == 1:
            addresses.add(socket.inet_ntoa(message[offset - length : offset]))
    return addresses
