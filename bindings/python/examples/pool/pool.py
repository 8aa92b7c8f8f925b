"""A pool of workers without a broker and without a database.

    python pool.py --socket n1.sock --results results.txt      # beside each sidecar
    python pool.py --socket n1.sock --jobs 10000               # beside any: have jobs 0 to 9999 done

Every process is the same program. All of them work, and the one that has the lock leads as well: it gives
each worker a few jobs at a time, by a call that is answered when they are done. What is still to be done
stands in the leader's ledger, what a worker is at in its own. So whoever dies, others know.
"""

from __future__ import annotations

import argparse
import json
import os
import threading
import time
from dataclasses import dataclass, field
from functools import partial
from typing import Callable, Dict, List, NamedTuple, Optional, Set, Tuple, TypeVar

import muster

T = TypeVar("T")

#: Who has this lock leads.
LOCK = "pool"

#: Jobs that a worker is given at a time.
EACH = 10

#: Others that hold each ledger: the writer and any two of them may die in the same second.
COPIES = 3

#: Why an agent refuses something for a moment only, as while a coordinator is elected.
PASSING = (
    "no-coordinator",
    "lock-free",
    "too-few-copies",
    "holder-silent",
    "too-many-waiting",
    "ledgers-full",
    "stopping",
)

#: Seconds that a restart of the agent may take.
RESTART = 3.0

#: Why there is no ledger: nobody wrote it, somebody is done with it, or all that held it are gone.
NONE = ("no-such-ledger", "lost")


class Worker(NamedTuple):
    """One run of this program, beside one life of a member."""

    member: str
    instance: int
    attachment: Optional[int]


class Order(NamedTuple):
    """Jobs from ``first`` to before ``end``, for one worker. ``token`` is that of who gave them."""

    token: int
    number: int
    first: int
    end: int

    @property
    def key(self) -> str:
        return f"{self.token}.{self.number}"


@dataclass
class Plan:
    """What the leader knows. It is written before anybody acts on it, and the next leader goes on."""

    token: int = 0
    #: Orders so far.
    number: int = 0
    #: Jobs that the pool has been told of.
    jobs: int = 0
    #: Those that nobody has: ``[first, end]``.
    free: List[List[int]] = field(default_factory=list)
    #: Those that somebody has.
    given: Dict[Worker, Order] = field(default_factory=dict)

    def pack(self) -> Dict[str, object]:
        return {**self.__dict__, "given": list(self.given.items())}

    @staticmethod
    def unpack(body: bytes) -> Plan:
        raw = json.loads(body)
        given = {Worker(*worker): Order(*order) for worker, order in raw.pop("given")}
        return Plan(**raw, given=given)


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


def leading(client: muster.Client) -> int:
    """The token of who leads now, once somebody does."""
    while True:
        token = patiently(lambda: client.held_lock(LOCK)).token
        if token is not None:
            return token
        time.sleep(0.02)


class Own:
    """The ledger of an app of this program. Once others have taken over from this run of it, writing is
    refused, and the program ends."""

    def __init__(self, client: muster.Client, name: str) -> None:
        self.client, self.name, self.app = client, name, client.attach(name)
        #: The member's life, and the attachment: known from the first write on.
        self.run: Tuple[Optional[int], Optional[int]] = None, None

    def write(self, body: object) -> None:
        instance, attachment = self.run
        written = patiently(
            lambda: self.client.write_ledger(
                self.name,
                json.dumps(body),
                copies=COPIES,
                instance=instance,
                attachment=attachment,
            )
        )
        self.run = written.instance, written.attachment


def work(client: muster.Client, own: Own, results: str, seconds: float) -> None:
    """Does what it is told, job by job, and writes down before each what is left."""
    own.write(Order(0, 0, 0, 0))
    member, file = client.status()["name"], os.open(results, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    attachment, finished = own.run[1], ""
    inbox = client.inbox(f"work-{attachment}")
    while True:
        if own.app.attachment not in (None, attachment):  # The agent has restarted.
            attachment = own.app.attachment
            inbox = patiently(partial(client.inbox, f"work-{attachment}"))
        call = patiently(partial(inbox.wait, 1))
        # This raises if the agent stays away, or if the leader has reassigned this worker's jobs.
        own.app.check()
        if call is None:
            continue
        order = Order(*json.loads(call.body))
        # A restarted agent has forgotten the idempotency keys, so an order can arrive again.
        if order.key != finished:
            if order.token != leading(client):
                patiently(partial(call.answer, "another one leads", status=1))
                continue
            for job in range(order.first, order.end):
                own.write(order._replace(first=job))
                os.write(file, f"begin {job} {member} {os.getpid()}\n".encode())
                time.sleep(seconds)  # The work itself.
                os.write(file, f"done {job} {member} {os.getpid()}\n".encode())
            finished = order.key
        patiently(call.answer)


class Leader:
    """Gives jobs to the workers, as long as it has the lock."""

    def __init__(self, client: muster.Client, lock: muster.Lock) -> None:
        self.client, self.lock = client, lock
        self.own, self.inbox = Own(client, "leader"), client.inbox("jobs")
        self.served: Set[Worker] = set()
        #: Held by who changes the plan; told when there may be free jobs.
        self.changes = threading.Condition()
        self.plan = max(self.plans(), key=lambda plan: plan.token)
        self.plan.token = lock.token
        self.write()
        threading.Thread(target=self.take_jobs, daemon=True).start()

    def plans(self) -> List[Plan]:
        """Those of all leaders so far, dead or alive."""
        plans = [Plan()]
        for member in patiently(lambda: self.client.members(consistent=True)):
            try:
                ledger = patiently(lambda: self.client.ledger(member.name, "leader"))
            except muster.Refused as refused:
                if refused.problem not in NONE:
                    raise
            else:
                plans.append(Plan.unpack(ledger.body))
        return plans

    def write(self) -> None:
        """Returns when the next leader will know the plan: this one still has the lock."""
        self.own.write(self.plan.pack())
        if not self.lock.is_held:
            raise RuntimeError(f"the lock is lost: {self.lock.reason}")

    def take_jobs(self) -> None:
        """Takes new jobs: the call says how many there are now, so repeating it adds none."""
        for call in self.inbox:
            with self.changes:
                if int(call.body) > self.plan.jobs:
                    self.plan.free.append([self.plan.jobs, int(call.body)])
                    self.plan.jobs = int(call.body)
                self.write()
                self.changes.notify_all()
            call.answer()

    def workers(self) -> Set[Worker]:
        return {
            Worker(member.name, member.instance, member.apps["worker"]["attachment"])
            for member in patiently(lambda: self.client.members(app="worker", consistent=True))
            if member.verdict is muster.Verdict.UP
        }

    def look(self) -> None:
        """Serves new workers, and is done with ledgers that nobody needs any more."""
        left = patiently(self.client.left_ledgers)
        with self.changes:
            has_jobs = set(self.plan.given)
        alive = self.workers()
        # A worker that seems gone may be back as another one, after a restart of its agent.
        unsettled = {worker.member for worker in has_jobs - alive}
        new = {worker for worker in alive if worker.member not in unsettled}
        for worker in (new | has_jobs) - self.served:
            self.served.add(worker)
            threading.Thread(target=self.serve, args=[worker], daemon=True).start()
        if not self.lock.is_held:
            return
        # Of those without a copy nothing is left that could be dropped.
        for one in [one for one in left if one.copies]:
            worker = Worker(one.member, one.instance, one.attachment)
            if one.name == "leader" or (one.name == "worker" and worker not in has_jobs):
                patiently(
                    lambda: self.client.drop_ledger(
                        one.member, one.name, instance=one.instance, attachment=one.attachment
                    )
                )

    def serve(self, worker: Worker) -> None:
        """Has one worker do jobs as long as it lives; first what an earlier leader gave it."""
        order = self.plan.given.get(worker)
        while order or worker in self.workers():
            order = order or self.give(worker)
            if order is not None:
                self.settle(worker, self.left_of(order, worker))
            order = None
        self.served.discard(worker)

    def give(self, worker: Worker) -> Optional[Order]:
        with self.changes:
            if not self.changes.wait_for(lambda: self.plan.free, 1):
                return None
            first, end = self.plan.free.pop(0)
            if end > first + EACH:
                self.plan.free.insert(0, [first + EACH, end])
            self.plan.number += 1
            order = Order(self.lock.token, self.plan.number, first, min(end, first + EACH))
            self.plan.given[worker] = order
            self.write()
            return order

    def left_of(self, order: Order, worker: Worker) -> Order:
        """Has an order carried out, and gives what is left of it when its worker dies."""
        while True:
            try:
                # Its key makes it harmless to ask again, also for a later leader: it is done once.
                call = partial(
                    self.client.call,
                    worker.member,
                    # Of this run: the next one beside the same member does not take it.
                    f"work-{worker.attachment}",
                    json.dumps(order),
                    deadline=60,
                    instance=worker.instance,
                    key=order.key,
                )
                called = patiently(call)
                return order if called.status else order._replace(first=order.end)
            except (muster.NotDone, muster.OutcomeUnknown):
                if worker not in self.workers():
                    break
            time.sleep(0.02)
        left = self.noted_by(worker, order)
        if left is not None:
            return left
        for other in self.workers():
            if other.member == worker.member and self.noted_by(other, order):
                # It is the same process, which has kept its ledger over a restart of its agent.
                return self.left_of(order, other)
        return order

    def noted_by(self, worker: Worker, order: Order) -> Optional[Order]:
        """What is left of an order, if the worker's ledger records it."""
        member, instance, attachment = worker
        try:
            ledger = patiently(
                lambda: self.client.ledger(
                    member, "worker", instance=instance, attachment=attachment
                )
            )
        except muster.Refused as refused:
            if refused.problem not in NONE:
                raise
            return None
        left = Order(*json.loads(ledger.body))
        return left if left.key == order.key else None

    def settle(self, worker: Worker, left: Order) -> None:
        with self.changes:
            del self.plan.given[worker]
            if left.first < left.end:
                self.plan.free.insert(0, [left.first, left.end])
                self.changes.notify_all()
            self.write()


def run(client: muster.Client, results: str, seconds: float) -> None:
    """Works, and leads from when it has the lock. Who loses that ends, and is started again."""
    own = Own(client, "worker")
    threading.Thread(target=work, args=[client, own, results, seconds], daemon=True).start()
    with client.lock(LOCK) as lock, client.watch() as events:
        print(f"leads with token {lock.token}", flush=True)
        leader = Leader(client, lock)
        while lock.is_held:
            leader.look()
            events.wait(1)
    print(f"ends: the lock is lost: {lock.reason}", flush=True)


def knows(client: muster.Client, jobs: int) -> bool:
    """Whether the leader knows that there are so many jobs."""
    try:
        patiently(lambda: client.call(f"@lock.{LOCK}", "jobs", str(jobs), deadline=30))
        return True
    except (muster.NotDone, muster.OutcomeUnknown) as error:
        print(f"tries again, for {error}", flush=True)
        return False


def end_with(error: threading.ExceptHookArgs) -> None:
    """What a thread cannot do ends the program: others take over, and it is started again."""
    print(f"ends: {error.exc_value!r}", flush=True)
    os._exit(1)


def main() -> None:
    parser = argparse.ArgumentParser(description="A worker of a pool.")
    parser.add_argument("--socket", help="of the sidecar beside it")
    parser.add_argument("--results", default="results.txt", help="file to which workers add lines")
    parser.add_argument("--seconds", type=float, default=0.1, help="how long a job takes")
    parser.add_argument("--jobs", type=int, help="have so many jobs done in all, and end")
    given = parser.parse_args()
    client = muster.Client(given.socket, wait=30)
    if given.jobs is None:
        threading.excepthook = end_with
        run(client, given.results, given.seconds)
    else:
        while not knows(client, given.jobs):
            time.sleep(0.5)


if __name__ == "__main__":
    main()
