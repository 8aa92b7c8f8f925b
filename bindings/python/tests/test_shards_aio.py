"""Shard workers with asyncio."""

from __future__ import annotations

import asyncio
import signal
import sys
from typing import Any, Callable, List

import pytest

import muster
from muster import aio
from support import Programs, Sidecar, outlast_a_lease
from testbed.wait import eventually

WORKER = """
import asyncio, muster, sys

async def work(shard):
    try:
        print("start", flush=True)
        await shard.stop.wait()
    finally:
        print("stopped", flush=True)

asyncio.run(muster.aio.Client(sys.argv[1]).run_shards("g", count=1, work=work))
"""


async def until(check: Callable[[], Any]) -> Any:
    return await asyncio.to_thread(eventually, check, timeout=60)


async def idle(shard: aio.Shard) -> None:
    await shard.stop.wait()


def test_workers_share_shards_and_answer_calls(sidecar: Sidecar) -> None:
    async def who(shard: aio.Shard, call: aio.Call) -> str:
        return f"{shard.number} {shard.token // int(call.body)}"

    async def main() -> None:
        client = aio.Client(sidecar.socket)
        async with client.join_shards("g", count=1024, work=idle, answers={"who": who}) as a:
            async with client.join_shards("g", count=1024, work=idle, answers={"who": who}) as b:
                await until(lambda: len(a.shards) == len(b.shards) == 512)
                shard = await client.shard("g", key="k")
                called = await client.call("@shard.g", "who", "1", shard_key="k")
                assert called.answer == f"{shard.number} {shard.token}".encode()
                assert (await client.call("@shard.g.3", "who", "0")).status == 1
            await until(lambda: len(a.shards) == 1024)
            assert {one.worker for one in await client.shards("g")} == {a.name}
            assert [group.owned for group in await client.shard_groups()] == [1024]
            with pytest.raises(muster.Refused, match="1024"):
                await client.run_shards("g", count=8, work=idle)
        assert asyncio.all_tasks() == {asyncio.current_task()}

    asyncio.run(main())


@pytest.mark.parametrize("how", ["cancel", "cancel twice", "close"])
def test_stopping_waits_for_the_work_and_then_leaves(sidecar: Sidecar, how: str) -> None:
    async def main() -> None:
        client, steps, may_end = aio.Client(sidecar.socket), [], asyncio.Event()

        async def work(shard: aio.Shard) -> None:
            steps.append("started")
            await shard.stop.wait()
            steps.append("stopping")
            await may_end.wait()
            steps.append("ended")

        task = asyncio.create_task(client.run_shards("g", count=1, work=work))
        await until(lambda: steps)
        client.close() if how == "close" else task.cancel()
        await until(lambda: "stopping" in steps and str(sidecar.client().shard("g", 0).state) == "moving")
        assert not task.done()
        task.cancel() if how == "cancel twice" else may_end.set()
        await asyncio.wait([task], timeout=20)
        assert task.done() and task.cancelled() == (how != "close")
        assert ("ended" in steps) == (how != "cancel twice")
        assert (await until(lambda: sidecar.client().shard("g", 0).past))[0].reason == "left"

    asyncio.run(main())


def test_ctrl_c_leaves_gracefully(sidecar: Sidecar, programs: Programs) -> None:
    process, output = programs.start(sys.executable, "-c", WORKER, sidecar.socket)
    output.wait_for("start")
    process.send_signal(signal.SIGINT)
    output.wait_for("KeyboardInterrupt")
    assert output.lines[1] == "stopped\n"
    assert eventually(lambda: sidecar.client().shard("g", 0).past)[0].reason == "left"


@pytest.mark.short_timeouts
def test_failed_work_runs_again_and_a_blocked_loop_keeps_the_lease(sidecar: Sidecar, caplog: Any) -> None:
    runs: List[aio.Shard] = []

    async def work(shard: aio.Shard) -> None:
        runs.append(shard)
        if len(runs) == 1:
            raise RuntimeError("no database")
        await shard.stop.wait()

    async def main() -> None:
        async with aio.Client(sidecar.socket).join_shards("g", count=1, work=work):
            await until(lambda: len(runs) == 2)
            outlast_a_lease(sidecar)  # Blocks the loop.
            assert not runs[1].stop.is_set()
            assert (await aio.Client(sidecar.socket).shard("g", 0)).token == runs[1].token

    asyncio.run(main())
    assert len(runs) == 2 and runs[0].token < runs[1].token
    assert "no database" in caplog.text and "lost" not in caplog.text
