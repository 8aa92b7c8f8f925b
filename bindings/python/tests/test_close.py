"""Closing a client ends the waits on it."""

from __future__ import annotations

import asyncio
import signal
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, AsyncIterable, Awaitable, Callable

import pytest

import muster
from interrupts import LONG, is_waiting
from muster import aio
from support import Sidecar
from testbed.wait import TIMEOUT, eventually

UNREACHED_VIEW = 1_000_000


async def collect(items: AsyncIterable[Any]) -> list[Any]:
    return [item async for item in items]


async def lock(client: aio.Client) -> None:
    async with client.lock("held"):
        pass


#: Each wait in its blocking and its asyncio form, and what it raises. None: the loop ends.
WAITS: dict[str, tuple[Callable[[muster.Client], Any], Callable[[aio.Client], Awaitable[Any]], Any]] = {
    "lock": (lambda client: client.lock("held"), lock, muster.Closed),
    "watch": (
        lambda client: list(client.watch(types="app-up")),
        lambda client: collect(client.watch(types="app-up")),
        None,
    ),
    "inbox": (lambda client: list(client.inbox("idle")), lambda client: collect(client.inbox("idle")), None),
    "call": (
        lambda client: client.call("n1", "unread", deadline=600),
        lambda client: client.call("n1", "unread", deadline=600),
        muster.OutcomeUnknown,
    ),
    "call_all": (
        lambda client: list(client.call_all("@all", "unread", deadline=600)),
        lambda client: collect(client.call_all("@all", "unread", deadline=600)),
        muster.Closed,
    ),
    "members": (
        lambda client: client.members(at_least=UNREACHED_VIEW, timeout=None),
        lambda client: client.members(at_least=UNREACHED_VIEW, timeout=None),
        muster.Closed,
    ),
}


def start_waiting(monkeypatch: pytest.MonkeyPatch, wait: Callable[[], Any]) -> Future[Any]:
    """Runs `wait` in a thread, and returns once that thread has slept for the agent."""
    result: Future[Any] = Future()
    slept = threading.Event()

    def observed(sleep: Callable[..., Any]) -> Callable[..., Any]:
        def observe(*arguments: Any) -> Any:
            if threading.current_thread() is thread:
                slept.set()
            return sleep(*arguments)

        return observe

    def run() -> None:
        try:
            result.set_result(wait())
        except Exception as error:
            result.set_exception(error)

    for owner, name in (muster._waiting.Deadline, "wait"), (asyncio.SelectorEventLoop, "add_reader"):
        monkeypatch.setattr(owner, name, observed(getattr(owner, name)))
    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    assert slept.wait(20)
    return result


@pytest.mark.parametrize("form", ["blocking", "asyncio"])
@pytest.mark.parametrize("name", WAITS)
def test_close_ends_a_wait(sidecar: Sidecar, monkeypatch: pytest.MonkeyPatch, name: str, form: str) -> None:
    blocking, in_task, raised = WAITS[name]
    other = sidecar.client()
    client: Any = sidecar.client() if form == "blocking" else aio.Client(sidecar.socket)

    async def main() -> Any:
        return await in_task(client)

    with other.lock("held"), other.inbox("unread"):
        result = start_waiting(monkeypatch, lambda: blocking(client) if form == "blocking" else asyncio.run(main()))
        if name == "lock":
            eventually(lambda: other.held_lock("held").waiting)
        if name == "inbox":
            # Once this call has been received, the inbox is open.
            eventually(lambda: next(other.call_all("n1", "idle")).reason == "consumer-gone")
        # A keepalive line from the agent would also wake the waiter.
        with sidecar.paused():
            client.close()
            if raised is None:
                assert len(result.result(20)) == (name == "inbox")
            else:
                assert isinstance(result.exception(20), raised)
        eventually(lambda: other.held_lock("held").waiting == 0)


@pytest.mark.parametrize("name", ["status", "attach", "lock", "inbox"])
def test_close_ends_a_wait_for_a_suspended_agent(sidecar: Sidecar, name: str) -> None:
    client = sidecar.client()
    sidecar.pause()
    with ThreadPoolExecutor(1) as pool:
        thread = pool.submit(threading.current_thread).result()
        result = pool.submit(getattr(client, name), *([] if name == "status" else ["a"]), timeout=LONG)
        eventually(lambda: is_waiting(thread))
        client.close()
        assert isinstance(result.exception(TIMEOUT), muster.Closed)


def test_a_signal_handler_ends_a_consumer_after_its_current_call(sidecar: Sidecar) -> None:
    client = sidecar.client()
    previous = signal.signal(signal.SIGUSR1, lambda *_: client.close())
    try:
        inbox = client.inbox("stop")
        pending = [sidecar.client().call_all("n1", "stop") for _ in range(2)]
        for call in inbox:
            signal.raise_signal(signal.SIGUSR1)
            assert call.answer(b"done")
    finally:
        signal.signal(signal.SIGUSR1, previous)
    assert {(called.answer, called.reason) for called in map(next, pending)} == {(b"done", None), (b"", "no-consumer")}


def test_a_closed_client_starts_no_indefinite_wait_and_can_clean_up(sidecar: Sidecar) -> None:
    client = sidecar.client()
    with client.lock("held") as held, client.attach("web") as app:
        events = client.watch()
        client.close()
        for wait in lambda: client.lock("free"), lambda: client.inbox("stop"), lambda: events.wait(20):
            with pytest.raises(muster.Closed):
                wait()
        client.set_tag("state", "stopping")
        app.check()
        assert held.is_held and [one.name for one in client.locks()] == ["held"]


def test_leaving_a_with_block_ends_only_the_waits_in_progress(
    sidecar: Sidecar, monkeypatch: pytest.MonkeyPatch
) -> None:
    with sidecar.client() as client:
        held, events = client.lock("held"), client.watch(since=client.members().cursor, types="app-up")
        result = start_waiting(monkeypatch, lambda: client.lock("held"))
    assert isinstance(result.exception(20), muster.Closed)
    with client.lock("free"), client.attach("web"):
        assert held.is_held and events.wait(20) is not None


def test_leaving_an_async_with_block_ends_the_waits_of_other_tasks(sidecar: Sidecar) -> None:
    async def main() -> None:
        async with aio.Client(sidecar.socket) as client:
            waiter = asyncio.create_task(lock(client))
            await asyncio.to_thread(eventually, lambda: sidecar.client().held_lock("held").waiting)
        with pytest.raises(muster.Closed):
            await asyncio.wait_for(waiter, 20)

    with sidecar.client().lock("held"):
        asyncio.run(main())
