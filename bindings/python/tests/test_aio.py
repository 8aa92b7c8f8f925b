"""The asyncio client."""

from __future__ import annotations

import asyncio
import socket
import threading
import time
from pathlib import Path
from typing import Any

import pytest

import muster
from muster import aio


def test_a_hundred_clients_need_no_thread(sidecar: Any) -> None:
    async def watch(client: aio.Client, ready: "asyncio.Semaphore") -> str:
        cursor = (await client.members(timeout=30)).cursor
        async with client.watch(since=cursor, types=["app-up"]) as events:
            ready.release()
            async for event in events:
                return str(event.app)
        return ""

    async def main() -> None:
        threads = set(threading.enumerate())
        ready = asyncio.Semaphore(0)
        tasks = [asyncio.create_task(watch(aio.Client(sidecar.socket), ready)) for _ in range(100)]
        for _ in tasks:
            await asyncio.wait_for(ready.acquire(), 30)
        assert set(threading.enumerate()) <= threads
        with sidecar.client().attach("web"):
            assert await asyncio.wait_for(asyncio.gather(*tasks), 30) == ["web"] * 100

    asyncio.run(main())


def test_a_stream_has_begun_when_watch_returns(trio: Any) -> None:
    async def main() -> None:
        near, far = (aio.Client(one.socket) for one in trio[1:])
        for number in range(20):
            async with near.watch(types=["member-updated"]) as events:
                await near.set_tag("round", str(number))
                await asyncio.wait_for(events.next(), 30)
            async with near.watch(types=["lock-held"]) as events:
                async with far.lock(f"job-{number}"):
                    pass
                await asyncio.wait_for(events.next(), 30)

    asyncio.run(main())


@pytest.mark.parametrize("to_all", [False, True])
def test_a_queued_call_is_cancelled_while_its_exception_is_alive(sidecar: Any, to_all: bool) -> None:
    client = aio.Client(sidecar.socket)

    async def call(body: str) -> None:
        if not to_all:
            await client.call("n1", "pay", body, deadline=60)
            return
        async with client.call_all("n1", "pay", body, deadline=60) as outcomes:
            await outcomes.next()

    async def main() -> None:
        async with client.inbox("pay") as inbox:
            first = asyncio.create_task(call("first"))
            busy = await inbox.next()
            with pytest.raises(asyncio.TimeoutError) as kept:
                await asyncio.wait_for(call("second"), 0.2)
            third = asyncio.create_task(call("third"))
            await client.status()
            await busy.answer()
            received = await inbox.next()
            assert received.body == b"third", kept
            await received.answer()
            await asyncio.gather(first, third)

    asyncio.run(main())


def test_requests_errors_and_cancellation(sidecar: Any) -> None:
    async def main() -> None:
        async with aio.Client(sidecar.socket) as client:
            await client.set_tag("k", "v")
            assert (await client.member("n1")).tags == {"k": "v"}
            await client.remove_tag("k")
            assert (await client.coordinator(wait=5)).is_self
            assert (await client.status())["name"] == "n1"
            with pytest.raises(muster.Refused):
                await client.member("nobody")
            events = client.watch(since=(await client.members()).cursor)
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(events.next(), 0.2)
            await client.set_tag("k", "w")
            assert (await asyncio.wait_for(events.next(), 10)).member.tags == {"k": "w"}
            events.close()
            with pytest.raises(muster.UsageError):
                await events.next()

    asyncio.run(main())


def test_a_restart_is_a_reset(sidecar: Any) -> None:
    async def main() -> None:
        client = aio.Client(sidecar.socket)
        async with client.watch() as events:
            end = time.monotonic() + 20
            while not (events.is_connected and events.cursor):
                assert time.monotonic() < end, "the stream does not connect"
                with pytest.raises(asyncio.TimeoutError):
                    await asyncio.wait_for(events.next(), 0.05)
            sidecar.kill()
            with pytest.raises(muster.NoAgent):
                await client.status()
            sidecar.start()
            event = await asyncio.wait_for(events.next(), 20)
            assert isinstance(event, muster.Reset)

    asyncio.run(main())


def test_no_agent(tmp_path: Path) -> None:
    with pytest.raises(muster.NoAgent, match="muster agent"):
        aio.Client(tmp_path / "none")


def test_one_task_reads_a_stream_and_any_may_close_it(sidecar: Any) -> None:
    async def main() -> None:
        client = aio.Client(sidecar.socket)
        events = client.watch(types="app-up")
        async def read() -> "list[Any]":
            return [event async for event in events]

        reader = asyncio.create_task(read())
        while events._waiting is None:
            await asyncio.sleep(0)
        with pytest.raises(muster.WrongUse):
            await events.next()
        events.close()
        assert await asyncio.wait_for(reader, 10) == []
        assert len(await client.members()) == 1

    asyncio.run(main())


def test_apps_and_the_remaining_requests(sidecar: Any) -> None:
    async def main() -> None:
        client = aio.Client(sidecar.socket)
        cursor = (await client.members()).cursor
        async with client.watch(since=cursor, types=["app-up", "app-down"]) as events:
            async with await client.attach("web"):
                assert (await asyncio.wait_for(events.next(), 20)).app == "web"
                assert events.is_connected and events.cursor
            assert (await asyncio.wait_for(events.next(), 20)).type is muster.EventType.APP_DOWN
        assert (await client.ring())["rings"] is not None
        for refused in [client.evidence("n1"), client.remove("n1")]:
            with pytest.raises(muster.Refused):
                await refused

    asyncio.run(main())


def test_a_request_can_be_cancelled_at_any_point(sidecar: Any) -> None:
    async def ask(client: aio.Client) -> None:
        while True:
            await client.members()

    async def ends(client: aio.Client, moment: float) -> bool:
        task = asyncio.create_task(ask(client))
        await asyncio.sleep(moment)
        task.cancel()
        ended = bool((await asyncio.wait([task], timeout=5))[0])
        while not task.done():
            task.cancel()
            await asyncio.sleep(0)
        return ended

    async def main() -> None:
        client = aio.Client(sidecar.socket)
        for number in range(200):
            assert await ends(client, 0.00002 * number), f"task {number} ignored its cancellation"

    asyncio.run(main())


def test_a_request_to_a_suspended_agent_can_be_cancelled(tmp_path: Path) -> None:
    path = tmp_path / "stopped.sock"

    async def main() -> None:
        client = aio.Client(path)
        # Without a timeout, only the cancellation can end these.
        for operation in [client.attach("web", timeout=None), client.members(timeout=None)]:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(operation, 0.1)
        with pytest.raises(muster.Silent):
            await client.members(timeout=0.1)

    with socket.socket(socket.AF_UNIX) as stopped:
        stopped.bind(str(path))
        stopped.listen()
        asyncio.run(main())
