"""Makes each Celery worker record a delivery in its ledger before it acts on it.

    MUSTER_SOCKET=/run/muster/muster.sock celery -A tasks worker -I muster_worker

The worker attaches to its local agent as an app. When its process exits for any reason, the ledger
is orphaned, and `requeue.py` returns the deliveries to the queue.
"""

from __future__ import annotations

import json
import os
from typing import Any, Callable, List, Optional, Tuple, TypeVar

import broker
from celery import signals

import muster

T = TypeVar("T")


def with_retries(ask: Callable[[], T]) -> T:
    """Also waits until orphaned ledgers are taken over."""
    return muster.with_retries(ask, also=["ledgers-full"])


class Deliveries:
    """This worker's unacknowledged deliveries, including those whose countdown is still running."""

    def __init__(self, queues: List[str]) -> None:
        self.client = muster.Client(wait=30)
        self.app = self.client.attach("celery")
        self.queues = queues
        self.messages: List[Any] = []
        #: The member's instance and the app's attachment number, which the first write returns.
        self.run: Tuple[Optional[int], Optional[int]] = None, None
        self.write()

    def take(self, message: Any) -> None:
        self.messages = [held for held in self.messages if not held.acknowledged] + [message]
        self.write()

    def write(self) -> None:
        tags = [message.delivery_tag for message in self.messages]
        body = json.dumps({"holder": broker.HOLDER, "queues": self.queues, "tags": tags})
        instance, attachment = self.run
        written = with_retries(
            lambda: self.client.write_ledger(
                "celery", body, copies=3, instance=instance, attachment=attachment
            )
        )
        self.run = written.instance, written.attachment


def call_or_exit(act: Callable[..., None], *given: Any) -> None:
    """Exits if the agent stays away or the ledger was taken over: others then get its tasks."""
    try:
        act(*given)
    except muster.MusterError as error:
        print(f"exiting: {error}", flush=True)
        os._exit(1)


@signals.celeryd_after_setup.connect  # type: ignore[untyped-decorator]
def on_setup(instance: Any, **_: Any) -> None:
    """Runs before the worker takes its first message."""
    deliveries = Deliveries(list(instance.app.amqp.queues.consume_from))
    broker.WRITERS.append(lambda message: call_or_exit(deliveries.take, message))
    signals.worker_ready.connect(
        lambda sender, **_: sender.timer.call_repeatedly(0.5, call_or_exit, [deliveries.app.check]), weak=False
    )
