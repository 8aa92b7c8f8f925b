"""Calls between members, with real agents."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import itertools
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, Iterator, List

import pytest

import muster
from muster import Outcome, aio
from interrupts import LONG, ctrl_c, is_interrupted
from testbed.wait import eventually


@contextlib.contextmanager
def consumer(client: muster.Client, topic: str, do: Callable[[muster.Call], Any]) -> Iterator[None]:
    """Runs a consumer in a thread during the block."""

    def work() -> None:
        for call in inbox:
            do(call)

    with client.inbox(topic) as inbox:
        thread = threading.Thread(target=work, daemon=True)
        thread.start()
        yield
        inbox.close()
        thread.join(20)
        assert not thread.is_alive()


def take(inbox: muster.Inbox) -> muster.Call:
    """Waits for the next call, which must arrive."""
    call = inbox.wait(20)
    assert call is not None
    return call


def open_files() -> set[tuple[str, str]]:
    """A count would also change when a thread of an earlier test closes its connection."""
    gc.collect()
    found = set()
    for number in os.listdir("/proc/self/fd"):
        with contextlib.suppress(FileNotFoundError):
            found.add((number, os.readlink(f"/proc/self/fd/{number}")))
    return found


def outcome(called: muster.Called) -> Any:
    return called.outcome, called.reason


def test_calls_and_answers_carry_binary_data(sidecar: Any) -> None:
    client = sidecar.client()
    with consumer(client, "ü/b en", lambda call: call.answer(call.body + b"\0\xff", status=7)):
        for body, sent in [(b"", b""), ("é", b"\xc3\xa9"), (b"a\0\xfe", b"a\0\xfe")]:
            called = client.call("n1", "ü/b en", body, deadline=20)
            assert (called.answer, called.status, called.member) == (sent + b"\0\xff", 7, "n1")
            assert called.instance == client.member("n1").instance
            assert called.outcome is Outcome.ANSWERED


def test_consecutive_calls_on_new_connections_are_delivered_in_order(sidecar: Any) -> None:
    client = sidecar.client()
    with client.inbox("count") as inbox:
        for _ in range(1000):
            pending = [client.call_all("n1", "count", body, deadline=30) for body in "12"]
            for body, outcomes in zip([b"1", b"2"], pending):
                call = take(inbox)
                assert call.body == body and call.answer() and next(outcomes).outcome is Outcome.ANSWERED


def test_not_done_gives_the_cause_and_the_next_step(sidecar: Any) -> None:
    client = sidecar.client()
    with pytest.raises(muster.NotDone, match="n1 did not execute 'kill'.*start one") as caught:
        client.call("n1", "kill")
    assert (caught.value.reason, caught.value.member) == ("no-consumer", "n1")
    with pytest.raises(muster.Refused, match="nobody"):
        client.call("nobody", "kill")
    with pytest.raises(muster.UsageError, match="call_all"):
        client.call("@all", "kill")
    with pytest.raises(muster.NotDone) as caught:
        client.call("n1", "kill", instance=1)
    assert caught.value.reason == "other-life"


def test_invalid_arguments(sidecar: Any) -> None:
    client = sidecar.client()
    for arguments, options in [
        (["n1", "kill", 4711], {}),
        (["n1", "kill", "\ud800"], {}),
        (["n1", "kill"], {"deadline": float("inf")}),
        (["n1", "kill"], {"deadline": float("nan")}),
    ]:
        with pytest.raises(muster.UsageError):
            client.call(*arguments, **options)
    for refused in [{"deadline": 0}, {"deadline": 3601}, {"key": "k"}]:
        with pytest.raises(muster.Refused) as caught:
            client.call("n1", "kill", **refused)
        assert caught.value.problem == "invalid-request"


def test_call_all_returns_failures_as_values(cluster: Any) -> None:
    first, second = cluster("n1"), cluster("n2")
    client = first.client()
    eventually(lambda: len(client.members()) == 2)
    with consumer(second.client(), "ping", lambda call: call.answer(call.sender)):
        called = {one.member: one for one in client.call_all("@all", "ping", deadline=20)}
    assert called["n2"].answer == b"n1"
    assert outcome(called["n1"]) == (Outcome.NOT_DONE, "no-consumer")


def test_an_unanswered_call_is_unknown_immediately_and_queued_calls_survive(sidecar: Any) -> None:
    client = sidecar.client()
    with client.inbox("kill") as inbox:
        forgotten, waiting = (client.call_all("n1", "kill", body, deadline=30) for body in "12")
        assert take(inbox).body == b"1"
        call = take(inbox)
        assert outcome(next(forgotten)) == (Outcome.UNKNOWN, "consumer-gone")
        assert call.body == b"2" and call.answer("done") and not call.answer("twice")
        assert next(waiting).answer == b"done"


def test_a_call_whose_handler_raises_is_unknown_immediately(sidecar: Any) -> None:
    client = sidecar.client()
    asked = []

    def inbox() -> muster.Inbox:
        opened = client.inbox("kill")
        asked.append(client.call_all("n1", "kill", deadline=30))
        return opened

    with pytest.raises(ZeroDivisionError):
        for call in inbox():
            raise ZeroDivisionError(call)
    assert outcome(next(asked[0])) == (Outcome.UNKNOWN, "consumer-gone")


def test_an_unknown_outcome_is_an_exception(sidecar: Any) -> None:
    client = sidecar.client()
    with consumer(client, "kill", lambda call: None):
        with pytest.raises(muster.OutcomeUnknown, match="did not answer; check on that member") as caught:
            client.call("n1", "kill", deadline=30)
    assert (caught.value.reason, caught.value.member) == ("consumer-gone", "n1")


def test_a_call_with_a_key_is_done_once(sidecar: Any) -> None:
    client = sidecar.client()
    done: List[bytes] = []
    instance = client.member("n1").instance
    with consumer(client, "count", lambda call: (done.append(call.body), call.answer(str(len(done))))):
        answers = [client.call("n1", "count", b"x", instance=instance, key="k").answer for _ in range(3)]
    assert (answers, done) == ([b"1"] * 3, [b"x"])


def test_a_call_whose_own_agent_dies_is_unknown(sidecar: Any) -> None:
    client = sidecar.client()
    with consumer(client, "kill", lambda call: sidecar.kill()):
        with pytest.raises(muster.OutcomeUnknown) as caught:
            client.call("n1", "kill", deadline=30)
    assert caught.value.reason == "agent-gone"
    with pytest.raises(muster.NoAgent):
        client.call("n1", "kill")


def test_another_thread_may_close_an_inbox_but_not_read_it(sidecar: Any) -> None:
    client = sidecar.client()
    inbox = client.inbox("kill")
    threading.Timer(0.3, inbox.close).start()
    assert list(inbox) == []
    with pytest.raises(muster.UsageError, match="closed"):
        inbox.wait()
    inbox = client.inbox("kill")
    outcomes = client.call_all("n1", "kill")
    call = take(inbox)
    errors: List[BaseException] = []

    def intrude() -> None:
        try:
            inbox.wait(1)
        except muster.WrongUse as error:
            errors.append(error)

    thread = threading.Thread(target=intrude)
    thread.start()
    thread.join(20)
    assert len(errors) == 1 and call.answer(b"done") and next(outcomes).answer == b"done"


@pytest.mark.parametrize("what", ["call", "call_all", "inbox"])
def test_ctrl_c_ends_a_wait(sidecar: Any, what: str) -> None:
    client = sidecar.client()
    with client.inbox("kill") as inbox, ctrl_c(sidecar):
        if what == "call":
            client.call("n1", "kill", deadline=LONG)
        elif what == "call_all":
            next(client.call_all("n1", "kill", deadline=LONG))
        else:
            inbox.wait(LONG)


def test_exceptions_of_signal_handlers_in_an_idle_inbox_lose_no_call(sidecar: Any) -> None:
    client = sidecar.client()
    with client.inbox("count") as inbox:
        for point in itertools.count():
            was_interrupted = is_interrupted(point, lambda: inbox.wait(0))
            outcomes = client.call_all("n1", "count", deadline=30)
            assert take(inbox).answer(b"done") and next(outcomes).answer == b"done", point
            if not was_interrupted:
                break
    assert point > 0


@pytest.mark.parametrize("redeliver", [False, True])
@pytest.mark.parametrize("size", [1, 5000], ids=["begins on delivery", "begins by request"])
def test_exceptions_of_signal_handlers_affect_only_the_call_in_progress(
    sidecar: Any, size: int, redeliver: bool
) -> None:
    client, bodies = sidecar.client(), [b"1" * size, b"2"]
    allowed = [(Outcome.ANSWERED, None), *([] if redeliver else [(Outcome.UNKNOWN, "consumer-gone")])]
    started: List[bytes] = []

    def serve(timeout: float) -> None:
        if (call := inbox.wait(timeout)) is not None:
            started.append(call.body)
            call.answer(call.body)

    with client.inbox("count") as inbox, ThreadPoolExecutor(1) as pool:
        for point in itertools.count():
            started.clear()
            calls = [client.call_all("n1", "count", one, deadline=30, redeliver=redeliver) for one in bodies]
            outcomes = pool.submit(list, map(next, calls))
            was_interrupted = is_interrupted(point, lambda: serve(20))
            while not outcomes.done():
                serve(0.001)
            called, queued = outcomes.result()
            assert queued.answer == bodies[1], (point, outcome(queued))
            assert outcome(called) in allowed and (was_interrupted or called.answer == bodies[0]), point
            assert redeliver or len(started) == len(set(started)), point
            if not was_interrupted:
                break
    assert point > 0


def test_a_forked_child_cannot_use_an_inherited_inbox(sidecar: Any) -> None:
    client = sidecar.client()
    with client.inbox("kill") as inbox:
        child = os.fork()
        if child == 0:
            status = 1
            try:
                for _ in range(2):
                    with pytest.raises(muster.WrongUse, match="create a new one"):
                        inbox.wait(1)
                inbox.close()
                status = 0
            finally:
                os._exit(status)
        assert os.waitpid(child, 0)[1] == 0
        outcomes = client.call_all("n1", "kill")
        assert take(inbox).answer(b"done") and next(outcomes).answer == b"done"


def test_calls_in_tasks(sidecar: Any) -> None:
    async def work(client: aio.Client, ready: asyncio.Event) -> None:
        async with client.inbox("kill") as inbox:
            ready.set()
            async for call in inbox:
                if call.body != b"forget":
                    await call.answer(call.body * 2)

    async def main() -> None:
        client, ready = aio.Client(sidecar.socket), asyncio.Event()
        with pytest.raises(muster.NotDone):
            await client.call("n1", "kill")
        worker = asyncio.create_task(work(client, ready))
        await asyncio.wait_for(ready.wait(), 20)
        answers = await asyncio.gather(*(client.call("n1", "kill", str(n)) for n in range(20)))
        assert [called.answer for called in answers] == [str(n).encode() * 2 for n in range(20)]
        with pytest.raises(muster.OutcomeUnknown):
            await client.call("n1", "kill", "forget", deadline=30)
        assert [called.answer async for called in client.call_all("@all", "kill", "x")] == [b"xx"]
        worker.cancel()
        with pytest.raises(asyncio.CancelledError):
            await worker
        with pytest.raises(muster.NotDone):
            await client.call("n1", "kill")

    asyncio.run(main())


def test_cancelling_a_task_cancels_its_call_and_loses_no_incoming_call(sidecar: Any) -> None:
    async def main() -> None:
        client = aio.Client(sidecar.socket)
        async with client.inbox("kill") as inbox:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(inbox.next(), 0.1)
            asked = client.call_all("n1", "kill", b"1", deadline=30)
            call = await asyncio.wait_for(inbox.next(), 20)
            before = open_files()
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(client.call("n1", "kill", b"2", deadline=30), 0.1)
            assert open_files() - before == set()
            inbox.close()
            assert [one async for one in inbox] == []
            assert [outcome(one) async for one in asked] == [(Outcome.UNKNOWN, "consumer-gone")]
            assert not await call.answer()

    asyncio.run(main())


def test_an_inbox_is_for_one_task_and_any_may_close_it(sidecar: Any) -> None:
    async def main() -> None:
        inbox = aio.Client(sidecar.socket).inbox("kill")

        async def read() -> "List[aio.Call]":
            return [call async for call in inbox]

        reader = asyncio.create_task(read())
        while inbox._waiting is None:
            await asyncio.sleep(0)
        with pytest.raises(muster.WrongUse):
            await inbox.next()
        inbox.close()
        assert await asyncio.wait_for(reader, 5) == []

    asyncio.run(main())
