"""Work that fails or stalls, and locks that are moved."""

from __future__ import annotations

import asyncio
import ctypes
import queue
import threading
from typing import Any

import pytest

import muster
from muster import aio
from support import Sidecar, outlast_a_lease
from testbed.wait import eventually


def test_shards_leave_a_worker_whose_work_raises(sidecar: Sidecar) -> None:
    def broken(shard: muster.Shard) -> None:
        raise ConnectionError("no database\0")

    client = sidecar.client()
    with client.join_shards("g", count=4, work=broken, worker="broken"):
        failing = eventually(lambda: client.shards("g").failing)
        assert (failing[0].worker, failing[0].reason) == ("broken", "error")
        assert failing[0].detail.startswith("ConnectionError: no database")
        with client.join_shards("g", count=4, work=lambda shard: shard.stop.wait()) as healthy:
            eventually(lambda: len(healthy.shards) == 4, timeout=60)


@pytest.mark.short_timeouts
def test_a_stalled_shard_is_given_up_alone_and_can_come_back(sidecar: Sidecar) -> None:
    runs: queue.Queue[muster.Shard] = queue.Queue()
    hangs, thaw = iter([True]), threading.Event()

    def work(shard: muster.Shard) -> None:
        runs.put(shard)
        if shard.number == 0 and next(hangs, False):
            thaw.wait(60)
        while not shard.stop.wait(0.05):
            shard.progress()

    client = sidecar.client()
    with client.join_shards("g", count=2, work=work, progress_timeout=3):
        stalled, other = sorted([runs.get(timeout=30), runs.get(timeout=30)], key=lambda shard: shard.number)
        again = runs.get(timeout=60)
        assert (again.number, again.token > stalled.token) == (0, True)
        assert [one.stop.is_set() for one in (stalled, other, again)] == [True, False, False]
        assert [(one.shard, one.reason, one.detail) for one in client.shards("g").failing] == [
            (0, "stalled", "no progress for 3s")
        ]
        thaw.set()
        outlast_a_lease(sidecar, hold_gil=False)
        assert not again.stop.is_set() and runs.empty()


@pytest.mark.short_timeouts
def test_a_lock_is_lost_without_progress_even_if_the_gil_is_held(sidecar: Sidecar) -> None:
    client = sidecar.client()
    with client.lock("db", progress_timeout=0.5) as lock:
        ctypes.PyDLL(None).sleep(3)
        assert lock.lost.wait(30)
    past = eventually(lambda: client.held_lock("db").past)
    assert (past[0].reason, past[0].detail) == ("stalled", "no progress for 500ms")


@pytest.mark.short_timeouts
def test_progress_keeps_an_asyncio_lock(sidecar: Sidecar) -> None:
    async def main() -> Any:
        async with aio.Client(sidecar.socket).lock("db", progress_timeout=3) as lock:
            waiting = asyncio.ensure_future(asyncio.to_thread(outlast_a_lease, sidecar, hold_gil=False))
            while not (await asyncio.wait([waiting], timeout=0.05))[0]:
                lock.progress()
            assert lock.is_held
            await asyncio.wait_for(lock.lost.wait(), 30)
            return lock.reason

    assert asyncio.run(main()) == "stalled"


@pytest.mark.parametrize("seconds", [0, -1, float("nan"), "10", True])
def test_a_deadline_that_makes_no_sense_is_refused(sidecar: Sidecar, seconds: Any) -> None:
    with pytest.raises(muster.UsageError, match="progress_timeout"):
        sidecar.client().lock("db", progress_timeout=seconds)
    assert sidecar.client().locks() == []
