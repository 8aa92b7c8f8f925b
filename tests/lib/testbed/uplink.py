"""A full uplink: uploads from a host fill the queue of a link with a limited rate."""

import contextlib
import json
import socketserver
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

from .links import Link
from .network import GATEWAY, Host
from .processes import output_of, terminate
from .wait import TIMEOUT, eventually

BYTES_PER_SECOND = 250_000


@contextlib.contextmanager
def full_uplink(link: Link, queue: float) -> Iterator[None]:
    """The host's packets wait for up to `queue` seconds, and are dropped if the queue is full, as in a router.

    The block starts when the queue is half full. Afterwards, the queue drains without loss.
    """
    place, limit = ["dev", link.inner, "root"], round(queue * BYTES_PER_SECOND)

    def backlog() -> int:
        return int(json.loads(output_of("tc", "-json", "-statistics", "qdisc", "show", *place))[0]["backlog"])

    output_of("tc", "qdisc", "add", *place, *f"tbf rate {BYTES_PER_SECOND}bps burst 4096 limit {limit}".split())
    try:
        with uploading(link.host):
            eventually(lambda: backlog() > limit / 2, f"a queue on the uplink of {link.host.name}", interval=0.1)
            yield
        eventually(lambda: backlog() == 0, f"an empty queue on the uplink of {link.host.name}", interval=0.1)
    finally:
        output_of("tc", "qdisc", "delete", *place)


@contextlib.contextmanager
def uploading(host: Host) -> Iterator[None]:
    """The host uploads to the test itself."""
    with socketserver.ThreadingTCPServer((GATEWAY, 0), Sink) as server:
        # The connections of a host that was switched off never close.
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=[0.1], daemon=True).start()
        program = Path(__file__).with_name("upload.py")
        upload = host.start("upload", sys.executable, "-IS", program, GATEWAY, str(server.server_address[1]))
        try:
            yield
        finally:
            terminate(upload)
            server.shutdown()


class Sink(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        self.request.settimeout(TIMEOUT)
        with contextlib.suppress(OSError):
            while self.request.recv(65536):
                pass
