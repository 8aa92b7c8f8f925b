"""The agents' ports, and a minimal DNS client that is fast enough to poll every few milliseconds."""

import socket
import struct

from testbed.wait import Unavailable

DNS_PORT, CONSUL_PORT, MUSTER_PORT = 8600, 8500, 7980
NOERROR, NXDOMAIN = 0, 3


def dns_query(name: str) -> bytes:
    """A query for A records."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, 1, 1)


def resolve(server: str, name: str) -> set[str]:
    """The addresses of a name. A timeout or SERVFAIL raises Unavailable, so that it never counts as an empty list."""
    query = dns_query(name)
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(1)
        try:
            client.connect((server, DNS_PORT))
            client.send(query)
            message = client.recv(4096)
        except OSError as error:
            raise Unavailable(f"no DNS response from {server}: {error}") from error
    _, flags, _, answers = struct.unpack_from("!4H", message)
    if flags & 15 not in (NOERROR, NXDOMAIN):
        raise Unavailable(f"DNS response code {flags & 15}")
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
