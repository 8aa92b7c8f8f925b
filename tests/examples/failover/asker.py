"""Probes etcd or ZooKeeper. `asker.py KIND ADDRESS leads` exits with status 0 if the server is the leader. `asker.py
KIND ADDRESS` polls it, and prints the time of each request that it serves."""

import http.client
import json
import socket
import sys
import time

PAUSE = 0.005
PATIENCE = 1


def ask_etcd(address: str, path: str, body: dict[str, str]) -> dict:
    """Returns etcd's response, or an empty dict on an error status."""
    asked = http.client.HTTPConnection(address, 2379, timeout=PATIENCE)
    asked.request("POST", path, json.dumps(body))
    answer = asked.getresponse()
    return json.loads(answer.read()) if answer.status == 200 else {}


def leads(kind: str, address: str) -> bool:
    """Whether this server is the leader."""
    if kind == "etcd":
        status = ask_etcd(address, "/v3/maintenance/status", {})
        return status["leader"] == status["header"]["member_id"]
    with socket.create_connection((address, 2181), PATIENCE) as asked:
        asked.sendall(b"srvr")
        return b"Mode: leader" in asked.makefile("rb").read()


def serves(kind: str, address: str) -> bool:
    """Whether the cluster has a leader: etcd accepts a write, or this ZooKeeper server leads."""
    if kind == "etcd":
        return "header" in ask_etcd(address, "/v3/kv/put", {"key": "YQ==", "value": "YQ=="})
    return leads(kind, address)


def main() -> None:
    """Runs one check, or polls forever."""
    kind, address = sys.argv[1:3]
    if sys.argv[3:]:
        sys.exit(0 if leads(kind, address) else 1)
    while True:
        since = time.time()
        try:
            if serves(kind, address):
                # Print the start time, because a request sent before the failure may be answered after it.
                print(since, flush=True)
        except (OSError, http.client.HTTPException):
            pass
        time.sleep(PAUSE)


if __name__ == "__main__":
    main()
