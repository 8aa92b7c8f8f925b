"""Requeues the unacknowledged tasks of dead Celery workers.

    python requeue.py --socket /run/muster/muster.sock

Run it on several members. Only the process that holds the lock is active. It exits if it loses the
lock, and must then be restarted.
"""

from __future__ import annotations

import argparse
import json
import time
from typing import Any, Dict, Optional

from muster_worker import with_retries
from tasks import app

import muster

#: For this many seconds, Redis may still move a message to a dead worker, whose request is pending.
GRACE = 2.0


def requeue_deliveries(client: muster.Client, left: muster.LeftLedger, channel: Any, token: int) -> None:
    """Requeues the deliveries in a ledger, except those already requeued or acknowledged."""
    try:
        ledger = with_retries(
            lambda: client.ledger(
                left.member, left.name, instance=left.instance, attachment=left.attachment
            )
        )
    except muster.Refused as refused:
        print(f"cannot read the ledger of a worker on {left.member}: {refused}", flush=True)
        return
    count = channel.requeue_deliveries(**json.loads(ledger.body), token=token)
    if count:
        print(f"a worker on {left.member} is gone: requeued {count} tasks", flush=True)


def requeue(socket: Optional[str]) -> None:
    client = muster.Client(socket, wait=30)
    seen: Dict[muster.LeftLedger, float] = {}
    with client.lock("requeue") as lock, client.watch() as events:
        with app.connection_for_write() as connection:
            while lock.is_held:
                for left in with_retries(client.left_ledgers):
                    # A ledger without copies is lost. Its tasks wait for the visibility timeout.
                    if left.name != "celery" or not left.copies:
                        continue
                    requeue_deliveries(client, left, connection.default_channel, lock.token)
                    if time.monotonic() > seen.setdefault(left, time.monotonic()) + GRACE:
                        with_retries(
                            lambda: client.drop_ledger(
                                left.member,
                                left.name,
                                instance=left.instance,
                                attachment=left.attachment,
                            )
                        )
                # Any event may mean that a worker has died.
                events.wait(1)
    print(f"exiting: the lock is lost: {lock.reason}", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Requeues the tasks of dead workers.")
    parser.add_argument("--socket", help="path of the local agent's socket")
    requeue(parser.parse_args().socket)
