"""A worker pool that needs no broker and no database. docs/tutorial.md explains it.

    python pool.py --socket n1.sock --results results.txt   # on each member
    python pool.py --socket n1.sock --jobs 10000            # on any member: submit jobs 0 to 9999

Every process is a worker, and the one that holds the lock `pool` is also the master.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import threading
import time
from dataclasses import asdict, dataclass, field

import muster


@dataclass
class Jobs:
    """The master's job list. A job is a number."""

    submitted: int = 0
    started: int = 0
    assigned: dict[str, int] = field(default_factory=dict)  # By the name of the worker's lock.
    interrupted: list[int] = field(default_factory=list)

    def next_for(self, worker: str, finished: int | None) -> int | None:
        """A worker gets the same job until it reports that job as finished."""
        if self.assigned.get(worker) == finished:
            self.assigned.pop(worker, None)
        if worker not in self.assigned:
            if self.interrupted:
                self.assigned[worker] = self.interrupted.pop(0)
            elif self.started < self.submitted:
                self.assigned[worker] = self.started
                self.started += 1
        return self.assigned.get(worker)


def load(lock: muster.Lock) -> Jobs:
    try:
        return Jobs(**json.loads(muster.with_retries(lock.read_ledger, agent_restart=30) or "{}"))
    except muster.Refused as refused:
        if refused.problem != "lost":
            raise
        print("the job list is lost: submit the jobs again", flush=True)
        return Jobs()


def save(lock: muster.Lock, jobs: Jobs) -> None:
    muster.with_retries(lambda: lock.write_ledger(json.dumps(asdict(jobs)), copies=3), agent_restart=30)


def lead(client: muster.Client) -> None:
    """Waits until this process is the master, and then answers requests."""
    with client.lock("pool") as lock, client.inbox("pool") as inbox:
        print(f"leading with token {lock.token}", flush=True)
        jobs, reclaim_at = load(lock), 0.0
        while lock.is_held:
            if call := inbox.wait(1):
                request, before, job = json.loads(call.body), asdict(jobs), None
                if "total" in request:
                    jobs.submitted = max(jobs.submitted, request["total"])
                else:
                    job = jobs.next_for(request["worker"], request["finished"])
                if job is not None or asdict(jobs) != before:
                    save(lock, jobs)  # Before the answer, so that every successor knows of it.
                call.answer(json.dumps(job))
            if time.monotonic() > reclaim_at:
                reclaim(client, jobs)
                reclaim_at = time.monotonic() + 1
    raise RuntimeError(f"the master's lock is lost: {lock.reason}")


def reclaim(client: muster.Client, jobs: Jobs) -> None:
    """A worker is gone if the master can acquire its lock."""
    for worker in list(jobs.assigned):
        with contextlib.suppress(muster.MusterError), client.lock(worker, timeout=0):
            jobs.interrupted.append(jobs.assigned.pop(worker))


def ask_master(client: muster.Client, **request: object) -> int | None:
    """Both requests are idempotent, so they are repeated until a master answers."""
    body = json.dumps(request)
    while True:
        with contextlib.suppress(muster.NotDone, muster.OutcomeUnknown):
            called = muster.with_retries(lambda: client.call("@lock.pool", "pool", body), agent_restart=30)
            job: int | None = json.loads(called.answer)
            return job
        time.sleep(0.1)


def work(client: muster.Client, name: str, results: str, seconds: float) -> None:
    with client.lock(f"pool-worker-{name}") as lock, open(results, "a", buffering=1) as file:
        job = None
        while True:
            job = ask_master(client, worker=lock.name, finished=job)
            if not lock.is_held:
                raise RuntimeError(f"the worker's lock is lost: {lock.reason}")
            if job is None:
                time.sleep(0.5)
                continue
            file.write(f"begin {job} {name} {os.getpid()}\n")
            time.sleep(seconds)  # The work itself.
            file.write(f"done {job} {name} {os.getpid()}\n")


def exit_on_thread_error(error: threading.ExceptHookArgs) -> None:
    """Other processes take over, and a supervisor restarts this one."""
    print(f"exiting: {error.exc_value!r}", flush=True)
    os._exit(1)


def main() -> None:
    parser = argparse.ArgumentParser(description="Runs one worker of a pool.")
    parser.add_argument("--socket", help="path of the local agent's socket")
    parser.add_argument("--name", help="unique name of this worker; by default, the member's")
    parser.add_argument("--results", default="results.txt", help="file to append the results to")
    parser.add_argument("--seconds", type=float, default=0.1, help="duration of a job")
    parser.add_argument("--jobs", type=int, help="set the total number of jobs, and exit")
    given = parser.parse_args()
    client = muster.Client(given.socket, wait=30)
    if given.jobs is not None:
        ask_master(client, total=given.jobs)
        return
    threading.excepthook = exit_on_thread_error
    threading.Thread(target=lead, args=[client], daemon=True).start()
    work(client, given.name or client.status()["name"], given.results, given.seconds)


if __name__ == "__main__":
    main()
