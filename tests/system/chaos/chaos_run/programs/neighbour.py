"""A reader that never closes a connection. It opens more of each kind than the agent allows.

Usage: neighbour.py SOCKET
"""

import contextlib
import resource
import socket
import sys

from testbed.schedule import pause

# The empty path stands for a connection without a request.
PATHS = ["/v1/members", "/v1/events?types=member-left", "/v1/members?at_least=9000000000000000&timeout=5m", ""]
BURST = 600

_, most = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
leaked: list[socket.socket] = []
while True:
    for path in PATHS:
        with contextlib.suppress(OSError):
            leaked.append(socket.socket(socket.AF_UNIX))
            leaked[-1].connect(sys.argv[1])
            if path:
                leaked[-1].sendall(f"GET {path} HTTP/1.1\r\nHost: muster\r\n\r\n".encode())
    pause(0.005 if len(leaked) < BURST * len(PATHS) else 0.1)
