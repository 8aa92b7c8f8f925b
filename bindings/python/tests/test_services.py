"""Registering, finding and draining the endpoints of services."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Callable

import pytest
from support import Sidecar, Web
from testbed.loopback import HOST, OUTAGE_TOLERANCE
from testbed.wait import eventually

import muster


@pytest.fixture
def client(cluster: Callable[..., Sidecar]) -> muster.Client:
    """A client of an agent in the zone `a`, which may return empty lists soon after its start."""
    client = cluster("n1", "--restart-grace=1s", "--tag=zone=a").client()
    client.services(wait=20)
    return client


def apps(client: muster.Client, **query: Any) -> list[str]:
    return [endpoint.app for endpoint in client.service("web", wait=20, **query)]


def await_reason(client: muster.Client, reason: str) -> muster.Endpoint:
    """Waits until an endpoint of `web` has this reason, and returns it."""
    return eventually(
        lambda: next((one for one in client.service("web", all=True, wait=20) if one.reason == reason), None)
    )


def test_an_endpoint_is_listed_only_while_its_check_passes(client: muster.Client, web: Web) -> None:
    web.status = 503
    with client.attach("web", port=web.server_port, check="http:/healthz"):
        eventually(lambda: web.requests.count(("/healthz", 503)) >= 2)
        assert apps(client) == [] and apps(client, all=True) == ["web"]
        web.status = 200
        assert await_reason(client, "passing").health is muster.Health.PASSING
        assert apps(client) == ["web"]
        web.status = 429
        assert await_reason(client, "warning").health is muster.Health.WARNING
        assert apps(client) == ["web"]
        web.status = 500
        failed = await_reason(client, "check-failed")
        assert failed.health is muster.Health.FAILING and "500" in failed.note
        assert apps(client) == []
    eventually(lambda: apps(client, all=True) == [])


def test_the_default_check_connects_to_the_port(client: muster.Client) -> None:
    with socket.socket() as server:
        server.bind((HOST, 0))
        with client.attach("web", port=server.getsockname()[1]):
            eventually(lambda: any("refused" in one.note for one in client.service("web", all=True)))
            assert apps(client) == []
            server.listen()
            assert eventually(lambda: apps(client)) == ["web"]


def test_a_typed_check_has_its_own_port_and_thresholds(client: muster.Client, web: Web) -> None:
    check = muster.Check(http="/up", port=web.server_port, interval=0.1, timeout=10, failures=5, successes=4)
    with client.attach("web", port=8080, check=check):
        assert await_reason(client, "passing").port == 8080
        assert web.requests.count(("/up", 200)) >= 4
        web.status = 500
        await_reason(client, "check-failed")
        assert web.requests.count(("/up", 500)) >= 5


def test_a_heartbeat_lists_an_endpoint_without_a_port(client: muster.Client) -> None:
    with client.attach("web", port=0, address="localhost", checks=[muster.Check(ttl=3600), "none"]) as app:
        await_reason(client, "starting")
        app.heartbeat()
        one = await_reason(client, "passing")
        assert (one.addr, one.host) == ("127.0.0.1:0", "localhost")


def test_an_endpoint_has_the_fields_that_were_registered(client: muster.Client) -> None:
    fields: dict[str, Any] = {"address": "::1", "tags": iter(["v2", "é&="]), "meta": {"a.b": "ü"}}
    with client.attach("web-1", port=8080, service="web", check="none", **fields), client.attach("plain"):
        one = await_reason(client, "passing")
        assert (one.member, one.app, one.address, one.port, one.addr) == ("n1", "web-1", "::1", 8080, "[::1]:8080")
        assert (set(one.tags), one.meta, one.zone, one.retained) == ({"v2", "é&="}, {"a.b": "ü"}, "a", False)
        services = client.services(tag="é&=")
        (service,) = services
        assert (service.name, service.stale, set(service), len(services)) == ("web", False, {one}, 1)
        assert services.get("web") == service and services.get("plain") is None
        assert len(client.service("unknown")) == 0


def test_tags_key_and_near_select_and_sort(client: muster.Client, cluster: Callable[..., Sidecar]) -> None:
    other = cluster("n2", "--restart-grace=1s", "--tag=zone=b").client()
    with contextlib.ExitStack() as stack:
        for host, app, tags in (client, "x", ["v1", "tls"]), (client, "y", ["v2"]), (other, "z", ["v2", "tls"]):
            stack.enter_context(host.attach(app, port=8080, service="web", tags=tags, check="none"))
        eventually(lambda: apps(client) == apps(other) == ["x", "y", "z"])
        assert apps(client, tag="v2") == ["y", "z"]
        assert apps(client, tags=["v2", "tls"]) == apps(client, tag="v2", tags={"tls"}) == ["z"]
        assert apps(other, near=True) == ["z", "x", "y"]
        orders = [[apps(host, key=f"user {number}") for number in range(60)] for host in (client, other)]
        assert orders[0] == orders[1]
        assert {order[0] for order in orders[0]} == {"x", "y", "z"}


def test_since_waits_for_a_change(client: muster.Client) -> None:
    with client.attach("web", port=8080, check="none") as app, ThreadPoolExecutor() as pool:
        await_reason(client, "passing")
        before, cursor = client.service("web"), client.services().cursor
        one = pool.submit(client.service, "web", since=before.cursor, timeout=0.5)
        every = pool.submit(client.services, since=cursor, wait=60)
        longer = pool.submit(client.service, "web", since=before.cursor, wait=60, timeout=0.5)
        # The waits outlast `timeout`, which is in addition to them.
        assert client.service("web", since=before.cursor, wait=4, timeout=3) == before
        assert not one.done() and not longer.done() and not every.done()
        app.drain()
        assert one.result(20).endpoints == () and one.result().cursor != before.cursor
        assert longer.result(20).endpoints == ()
        assert [len(service) for service in every.result(20)] == [0]


def test_a_new_cluster_refuses_to_return_an_empty_list(cluster: Callable[..., Sidecar]) -> None:
    client = cluster("n1", "--restart-grace=60s").client()
    client.coordinator(wait=20)
    with pytest.raises(muster.Refused) as refused:
        client.service("web")
    assert (refused.value.problem, refused.value.http_status) == ("not-synchronized", 503)
    with client.attach("web", port=8080, check="none"):
        assert apps(client) == ["web"]


def test_an_app_and_a_member_can_be_drained(client: muster.Client) -> None:
    options: dict[str, Any] = {"port": 8080, "service": "web", "check": "none"}
    with client.attach("x", **options) as app, client.attach("y", **options):
        eventually(lambda: apps(client) == ["x", "y"])
        app.drain()
        assert apps(client) == ["y"] and await_reason(client, "draining").app == "x"
        app.check()
        app.drain(off=True)
        client.drain("y")
        eventually(lambda: apps(client) == ["x"])
        client.drain()
        assert apps(client) == [] and await_reason(client, "member-draining")
        client.drain(off=True)
        eventually(lambda: apps(client) == ["x"])
        client.drain("y", off=True)
        eventually(lambda: apps(client) == ["x", "y"])


def test_an_ended_app_does_not_drain_its_successor(client: muster.Client) -> None:
    with client.attach("web", port=8080, check="none") as first:
        client.request("DELETE", "/v1/apps/web")
        eventually(lambda: first.attachment is None)
        with client.attach("web", port=8081, check="none"):
            with pytest.raises(muster.Broken, match="not attached"):
                first.drain()
            assert await_reason(client, "passing").port == 8081
    with pytest.raises(muster.Closed):
        first.drain()


@pytest.mark.parametrize("how", ["stop", "kill"])
@pytest.mark.short_timeouts
def test_an_endpoint_is_registered_again_after_a_restart(trio: list[Sidecar], web: Web, how: str) -> None:
    observer, host = trio[0].client(), trio[2]
    check = muster.Check(http="/up", interval=0.1)
    fields: dict[str, Any] = {"service": "web", "tags": ["v2"], "meta": {"a": "b"}, "check": check}
    with host.client().attach("web-1", port=web.server_port, **fields):
        before = await_reason(observer, "passing")
        assert (before.tags, before.meta) == (("v2",), {"a": "b"})
        getattr(host, how)()
        eventually(lambda: any(one.retained for one in observer.service("web", wait=20)))
        host.start()
        eventually(lambda: observer.service("web", wait=20).endpoints == (before,))
        web.status = 500
        await_reason(observer, "check-failed")
        assert {path for path, _ in web.requests} == {"/up"}


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_drained_app_stays_drained_after_a_restart(cluster: Callable[..., Sidecar], how: str) -> None:
    host = cluster("n1", "--restart-grace=1s")
    client = host.client()
    with client.attach("web", port=8080, check="none") as app:
        app.drain()
        await_reason(client, "draining")
        getattr(host, how)()
        eventually(lambda: app.attachment is None)
        host.start()
        eventually(lambda: app.attachment)
        assert not await_reason(client, "draining").retained
        app.drain(off=True)
        assert eventually(lambda: apps(client)) == ["web"]


def test_an_invalid_registration_is_explained(client: muster.Client) -> None:
    mistakes: list[tuple[dict[str, Any], type[Exception], str]] = [
        ({"tags": "v2"}, muster.UsageError, "tags is 'v2': pass a list"),
        ({"tags": {"a": "b"}}, muster.UsageError, "pass a list"),
        ({"tags": [2]}, muster.UsageError, "a tag is 2"),
        ({"meta": ["a=b"]}, muster.UsageError, "pass a dict"),
        ({"meta": {"a": None}}, muster.UsageError, r"meta\['a'\] is None"),
        ({"check": True}, muster.UsageError, "check is True"),
        ({"check": muster.Check(interval="1s")}, muster.UsageError, "check.interval .* seconds"),
        ({"service": b"web"}, muster.UsageError, "service is b'web'"),
        ({"check": "/healthz"}, muster.Refused, "http:/PATH"),
        ({"check": muster.Check(interval=0.01)}, muster.Refused, "check.interval .*100ms"),
        ({"check": muster.Check(timeout=3601)}, muster.Refused, "check.timeout .*1h"),
        ({"port": 65536}, muster.Refused, "from 0 to 65535"),
        ({"port": None, "tags": ["v2"]}, muster.Refused, "port is missing"),
        ({"address": "127.0.0.1:80"}, muster.Refused, "without a port"),
        ({"tags": [f"{number:0100}" for number in range(30)]}, muster.Refused, "2048|2 KiB"),
    ]
    for fields, kind, words in mistakes:
        with pytest.raises(kind, match=words):
            client.attach("web", **{"port": 8080, "check": "none", **fields})
    assert client.member("n1").apps == {}


def test_an_invalid_query_or_drain_is_explained(client: muster.Client) -> None:
    with client.attach("plain") as plain:
        mistakes: list[tuple[Callable[[], object], type[Exception], str]] = [
            (lambda: client.service(""), muster.UsageError, "name is empty"),
            (lambda: client.service("web", tags="v2"), muster.UsageError, "pass a list"),
            (lambda: client.services(tag=["v2"]), muster.UsageError, "tag is .*pass a string"),
            (lambda: client.service("web", wait="30s"), muster.UsageError, "number of seconds"),
            (lambda: client.service("web", wait=float("inf")), muster.UsageError, "finite"),
            (lambda: client.service("web", wait=301), muster.Refused, "5m"),
            (lambda: client.service("web", since=client.members().cursor), muster.Refused, "cursor"),
            (lambda: client.drain(""), muster.UsageError, "name is empty"),
            (lambda: client.drain(False), TypeError, "must be a string"),
            (lambda: client.drain("unknown"), muster.Refused, "unknown"),
            (plain.drain, muster.Refused, "port"),
        ]
        for mistake, kind, words in mistakes:
            with pytest.raises(kind, match=words):
                mistake()


def test_the_asyncio_client(client: muster.Client, web: Web) -> None:
    async def main() -> None:
        aio = muster.aio.Client(client.socket)

        async def listed(count: int) -> muster.Service:
            service = await aio.service("web", tags=["v2"])
            while len(service) != count:
                service = await aio.service("web", tags=["v2"], since=service.cursor)
            return service

        async with await aio.attach("x", port=web.server_port, service="web", tags=["v2"], check="http:/up") as app:
            assert [one.addr for one in await listed(1)] == [f"{HOST}:{web.server_port}"]
            # The wait must not block the loop, or the drain could never be sent.
            await asyncio.gather(listed(0), app.drain())
            assert [one.reason for service in await aio.services(all=True) for one in service] == ["draining"]
            await asyncio.gather(listed(1), app.drain(off=True))
            await asyncio.gather(listed(0), aio.drain())
            await asyncio.gather(listed(1), aio.drain(off=True))
        await listed(0)

    asyncio.run(asyncio.wait_for(main(), 30))


def test_the_endpoints_of_an_embedded_agent_end_with_it(client: muster.Client, web: Web, tmp_path: Path) -> None:
    settings: dict[str, Any] = {"cluster": "test", "preset": "local", "join": [client.member("n1").addr]}
    settings["outage_tolerance"] = f"{OUTAGE_TOLERANCE}s"
    with muster.Agent(name="inner", bind=f"{HOST}:0", socket=tmp_path / "inner.sock", **settings) as agent:
        app = agent.client().attach("web", port=web.server_port, check="http:/up")
        assert await_reason(client, "passing").member == "inner"
        assert eventually(lambda: apps(agent.client())) == ["web"]
    with app:
        eventually(lambda: client.member("inner").state is muster.State.LEFT)
        assert apps(client) == []


def test_an_app_sets_its_health(sidecar: Sidecar) -> None:
    client = sidecar.client()

    def reported(name: str) -> object:
        app = client.member(sidecar.name).apps[name]
        return app["health"], app.get("note") or ""

    with client.attach("web") as web:
        web.set_health(muster.Health.WARNING, "queue long")
        eventually(lambda: reported("web") == ("warning", "queue long"))
        with pytest.raises(muster.Refused, match="passing"):
            web.set_health("fine")

    async def main() -> None:
        async with await muster.aio.Client(sidecar.socket).attach("mail") as mail:
            await mail.set_health("failing")
            eventually(lambda: reported("mail") == ("failing", ""))

    asyncio.run(main())
