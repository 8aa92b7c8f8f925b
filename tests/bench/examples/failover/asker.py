"""Asks a server of etcd, ZooKeeper or Consul whether it is the leader.

`asker.py KIND ADDRESS leads` exits with status 0 if it is. `asker.py KIND ADDRESS` prints an empty line when it starts
to poll, and then the time at which the server first reports that it is the leader.
"""

import http.client
import json
import socket
import sys
import time
from typing import Any

PAUSE = 0.01
TIMEOUT = 1


def ask(address: str, port: int, method: str, path: str, body: str | None = None) -> Any:
    connection = http.client.HTTPConnection(address, port, timeout=TIMEOUT)
    connection.request(method, path, body)
    return json.load(connection.getresponse())


def leads(kind: str, address: str) -> bool:
    """Each server answers these requests from its own state, so that none waits for an election."""
    try:
        if kind == "etcd":
            status = ask(address, 2379, "POST", "/v3/maintenance/status", "{}")
            return bool(status["leader"] == status["header"]["member_id"])
        if kind == "consul":
            return bool(ask(address, 8500, "GET", "/v1/status/leader") == f"{address}:8300")
        with socket.create_connection((address, 2181), TIMEOUT) as connection:
            connection.sendall(b"srvr")
            return b"Mode: leader" in connection.makefile("rb").read()
    except (OSError, http.client.HTTPException, KeyError, ValueError):
        return False


def main() -> None:
    kind, address = sys.argv[1:3]
    if sys.argv[3:]:
        sys.exit(0 if leads(kind, address) else 1)
    print(flush=True)
    while not leads(kind, address):
        time.sleep(PAUSE)
    print(time.time(), flush=True)


if __name__ == "__main__":
    main()
