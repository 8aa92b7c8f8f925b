"""A worker of the speed comparison. It prints a line with the time when it joins, and starts or stops a shard.

Usage: worker.py muster NAME GROUP COUNT SOCKET GRACE
       worker.py kazoo NAME GROUP COUNT SERVERS SESSION_TIMEOUT TIME_BOUNDARY
"""

import os
import signal
import sys
import threading
import time
from collections.abc import Iterable


def record(action: str, shards: Iterable[int]) -> None:
    now = time.monotonic()
    os.write(1, "".join(f"@ {now} {action} {shard}\n" for shard in shards).encode())


def run_muster(name: str, group: str, count: str, socket: str, grace: str) -> None:
    import muster

    def work(shard: muster.Shard) -> None:
        record("start", [shard.number])
        shard.stop.wait()
        record("stop", [shard.number])

    client = muster.Client(socket, wait=30)
    signal.signal(signal.SIGTERM, lambda *_: client.close())
    record("join", [0])
    client.run_shards(group, count=int(count), work=work, worker=name, grace=float(grace) or None)


def run_kazoo(name: str, group: str, count: str, servers: str, timeout: str, boundary: str) -> None:
    from kazoo.client import KazooClient
    from kazoo.exceptions import KazooException

    changed, stopping = threading.Event(), threading.Event()
    client = KazooClient(servers, timeout=float(timeout))
    client.start(60)

    def follow() -> None:
        partitioner = client.SetPartitioner(
            f"/{group}", range(int(count)), identifier=name, time_boundary=float(boundary), state_change_event=changed
        )
        owned: list[int] = []
        while not stopping.is_set() and not partitioner.failed:
            if partitioner.release:
                record("stop", owned)
                owned = []
                partitioner.release_set()
            elif partitioner.acquired and not owned:
                owned = list(partitioner)
                record("start", owned)
            changed.wait(0.1)
            changed.clear()
        record("stop", owned)
        partitioner.finish()

    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    record("join", [0])
    while not stopping.is_set():
        try:
            follow()
        except KazooException as error:
            print(f"joining again after {error!r}", flush=True)
            stopping.wait(0.1)
        if not stopping.is_set():
            # A partitioner that has failed may leave locks behind, which end with the session.
            client.restart()
    client.stop()


{"muster": run_muster, "kazoo": run_kazoo}[sys.argv[1]](*sys.argv[2:])
