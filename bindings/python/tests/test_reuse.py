"""Reused connections, and calls that begin on delivery."""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import sys
from typing import List, Set

import pytest

import muster
from muster import _operations, aio
from support import Programs, Sidecar
from testbed.wait import eventually

CONSUMER = """
import muster, sys
inbox = muster.Client(sys.argv[1]).inbox("echo")
for call in inbox:
    print("started", call.body.decode(), flush=True)
    call.answer(call.body)
"""


def sockets() -> Set[str]:
    """The inodes of this process's sockets."""
    found = set()
    for name in os.listdir("/proc/self/fd"):
        with contextlib.suppress(FileNotFoundError):
            found.add(os.readlink(f"/proc/self/fd/{name}"))
    return {target for target in found if target.startswith("socket:")}


def is_served(client: muster.Client) -> bool:
    try:
        return client.call("n1", "echo", "ready", deadline=20).answer == b"ready"
    except muster.NotDone:
        return False


def test_requests_and_calls_share_one_connection(sidecar: Sidecar, programs: Programs) -> None:
    programs.start(sys.executable, "-c", CONSUMER, sidecar.socket)
    eventually(lambda: is_served(sidecar.client()))

    async def main() -> None:
        before = sockets()
        blocking, client = sidecar.client(), aio.Client(sidecar.socket)
        blocking.members()
        await client.members()
        kept = sockets() - before
        assert len(kept) == 2
        for body in b"1", b"2":
            assert blocking.call("n1", "echo", body).answer == body
            assert (await client.call("n1", "echo", body)).answer == body
        assert sockets() - before == kept

    asyncio.run(main())


@pytest.mark.parametrize("ending", ["kill", "stop"])
def test_a_restart_between_calls_is_not_noticed(sidecar: Sidecar, ending: str) -> None:
    client = sidecar.client()
    for _ in range(2):
        with pytest.raises(muster.NotDone) as caught:
            client.call("n1", "echo")
        assert caught.value.reason == "no-consumer"
        getattr(sidecar, ending)()
        sidecar.start()
        sidecar.client().coordinator(wait=20)


@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
@pytest.mark.system
def test_a_connection_is_not_reused_after_a_change_of_user(sidecar: Sidecar) -> None:
    client, before, group = sidecar.client(), sockets(), os.getegid()
    client.status()
    (first,) = sockets() - before
    os.setegid(65534)
    try:
        client.status()
    finally:
        os.setegid(group)
    (second,) = sockets() - before
    assert second != first


def test_forked_children_use_connections_of_their_own(sidecar: Sidecar, programs: Programs) -> None:
    programs.start(sys.executable, "-c", CONSUMER, sidecar.socket)
    client = sidecar.client()
    eventually(lambda: is_served(client))

    def gets_its_own_answers() -> bool:
        bodies = [f"{os.getpid()} {number}".encode() for number in range(20)]
        return [client.call("n1", "echo", body, deadline=30).answer for body in bodies] == bodies

    children: List[int] = []
    for _ in range(2):
        if (child := os.fork()) == 0:
            status = 1
            try:
                status = int(not gets_its_own_answers())
            finally:
                os._exit(status)
        children.append(child)
    assert gets_its_own_answers()
    assert [os.waitpid(child, 0)[1] for child in children] == [0, 0]


@pytest.mark.parametrize("is_in_time", [True, False])
def test_a_call_begins_without_a_request_if_it_is_read_in_time(
    sidecar: Sidecar, monkeypatch: pytest.MonkeyPatch, is_in_time: bool
) -> None:
    client = sidecar.client()
    with client.inbox("echo") as inbox:
        # The first call on a connection always needs a request.
        outcomes = client.call_all("n1", "echo", deadline=30)
        assert next(inbox).answer("done") and next(outcomes).answer == b"done"
        begun: List[int] = []
        begin = _operations.begin
        monkeypatch.setattr(_operations, "begin", lambda number: begun.append(number) or begin(number))
        monkeypatch.setattr("muster._calls._boot_time", lambda: 0.0 if is_in_time else math.inf)
        with client.call_all("n1", "echo", deadline=30):
            call = next(inbox)
        assert begun == ([] if is_in_time else [call.number])


def test_a_call_that_may_begin_on_delivery_is_unknown_without_an_answer(sidecar: Sidecar) -> None:
    client = sidecar.client()
    with client.inbox("echo") as inbox:
        first, second = (client.call_all("n1", "echo", deadline=30) for _ in range(2))
        assert next(inbox).answer("done") and next(first).answer == b"done"
        next(inbox)
    called = next(second)
    assert (called.outcome, called.reason) == ("unknown", "consumer-gone")


@pytest.mark.parametrize("in_task", [False, True])
def test_an_answer_uses_the_inbox_connection_and_takes_no_further_call(
    sidecar: Sidecar, monkeypatch: pytest.MonkeyPatch, in_task: bool
) -> None:
    answer = _operations.answer
    # A request to this path would raise.
    monkeypatch.setattr(_operations, "answer", lambda _, body, status: answer(-1, body, status))
    client = sidecar.client()
    bodies = [b"", b"\xff" * 65536, b"done"]

    def send_calls() -> List[muster.Outcomes]:
        return [client.call_all("n1", "echo", deadline=30) for _ in range(len(bodies) + 1)]

    async def serve() -> List[muster.Outcomes]:
        async with aio.Client(sidecar.socket).inbox("echo") as inbox:
            calls = send_calls()
            for body in bodies:
                assert await (await inbox.next()).answer(body, status=3)
        return calls

    if in_task:
        calls = asyncio.run(serve())
    else:
        with client.inbox("echo") as inbox:
            calls = send_calls()
            for body in bodies:
                assert next(inbox).answer(body, status=3)
    *answered, last = [next(outcomes) for outcomes in calls]
    assert [(called.status, called.answer) for called in answered] == [(3, body) for body in bodies]
    assert (last.outcome, last.reason) == ("not-done", "no-consumer")


def test_a_call_does_not_overtake_an_earlier_call_all(sidecar: Sidecar, programs: Programs) -> None:
    _, output = programs.start(sys.executable, "-c", CONSUMER, sidecar.socket)
    client = sidecar.client()
    eventually(lambda: is_served(client))
    for number in range(0, 100, 2):
        with client.call_all("n1", "echo", str(number), deadline=30):
            client.call("n1", "echo", str(number + 1), deadline=30)
    eventually(lambda: "started 99\n" in output.lines)
    assert output.lines[1:] == [f"started {number}\n" for number in range(100)]
