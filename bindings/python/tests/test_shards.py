"""Shard workers with threads, and reading and calling shards."""

from __future__ import annotations

import os
import signal
import sys
import threading
from collections import Counter
from contextlib import ExitStack
from typing import Any, Callable, Dict, List

import pytest

import muster
from interrupts import LONG, ctrl_c
from support import Programs, Sidecar, outlast_a_lease
from testbed.wait import eventually

WORKER = """
import muster, os, signal, sys

def work(shard):
    os.write(1, f"start {shard.token}\\n".encode())
    shard.stop.wait()
    os.write(1, b"stopped\\n")

client = muster.Client(sys.argv[1])
signal.signal(signal.SIGTERM, lambda *_: client.close())
client.run_shards("g", count=1, work=work, worker="child")
print("returned")
"""


class Recorder:
    """Work that records its runs, and notices two runs of one shard at the same time."""

    def __init__(self) -> None:
        self.runs: List[muster.Shard] = []
        self.running: Dict[int, muster.Shard] = {}
        self.overlaps: List[muster.Shard] = []
        self.may_end = threading.Event()
        self.may_end.set()

    def __call__(self, shard: muster.Shard) -> None:
        if self.running.setdefault(shard.number, shard) is not shard:
            self.overlaps.append(shard)
        self.runs.append(shard)
        shard.stop.wait()
        self.may_end.wait(60)
        del self.running[shard.number]

    def await_running(self, count: int) -> None:
        eventually(lambda: sum(not one.stop.is_set() for one in list(self.running.values())) == count, timeout=60)


def idle(shard: muster.Shard) -> None:
    shard.stop.wait()


def test_1024_shards_are_spread_over_ten_workers_and_an_eleventh_moves_93(sidecar: Sidecar) -> None:
    client, work = sidecar.client(), Recorder()
    with ExitStack() as stack:
        workers: List[muster.Worker] = []

        def grow(count: int) -> None:
            while len(workers) < count:
                workers.append(stack.enter_context(client.join_shards("g", count=1024, work=work)))

            def is_even() -> bool:
                sizes = [len(worker.shards) for worker in workers]
                return sum(sizes) == 1024 and max(sizes) - min(sizes) <= 1

            eventually(is_even, timeout=60)
            work.await_running(1024)

        grow(10)
        before, runs = dict(work.running), len(work.runs)
        grow(11)
        moved = work.runs[runs:]
        assert len(moved) == 93 == sum(shard.stop.is_set() for shard in before.values())
        assert all(shard.token > before[shard.number].token for shard in moved)
        assert Counter(one.worker for one in client.shards("g")) == {one.name: len(one.shards) for one in workers}
        for worker in workers:
            worker.leave()
    assert not work.running and not work.overlaps


@pytest.mark.short_timeouts
def test_shards_and_locks_are_renewed_without_the_gil(sidecar: Sidecar) -> None:
    client, work = sidecar.client(), Recorder()
    with client.lock("job") as lock, client.join_shards("g", count=2, work=work):
        work.await_running(2)
        outlast_a_lease(sidecar)
        assert lock.is_held and not any(shard.stop.is_set() for shard in work.runs)
        assert client.held_lock("job").token == lock.token
        assert client.shard("g", 0).token == work.running[0].token


def test_checking_a_shard_does_not_give_up_the_gil(sidecar: Sidecar) -> None:
    turns, done, interval = [0], threading.Event(), sys.getswitchinterval()

    def take_turns() -> None:
        while not done.wait(0.0001):
            turns[0] += 1

    with sidecar.client().join_shards("g", count=1, work=idle, progress_timeout=600) as worker:
        (shard,) = eventually(lambda: worker.shards)
        shard.progress()
        sys.setswitchinterval(600)
        try:
            threading.Thread(target=take_turns).start()
            before = turns[0]
            for _ in range(50_000):
                shard.progress()
                assert not shard.stop.is_set()
            assert turns[0] == before
        finally:
            sys.setswitchinterval(interval)
            done.set()


@pytest.mark.short_timeouts
def test_a_worker_works_again_although_the_work_of_a_revoked_shard_hangs(sidecar: Sidecar, caplog: Any) -> None:
    client, unhang, first = sidecar.client(), threading.Event(), {}

    def work(shard: muster.Shard) -> None:
        (unhang if first.setdefault(shard.number, shard) is shard else shard.stop).wait()

    with client.join_shards("g", count=2, work=work, release_timeout=0.1) as stuck, ExitStack() as stack:
        stack.callback(unhang.set)
        eventually(lambda: len(first) == 2)
        with client.join_shards("g", count=2, work=idle):
            eventually(lambda: "lost 2 shards of g: release-timeout" in caplog.text)
        eventually(lambda: len(stuck.shards) == 2)
        assert "the work of g/0, g/1 has ignored `stop`" in caplog.text


def test_a_worker_that_releases_too_late_loses_all_shards_and_joins_again(sidecar: Sidecar, caplog: Any) -> None:
    client, work = sidecar.client(), Recorder()
    with client.join_shards("g", count=2, work=work, release_timeout=0.1) as slow:
        work.await_running(2)
        work.may_end.clear()
        with client.join_shards("g", count=2, work=idle):
            eventually(lambda: "lost 2 shards of g: release-timeout" in caplog.text)
            work.await_running(0)
            work.may_end.set()
            assert eventually(lambda: slow.shards)[0].token > work.runs[0].token


@pytest.mark.parametrize("error", [None, RuntimeError("no database"), SystemExit(3)])
def test_work_that_ends_by_itself_is_logged_and_runs_again(sidecar: Sidecar, caplog: Any, error: Any) -> None:
    tokens: List[int] = []

    def work(shard: muster.Shard) -> None:
        tokens.append(shard.token)
        if error is not None:
            raise error

    with sidecar.client().join_shards("g", count=1, work=work):
        eventually(lambda: len(tokens) >= 3)
    assert tokens[0] < tokens[1] < tokens[2]
    assert ("returned before" if error is None else type(error).__name__) in caplog.text


def test_closing_does_not_wait_for_an_agent_that_is_gone(sidecar: Sidecar) -> None:
    work = Recorder()
    worker = sidecar.client().join_shards("g", count=1, work=work)
    work.await_running(1)
    sidecar.kill()
    worker.leave()
    assert worker.wait(20) and not work.running


@pytest.mark.parametrize("number, last", [(signal.SIGINT, "KeyboardInterrupt"), (signal.SIGTERM, "returned")])
def test_a_signal_leaves_gracefully(sidecar: Sidecar, programs: Programs, number: int, last: str) -> None:
    process, output = programs.start(sys.executable, "-c", WORKER, sidecar.socket)
    output.wait_for("start")
    process.send_signal(number)
    output.wait_for(last)
    assert output.lines[1] == "stopped\n"
    assert [past.reason for past in eventually(lambda: sidecar.client().shard("g", 0).past)] == ["left"]


def test_grace_keeps_the_shards_for_the_next_worker_of_that_name(sidecar: Sidecar) -> None:
    client = sidecar.client()
    with client.join_shards("g", count=4, work=idle, worker="other") as other:
        with client.join_shards("g", count=4, work=idle, worker="a", grace=60) as first:
            eventually(lambda: len(first.shards) == len(other.shards) == 2)
            numbers = [one.number for one in first.shards]
        eventually(lambda: client.shard_groups() == [muster.ShardGroup("g", 4, 1, 2, 0, 2, 0)])
        with client.join_shards("g", count=4, work=idle, worker="a", grace=60) as second:
            eventually(lambda: [one.number for one in second.shards] == numbers)


def test_calls_reach_the_owning_worker(sidecar: Sidecar, caplog: Any) -> None:
    client = sidecar.client()

    def join(name: str) -> muster.Worker:
        answers: Dict[str, Callable[[muster.Shard, muster.Call], Any]] = {
            "who": lambda shard, call: f"{name} {shard.number} {call.body.decode()}",
            "fail": lambda *_: 1 / 0,
        }
        return client.join_shards("g", count=8, work=idle, worker=name, answers=answers)

    with join("a") as a, join("b") as b:
        eventually(lambda: len(a.shards) == len(b.shards) == 4)
        for key in "customer-7", "é &/?", "x", "y", "z":
            shard = client.shard("g", key=key)
            assert shard.number == muster.shard_of(key, 8) == muster.shard_of(key.encode(), 8)
            expected = f"{shard.worker} {shard.number} hi".encode()
            assert client.call("@shard.g", "who", "hi", shard_key=key).answer == expected
            assert client.call(f"@shard.g.{shard.number}", "who", "hi").answer == expected
        failed = client.call("@shard.g.0", "fail")
        assert (failed.status, failed.answer) == (1, b"ZeroDivisionError: division by zero")
        eventually(lambda: "a handler of <shard g/0" in caplog.text)


def test_a_running_handler_keeps_only_its_own_shard(sidecar: Sidecar) -> None:
    client, entered, may_end = sidecar.client(), threading.Event(), threading.Event()

    def handle(shard: muster.Shard, _: muster.Call) -> None:
        if shard.number == 0:
            entered.set()
            may_end.wait(60)

    with client.join_shards("g", count=2, work=idle, answers={"t": handle}) as worker:
        eventually(lambda: len(worker.shards) == 2)
        slow = client.call_all("@shard.g.0", "t", deadline=60)
        assert entered.wait(20) and client.call("@shard.g.1", "t").status == 0
        worker.leave()
        eventually(lambda: [str(one.state) for one in client.shards("g")] == ["moving", "free"])
        with pytest.raises(muster.NotDone, match="no member executed 't': the shard had no owner"):
            client.call("@shard.g.1", "t", deadline=0.5)
        may_end.set()
        assert next(slow).outcome is muster.Outcome.ANSWERED


def test_events_name_the_worker_and_its_shards(sidecar: Sidecar) -> None:
    client = sidecar.client()
    types = [muster.EventType.SHARD_OWNED, muster.EventType.SHARD_FREE]
    with client.watch(since=client.members().cursor, types=types) as events:
        eventually(lambda: events.wait(0.01) is None and events.is_connected)
        with client.join_shards("g", count=1, work=idle, worker="a") as worker:
            token = eventually(lambda: worker.shards)[0].token
            seen = [events.wait(20)]
        seen.append(events.wait(20))
    found = [one and (one.type, one.group, one.worker, one.shards, one.token) for one in seen]
    assert found == [(kind, "g", "a", (0,), token) for kind in types]


@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
def test_a_forked_child_neither_owns_nor_releases_shards(sidecar: Sidecar) -> None:
    client = sidecar.client()
    with client.join_shards("g", count=1, work=idle) as worker:
        (shard,) = eventually(lambda: worker.shards)
        child = os.fork()
        if child == 0:
            status = 1
            try:
                with pytest.raises(muster.WrongUse, match="fork"):
                    worker.wait()
                status = 0 if shard.stop.is_set() and not worker.shards else 2
                worker.leave()
                worker.close()
            finally:
                os._exit(status)
        assert os.waitpid(child, 0)[1] == 0
        assert not worker.wait(0.1) and not shard.stop.is_set() and client.shard("g", 0).token == shard.token


def test_work_may_leave_but_not_wait_for_its_own_worker(sidecar: Sidecar, caplog: Any) -> None:
    workers: List[muster.Worker] = []
    workers.append(sidecar.client().join_shards("g", count=1, work=lambda _: eventually(lambda: workers)[0].close()))
    assert workers[0].wait(20) and "call `leave` instead" in caplog.text


def test_ctrl_c_interrupts_a_wait_even_if_another_thread_gets_the_signal(sidecar: Sidecar) -> None:
    with sidecar.client().join_shards("g", count=1, work=idle) as worker, ctrl_c(sidecar):
        worker.wait(LONG)
