"""Locks, with real agents."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Iterator, List

import pytest

import muster
from interrupts import LONG, ctrl_c
from muster import EventType, aio
from support import Sidecar
from testbed.loopback import OUTAGE_TOLERANCE, SHORT_TIMEOUTS
from testbed.wait import eventually


def refusal(ask: Any) -> str:
    """Returns the problem type with which the agent rejects the request."""
    with pytest.raises(muster.Refused) as refused:
        ask()
    return refused.value.problem


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


@contextlib.contextmanager
def program(sidecar: Any, text: str) -> Iterator[Any]:
    """Runs Python code in another process, with `client` already defined."""
    begin = "import asyncio, muster, os, signal, sys\nclient = muster.Client(sys.argv[1])\n"
    command = [sys.executable, "-u", "-c", begin + text, sidecar.socket]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


HOLDS = """
with client.lock("a") as lock:
    print(lock.token)
    lock.lost.wait()
"""


def test_a_lock_is_exclusive_and_tokens_increase(sidecar: Any) -> None:
    client = sidecar.client()
    with client.lock("ü/b en", value="10.0.0.1:80", app="web") as first:
        assert first.name == "ü/b en" and first.is_held and first.reason is None
        assert 0 < first.until - now() < OUTAGE_TOLERANCE + 1.8 and not first.lost.is_set()
        for timeout in [0, 0.2]:
            assert refusal(lambda: client.lock("ü/b en", timeout=timeout)) == "lock-held"
        (known,) = client.locks()
        assert known.holder == muster.LockHolder("n1", client.member("n1").instance, "web")
        assert (known.name, known.token, known.value) == (first.name, first.token, "10.0.0.1:80")
    assert not first.is_held and first.lost.is_set() and first.reason == "freed"
    with client.lock("ü/b en", timeout=5) as second:
        assert second.token > first.token
        past = client.held_lock("ü/b en").past
        assert [(one.token, one.reason) for one in past] == [(first.token, "freed")]
    eventually(lambda: client.locks() == [])
    with pytest.raises(muster.UsageError):
        client.lock("")


def test_a_released_lock_cannot_be_entered_again(sidecar: Any) -> None:
    lock = sidecar.client().lock("a")
    with lock:
        assert lock.is_held
    with pytest.raises(muster.WrongUse, match="no longer holds the lock 'a' .freed.: call"), lock:
        raise AssertionError("it is not held")


@pytest.mark.parametrize("name, timeout, message", [(5, None, "not 5"), ("a", "5s", "'5s': pass a number")])
def test_type_errors_name_the_argument(sidecar: Any, name: Any, timeout: Any, message: str) -> None:
    with pytest.raises(TypeError, match=message):
        sidecar.client().lock(name, timeout=timeout)


def test_a_waiter_acquires_the_lock_when_the_holder_is_killed(cluster: Any) -> None:
    first, second = cluster("n1"), cluster("n2")
    eventually(lambda: len(first.client().members()) == 2)
    with program(first, HOLDS) as holder:
        token = int(holder.stdout.readline())
        threading.Timer(0.1, holder.kill).start()
        with second.client().lock("a") as lock:
            assert lock.token > token
            [before] = second.client().held_lock("a").past
            assert before.reason == "freed", "the waiter had to wait for the lease to expire"


ACTS = """
def act(lock):
    print(lock.token)
    os.kill(os.getpid(), signal.SIGSTOP)
    print(lock.lost.is_set(), lock.reason)
"""

ACTS_IN_TASK = ACTS + """
async def main():
    async with muster.aio.Client(sys.argv[1]).lock("a") as lock:
        act(lock)
asyncio.run(main())
"""


@pytest.mark.parametrize("form", ["thread", "task"])
@pytest.mark.short_timeouts
def test_a_suspended_holder_sees_the_loss_as_soon_as_it_resumes(
    sidecar: Any, form: str
) -> None:
    text = ACTS + 'act(client.lock("a"))' if form == "thread" else ACTS_IN_TASK
    with program(sidecar, text) as holder:
        token = int(holder.stdout.readline())
        with sidecar.client().lock("a") as lock:
            assert lock.token > token
            holder.send_signal(signal.SIGCONT)
            assert holder.stdout.readline() == "True not-renewed\n"


WAITS_IN_TASK = """
async def main():
    async with muster.aio.Client(sys.argv[1]).lock("a") as lock:
        print(lock.token)
asyncio.run(main())
"""


@pytest.mark.parametrize("sent", ["SIGTERM", "SIGKILL"])
@pytest.mark.parametrize("text", ['print(client.lock("a").token)', WAITS_IN_TASK])
@pytest.mark.short_timeouts
def test_a_waiter_keeps_waiting_across_an_agent_restart(cluster: Any, text: str, sent: str) -> None:
    first, second, _ = [cluster(name) for name in ["n1", "n2", "n3"]]
    client = first.client()
    eventually(lambda: len([member for member in client.members() if member.voter]) == 3)
    with client.lock("a") as lock, program(second, text) as waiting:
        eventually(lambda: client.held_lock("a").waiting)
        second.stop(getattr(signal, sent))
        second.start()
        assert lock.is_held
        lock.close()
        assert int(waiting.stdout.readline()) > lock.token


@pytest.mark.parametrize("form", ["thread", "task"])
@pytest.mark.short_timeouts
def test_a_lock_lost_with_the_agent_can_be_acquired_after_its_restart(
    cluster: Any, tmp_path: Path, form: str
) -> None:
    sidecar = cluster("n1", f"--data-dir={tmp_path / 'data'}")
    blocking = """
for _ in range(2):
    with client.lock("a") as lock:
        print(lock.token)
        lock.lost.wait()
    print("lost")
"""
    in_task = """
async def main():
    client = muster.aio.Client(sys.argv[1])
    for _ in range(2):
        async with client.lock("a") as lock:
            print(lock.token)
            await lock.lost.wait()
        print("lost")
asyncio.run(main())
"""
    with program(sidecar, blocking if form == "thread" else in_task) as holder:
        first = int(holder.stdout.readline())
        sidecar.kill()
        assert holder.stdout.readline() == "lost\n"
        sidecar.start()
        assert int(holder.stdout.readline()) > first


def test_an_agent_that_does_not_come_back_is_waited_for_until_the_timeout(sidecar: Any) -> None:
    text = """
try:
    client.lock("a", timeout=5)
except muster.NoAgent as error:
    print(error)
"""
    with sidecar.client().lock("a"), program(sidecar, text) as waiting:
        eventually(lambda: sidecar.client().held_lock("a").waiting)
        sidecar.kill()
        assert sidecar.socket in waiting.stdout.readline()


@pytest.mark.parametrize("sent", ["SIGTERM", "SIGKILL"])
def test_a_lock_survives_a_restart_of_its_agent(cluster: Any, tmp_path: Any, sent: str) -> None:
    sidecar = cluster("a", f"--data-dir={tmp_path / 'data'}", "--lease=5s", SHORT_TIMEOUTS)
    with sidecar.client().lock("a", value="here") as lock:
        sidecar.stop(getattr(signal, sent))
        before = lock.until
        sidecar.start()
        eventually(lambda: lock.until > before or lock.reason)
        held = sidecar.client().held_lock("a")
        assert (lock.reason, held.token, held.value) == (None, lock.token, "here")
    eventually(lambda: sidecar.client().held_lock("a").token is None)
    assert sidecar.client().held_lock("a").past[0].reason == "freed"


def test_a_revoked_lock_is_not_free_until_its_holder_releases_it(sidecar: Any) -> None:
    client = sidecar.client()
    with client.watch(since=client.members().cursor, types="lock-held,lock-free") as events:
        with client.lock("a") as lock:
            assert refusal(lambda: client.revoke_lock("a", lock.token + 1)) == "stale-token"
            client.publish_lock("a", lock.token, "elsewhere")
            assert client.held_lock("a").value == "elsewhere"
            client.revoke_lock("a", lock.token)
            assert lock.lost.wait(20) and lock.reason == "taken-away"
            assert refusal(lambda: client.lock("a", timeout=0)) == "lock-held"
        assert refusal(lambda: client.publish_lock("a", lock.token, "")) == "stale-token"
        reported = [events.wait(20) for _ in range(2)]
        assert [(event.type, event.lock, event.token) for event in reported if event] == [
            (EventType.LOCK_HELD, "a", lock.token),
            (EventType.LOCK_FREE, "a", lock.token),
        ]


@pytest.mark.short_timeouts
def test_the_response_of_a_lost_lock_ends_with_the_lease(sidecar: Any) -> None:
    with socket.socket(socket.AF_UNIX) as program:
        program.settimeout(20)
        program.connect(sidecar.socket)
        program.sendall(b"POST /v1/locks/a HTTP/1.1\r\nHost: muster\r\nContent-Length: 0\r\n\r\n")
        received = program.recv(4096)
        while b'"held"' not in received:
            received += program.recv(4096)
        sidecar.client().revoke_lock("a")
        late = now() + 20
        while not received.endswith(b"\r\n0\r\n\r\n"):
            assert now() < late, "the response did not end"
            received += program.recv(4096)
    assert b"taken-away" in received
    last = [line for line in received.splitlines() if b'"held"' in line][-1]
    assert json.loads(last)["until"] <= now()


def test_a_garbage_collected_lock_is_released(sidecar: Any) -> None:
    client = sidecar.client()
    lost = client.lock("a").lost
    assert lost.wait(20)
    client.lock("a", timeout=20).close()


def test_ctrl_c_leaves_the_queue(sidecar: Any) -> None:
    client = sidecar.client()
    with client.lock("a"):
        with ctrl_c(sidecar, once=lambda: client.held_lock("a").waiting) as interrupted:
            client.lock("a", timeout=LONG)
        # The traceback still refers to the request.
        eventually(lambda: client.held_lock("a").waiting == 0)
    assert interrupted.value.__traceback__


def test_ctrl_c_ends_a_wait_for_the_loss_of_a_lock(sidecar: Any) -> None:
    with sidecar.client().lock("a") as lock, ctrl_c(sidecar):
        lock.lost.wait(LONG)


def test_a_forked_child_neither_holds_nor_blocks_the_lock(sidecar: Any) -> None:
    client = sidecar.client()
    reading, writing = os.pipe()
    with client.lock("a") as lock:
        child = os.fork()
        if child == 0:
            status = 1
            try:
                assert lock.lost.is_set() and not lock.is_held
                lock.close()
                with client.lock("b"):
                    os.close(writing)
                    os.read(reading, 1)
                status = 0
            finally:
                os._exit(status)
        eventually(lambda: client.held_lock("b").holder)
        assert lock.is_held and client.held_lock("a").token == lock.token
    # The child is still running, with everything that it inherited.
    with client.lock("a", timeout=20):
        os.close(writing)
        assert os.waitpid(child, 0)[1] == 0
    os.close(reading)


def test_locks_without_select_poll_as_under_eventlet(sidecar: Any, monkeypatch: Any) -> None:
    monkeypatch.delattr("select.poll")
    client = sidecar.client()
    with client.lock("a") as lock:
        assert refusal(lambda: client.lock("a", timeout=0.1)) == "lock-held"
        client.revoke_lock("a")
        assert lock.lost.wait(20)


def test_a_cancelled_task_releases_its_lock(sidecar: Any) -> None:
    held: "List[aio.Lock]" = []

    async def hold(client: aio.Client) -> None:
        async with client.lock("a") as lock:
            held.append(lock)
            await lock.lost.wait()
            assert lock.reason == "taken-away"

    async def wait_for_state(client: aio.Client, holders: int, waiting: int) -> None:
        while len(held) < holders or (await client.held_lock("a")).waiting != waiting:
            await asyncio.sleep(0.01)

    async def main() -> None:
        client = aio.Client(sidecar.socket)
        threads = set(threading.enumerate())
        first = asyncio.create_task(hold(client))
        await wait_for_state(client, 1, 0)
        second, third = asyncio.create_task(hold(client)), asyncio.create_task(hold(client))
        await wait_for_state(client, 1, 2)
        second.cancel()
        await wait_for_state(client, 1, 1)
        assert held[0].is_held and not held[0].lost.is_set()
        first.cancel()
        await wait_for_state(client, 2, 0)
        assert held[1].token > held[0].token and held[0].lost.is_set()
        assert set(threading.enumerate()) <= threads
        with pytest.raises(muster.Refused):
            async with client.lock("a", timeout=0):
                pass
        await client.publish_lock("a", held[1].token, "here")
        assert [one.value for one in await client.locks()] == ["here"]
        await client.revoke_lock("a", held[1].token)
        await third

    asyncio.run(asyncio.wait_for(main(), 60))


def test_many_lock_requests_at_once_leave_the_agent_running(cluster: Any) -> None:
    cluster("a").client().coordinator(wait=20)
    client = cluster("b").client()
    eventually(lambda: len(client.members()) == 2)

    def take_turns(name: str) -> None:
        for _ in range(100):
            client.lock(name, timeout=20).close()

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(take_turns, "abcdef"))
    assert client.status()["name"] == "b"


def test_only_an_exception_that_is_no_cancellation_is_a_failure(sidecar: Sidecar) -> None:
    client = sidecar.client()
    failures = [OSError("no database"), SystemExit(3), ValueError("\0\n\udc80" * 9999)]
    others = [KeyboardInterrupt(), SystemExit(), SystemExit(0), SystemExit(143), muster.Closed("closed")]
    for number, error in enumerate([*failures, *others]):
        with pytest.raises(type(error)), client.lock(f"db{number}"):
            raise error
        (past,) = eventually(lambda: client.held_lock(f"db{number}").past)
        assert past.reason == ("error" if error in failures else "freed"), type(error)
    assert client.held_lock("db0").past[0].detail == "OSError: no database"


def test_a_call_to_a_free_lock_is_both_refused_and_not_done(sidecar: Sidecar) -> None:
    with pytest.raises(muster.Refused) as refused:
        sidecar.client().call("@lock.master", "kill")
    assert isinstance(refused.value, muster.NotDone)
    assert (refused.value.problem, refused.value.http_status, refused.value.status) == ("lock-free", 404, 26)


def test_a_lock_lists_its_last_run_and_its_actions(sidecar: Sidecar) -> None:
    client = sidecar.client()
    cron = [os.environ["MUSTER_BIN"], "lock", "--socket", sidecar.socket, "cron", "--min-hold=1s", "--", "true"]
    subprocess.run(cron, check=True)
    run = client.held_lock("cron").last_run
    assert run and (run.member, run.state, run.status) == (sidecar.name, "exited", 0)
    with client.lock("db") as lock:
        client.revoke_lock("db")
        (action,) = client.held_lock("db").actions
    assert (action.type, action.member, action.token) == ("revoked", sidecar.name, lock.token)


MANY_LOCKS = """
import muster, resource, sys
resource.setrlimit(resource.RLIMIT_NOFILE, (102, 102))
client = muster.Client(sys.argv[1])
locks = [client.lock(f"db{number}", timeout=10) for number in range(40)]
assert all(lock.is_held for lock in locks)
"""


def test_40_locks_fit_into_a_tenth_of_the_usual_descriptors(sidecar: Sidecar) -> None:
    subprocess.run([sys.executable, "-c", MANY_LOCKS, sidecar.socket], check=True)
