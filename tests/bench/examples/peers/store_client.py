"""Membership on etcd or ZooKeeper, for tests/bench/peers: `store_client.py KIND NAME SERVER`.

It registers NAME as a key with a lease, or as an ephemeral node, watches all names, and prints a line for each change.
The lease and the session timeout are the shortest that servers with default settings grant.
"""

import base64
import http.client
import json
import sys
import threading
import time
from typing import Any

ETCD_TTL = 2
ZOOKEEPER_SESSION = 4
RETRY = 0.3
TIMEOUT = 5
ERRORS = (OSError, http.client.HTTPException, KeyError, ValueError)

known: set[str] = set()


def report(names: set[str]) -> None:
    """Prints how `names` differs from the previous set."""
    for kind, changed in ("member-joined", names - known), ("member-down", known - names):
        for name in changed:
            print(kind, f"member={name}", flush=True)
    known.clear()
    known.update(names)


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def post(connection: http.client.HTTPConnection, path: str, body: dict[str, Any]) -> http.client.HTTPResponse:
    connection.request("POST", f"/v3/{path}", json.dumps(body).encode())
    return connection.getresponse()


def register_in_etcd(name: str, server: str) -> None:
    """Keeps the key alive at the interval of etcd's own client, and creates it again if it expires."""
    while True:
        etcd = http.client.HTTPConnection(server, 2379, timeout=TIMEOUT)
        try:
            lease = json.load(post(etcd, "lease/grant", {"TTL": ETCD_TTL}))["ID"]
            json.load(post(etcd, "kv/put", {"key": encode(name), "lease": lease}))["header"]
            while "TTL" in json.load(post(etcd, "lease/keepalive", {"ID": lease}))["result"]:
                time.sleep(ETCD_TTL / 3)
        except ERRORS:
            time.sleep(RETRY)


def watch_etcd(server: str) -> None:
    request = {"create_request": {"key": encode("n"), "range_end": encode("o"), "start_revision": 1}}
    while True:
        try:
            for line in post(http.client.HTTPConnection(server, 2379), "watch", request):
                for event in json.loads(line)["result"].get("events", []):
                    name = base64.b64decode(event["kv"]["key"]).decode()
                    report(known - {name} if event.get("type") == "DELETE" else known | {name})
        except ERRORS:
            time.sleep(RETRY)


def run_zookeeper(name: str, server: str) -> None:
    from kazoo.client import KazooClient

    retry = {"max_tries": -1, "max_delay": RETRY}
    client = KazooClient(f"{server}:2181", timeout=ZOOKEEPER_SESSION, connection_retry=retry, command_retry=retry)
    client.start(timeout=120)
    client.retry(client.ensure_path, "/members")
    client.ChildrenWatch("/members", lambda names: report(set(names)))
    while True:
        # The node is missing at the start, and after the session has expired.
        if name not in known and not client.retry(client.exists, f"/members/{name}"):
            client.retry(client.create, f"/members/{name}", ephemeral=True)
        time.sleep(ZOOKEEPER_SESSION)


def main(kind: str, name: str, server: str) -> None:
    if kind == "zookeeper":
        run_zookeeper(name, server)
    else:
        threading.Thread(target=register_in_etcd, args=(name, server), daemon=True).start()
        watch_etcd(server)


main(*sys.argv[1:])
