#!/usr/bin/python3
"""A daemon that uses systemd as real ones do, and knows nothing of the wrappers.

It appends what happens to /var/log/daemons/NAME. It hangs while a file NAME.hang exists there, and with NAME.slow it
needs longer than a lease to clean up. Its last lines tell what another member saw at that time.
"""

import http.server
import json
import os
import signal
import socket
import sys
import threading
import time
import urllib.request
from pathlib import Path

NAME = sys.argv[1] if sys.argv[1:] else Path(sys.argv[0]).name
LOG = Path("/var/log/daemons") / NAME
OTHER_MEMBER = "http://10.77.0.2:7980"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(NAME.encode())

    def log_message(self, format: str, *args: object) -> None:
        pass


def record(event: str) -> None:
    with LOG.open("a") as log:
        print(event, file=log)


def notify(message: str, *descriptors: int) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.connect(os.environ["NOTIFY_SOCKET"].replace("@", "\0"))
        socket.send_fds(manager, [message.encode()], descriptors) if descriptors else manager.send(message.encode())


def serve() -> None:
    is_activated = os.environ.get("LISTEN_PID") == str(os.getpid())
    server = http.server.HTTPServer(("", 8080), Handler, bind_and_activate=False)
    if is_activated:
        server.socket = socket.socket(fileno=3)
        record(f"inherited {os.environ['LISTEN_FDNAMES']}")
    elif NAME == "web-server":
        server.socket = socket.create_server(("", 8080))
    else:
        return
    threading.Thread(target=server.serve_forever, daemon=True).start()


def clean_up() -> None:
    def ask(path: str) -> dict:
        return json.load(urllib.request.urlopen(OTHER_MEMBER + path))

    record(f"stopping with {len(ask('/v1/services/web')['endpoints'])} listed")
    if LOG.with_suffix(".slow").exists():
        holders, end = set(), time.monotonic() + 6
        while time.monotonic() < end:
            holders.add(ask("/v1/locks/scheduler")["holder"]["member"])
            time.sleep(0.1)
        record(f"cleaned up under the lock of {', '.join(sorted(holders))}")


def main() -> None:
    handled = {signal.SIGTERM, signal.SIGHUP}
    signal.pthread_sigmask(signal.SIG_BLOCK, handled)
    serve()
    if NAME == "keeper" and "LISTEN_FDS" not in os.environ:
        listener = socket.create_server(("", 8082))
        notify("FDSTORE=1\nFDNAME=kept", listener.fileno())
    record("ready")
    notify(f"READY=1\nSTATUS=serving\nMAINPID={os.getpid()}")
    has_watchdog = "WATCHDOG_USEC" in os.environ and os.environ.get("WATCHDOG_PID", str(os.getpid())) == str(os.getpid())
    while True:
        if has_watchdog and not LOG.with_suffix(".hang").exists():
            notify("WATCHDOG=1")
        received = signal.sigtimedwait(handled, 0.2)
        if received and received.si_signo == signal.SIGHUP:
            record("reloaded")
        elif received:
            clean_up()
            # Like a program without a handler.
            signal.pthread_sigmask(signal.SIG_UNBLOCK, handled)
            signal.raise_signal(signal.SIGTERM)


main()
