"""The blocking client, with real agents."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import itertools
import os
import resource
import select
import signal
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Callable, List

import pytest

import muster
import muster.aio
from interrupts import LONG, ctrl_c, is_interrupted
from muster import EventType, State, _operations
from support import watch_from_now
from testbed.wait import eventually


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


def test_a_member_has_its_packet_loss(sidecar: Any) -> None:
    me = sidecar.client().member("n1")
    assert me.loss is None
    lossy = muster.model.member_of({**me.raw, "loss": {"percent": 70, "severe": True, "peers": ["n2"]}})
    assert lossy.loss == muster.Loss(70, True, ("n2",))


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


@pytest.mark.parametrize("longest", [300.0, 0.2], ids=["one request", "beyond the agent's maximum"])
def test_the_agent_waits_for_the_callers_timeout(sidecar: Any, monkeypatch: Any, longest: float) -> None:
    client = sidecar.client()
    view = client.members().view
    timeouts: List[int] = []
    parameter = _operations.Waiting.parameter

    def recorded(waiting: _operations.Waiting) -> str:
        text: str = parameter.__get__(waiting)
        timeouts.append(int(text.removeprefix("timeout=").removesuffix("ms")))
        return text

    monkeypatch.setattr(_operations.Waiting, "parameter", property(recorded))
    monkeypatch.setattr(_operations, "AGENT_WAITS", longest)
    # The client's own deadline never passes, so only the agent can end the wait.
    monkeypatch.setattr("muster._waiting.time", SimpleNamespace(monotonic=lambda: 0.0, sleep=time.sleep))
    # The time that is left for the agent shrinks only by the waits that were requested from it.
    monkeypatch.setattr(_operations, "time", SimpleNamespace(monotonic=lambda: sum(timeouts) / 1000))
    with pytest.raises(muster.Refused, match=f"view {view + 1000}") as caught:
        client.members(at_least=view + 1000, timeout=1.5)
    assert caught.value.problem == "view-not-reached"
    # The last tenth of the timeout is left for the agent's response.
    assert max(timeouts) <= 1000 * longest and 1300 <= sum(timeouts) <= 1350 + len(timeouts)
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
        with self.listener:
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


@pytest.mark.parametrize("is_blocking", [True, False], ids=["blocking", "asyncio"])
def test_the_error_names_the_version_of_an_old_agent(tmp_path: Path, is_blocking: bool) -> None:
    path, status = tmp_path / "x.sock", b'HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n\r\n{"version":"0.1.0"}'
    Peer(path, b"x", UNKNOWN, status)
    with pytest.raises(muster.VersionMismatch, match="runs version 0.1.0, but this library needs 0.7 or later"):
        _ = muster.Client(path).locks() if is_blocking else asyncio.run(muster.aio.Client(path).locks())


def test_an_agent_that_is_too_old_for_locks(tmp_path: Path) -> None:
    Peer(tmp_path / "x.sock", b"x", UNKNOWN, b"x")
    with pytest.raises(muster.VersionMismatch, match="is incompatible .*: no such path here; upgrade the older"):
        muster.Client(tmp_path / "x.sock").lock("a")


@pytest.mark.parametrize("has_poll", [True, False], ids=["poll", "select"])
def test_ctrl_c_ends_a_wait(sidecar: Any, monkeypatch: Any, has_poll: bool) -> None:
    if not has_poll:
        monkeypatch.delattr("select.poll")
    with sidecar.client().watch(types=["app-up"]) as events:
        eventually(lambda: events.wait(0.01) is None and events.is_connected and events.cursor)
        with ctrl_c(sidecar):
            assert events.wait(LONG) is None


@pytest.mark.parametrize(
    "wait",
    [
        "muster.Client(sys.argv[1], wait=LONG)",
        "muster.Agent(socket=sys.argv[1], bind='0.0.0.0:0', join=['nowhere..invalid:1'], plaintext='send')",
    ],
    ids=["client", "agent"],
)
def test_ctrl_c_interrupts_a_wait_in_the_c_library(tmp_path: Path, wait: str) -> None:
    # The abandoned call continues in a thread, which would disturb the tests that count descriptors.
    program = f"import muster, sys\nfrom interrupts import LONG, ctrl_c\nwith ctrl_c(): {wait}"
    command = [sys.executable, "-B", "-c", program, str(tmp_path / "none")]
    subprocess.run(command, env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}, check=True)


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


@pytest.mark.parametrize("method", ["wait", "next_now", "__next__"])
def test_exceptions_of_signal_handlers_lose_no_event(sidecar: Any, method: str) -> None:
    client = sidecar.client()
    seen: List[Any] = []
    with watch_from_now(client, types="member-updated") as events:
        read = getattr(events, method)
        eventually(lambda: events.wait(0.01) is None and events.is_connected)
        for point in itertools.count():
            seen.clear()
            client.set_tag("n", str(point))
            select.select([events], [], [], 20)
            was_interrupted = is_interrupted(point, lambda: seen.append(read()))
            cursor = events.cursor
            event = seen[0] if any(seen) else events.wait(20)
            assert event is not None and event.member.tags["n"] == str(point)
            if not was_interrupted:
                break
            with client.watch(since=cursor, types="member-updated") as resumed:
                assert resumed.wait(20) == event, "a stream that resumes from the cursor has the event too"
        assert point > 0 and events.next_now() is None


def interrupted(times: int, call: Callable[[], Any]) -> None:
    """Runs `call` in a loop, and interrupts it `times` times with a signal handler that raises."""

    class Now(Exception):
        pass

    def interrupt(*_: Any) -> None:
        raise Now

    before, limit = signal.signal(signal.SIGALRM, interrupt), signal.getitimer(signal.ITIMER_REAL)
    try:
        for number in range(times):
            with contextlib.suppress(Now):
                signal.setitimer(signal.ITIMER_REAL, 0.0003 + 0.000001 * (number % 300), 10)
                while True:
                    call()
    finally:
        signal.setitimer(signal.ITIMER_REAL, *limit)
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
        eventually(lambda: events.wait(0.01) is None and events.is_connected and events._bell)
        child = os.fork()
        if child == 0:
            status = 1
            try:
                events.close()
                status = 0
            finally:
                os._exit(status)
        assert os.waitpid(child, 0)[1] == 0
        # A descriptor that stayed readable would turn every later wait into a busy loop.
        descriptors = [events.fileno(), events._bell.descriptor]
        eventually(lambda: events.next_now() is None and not select.select(descriptors, [], [], 0)[0])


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


@pytest.mark.parametrize("form", ["blocking", "asyncio"])
def test_the_connection_limit_is_reported(sidecar: Any, form: str) -> None:
    files = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.ExitStack() as streams:
        streams.callback(resource.setrlimit, resource.RLIMIT_NOFILE, files)
        resource.setrlimit(resource.RLIMIT_NOFILE, (files[1], files[1]))
        for _ in range(1024):
            stream = streams.enter_context(socket.socket(socket.AF_UNIX))
            stream.connect(sidecar.socket)
            stream.sendall(b"GET /v1/events HTTP/1.1\r\nhost: muster\r\n\r\n")
            stream.recv(1)
        with pytest.raises(muster.Refused, match="event streams"):
            if form == "blocking":
                sidecar.client().request("GET", "/v1/events", timeout=3)
            else:
                asyncio.run(muster.aio.Client(sidecar.socket).request("GET", "/v1/events", timeout=3))
