"""The embedded agent."""

from __future__ import annotations

import ctypes
import os
import shlex
import subprocess
import threading
from pathlib import Path
from typing import Any, List

import pytest

import muster
from muster import Agent, EventType
from muster.model import Event
from support import watch_from_now
from testbed.loopback import HOST, OUTAGE_TOLERANCE
from testbed.wait import eventually


def settings(folder: Path, name: str) -> "dict[str, Any]":
    return {
        "name": name,
        "cluster": "test",
        "bind": f"{HOST}:0",
        "socket": str(folder / f"{name}.sock"),
        "preset": "local",
        "outage_tolerance": f"{OUTAGE_TOLERANCE}s",
    }


def await_event(events: muster.Events, kind: EventType, name: str) -> Event:
    while True:
        event = events.wait(20)
        assert event is not None, f"no {kind} of {name}"
        if event.type is kind and event.member is not None and event.member.name == name:
            return event


def test_an_agent_joins_publishes_its_tags_and_leaves(tmp_path: Path, sidecar: Any) -> None:
    with watch_from_now(sidecar.client()) as events:
        own = settings(tmp_path, "a")
        with Agent(**own, join=[sidecar.addr], tags={"role": "worker"}) as agent:
            up = await_event(events, EventType.MEMBER_UP, "a")
            assert up.member is not None and up.member.tags == {"role": "worker"}
            agent.check()
            listed = subprocess.run(
                [os.environ["MUSTER_BIN"], "members", "--socket", agent.socket],
                capture_output=True,
                check=True,
            )
            assert b"role=worker" in listed.stdout
        await_event(events, EventType.MEMBER_LEFT, "a")


@pytest.mark.short_timeouts
def test_a_killed_agent_is_declared_dead(tmp_path: Path, sidecar: Any) -> None:
    with watch_from_now(sidecar.client()) as events:
        agent = Agent(**{**settings(tmp_path, "a"), "outage_tolerance": "2s"}, join=[sidecar.addr])
        await_event(events, EventType.MEMBER_UP, "a")
        agent.kill()
        assert await_event(events, EventType.MEMBER_DEAD, "a").cause == "convicted"


def test_all_invalid_settings_are_reported_together(tmp_path: Path) -> None:
    with pytest.raises(muster.SettingsError) as caught:
        Agent(**settings(tmp_path, "a"), probes=3, period="0s")
    assert "probes" in str(caught.value) and "period" in str(caught.value)
    with pytest.raises(muster.SettingsError, match="expect"):
        Agent(expect=None)  # type: ignore[arg-type]
    with pytest.raises(muster.AgentFailed, match="socket"):
        Agent(**{**settings(tmp_path, "a"), "socket": "/nowhere/a.sock"})


def test_holding_the_gil_does_not_stall_the_agent(tmp_path: Path, sidecar: Any) -> None:
    """The GIL is held until the agent has served a local client and another member."""
    with Agent(**settings(tmp_path, "a"), join=[sidecar.addr]) as agent:
        eventually(lambda: (member := sidecar.client().members().get("a")) and member.verdict is muster.Verdict.UP)
        binary, output = shlex.quote(os.environ["MUSTER_BIN"]), tmp_path / "output"
        script = f"""
            exec >{output} 2>&1
            {binary} tag set gil=held --socket {agent.socket}
            {binary} call a nothing --deadline 20s --socket {sidecar.socket}
        """
        # Unlike `os.system`, a call through `PyDLL` does not release the GIL.
        ctypes.PyDLL(None).system(script.encode())
        assert "has no consumer" in output.read_text()
        assert agent.client().member("a").tags == {"gil": "held"}


def test_check_raises_after_a_leave_request(tmp_path: Path) -> None:
    agent = Agent(**settings(tmp_path, "a"))
    agent.client().leave()
    agent.stop()
    with pytest.raises(muster.AgentEnded):
        agent.check()
    agent.kill()


def test_settings_accept_paths_and_unicode(tmp_path: Path) -> None:
    own = {**settings(tmp_path, "a"), "socket": tmp_path / "a.sock"}
    with Agent(**own, tags={"note": 'ok 👍 "\\"'}) as agent:
        assert agent.client().member("a").tags == {"note": 'ok 👍 "\\"'}


def test_kill_while_other_threads_are_in_stop(tmp_path: Path) -> None:
    agent = Agent(**settings(tmp_path, "a"))
    outcome: List[BaseException] = []

    def stop() -> None:
        try:
            agent.stop()
        except muster.MusterError as error:
            outcome.append(error)

    threads = [threading.Thread(target=stop) for _ in range(4)]
    for thread in threads:
        thread.start()
    agent.kill()
    for thread in threads:
        thread.join(20)
        assert not thread.is_alive()
    assert all(isinstance(error, muster.UsageError) for error in outcome), outcome
    with pytest.raises(muster.UsageError, match="closed"):
        agent.check()


def test_a_forked_child_leaves_the_member_alone(tmp_path: Path) -> None:
    with Agent(**settings(tmp_path, "a")) as agent:
        child = os.fork()
        if child == 0:
            code = 1
            try:
                agent.__exit__(None, None, None)
                code = 0
            finally:
                os._exit(code)
        assert os.waitpid(child, 0)[1] == 0
        agent.check()


def test_a_control_character_is_refused_by_name(tmp_path: Path) -> None:
    with pytest.raises(muster.SettingsError, match="tags.note"):
        Agent(**settings(tmp_path, "a"), tags={"note": "\x7f"})
