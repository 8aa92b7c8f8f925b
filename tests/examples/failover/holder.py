"""Acquires a lock in etcd or ZooKeeper, prints the time, and holds it until killed: `holder.py KIND ADDRESS`. The kind
`etcd-2` uses etcd's shortest lease, and `etcd` uses that of `etcdctl lock`."""

import http.client
import json
import sys
import threading
import time

PATIENCE = 600


def ask(address: str, path: str, body: dict[str, object]) -> dict:
    """Returns etcd's response."""
    asked = http.client.HTTPConnection(address, 2379, timeout=PATIENCE)
    asked.request("POST", path, json.dumps(body))
    return json.loads(asked.getresponse().read())


def hold_etcd(address: str, seconds: int) -> None:
    """Locks with a lease that is kept alive, as `etcdctl lock` does."""
    lease = ask(address, "/v3/lease/grant", {"TTL": seconds})["ID"]

    def keep() -> None:
        while True:
            ask(address, "/v3/lease/keepalive", {"ID": lease})
            time.sleep(seconds / 3)

    threading.Thread(target=keep, daemon=True).start()
    ask(address, "/v3/lock/lock", {"name": "bGVhZGVy", "lease": lease})


def hold_zookeeper(address: str) -> None:
    """Locks with kazoo's default settings."""
    from kazoo.client import KazooClient

    client = KazooClient(hosts=f"{address}:2181")
    client.start()
    client.Lock("/leader").acquire()


def main() -> None:
    """Waits for the lock, then holds it forever."""
    kind, address = sys.argv[1:3]
    if kind == "zookeeper":
        hold_zookeeper(address)
    else:
        hold_etcd(address, 2 if kind == "etcd-2" else 10)
    print(time.time(), flush=True)
    threading.Event().wait()


if __name__ == "__main__":
    main()
