"""Apps, their ledgers and locks while the agent restarts."""

import asyncio
import os
import subprocess
import sys
import time
from typing import Any, List, Optional, Tuple

import pytest
from support import Sidecar
from testbed.schedule import pause
from testbed.wait import eventually

import muster
import muster.aio


def health(sidecar: Sidecar) -> Optional[Tuple[str, str]]:
    app = sidecar.client().request("GET", "/v1/apps")["apps"].get("web", {})
    return (app["health"], app.get("note")) if app.get("state") == "up" else None


def orphans(sidecar: Sidecar) -> List[bytes]:
    client = sidecar.client()
    return [
        client.ledger(one.member, one.name, instance=one.instance, attachment=one.attachment).body
        for one in client.left_ledgers()
    ]


def fails(app: muster.App) -> bool:
    try:
        app.check()
    except muster.Broken:
        return True
    return False


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_an_app_keeps_its_health_and_its_ledger_over_two_restarts(
    trio: List[Sidecar], how: str
) -> None:
    taker, _, host = trio
    client = host.client()
    with client.attach("web") as app:
        client.request("PUT", "/v1/apps/web/health", {"health": "failing", "note": "disk & ü"})
        first = client.write_ledger("web", b"job 1")
        for _ in range(2):
            getattr(host, how)()
            if how == "stop":
                assert orphans(taker) == []
            host.start()
            assert eventually(lambda: health(host)) == ("failing", "disk & ü")
        client.write_ledger("web", b"job 2", instance=first.instance, attachment=first.attachment)
        app.check()
        assert orphans(taker) == []
    assert client.request("GET", "/v1/apps")["apps"]["web"]["ended"] == "detached"
    assert orphans(taker) == [b"job 2"]


def test_a_lock_keeps_its_age_over_a_rolling_restart(trio: List[Sidecar]) -> None:
    def since() -> Optional[float]:
        try:
            [info] = trio[0].client().locks()
        except (muster.Refused, ValueError):
            return None
        # A handover passes on neither the value nor the age. Both come with the holder's report.
        return info.since.timestamp() if info.value else None

    with trio[0].client().lock("db", value="n1") as lock:
        pause(2)
        first_restart = time.time()
        for sidecar in trio:
            sidecar.stop()
            sidecar.start()
            eventually(lambda: all(one.verdict == "up" for one in sidecar.client().members()))
            assert eventually(since) < first_restart
        assert lock.is_held


def test_a_write_right_after_a_restart_belongs_to_the_app(trio: List[Sidecar]) -> None:
    async def work() -> None:
        client = muster.aio.Client(trio[2].socket)
        async with await client.attach("web") as app:
            await client.write_ledger("web", b"job 1")
            trio[2].stop()
            # By then the library retries slowly, so the write arrives before the app.
            eventually(lambda: fails(app))
            trio[2].start()
            assert (await client.write_ledger("web", b"job 2")).attachment != 0
            eventually(lambda: not fails(app))

    asyncio.run(work())
    assert orphans(trio[0]) == [b"job 2"]


@pytest.mark.short_timeouts
def test_an_app_whose_ledger_was_taken_over_reads_closed(trio: List[Sidecar]) -> None:
    taker, _, host = trio
    client = host.client()
    with client.attach("web") as app:
        client.write_ledger("web", b"job 1")
        host.kill()
        assert eventually(lambda: orphans(taker)) == [b"job 1"]
        host.start()
        with pytest.raises(muster.Refused, match="offered for takeover") as refused:
            client.write_ledger("web", b"job 1, job 2")
        assert refused.value.problem == "closed" and health(host)
        eventually(lambda: fails(app))
        client.write_ledger("web", b"")
        eventually(lambda: not fails(app))
        client.write_ledger("web", b"job 3")


def test_a_detached_app_stays_detached_and_cannot_write(sidecar: Any) -> None:
    client = sidecar.client()
    with client.attach("web") as app, client.attach("other") as other:
        client.request("DELETE", "/v1/apps/web")
        eventually(lambda: fails(app))
        sidecar.stop()
        sidecar.start()
        with pytest.raises(muster.Refused, match="is not attached"):
            client.write_ledger("web", b"job 1")
        assert (health(sidecar), app.attachment, other.attachment) == (None, None, 1)
    assert client.write_ledger("web", b"of the member").attachment == 0


def test_a_program_may_attach_again_by_itself_after_a_restart(sidecar: Any) -> None:
    client = sidecar.client()
    first = client.attach("web")
    with pytest.raises(muster.Refused):
        client.attach("web")
    sidecar.kill()
    sidecar.start()
    eventually(lambda: health(sidecar))
    with client.attach("web") as second:
        eventually(lambda: fails(first))
        first.close()
        assert second.attachment == 2 and health(sidecar)


@pytest.mark.filterwarnings("ignore:.*multi-threaded.*:DeprecationWarning")
def test_a_forked_child_leaves_the_app_to_its_parent(sidecar: Any) -> None:
    client = sidecar.client()
    with client.attach("web") as app:
        child = os.fork()
        if child == 0:
            status = 1
            try:
                is_owned = client.write_ledger("web", b"job 1").attachment == 1
                status = 0 if is_owned and app.attachment is None else 2
                app.close()
            finally:
                os._exit(status)
        assert os.waitpid(child, 0)[1] == 0
        sidecar.stop()
        sidecar.start()
        eventually(lambda: health(sidecar))


def test_a_spawned_child_writes_only_the_ledger_of_its_attachment(sidecar: Sidecar) -> None:
    client = sidecar.client()
    child = [sys.executable, "-c", "import muster; muster.Client().write_ledger('web', b'job 1')"]
    with client.attach("web") as app:
        env = {**os.environ, **app.environment()}
        subprocess.run(child, env=env, check=True)
    with client.attach("web"):
        assert b"that has ended" in subprocess.run(child, env=env, check=False, capture_output=True).stderr
