"""Ledgers, with real agents."""

from __future__ import annotations

import asyncio
from typing import Any, Callable

import pytest

import muster
from muster import aio
from testbed.wait import eventually


def refusal(ask: Callable[[], Any]) -> str:
    """Returns the problem type with which the agent rejects the request."""
    with pytest.raises(muster.Refused) as refused:
        ask()
    return refused.value.problem


@pytest.mark.short_timeouts
def test_a_killed_workers_ledger_is_read_and_deleted(cluster: Any) -> None:
    sidecars = [cluster(f"n{number}") for number in range(1, 6)]
    client, worker = sidecars[0].client(), sidecars[4].client()
    eventually(lambda: len([m for m in client.members() if m.verdict == "up"]) == 5)
    body = b"jobs \0\xff 4711"
    written = worker.write_ledger("ü/b en", body, copies=3)
    assert (written.copies, written.attachment) == (3, 0)
    assert refusal(lambda: worker.write_ledger("web", b"", instance=7)) == "closed"
    assert client.left_ledgers() == []
    sidecars[4].kill()
    ledger = client.ledger("n5", "ü/b en")
    assert (ledger.body, ledger.instance, ledger.version) == (
        body,
        written.instance,
        written.version,
    )
    (left,) = eventually(client.left_ledgers)
    assert (left.member, left.name, left.size) == ("n5", "ü/b en", len(body))
    client.drop_ledger("n5", "ü/b en", instance=written.instance)
    assert client.left_ledgers() == []
    assert refusal(lambda: client.ledger("n5", "ü/b en")) == "no-such-ledger"


def test_an_app_that_ends_orphans_its_ledger(sidecar: Any) -> None:
    client = sidecar.client()
    with client.attach("web"):
        written = client.write_ledger("web", "first")
        assert written.attachment > 0
    (left,) = eventually(client.left_ledgers)
    assert left.attachment == written.attachment
    with client.attach("web"):
        late = lambda: client.write_ledger("web", "late", attachment=written.attachment)  # noqa: E731
        assert refusal(late) == "closed"
        second = client.write_ledger("web", "second")
        assert client.ledger("n1", "web").body == b"first"
        client.drop_ledger("n1", "web", instance=left.instance, attachment=left.attachment)
        assert client.ledger("n1", "web").body == b"second"
        assert refusal(lambda: client.drop_ledger("n1", "web")) == "which-ledger"
        client.drop_ledger("n1", "web", instance=second.instance)


def test_ledgers_with_asyncio(sidecar: Any) -> None:
    async def main() -> None:
        client = aio.Client(sidecar.socket)
        bodies = [str(number).encode() for number in range(50)]
        writes = [client.write_ledger("web", body) for body in bodies]
        written = (await asyncio.gather(*writes))[0]
        assert (await client.ledger("n1", "web")).body in bodies
        assert await client.left_ledgers() == []
        await client.drop_ledger("n1", "web", instance=written.instance)
        with pytest.raises(muster.Refused):
            await client.ledger("n1", "web")

    asyncio.run(main())
