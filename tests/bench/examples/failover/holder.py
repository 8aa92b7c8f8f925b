"""Acquires a lock, prints the time, and holds the lock until killed: `holder.py KIND ADDRESS LOCK`.

The kind `etcd-2` uses etcd's shortest lease, and `etcd` uses that of `etcdctl lock`. `consul` uses Consul's shortest
session TTL and no lock delay. `zookeeper` uses kazoo's default settings.
"""

import base64
import http.client
import json
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

TIMEOUT = 600
CONSUL_TTL = 10
RETRY = 0.1


def ask(server: str, method: str, path: str, body: object = None) -> Any:
    connection = http.client.HTTPConnection(server, timeout=TIMEOUT)
    connection.request(method, path, None if body is None else json.dumps(body))
    return json.load(connection.getresponse())


def ask_etcd(server: str, path: str, body: object) -> Any:
    """A server answers with an error while it has no leader, as after its return from a partition."""
    while "error" in (answer := ask(server, "POST", path, body)):
        print(f"etcd: {path}: {answer['error']}", file=sys.stderr)
        time.sleep(RETRY)
    return answer


def repeat(renew: Callable[[], object], interval: float) -> None:
    def forever() -> None:
        while True:
            renew()
            time.sleep(interval)

    threading.Thread(target=forever, daemon=True).start()


def hold_etcd(server: str, lock: str, seconds: int) -> None:
    """Locks with a lease that is kept alive, as `etcdctl lock` does."""
    lease = ask_etcd(server, "/v3/lease/grant", {"TTL": seconds})["ID"]
    repeat(lambda: ask(server, "POST", "/v3/lease/keepalive", {"ID": lease}), seconds / 3)
    ask_etcd(server, "/v3/lock/lock", {"name": base64.b64encode(lock.encode()).decode(), "lease": lease})


def hold_consul(server: str, lock: str) -> None:
    """Locks with a session that also ends when gossip detects the failure of its host."""
    session = None
    while session is None:
        try:
            session = ask(server, "PUT", "/v1/session/create", {"TTL": f"{CONSUL_TTL}s", "LockDelay": "0s"})["ID"]
        except (OSError, ValueError):
            # This host is not yet in the catalog.
            time.sleep(RETRY)
    repeat(lambda: ask(server, "PUT", f"/v1/session/renew/{session}"), CONSUL_TTL / 2)
    while not ask(server, "PUT", f"/v1/kv/{lock}?acquire={session}"):
        (entry,) = ask(server, "GET", f"/v1/kv/{lock}?consistent")
        if entry.get("Session"):
            ask(server, "GET", f"/v1/kv/{lock}?index={entry['ModifyIndex']}")


def hold_zookeeper(server: str, lock: str) -> None:
    from kazoo.client import KazooClient

    client = KazooClient(hosts=server)
    client.start()
    client.Lock(f"/{lock}").acquire()


def main() -> None:
    kind, address, lock = sys.argv[1:]
    if kind == "zookeeper":
        hold_zookeeper(f"{address}:2181", lock)
    elif kind == "consul":
        hold_consul(f"{address}:8500", lock)
    else:
        hold_etcd(f"{address}:2379", lock, 2 if kind == "etcd-2" else 10)
    print(time.time(), flush=True)
    threading.Event().wait()


if __name__ == "__main__":
    main()
