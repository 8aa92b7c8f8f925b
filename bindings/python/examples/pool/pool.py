"""A worker pool that needs no broker and no database.

    python pool.py --socket n1.sock --results results.txt   # on each member
    python pool.py --socket n1.sock --jobs 10000            # on any member: submit jobs 0 to 9999

Every process is a worker, and the one that holds the lock is also the leader. The leader assigns a
few jobs at a time with a call, which the worker answers when they are done. The leader's ledger
records the remaining jobs, and each worker's ledger records its progress. Whichever process dies,
another can continue its work.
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

#: The holder of this lock is the leader.
LOCK = "pool"

#: The number of jobs assigned to a worker at a time.
BATCH_SIZE = 10

#: The number of copies of each ledger. Its writer and any two other members may die together.
COPIES = 3

#: The errors for a ledger that was never written or was deleted, or whose copies are all gone.
NO_LEDGER = ("no-such-ledger", "lost")


class Worker(NamedTuple):
    """One run of this program, on one instance of a member."""

    member: str
    instance: int
    attachment: Optional[int]


class Order(NamedTuple):
    """The jobs in ``range(first, end)``, for one worker. ``token`` is the assigning leader's
    token."""

    token: int
    number: int
    first: int
    end: int

    @property
    def key(self) -> str:
        return f"{self.token}.{self.number}"


@dataclass
class Plan:
    """The leader's state. Each change is written before it takes effect, so a successor can
    continue."""

    token: int = 0
    #: The number of orders issued so far.
    number: int = 0
    #: The number of jobs submitted so far.
    jobs: int = 0
    #: The unassigned jobs, as ``[first, end]`` ranges.
    free: List[List[int]] = field(default_factory=list)
    #: The assigned jobs.
    given: Dict[Worker, Order] = field(default_factory=dict)

    def pack(self) -> Dict[str, object]:
        return {**self.__dict__, "given": list(self.given.items())}

    @staticmethod
    def unpack(body: bytes) -> Plan:
        raw = json.loads(body)
        given = {Worker(*worker): Order(*order) for worker, order in raw.pop("given")}
        return Plan(**raw, given=given)


def with_retries(ask: Callable[[], T]) -> T:
    """Also waits until there is a leader, and orphaned ledgers are taken over."""
    return muster.with_retries(ask, also=["lock-free", "ledgers-full"])


def leader_token(client: muster.Client) -> int:
    """Waits until there is a leader, and returns its fencing token."""
    while True:
        token = with_retries(lambda: client.held_lock(LOCK)).token
        if token is not None:
            return token
        time.sleep(0.02)


class AppLedger:
    """An attached app and its ledger. Once another process has taken over the ledger, writes fail
    and the program exits."""

    def __init__(self, client: muster.Client, name: str) -> None:
        self.client, self.name, self.app = client, name, client.attach(name)
        #: The member's instance and the app's attachment number, which the first write returns.
        self.run: Tuple[Optional[int], Optional[int]] = None, None

    def write(self, body: object) -> None:
        instance, attachment = self.run
        written = with_retries(
            lambda: self.client.write_ledger(
                self.name,
                json.dumps(body),
                copies=COPIES,
                instance=instance,
                attachment=attachment,
            )
        )
        self.run = written.instance, written.attachment


def work(client: muster.Client, own: AppLedger, results: str, seconds: float) -> None:
    """Executes the leader's orders. Before each job, records the remaining jobs in the ledger."""
    own.write(Order(0, 0, 0, 0))
    member, file = client.status()["name"], os.open(results, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    attachment, finished = own.run[1], ""
    inbox = client.inbox(f"work-{attachment}")
    while True:
        if own.app.attachment not in (None, attachment):  # The agent has restarted.
            attachment = own.app.attachment
            inbox = with_retries(partial(client.inbox, f"work-{attachment}"))
        call = with_retries(partial(inbox.wait, 1))
        # This raises if the agent stays away, or if the leader has reassigned this worker's jobs.
        own.app.check()
        if call is None:
            continue
        order = Order(*json.loads(call.body))
        # A restarted agent has forgotten the idempotency keys, so an order can arrive again.
        if order.key != finished:
            if order.token != leader_token(client):
                with_retries(partial(call.answer, "the fencing token is stale", status=1))
                continue
            for job in range(order.first, order.end):
                own.write(order._replace(first=job))
                os.write(file, f"begin {job} {member} {os.getpid()}\n".encode())
                time.sleep(seconds)  # The work itself.
                os.write(file, f"done {job} {member} {os.getpid()}\n".encode())
            finished = order.key
        with_retries(call.answer)


class Leader:
    """Assigns jobs to the workers while this process holds the lock."""

    def __init__(self, client: muster.Client, lock: muster.Lock) -> None:
        self.client, self.lock = client, lock
        self.own, self.inbox = AppLedger(client, "leader"), client.inbox("jobs")
        self.served: Set[Worker] = set()
        #: Protects the plan, and is notified when there may be unassigned jobs.
        self.changes = threading.Condition()
        self.plan = max(self.plans(), key=lambda plan: plan.token)
        self.plan.token = lock.token
        self.write()
        threading.Thread(target=self.take_jobs, daemon=True).start()

    def plans(self) -> List[Plan]:
        """Reads the plans of all earlier leaders, dead or alive."""
        plans = [Plan()]
        for member in with_retries(lambda: self.client.members(consistent=True)):
            try:
                ledger = with_retries(lambda: self.client.ledger(member.name, "leader"))
            except muster.Refused as refused:
                if refused.problem not in NO_LEDGER:
                    raise
            else:
                plans.append(Plan.unpack(ledger.body))
        return plans

    def write(self) -> None:
        """Writes the plan. If the lock is still held afterwards, the next leader is sure to read
        it."""
        self.own.write(self.plan.pack())
        if not self.lock.is_held:
            raise RuntimeError(f"the lock is lost: {self.lock.reason}")

    def take_jobs(self) -> None:
        """Accepts new jobs. The call contains the new total, so repeating it adds no jobs."""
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
            for member in with_retries(lambda: self.client.members(app="worker", consistent=True))
            if member.verdict is muster.Verdict.UP
        }

    def reconcile(self) -> None:
        """Starts a thread for each new worker, and deletes the ledgers that are no longer
        needed."""
        left = with_retries(self.client.left_ledgers)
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
        # Skip lost ledgers, which have no copies to delete.
        for one in [one for one in left if one.copies]:
            worker = Worker(one.member, one.instance, one.attachment)
            if one.name == "leader" or (one.name == "worker" and worker not in has_jobs):
                with_retries(
                    lambda: self.client.drop_ledger(
                        one.member, one.name, instance=one.instance, attachment=one.attachment
                    )
                )

    def serve(self, worker: Worker) -> None:
        """Assigns jobs to one worker until it dies, starting with any order from an earlier
        leader."""
        order = self.plan.given.get(worker)
        while order or worker in self.workers():
            order = order or self.assign(worker)
            if order is not None:
                self.settle(worker, self.run_order(order, worker))
            order = None
        self.served.discard(worker)

    def assign(self, worker: Worker) -> Optional[Order]:
        with self.changes:
            if not self.changes.wait_for(lambda: self.plan.free, 1):
                return None
            first, end = self.plan.free.pop(0)
            if end > first + BATCH_SIZE:
                self.plan.free.insert(0, [first + BATCH_SIZE, end])
            self.plan.number += 1
            order = Order(self.lock.token, self.plan.number, first, min(end, first + BATCH_SIZE))
            self.plan.given[worker] = order
            self.write()
            return order

    def run_order(self, order: Order, worker: Worker) -> Order:
        """Sends an order and waits for it. Returns the jobs that the worker did not finish."""
        while True:
            try:
                # With the idempotency key, the order runs once even if a later leader repeats it.
                call = partial(
                    self.client.call,
                    worker.member,
                    # The topic is specific to this run, so a restarted worker does not get the
                    # call.
                    f"work-{worker.attachment}",
                    json.dumps(order),
                    deadline=60,
                    instance=worker.instance,
                    key=order.key,
                )
                called = with_retries(call)
                return order if called.status else order._replace(first=order.end)
            except (muster.NotDone, muster.OutcomeUnknown):
                if worker not in self.workers():
                    break
            time.sleep(0.02)
        left = self.unfinished_in_ledger(worker, order)
        if left is not None:
            return left
        for other in self.workers():
            if other.member == worker.member and self.unfinished_in_ledger(other, order):
                # It is the same process, which has kept its ledger over a restart of its agent.
                return self.run_order(order, other)
        return order

    def unfinished_in_ledger(self, worker: Worker, order: Order) -> Optional[Order]:
        """Returns the unfinished part of an order, if the worker's ledger records that order."""
        member, instance, attachment = worker
        try:
            ledger = with_retries(
                lambda: self.client.ledger(
                    member, "worker", instance=instance, attachment=attachment
                )
            )
        except muster.Refused as refused:
            if refused.problem not in NO_LEDGER:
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
    """Works, and also leads once it has acquired the lock. Returns if the lock is lost."""
    own = AppLedger(client, "worker")
    threading.Thread(target=work, args=[client, own, results, seconds], daemon=True).start()
    with client.lock(LOCK) as lock, client.watch() as events:
        print(f"leading with token {lock.token}", flush=True)
        leader = Leader(client, lock)
        while lock.is_held:
            leader.reconcile()
            events.wait(1)
    print(f"exiting: the lock is lost: {lock.reason}", flush=True)


def submit(client: muster.Client, jobs: int) -> bool:
    """Sends the total number of jobs to the leader. Returns whether that succeeded."""
    try:
        with_retries(lambda: client.call(f"@lock.{LOCK}", "jobs", str(jobs), deadline=30))
        return True
    except (muster.NotDone, muster.OutcomeUnknown) as error:
        print(f"retrying: {error}", flush=True)
        return False


def exit_on_thread_error(error: threading.ExceptHookArgs) -> None:
    """Exits if any thread fails. Other processes take over, and a supervisor restarts this one."""
    print(f"exiting: {error.exc_value!r}", flush=True)
    os._exit(1)


def main() -> None:
    parser = argparse.ArgumentParser(description="Runs one worker of a pool.")
    parser.add_argument("--socket", help="path of the local agent's socket")
    parser.add_argument("--results", default="results.txt", help="file to append the results to")
    parser.add_argument("--seconds", type=float, default=0.1, help="duration of a job")
    parser.add_argument("--jobs", type=int, help="set the total number of jobs, and exit")
    given = parser.parse_args()
    client = muster.Client(given.socket, wait=30)
    if given.jobs is None:
        threading.excepthook = exit_on_thread_error
        run(client, given.results, given.seconds)
    else:
        while not submit(client, given.jobs):
            time.sleep(0.5)


if __name__ == "__main__":
    main()
