import signal

import pytest
from testbed.loopback import SHORT_TIMEOUTS
from testbed.wait import eventually


def starts(worker, count):
    """Waits for that many more shards to start, and returns their tokens."""
    return {int(shard): int(token) for shard, token in (worker.expect("start") for _ in range(count))}


def ended(worker):
    return {int(shard): int(token) for shard, token in worker.printed("end")}


def all_are_newer(tokens, earlier):
    return all(token > earlier[shard] for shard, token in tokens.items())


def test_a_join_and_a_leave_move_only_the_necessary_shards(cluster, drive):
    n1, n2 = cluster(2)
    first = drive(n2, "shards jobs 4")
    before = starts(first, 4)
    assert drive(n1, "shards jobs 5").output(status=1) == ["error shard-count"]
    second = drive(n1, "shards jobs 4")
    moved = starts(second, 2)
    assert first.ask("check", "valid") == [str(shard) for shard in range(4) if shard not in moved]
    assert ended(first) == {shard: before[shard] for shard in moved}
    first.ask("stop", "stopped")
    assert ended(first) == before
    after = moved | starts(second, 2)
    assert after.keys() == before.keys() and all_are_newer(after, before)
    assert not ended(second)


def test_a_revoked_shard_is_released_only_when_its_work_has_returned(cluster, drive):
    [n1] = cluster(1, SHORT_TIMEOUTS)
    first = drive(n1, "shards jobs 2")
    starts(first, 2)
    first.ask("hang", "hanging")
    second = drive(n1, "shards jobs 2")
    shard, _ = first.expect("end")
    n1.outlast_a_lease()
    assert not second.lines
    assert first.ask("check", "valid") == [str(1 - int(shard))]
    first.send("go")
    assert second.expect("start")[0] == shard


def test_a_call_to_a_moving_shard_is_not_lost(cluster, drive, proxy):
    [n1] = cluster(1)
    first = drive(n1, "shards jobs 2")
    starts(first, 2)
    first.ask("hang", "hanging")
    second = drive(n1, "shards jobs 2")
    shard, earlier = first.expect("end")
    path = proxy(n1)
    caller = drive(path, f"call @shard.jobs.{shard} token moving 20000")
    eventually(lambda: path.carries("moving") or caller.lines)
    # The agent has read the call by the time it has served a later request.
    n1.instance()
    first.await_idle()
    first.send("go")
    [token] = second.expect(f"start {shard}")
    # The first worker may answer until it has released the shard.
    assert caller.output() in ([f"answered 0 {earlier}"], [f"answered 0 {token}"])


def test_without_its_agent_work_stops_before_the_lease_expires(cluster, drive):
    n1, n2 = cluster(2, SHORT_TIMEOUTS)
    first = drive(n2, "shards jobs 2")
    before = starts(first, 2)
    n2.pause()
    after = starts(drive(n1, "shards jobs 2"), 2)
    assert ended(first) == before
    assert all_are_newer(after, before)


def test_a_worker_joins_again_when_its_agent_is_back(cluster, drive):
    _, n2 = cluster(2, SHORT_TIMEOUTS)
    worker = drive(n2, "shards jobs 2")
    before = starts(worker, 2)
    n2.kill()
    eventually(lambda: ended(worker) == before)
    n2.start()
    assert all_are_newer(starts(worker, 2), before)


def test_a_paused_worker_knows_of_the_loss_when_it_resumes(cluster, drive):
    [n1] = cluster(1, SHORT_TIMEOUTS)
    first = drive(n1, "shards jobs 2")
    before = starts(first, 2)
    first.ask("hang", "hanging")
    assert first.ask("check", "valid") == ["0", "1"]
    first.pause()
    starts(drive(n1, "shards jobs 2"), 2)
    first.send("check")
    first.resume()
    assert first.expect("valid") == []
    eventually(lambda: ended(first) == before)


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGKILL], ids=["term", "kill"])
def test_shards_survive_a_restart_of_the_agent(cluster, drive, stop):
    n1, n2 = cluster(2, "--outage-tolerance=5s")
    first = drive(n2, "shards jobs 2")
    before = starts(first, 2)
    n2.restart(stop)
    n1.outlast_a_lease()
    assert first.ask("check", "valid") == ["0", "1"]
    assert not ended(first)
    assert drive(n1, "call @shard.jobs.1 token x 20000").output() == [f"answered 0 {before[1]}"]
    [moved] = starts(drive(n1, "shards jobs 2"), 1)
    assert first.ask("check", "valid") == [str(1 - moved)]


def test_progress_keeps_a_shard_and_work_that_hangs_loses_it(cluster, drive):
    n1, n2 = cluster(2, SHORT_TIMEOUTS)
    first = drive(n2, "shards jobs 1 2000")
    before = starts(first, 1)
    second = drive(n1, "shards jobs 1")
    eventually(lambda: len(n1.api.get("/v1/shards/jobs")["workers"]) == 2)
    n1.outlast_a_lease()
    assert not ended(first)
    first.ask("hang", "hanging")
    assert all_are_newer(starts(second, 1), before)
    assert ended(first) == before
