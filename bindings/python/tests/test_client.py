"""The blocking client, with real agents."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import signal
import socket
import threading
import time
from pathlib import Path
from typing import Any, Callable

import pytest

import muster
import muster.aio
from muster import EventType, State
from support import eventually, watch_from_now


def test_members_tags_and_the_coordinator(sidecar: Any) -> None:
    client = sidecar.client()
    client.set_tag("rôle", "wörker")
    (me,) = client.members(tags={"rôle": "wörker"})
    assert (me.name, me.state, me.verdict, me.is_self) == ("n1", State.ALIVE, muster.Verdict.UP, True)
    assert me.tags == {"rôle": "wörker"} and me.since.tzinfo is not None
    assert client.members().get("n1") == client.member("n1") and hash(me)
    assert client.coordinator().is_self and client.coordinator().epoch > 0
    assert client.status()["cluster"] == "test" and "buddies" in client.ring()
    client.remove_tag("rôle")
    assert client.member("n1").tags == {}
    assert client.request("PUT", "/v1/tags/a%20b", "x", content_type="text/plain") is None


def test_a_rejection_has_a_stable_error_code(sidecar: Any) -> None:
    with pytest.raises(muster.Refused, match="nobody") as caught:
        sidecar.client().member("nobody")
    assert (caught.value.problem, caught.value.http_status) == ("no-such-member", 404)
    assert caught.value.status == 26


def test_events_follow_exactly_from_the_list(sidecar: Any) -> None:
    client = sidecar.client()
    cursor = client.members().cursor
    for value in range(100):
        client.set_tag("n", str(value))
    with client.watch(since=cursor, types=[EventType.MEMBER_UPDATED]) as events:
        for value, event in zip(range(100), events):
            assert event.type is EventType.MEMBER_UPDATED
            assert event.member.tags["n"] == str(value)
        assert events.wait(0.05) is None and events.next_now() is None
        assert events.cursor == client.members().cursor and events.is_connected
    assert list(events) == [] and events.fileno() == -1
    with pytest.raises(muster.UsageError):
        events.next_now()


def test_an_agent_restart_causes_a_reset(sidecar: Any) -> None:
    with sidecar.client().watch() as events:
        eventually(lambda: events.wait(0.01) is None and events.is_connected and events.cursor)
        sidecar.kill()
        assert events.wait(0.2) is None and not events.is_connected
        sidecar.start()
        for event in events:
            if isinstance(event, muster.Reset):
                assert event.reason == "other-origin"
                assert [member.name for member in event.members] == ["n1"]
                break


def test_an_app_is_up_as_long_as_it_is_held(sidecar: Any) -> None:
    client = sidecar.client()
    with client.watch(since=client.members().cursor, types=["app-up", "app-down"]) as events:
        with client.attach("web") as app:
            app.check()
            up = events.wait(10)
            assert up is not None and (up.type, up.app) == (EventType.APP_UP, "web")
        down = events.wait(10)
        assert down is not None and (down.type, down.cause) == (EventType.APP_DOWN, "detached")


def test_app_down_reports_the_cause(sidecar: Any) -> None:
    client = sidecar.client()

    def by_error() -> None:
        with contextlib.suppress(ZeroDivisionError), client.attach("a/b"):
            print(1 / 0)

    def by_exit() -> None:
        with contextlib.suppress(SystemExit), client.attach("a/b"):
            raise SystemExit

    def by_a_successor() -> None:
        first = client.attach("a/b")
        client.request("DELETE", "/v1/apps/a%2Fb", {"status": 3})
        with client.attach("a/b"):
            first.close()

    with watch_from_now(client, types="app-down") as events:
        assert events.wait(0.01) is None
        for end, causes in [
            (by_error, ["lost"]),
            (by_exit, ["detached"]),
            (by_a_successor, ["exited", "detached"]),
        ]:
            end()
            reported = [events.wait(10) for _ in causes]
            assert [event and event.cause for event in reported] == causes


def test_the_agent_waits_for_the_callers_timeout(sidecar: Any, monkeypatch: Any) -> None:
    client = sidecar.client()
    view = client.members().view

    def is_refused_in_time() -> bool:
        start = time.monotonic()
        with pytest.raises((muster.Refused, muster.Silent)) as caught:
            client.members(at_least=view + 1000, timeout=1.5)
        elapsed, error = time.monotonic() - start, caught.value
        assert elapsed >= 1
        # The agent has only the last tenth of the timeout to respond, and may not be scheduled.
        if isinstance(error, muster.Silent):
            return False
        assert error.problem == "view-not-reached" and f"view {view + 1000}" in str(error)
        return elapsed < 1.5

    for longest in [300.0, 0.2]:  # With 0.2, the caller's timeout exceeds the agent's maximum.
        monkeypatch.setattr("muster._questions.AGENT_WAITS", longest)
        eventually(is_refused_in_time)
    assert len(client.members(at_least=view, consistent=True, timeout=None)) == 1


@pytest.mark.parametrize("make, error", [("none", muster.NoAgent), ("file", muster.NotMuster)])
def test_a_path_that_is_not_a_socket(tmp_path: Path, make: str, error: Any) -> None:
    path = tmp_path / "x.sock"
    if make == "file":
        path.write_text("no socket")
    with pytest.raises(error, match=str(path)):
        muster.Client(path)


def test_invalid_request_paths(sidecar: Any) -> None:
    client = sidecar.client()
    for path in ["no-slash", "/a b", "/a\r\nx: y", "/a\0b"]:
        with pytest.raises(muster.UsageError):
            client.request("GET", path)


class Peer(threading.Thread):
    """A mock agent that sends the next of its answers on each connection."""

    def __init__(self, path: Path, *answers: bytes) -> None:
        super().__init__(daemon=True)
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(str(path))
        self.listener.listen()
        self.answers = answers
        self.start()

    def run(self) -> None:
        for answer in self.answers:
            connection = self.listener.accept()[0]
            with connection, contextlib.suppress(OSError):  # A client that only looks for the agent disconnects.
                connection.recv(1000)
                connection.sendall(answer)
                if answer == b"":
                    connection.recv(1)


HTML = b"HTTP/1.1 200 OK\r\ncontent-type: text/html\r\n\r\n<html>"
CUT = b"HTTP/1.1 200 OK\r\ncontent-length: 50\r\n\r\n{"
MEMBERS = b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n\r\n{\"members\":[]}"
UNKNOWN = (
    b"HTTP/1.1 404 Not Found\r\ncontent-type: application/problem+json\r\n\r\n"
    b'{"type":"urn:muster:problem:no-such-route","detail":"no such path here"}'
)


@pytest.mark.parametrize(
    "answer, error",
    [
        (b"220 ESMTP\r\n", muster.NotMuster),
        (HTML, muster.NotMuster),
        (CUT, muster.Broken),
        (b"", muster.Silent),
        (MEMBERS, muster.VersionMismatch),
        (UNKNOWN, muster.VersionMismatch),
    ],
)
def test_bad_responses_raise_specific_errors(tmp_path: Path, answer: bytes, error: Any) -> None:
    path = tmp_path / "x.sock"
    Peer(path, b"x", answer, b"x")
    client = muster.Client(path)
    with pytest.raises(error):
        client.members(timeout=0.5)


def test_an_agent_that_is_too_old_for_locks(tmp_path: Path) -> None:
    Peer(tmp_path / "x.sock", b"x", UNKNOWN, b"x")
    with pytest.raises(muster.VersionMismatch, match="it does not support /v1/locks/a"):
        muster.Client(tmp_path / "x.sock").lock("a")


def test_ctrl_c_ends_a_wait(sidecar: Any) -> None:
    main = threading.main_thread().ident
    assert main is not None
    start = time.monotonic()
    with sidecar.client().watch(types=["app-up"]) as events, pytest.raises(KeyboardInterrupt):
        threading.Timer(0.3, signal.pthread_kill, [main, signal.SIGINT]).start()
        events.wait(20)
    assert time.monotonic() - start < 10


@pytest.mark.parametrize("kind", ["client", "agent"])
def test_ctrl_c_interrupts_a_wait_in_the_c_library(tmp_path: Path, kind: str) -> None:
    def wait() -> None:
        if kind == "client":
            muster.Client(tmp_path / "none", wait=20)
        else:
            muster.Agent(bind="0.0.0.0:0", join=["nowhere.invalid:1"], plaintext="send", start_timeout=20)

    main = threading.main_thread().ident
    assert main is not None
    start = time.monotonic()
    with pytest.raises(KeyboardInterrupt):
        threading.Timer(0.3, signal.pthread_kill, [main, signal.SIGINT]).start()
        wait()
    assert time.monotonic() - start < 10


def test_another_thread_ends_a_stream(sidecar: Any) -> None:
    events = sidecar.client().watch(types="app-up")
    with contextlib.ExitStack() as at_end:
        at_end.callback(events.close)
        threading.Timer(0.3, events.close).start()
        assert list(events) == []
    with pytest.raises(muster.UsageError, match="closed"):
        events.next_now()
    assert events.fileno() == -1


def test_streams_that_are_closed_in_the_middle_of_calls(sidecar: Any) -> None:
    client = sidecar.client()
    since = client.members().cursor
    for _ in range(200):
        events = client.watch(since=since)
        reader = threading.Thread(target=lambda stream: list(stream), args=[events])
        reader.start()
        events.close()
        reader.join(20)
        assert not reader.is_alive()


def test_exceptions_of_signal_handlers_lose_no_event(sidecar: Any) -> None:
    class Now(Exception):
        pass

    def interrupt(*_: Any) -> None:
        raise Now

    client = sidecar.client()
    with client.watch(since=client.members().cursor, types="member-updated") as events:
        # Any event can be lost, so the loop stops at the first of the 50 additional ones.
        for number in range(350):
            client.set_tag("n", str(number))
        before = signal.signal(signal.SIGALRM, interrupt)
        seen, end = [], time.monotonic() + 60
        try:
            while not seen or int(seen[-1]) < 299:
                assert time.monotonic() < end, seen
                try:
                    signal.setitimer(signal.ITIMER_REAL, 0.0007)
                    event = events.wait(20)
                    signal.setitimer(signal.ITIMER_REAL, 0)
                except Now:
                    continue
                assert event is not None and event.member is not None
                seen.append(event.member.tags["n"])
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
            signal.signal(signal.SIGALRM, before)
    # A few are lost: those that had already been converted to Python objects when the handler
    # raised.
    assert len(seen) > 250


def interrupted(times: int, call: Callable[[], Any]) -> None:
    """Runs `call` in a loop, and interrupts it `times` times with a signal handler that raises."""

    class Now(Exception):
        pass

    def interrupt(*_: Any) -> None:
        raise Now

    before = signal.signal(signal.SIGALRM, interrupt)
    try:
        for number in range(times):
            with contextlib.suppress(Now):
                signal.setitimer(signal.ITIMER_REAL, 0.0003 + 0.000001 * (number % 300), 10)
                while True:
                    call()
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def test_waiting_without_select_poll_as_under_eventlet(sidecar: Any, monkeypatch: Any) -> None:
    monkeypatch.delattr("select.poll")
    client = sidecar.client()
    with client.watch(since=client.members().cursor, types="app-up") as events:
        assert events.wait(0.05) is None
        with client.attach("web"):
            event = events.wait(10)
            assert event is not None and event.app == "web"


def test_exceptions_of_signal_handlers_leave_no_stream_busy(sidecar: Any) -> None:
    events = sidecar.client().watch(types="app-up")
    interrupted(1000, events.next_now)
    assert events.next_now() is None


def test_exceptions_of_signal_handlers_leave_no_connection_open(sidecar: Any) -> None:
    client = sidecar.client()
    gc.collect()
    before = len(os.listdir("/proc/self/fd"))
    interrupted(300, client.members)
    # The client keeps its idle connections.
    del client
    gc.collect()
    assert len(os.listdir("/proc/self/fd")) == before


def test_a_forked_child_that_closes_a_stream_wakes_nobody(sidecar: Any) -> None:
    with sidecar.client().watch(types="app-up") as events:
        assert events.wait(0.01) is None
        child = os.fork()
        if child == 0:
            status = 1
            try:
                events.close()
                status = 0
            finally:
                os._exit(status)
        assert os.waitpid(child, 0)[1] == 0
        start = time.process_time()
        assert events.wait(1) is None
        assert time.process_time() - start < 0.3


@pytest.mark.parametrize("timeout", [float("inf"), 1e12, None])
def test_unlimited_timeouts(sidecar: Any, timeout: Any) -> None:
    assert len(sidecar.client().members(timeout=timeout)) == 1


def test_invalid_numbers_strings_and_paths(sidecar: Any) -> None:
    client = sidecar.client()
    for mistake in [
        lambda: client.members(timeout=float("nan")),
        lambda: client.set_tag("k", "\ud800"),
        lambda: muster.Client(""),
    ]:
        with pytest.raises(muster.UsageError) as caught:
            mistake()
        assert caught.value.status == 12


def test_the_connection_limit_is_reported(sidecar: Any) -> None:
    def blocking(timeout: float) -> Any:
        # A client that was served once would keep its connection, which has a limit of its own.
        return muster.Client(sidecar.socket).members(timeout=timeout)

    with contextlib.ExitStack() as idle:
        for _ in range(256):
            idle.enter_context(socket.socket(socket.AF_UNIX)).connect(sidecar.socket)
        for ask in [blocking, lambda timeout: asyncio.run(members(sidecar, timeout))]:
            with pytest.raises(muster.Refused, match="connections"):
                # A connection that was still closing, such as the fixture's, leaves a slot free.
                for _ in range(8):
                    ask(timeout=3)
                    idle.enter_context(socket.socket(socket.AF_UNIX)).connect(sidecar.socket)


async def members(sidecar: Any, timeout: float) -> Any:
    return await muster.aio.Client(sidecar.socket).members(timeout=timeout)
