"""The program on each host. It uses every feature through the Python library, and records what it sees.

Usage: program.py HISTORY HOST SOCKET PORT HOST...
"""

import contextlib
import itertools
import json
import os
import random
import sys
import threading
import time
import traceback
from collections.abc import Callable
from pathlib import Path

import muster
from chaos_run.history import Recorder, Sabotage
from testbed.schedule import pause

history, me, socket, port, *hosts = sys.argv[1:]
record, numbers = Recorder(Path(history), me), itertools.count()
sabotage = Sabotage(Path(history), me)


def unique() -> str:
    return f"{port}.{next(numbers)}"


def write_while(resource: str, held: muster.Lock | muster.Shard, is_held: Callable[[], bool], seconds: float) -> None:
    """Each write has the time before its check, so a pause cannot move it out of the lease."""
    end, holder = time.monotonic() + seconds, unique()
    while (now := time.monotonic()) < end and is_held():
        record("write", t=now, resource=resource, token=held.token, holder=holder)
        held.progress()
        pause(0.1)
        while sabotage.hangs.exists():
            pause(0.1)


def lead(client: muster.Client) -> None:
    with client.lock("library", progress_timeout=3) as lock:
        write_while("library lock", lock, lambda: lock.is_held, random.choice([0.3, 1, 6]))


def own_shards(client: muster.Client) -> None:
    def work(shard: muster.Shard) -> None:
        while not shard.stop.is_set():
            if sabotage.fails.exists():
                raise ConnectionError("no database")
            write_while(f"library shard {shard.number}", shard, lambda: not shard.stop.is_set(), 1)

    client.run_shards("library", count=3, work=work, progress_timeout=3)


def call(client: muster.Client) -> None:
    number = unique()
    try:
        answer = client.call(random.choice(hosts), "echo", number, deadline=2).answer
        record("call", call=number, outcome="answered", answer=answer.decode())
    except muster.NotDone:
        record("call", call=number, outcome="not-done")
    except muster.OutcomeUnknown:
        record("call", call=number, outcome="unknown")


def answer(client: muster.Client) -> None:
    with client.inbox("echo") as inbox:
        for offer in inbox:
            record("execute", call=offer.body.decode())
            pause(random.random() / 20)
            offer.answer(offer.body)


def keep_ledger(client: muster.Client) -> None:
    """A job is a sequence of numbered steps. It ends when its ledger was taken over."""
    with client.attach("worker", port=int(port), check="none"):
        job, steps = unique(), itertools.count()
        while True:
            pause(random.choice([0.2, 0.2, 0.2, 5]))
            step = next(steps)
            with contextlib.suppress(muster.MusterError):
                try:
                    client.write_ledger("worker", json.dumps({"job": job, "step": step}))
                    record("stored", job=job, step=step)
                except muster.Refused as error:
                    if error.problem == "closed":
                        job = unique()
                        client.write_ledger("worker", b"")


def take_over(client: muster.Client) -> None:
    pause(random.uniform(3, 12))
    for left in client.left_ledgers():
        which = {"instance": left.instance, "attachment": left.attachment}
        if left.copies and (body := client.ledger(left.member, left.name, **which).body):
            record("taken", **json.loads(body))
        client.drop_ledger(left.member, left.name, **which)


def list_service(client: muster.Client) -> None:
    pause(0.5)
    now, service = time.monotonic(), client.service("worker")
    if not service.stale:
        record("listed", t=now, ports=sorted(endpoint.port for endpoint in service.endpoints))


def watch(client: muster.Client) -> None:
    stream = unique()
    with client.watch(types=["member-up", "member-dead", "member-left", "coordinator-changed"]) as events:
        for event in events:
            if (member := event.member) is not None and not isinstance(event, muster.Reset):
                subject = f"{member.name}/{member.instance}"
                fields = {"epoch": event.epoch, "view": event.view, "cursor": event.cursor}
                record("event", stream=stream, type=event.raw["type"], subject=subject, **fields)


def list_members(client: muster.Client) -> None:
    pause(0.5)
    now, members = time.monotonic(), client.members()
    up = {f"{member.name}/{member.instance}": member.view for member in members if member.verdict == "up"}
    record("view", t=now, epoch=members.epoch, view=members.view, up=up)


def repeat(workload: Callable[[muster.Client], None]) -> None:
    client = None
    while True:
        try:
            client = client or muster.Client(socket)
            workload(client)
        except muster.MusterError:
            pause(0.2)
        except Exception:
            record("crash", trace=traceback.format_exc())
            os._exit(1)
        pause(0.1)


for workload in lead, own_shards, call, answer, keep_ledger, take_over, list_service, watch, list_members:
    threading.Thread(target=repeat, args=[workload]).start()
