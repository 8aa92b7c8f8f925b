"""Bad input to shards gets a clear error, and does not disturb another worker."""

from __future__ import annotations

import contextlib
import http.client
import json
import socket
from typing import Any, Iterator, Tuple

import pytest

import muster
from support import Sidecar
from testbed.wait import eventually


def idle(shard: muster.Shard) -> None:
    shard.stop.wait()


@pytest.fixture
def bystander(sidecar: Sidecar) -> Iterator[muster.Worker]:
    """A worker that owns both shards of `g` at first, and must keep one without interruption."""
    with sidecar.client().join_shards("g", count=2, work=idle, worker="bystander") as worker:
        eventually(lambda: len(worker.shards) == 2)
        shards = worker.shards
        yield worker
        assert any(sidecar.client().shard("g", one.number).token == one.token for one in shards if not one.stop.is_set())


@contextlib.contextmanager
def raw_worker(sidecar: Sidecar) -> Iterator[Iterator[Any]]:
    """Joins `g` over plain HTTP, and yields the lines. Nothing is read until the test asks for a line."""
    with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(30)
        connection.sock.connect(sidecar.socket)
        connection.request("POST", "/v1/shards/g?count=2&worker=raw")

        def lines() -> Iterator[Any]:
            with connection.getresponse() as response:
                yield from (json.loads(line) for line in response if line.strip())

        with contextlib.closing(lines()) as stream:
            yield stream


def test_a_bad_request_to_join_is_refused(sidecar: Sidecar, bystander: muster.Worker) -> None:
    client, before = sidecar.client(), bystander.shards
    for options, problem, words in [
        ({"count": 0}, "invalid-request", "not 0"),
        ({"count": 4097}, "invalid-request", "4,?096"),
        ({"count": 3}, "shard-count", r"\b2\b"),
        ({"count": 2, "grace": 5}, "invalid-request", "worker"),
        ({"count": 2, "release_timeout": 0}, "invalid-request", "release.timeout"),
    ]:
        with pytest.raises(muster.Refused, match=words) as refused:
            with client.join_shards("g", work=idle, **options) as worker:
                worker.wait(20)
        assert refused.value.problem == problem
    with pytest.raises(muster.Refused, match="topic"):
        with client.join_shards("other", count=1, work=idle, answers={"t" * 1000: lambda *_: None}) as worker:
            worker.wait(20)
    assert bystander.shards == before


def test_bad_arguments_are_refused(sidecar: Sidecar, bystander: muster.Worker) -> None:
    async def coroutine(_: muster.Shard) -> None:
        pass

    client = sidecar.client()
    for misuse in [
        lambda: client.run_shards("", count=2, work=idle),
        lambda: client.run_shards("g", count=2, work=coroutine),
        lambda: client.run_shards("g", count=-1, work=idle),
        lambda: client.run_shards("g", count=2, work=idle, worker="a", grace=-1),
        lambda: client.shard("g"),
        lambda: client.shard("g", 0, key="k"),
        lambda: muster.shard_of("k", 0),
    ]:
        with pytest.raises(muster.UsageError):
            misuse()
    for group, number, problem in ("g", 2, "invalid-request"), ("missing", 0, "no-such-group"):
        with pytest.raises(muster.Refused) as refused:
            client.shard(group, number)
        assert refused.value.problem == problem


def test_a_release_needs_the_owner_and_its_token(sidecar: Sidecar, bystander: muster.Worker) -> None:
    client = sidecar.client()

    def refusal(session: str, number: int, token: int) -> Tuple[int, str]:
        with pytest.raises(muster.Refused) as refused:
            body = {"shards": [{"shard": number, "token": token}]}
            client.request("POST", f"/v1/shards/g/release?session={session}", body)
        return refused.value.http_status, refused.value.problem

    with raw_worker(sidecar) as lines:
        session = next(lines)["session"]
        (own,) = next(line for line in lines if line["state"] == "acquired")["shards"]
        (other,) = bystander.shards
        assert refusal(session, other.number, other.token) == (409, "not-owner")
        assert refusal(session, own["shard"], own["token"] - 1) == (409, "stale-token")
        assert client.shard("g", own["shard"]).token == own["token"]
        assert bystander.shards == [other]


@pytest.mark.short_timeouts
def test_a_worker_that_never_reads_loses_only_its_own_shards(sidecar: Sidecar, bystander: muster.Worker) -> None:
    with raw_worker(sidecar) as lines:
        eventually(lambda: len(bystander.shards) == 1)
        eventually(lambda: len(bystander.shards) == 2, timeout=60)
        assert next(line for line in lines if line["state"] == "lost")["reason"] == "not-read"
