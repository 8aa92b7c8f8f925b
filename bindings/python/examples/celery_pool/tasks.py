"""A Celery application on Redis that acknowledges each task after it has finished."""

from __future__ import annotations

import os
import time

import broker  # noqa: F401  (It replaces kombu's Redis transport.)
from celery import Celery
from kombu.entity import Exchange, Queue

app = Celery("tasks", broker=os.environ.get("BROKER", "redis://127.0.0.1:6379/0"))
app.conf.update(
    task_acks_late=True,
    # Also requeue a task if only its pool process was killed.
    task_reject_on_worker_lost=True,
    worker_prefetch_multiplier=1,
    # A ledger holds 64 KiB, or about 1,600 deliveries.
    worker_eta_task_limit=1000,
    task_queues=[Queue("tasks", Exchange("tasks", "topic"), routing_key="tasks.#")],
    task_default_queue="tasks",
    task_default_exchange="tasks",
    task_default_exchange_type="topic",
    task_default_routing_key="tasks.work",
    # Recovery does not depend on the visibility timeout. A long one keeps long tasks from running
    # twice.
    broker_transport_options={"visibility_timeout": 7 * 86400, "priority_steps": [0]},
    broker_connection_retry_on_startup=True,
    worker_enable_remote_control=False,
)


@app.task(name="tasks.work")  # type: ignore[untyped-decorator]
def work(job: int, seconds: float, journal: str) -> None:
    """Simulates work, and records its start and end in the journal file."""
    note(journal, f"begin {job}")
    time.sleep(seconds)
    note(journal, f"done {job}")


def note(journal: str, words: str) -> None:
    with open(journal, "a", encoding="utf-8") as file:
        file.write(f"{words} {os.uname().nodename} {os.getpgrp()}\n")
