"""Has each Celery worker write what it holds to its ledger, before it does anything with it.

    MUSTER_SOCKET=/run/muster/muster.sock celery -A tasks worker -I muster_worker

It is attached to the sidecar beside it as an app. When the process ends, however it ends, its ledger is
left behind, and `requeue.py` gives back what it held.
"""

from __future__ import annotations

import json
import os
import time
from typing import Any, Callable, List, Optional, Tuple, TypeVar

import broker
from celery import signals

import muster

T = TypeVar("T")

#: Why an agent refuses something for a moment only, as while a coordinator is elected.
PASSING = (
    "no-coordinator",
    "too-few-copies",
    "holder-silent",
    "too-many-waiting",
    "ledgers-full",
    "stopping",
)

#: Seconds that a restart of the agent may take.
RESTART = 3.0


def patiently(ask: Callable[[], T]) -> T:
    """Repeats a request while it fails for a temporary reason, such as a restart of the agent."""
    gone_since: Optional[float] = None
    while True:
        try:
            return ask()
        except (muster.NoAgent, muster.Broken):
            gone_since = gone_since or time.monotonic()
            if time.monotonic() > gone_since + RESTART:
                raise
        except muster.Refused as refused:
            if refused.problem not in PASSING:
                raise
        except muster.Silent:
            pass
        time.sleep(0.02)


class Hand:
    """The deliveries that this worker has not acknowledged, also those whose time has not come."""

    def __init__(self, queues: List[str]) -> None:
        self.client = muster.Client(wait=30)
        self.app = self.client.attach("celery")
        self.queues = queues
        self.messages: List[Any] = []
        #: The member's life, and the attachment: known from the first write on.
        self.run: Tuple[Optional[int], Optional[int]] = None, None
        self.write()

    def take(self, message: Any) -> None:
        self.messages = [held for held in self.messages if not held.acknowledged] + [message]
        self.write()

    def write(self) -> None:
        tags = [message.delivery_tag for message in self.messages]
        body = json.dumps({"holder": broker.HOLDER, "queues": self.queues, "tags": tags})
        instance, attachment = self.run
        written = patiently(
            lambda: self.client.write_ledger(
                "celery", body, copies=3, instance=instance, attachment=attachment
            )
        )
        self.run = written.instance, written.attachment


def or_end(act: Callable[..., None], *given: Any) -> None:
    """Exits if the agent stays away or the ledger was taken over: others then get its tasks."""
    try:
        act(*given)
    except muster.MusterError as error:
        print(f"ends: {error}", flush=True)
        os._exit(1)


@signals.celeryd_after_setup.connect  # type: ignore[untyped-decorator]
def on_setup(instance: Any, **_: Any) -> None:
    """Before it takes anything."""
    hand = Hand(list(instance.app.amqp.queues.consume_from))
    broker.WRITERS.append(lambda message: or_end(hand.take, message))
    signals.worker_ready.connect(
        lambda sender, **_: sender.timer.call_repeatedly(0.5, or_end, [hand.app.check]), weak=False
    )
