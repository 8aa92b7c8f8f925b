"""What the conformance suite does not cover of live lists."""

from __future__ import annotations

import asyncio

import pytest

import muster
from interrupts import LONG, ctrl_c
from muster import aio
from support import Sidecar
from testbed.wait import eventually


def test_a_filtered_list_is_updated_without_a_wait_and_outlives_its_agent(sidecar: Sidecar) -> None:
    client = sidecar.client()
    with client.live_service("web", tag="v2") as web:
        assert web.current == () and not web.is_stale and not web.wait(0)
        with ctrl_c(sidecar):
            web.wait(LONG)
        with client.attach("web", port=1, check="none"):
            with client.attach("new", service="web", port=2, tags=["v2"], check="none"):
                endpoints = eventually(lambda: web.current)
                assert [one.port for one in endpoints] == [2] and web.wait(0)
                sidecar.kill()
        eventually(lambda: web.is_stale)
    assert list(web.updates()) == [endpoints]


def test_opening_reports_why_there_is_no_list(sidecar: Sidecar) -> None:
    client = sidecar.client()
    with pytest.raises(muster.UsageError, match="service name"):
        client.live_service("")
    sidecar.kill()
    with pytest.raises(muster.NoAgent):
        client.live_members(timeout=2)


def test_one_task_waits_until_the_client_is_closed(sidecar: Sidecar) -> None:
    async def main() -> None:
        client = aio.Client(sidecar.socket)
        async with client.live_service("web") as web:
            waiting = asyncio.create_task(web.wait())
            await asyncio.sleep(0)
            with pytest.raises(muster.WrongUse, match="another"):
                await web.wait(0)
            client.close()
            with pytest.raises(muster.Closed):
                await waiting

    asyncio.run(main())
