"""Runs the example `ordered_queues` under faults, and checks its effects against the messages that were sent."""

import itertools
import math
import random
import signal
import sys
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import muster
from testbed.faults import cut_off
from testbed.network import Host, Network
from testbed.processes import Process, terminate
from testbed.report import Failure, log, table
from testbed.wait import eventually

from . import postgres
from .agents import PATIENCE, Agents

EXAMPLE = Path(__file__).resolve().parents[4] / "bindings/python/examples/ordered_queues"
GROUP, QUEUES, HOSTS = "queues", 64, 4

# The messages that are sent before each fault keep every queue busy for this many batches of DELAY seconds.
BATCHES, DELAY = 12, 0.2


@dataclass
class Consumer:
    name: str
    host: Host
    process: Process


class Scenario:
    def __init__(self, agents: Agents, db: Any, url: str, batch: int) -> None:
        self.agents, self.db, self.url, self.batch = agents, db, url, batch
        self.hosts = list(agents)
        self.names = (f"w{number}" for number in itertools.count(1))
        self.consumers: list[Consumer] = []
        self.sent: list[list[str]] = [[] for _ in range(QUEUES)]
        self.next_queue = itertools.cycle(range(QUEUES))
        for _ in self.hosts[1:]:
            self.add_worker()
        self.await_rest()

    def value(self, query: str, *arguments: object) -> Any:
        return self.db.execute(query, arguments).fetchone()[0]

    def send(self, count: int) -> None:
        with self.db.cursor().copy("COPY messages (queue, position, body) FROM STDIN") as copy:
            for queue in itertools.islice(self.next_queue, count):
                self.sent[queue].append(f"m{random.getrandbits(64):x}")
                copy.write_row((queue, len(self.sent[queue]), self.sent[queue][-1]))

    def await_commit(self, consumers: list[Consumer]) -> None:
        """Waits until each consumer commits a batch, so that the next fault interrupts its work."""
        query = "SELECT array(SELECT DISTINCT worker FROM applied WHERE id > %s)"
        before = self.value("SELECT coalesce(max(id), 0) FROM applied")
        names = {consumer.name for consumer in consumers}
        eventually(lambda: names <= set(self.value(query, before)), f"a commit of each of {names}", PATIENCE, 0.05)

    def await_takeover(self, consumers: list[Consumer], observer: Host) -> None:
        """Waits until other consumers have claimed all queues of these in the database."""
        names = {consumer.name for consumer in consumers}

        def is_done() -> bool:
            shards = muster.Client(self.agents[observer].socket).shards(GROUP)
            claimed = self.value("SELECT array(SELECT token FROM offsets ORDER BY queue)")
            return all(one.worker not in names and one.token == claimed[one.number] for one in shards)

        eventually(is_done, f"the takeover from {names}", PATIENCE, 0.05, retry_on=muster.MusterError)

    def await_rest(self) -> None:
        def is_even() -> bool:
            for consumer in self.consumers:
                if consumer.process.poll() is not None:
                    raise Failure(f"{consumer.name} exited with status {consumer.process.returncode}")
            shards = muster.Client(self.agents[self.hosts[0]].socket).shards(GROUP)
            owned = Counter(one.worker for one in shards if one.state is muster.ShardState.OWNED)
            counts = [owned[consumer.name] for consumer in self.consumers]
            return sum(counts) == QUEUES and max(counts) - min(counts) <= 1

        eventually(is_even, "an even table", PATIENCE, 0.05, retry_on=muster.MusterError)

    def on(self, host: Host) -> list[Consumer]:
        return [consumer for consumer in self.consumers if consumer.host is host]

    def other_than(self, host: Host) -> Host:
        return next(other for other in self.hosts if other is not host)

    def add_worker(self) -> None:
        name, host = next(self.names), min(self.hosts, key=lambda host: len(self.on(host)))
        flags = [f"--database={self.url}", f"--socket={self.agents[host].socket}"]
        flags += [f"--batch={self.batch}", f"--delay={DELAY}"]
        process = host.start(name, sys.executable, EXAMPLE / "consumer.py", name, *flags)
        self.consumers.append(Consumer(name, host, process))

    def pause_worker(self) -> None:
        victim = random.choice(self.consumers)
        victim.process.send_signal(signal.SIGSTOP)
        self.await_takeover([victim], victim.host)
        victim.process.send_signal(signal.SIGCONT)

    def cut_off_host(self) -> None:
        host = random.choice(self.consumers).host
        with cut_off(host):
            self.await_takeover(self.on(host), self.other_than(host))
        self.agents.await_members()

    def restart_agents(self) -> None:
        for host in self.hosts:
            self.agents.restart(host)

    def kill_coordinator(self) -> None:
        name = self.agents[self.hosts[0]].coordinator()
        host = next(host for host in self.hosts if host.name == name)
        self.agents[host].kill()
        self.await_takeover(self.on(host), self.other_than(host))
        self.agents.restart(host)

    def kill_worker(self) -> None:
        self.consumers.pop(random.randrange(len(self.consumers))).process.kill()

    def finish(self) -> None:
        total = sum(map(len, self.sent))
        eventually(lambda: self.value("SELECT sum(position) FROM offsets") == total, "the last message", PATIENCE, 0.05)
        for consumer in self.consumers:
            terminate(consumer.process)
            if consumer.process.returncode != 0:
                raise Failure(f"{consumer.name} exited with status {consumer.process.returncode} after SIGTERM")

    def count_in_logs(self, text: str) -> int:
        return sum(path.read_text().count(text) for host in self.hosts for path in host.folder.glob("w*.log"))


FAULTS = {
    "Workers added": Scenario.add_worker,
    "Workers paused past their lease": Scenario.pause_worker,
    "Hosts cut off": Scenario.cut_off_host,
    "Rolling restarts of all agents": Scenario.restart_agents,
    "Coordinators killed": Scenario.kill_coordinator,
    "Workers killed": Scenario.kill_worker,
}


def verify(sent: list[list[str]], applied: list[tuple[int, str, int]]) -> None:
    """Compares the rows of `applied`, in the order of insertion, with the driver's own record of each queue."""
    wanted = Counter((queue, body.upper()) for queue, bodies in enumerate(sent) for body in bodies)
    found = Counter((queue, result) for queue, result, _ in applied)
    if found != wanted:
        raise Failure(f"{(wanted - found).total()} messages were lost, and {(found - wanted).total()} were repeated")
    for queue, bodies in enumerate(sent):
        results, tokens = zip(*(row[1:] for row in applied if row[0] == queue))
        if list(results) != [body.upper() for body in bodies]:
            raise Failure(f"the messages of queue {queue} were applied out of order")
        if list(tokens) != sorted(tokens):
            raise Failure(f"queue {queue} was written under an older token after a newer one")


def run(network: Network, messages: int, rounds: int) -> None:
    # Imported here, because the part `speed` runs without it.
    import psycopg

    steps, started = list(FAULTS.items()) * rounds, time.monotonic()
    batch = math.ceil(messages / len(steps) / QUEUES / BATCHES)
    with postgres.server() as url, psycopg.connect(url, autocommit=True) as db:
        db.execute((EXAMPLE / "schema.sql").read_bytes())
        with network.hosts("example", HOSTS) as hosts:
            scenario = Scenario(Agents(hosts, "--readmission=200ms"), db, url, batch)
            for number, (title, fault) in enumerate(steps):
                scenario.send((number + 1) * messages // len(steps) - number * messages // len(steps))
                scenario.await_commit(scenario.consumers)
                log(f"example: step {number + 1} of {len(steps)}: {title.lower()}")
                fault(scenario)
                scenario.await_rest()
            scenario.finish()
        applied = db.execute("SELECT queue, result, token FROM applied ORDER BY id").fetchall()
    verify(scenario.sent, applied)
    stale = scenario.count_in_logs("stale write rejected")
    if not stale:
        raise Failure("no paused worker attempted a stale write, so the fencing token was not tested")
    if scenario.count_in_logs("Traceback"):
        raise Failure("a consumer logged an exception")
    rows = [
        ("Messages applied exactly once, in the order of their queue", f"{len(applied):,} of {messages:,}"),
        *((title, rounds) for title in FAULTS),
        ("Changes of a queue's owner", len({(queue, token) for queue, _, token in applied}) - QUEUES),
        ("Stale writes that the token rejected", stale),
    ]
    note = f"{QUEUES} queues, and three or four workers on {HOSTS} hosts. The run took {time.monotonic() - started:.0f} s."
    table("Ordered queues", note, ["", "Result"], rows)
