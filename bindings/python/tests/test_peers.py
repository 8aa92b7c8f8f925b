"""Following the endpoints of a service. The conformance suite has the rules that all libraries share."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import Any, Callable, List

import pytest
from support import Programs, Sidecar

import muster

ROOT = Path(os.environ["MUSTER_ROOT"])


def first_sample(page: str) -> List[Any]:
    text = (ROOT / page).read_text(encoding="utf-8")
    return [sys.executable, "-u", "-c", text.split("```python\n")[1].split("```")[0]]


PROGRAMS = {
    "python": lambda: [sys.executable, ROOT / "bindings/python/examples/peers.py"],
    "rust": lambda: [Path(os.environ["MUSTER_RUST_EXAMPLES"]) / "watch_peers"],
    "readme": lambda: first_sample("bindings/python/README.md"),
    "recipe": lambda: first_sample("docs/python.md"),
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_newcomer_finds_its_peer_and_learns_of_its_end(
    cluster: Callable[..., Sidecar], programs: Programs, name: str
) -> None:
    def start(agent: Sidecar) -> Any:
        return programs.start(*PROGRAMS[name](), env={**os.environ, "MUSTER_SOCKET": agent.socket})

    n1, n2 = cluster("n1"), cluster("n2", "--non-voting")
    with n1.client().watch(service="worker") as events:
        peer, _ = start(n2)
        assert next(events).type is muster.EventType.ENDPOINT_LISTED
    _, output = start(n1)
    assert "ended" not in output.wait_for("on n2")
    peer.kill()
    line = output.wait_for("ended")
    assert "on n2" in line and "(lost)" in line


def test_types_add_other_events_to_those_of_a_service(sidecar: Sidecar) -> None:
    client = sidecar.client()
    with client.watch(service=["db", "a, b"], types="app-up") as events, client.attach("w1", service="a, b"):
        seen = {event.type.value: type(event) for event in (next(events), next(events))}
    assert seen == {"app-up": muster.Event, "endpoint-listed": muster.EndpointEvent}


@pytest.mark.parametrize("service", ["", [], ["web", ""], b"web", [1]])
def test_a_service_must_be_a_name_or_a_list_of_names(sidecar: Sidecar, service: Any) -> None:
    with pytest.raises(muster.UsageError, match="service is"):
        sidecar.client().watch(service=service)


def test_a_snapshot_excludes_a_cursor(sidecar: Sidecar) -> None:
    client = sidecar.client()
    with pytest.raises(muster.UsageError, match="either snapshot or since"):
        client.watch(snapshot=True, since=client.members().cursor)


@pytest.mark.parametrize("tags", [["role=db"], "role=db", {"role": 1}])
def test_the_tags_of_members_must_be_a_dict_of_strings(sidecar: Sidecar, tags: Any) -> None:
    with pytest.raises(muster.UsageError, match="tags"):
        sidecar.client().live_members(tags=tags)
