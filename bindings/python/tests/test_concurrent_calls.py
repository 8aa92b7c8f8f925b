"""One inbox serves several calls at the same time."""

from __future__ import annotations

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Awaitable, Callable, Coroutine

import pytest

import muster
from muster import aio
from support import Sidecar

#: Longer than any test: an outcome that arrives was not caused by the deadline.
DEADLINE = 600

Handler = Callable[[aio.Call], Coroutine[Any, Any, None]]
Consumer = Callable[[aio.Inbox, Handler], Coroutine[Any, Any, None]]

#: Finished tasks stay here with their tracebacks, which refer to their calls.
TASKS: list[asyncio.Future[Any]] = []


def spawn(work: Awaitable[Any]) -> asyncio.Future[Any]:
    TASKS.append(asyncio.ensure_future(work))
    return TASKS[-1]


async def task_per_call(inbox: aio.Inbox, handle: Handler) -> None:
    async for call in inbox:
        spawn(handle(call))


async def nested_tasks(inbox: aio.Inbox, handle: Handler) -> None:
    async def dispatch(call: aio.Call) -> None:
        await asyncio.sleep(0)
        spawn(handle(call))

    async for call in inbox:
        spawn(dispatch(call))


async def received_in_a_task(inbox: aio.Inbox, handle: Handler) -> None:
    while True:
        spawn(handle(await asyncio.create_task(inbox.next())))


async def worker_queue(inbox: aio.Inbox, handle: Handler) -> None:
    queue: asyncio.Queue[aio.Call] = asyncio.Queue()

    async def work() -> None:
        while call := await queue.get():
            await asyncio.gather(handle(call), return_exceptions=True)
            call.abandon()

    for _ in range(10):
        spawn(work())
    async for call in inbox:
        queue.put_nowait(call.defer())


CONSUMERS = [task_per_call, nested_tasks, received_in_a_task, worker_queue]


def run(main: Coroutine[Any, Any, None]) -> None:
    async def bounded() -> None:
        try:
            await asyncio.wait_for(main, 30)
        finally:
            for task in TASKS:
                task.cancel()
            await asyncio.gather(*TASKS, return_exceptions=True)
            TASKS.clear()

    asyncio.run(bounded())


class Gate:
    """A handler that answers once the gate is open."""

    def __init__(self) -> None:
        self.open = asyncio.Event()
        self.arrived: asyncio.Queue[bytes] = asyncio.Queue()

    async def handle(self, call: aio.Call) -> None:
        if call.body == b"raise":
            raise ZeroDivisionError
        if call.body != b"forget":
            self.arrived.put_nowait(call.body)
            await self.open.wait()
            assert await call.answer(call.body)

    async def call(self, client: aio.Client, body: bytes) -> asyncio.Future[muster.Called]:
        """Returns once the call is being handled."""
        pending = spawn(client.call("n1", "work", body, deadline=DEADLINE))
        assert await self.arrived.get() == body
        return pending


@pytest.mark.parametrize("consume", CONSUMERS)
def test_calls_overlap_and_only_unanswered_ones_are_unknown(sidecar: Sidecar, consume: Consumer) -> None:
    async def main() -> None:
        client, gate = aio.Client(sidecar.socket), Gate()
        async with client.inbox("work") as inbox:
            spawn(consume(inbox, gate.handle))
            bodies = [b"%d" % number for number in range(8)]
            pending = [await gate.call(client, body) for body in bodies]
            for body in b"raise", b"forget":
                with pytest.raises(muster.OutcomeUnknown) as caught:
                    await client.call("n1", "work", body, deadline=DEADLINE)
                assert caught.value.reason == "consumer-gone"
            gate.open.set()
            assert [called.answer for called in await asyncio.gather(*pending)] == bodies

    run(main())


def test_an_unrelated_task_does_not_keep_a_call_open(sidecar: Sidecar) -> None:
    async def main() -> None:
        client, received, proceed = aio.Client(sidecar.socket), asyncio.Event(), asyncio.Event()

        async def consume() -> None:
            async for _call in inbox:
                received.set()
                await proceed.wait()

        async with client.inbox("work") as inbox:
            spawn(consume())
            outcomes = client.call_all("n1", "work", deadline=DEADLINE)
            await received.wait()
            spawn(asyncio.Event().wait())
            proceed.set()
            assert [called.reason async for called in outcomes] == ["consumer-gone"]

    run(main())


def test_a_burst_is_queued_at_the_limit(sidecar: Sidecar) -> None:
    async def main() -> None:
        client, gate = aio.Client(sidecar.socket), Gate()
        async with client.inbox("work", max_concurrent=3) as inbox:
            spawn(task_per_call(inbox, gate.handle))
            pending = [await gate.call(client, b"first") for _ in range(3)]
            with pytest.raises(muster.NotDone) as caught:
                await client.call("n1", "work", deadline=0.3)
            assert caught.value.reason == "expired"
            pending += [spawn(client.call("n1", "work", b"later", deadline=DEADLINE)) for _ in range(60)]
            gate.open.set()
            assert [called.answer for called in await asyncio.gather(*pending)] == [b"first"] * 3 + [b"later"] * 60
        with pytest.raises(muster.UsageError, match="max_concurrent"):
            client.inbox("work", max_concurrent=0)

    run(main())


@pytest.mark.parametrize("ending", ["inbox closed", "client closed", "inbox dropped"])
def test_running_handlers_can_answer_after_the_inbox_is_gone(sidecar: Sidecar, ending: str) -> None:
    async def main() -> None:
        client, caller, gate = aio.Client(sidecar.socket), aio.Client(sidecar.socket), Gate()
        inbox = await client.inbox("work").__aenter__()
        outcomes = caller.call_all("n1", "work", b"done", deadline=DEADLINE)
        spawn(gate.handle(await inbox.next()))
        if ending == "inbox dropped":
            del inbox
        else:
            (inbox if ending == "inbox closed" else client).close()
            assert [call async for call in inbox] == []
        await caller.status()
        gate.open.set()
        assert [called.answer async for called in outcomes] == [b"done"]
        with pytest.raises(muster.NotDone):
            await caller.call("n1", "work", deadline=DEADLINE)

    run(main())


def test_a_thread_pool_serves_deferred_calls(sidecar: Sidecar) -> None:
    client, together = sidecar.client(), threading.Barrier(4, timeout=20)

    def handle(call: muster.Call) -> None:
        together.wait()
        call.answer(call.body)

    with client.inbox("work") as inbox, ThreadPoolExecutor(4) as pool:
        pending = [client.call_all("n1", "work", body, deadline=30) for body in "abcd"]
        for _ in range(4):
            pool.submit(handle, next(inbox).defer())
        assert [next(outcomes).answer for outcomes in pending] == [b"a", b"b", b"c", b"d"]
        forgotten = client.call_all("n1", "work", deadline=30)
        next(inbox).defer()
        # Nothing refers to that call once the inbox has moved on.
        assert inbox.wait(0.2) is None
        assert next(forgotten).reason == "consumer-gone"
