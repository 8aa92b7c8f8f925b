import signal

import pytest
from testbed.loopback import SHORT_TIMEOUTS

#: A lease that survives a restart of the agent on a slow machine too.
LONG = "--outage-tolerance=5s"


def compete(drive, first, second, options=""):
    """Returns the holder, its token, and a waiter."""
    holder = drive(first, f"lock db {options}")
    [token] = holder.expect("held")
    waiter = drive(second, "lock db")
    second.await_waiters("db", 1)
    return holder, token, waiter


def takes_over(waiter, token):
    return int(*waiter.expect("held")) > int(token)


def test_a_lock_is_exclusive_until_it_is_released(cluster, drive):
    n1, n2 = cluster(2)
    holder, token, waiter = compete(drive, n2, n1)
    assert n1.api.get("/v1/locks/db")["token"] == int(token)
    assert drive(n1, "try-lock db").output(status=1) == ["error lock-held"]
    assert not waiter.lines
    holder.ask("stop", "stopped")
    assert takes_over(waiter, token)


@pytest.mark.parametrize("line, answer, reason", [("crash", "crashed", "error"), ("stop", "stopped", "freed")])
def test_a_crash_is_a_failure_and_a_cancellation_is_not(cluster, drive, line, answer, reason):
    n1, n2 = cluster(2)
    holder, token, waiter = compete(drive, n2, n1)
    holder.ask(line, answer)
    assert takes_over(waiter, token)
    assert [one["reason"] for one in n1.api.get("/v1/locks/db")["past"]] == [reason]


def test_cancelling_a_wait_leaves_the_queue(cluster, drive):
    [n1] = cluster(1)
    _, _, waiter = compete(drive, n1, n1)
    waiter.ask("stop", "stopped")
    n1.await_waiters("db", 0)


@pytest.mark.parametrize("fault", ["pause", "kill"])
def test_without_its_agent_the_lock_is_lost_before_the_lease_expires(cluster, drive, fault):
    n1, n2 = cluster(2, SHORT_TIMEOUTS)
    holder, token, waiter = compete(drive, n2, n1)
    getattr(n2, fault)()
    assert takes_over(waiter, token)
    assert holder.printed("lost") == [["not-renewed" if fault == "pause" else "agent-gone"]]
    assert holder.ask("check", "valid") == []


def test_a_paused_holder_knows_of_the_loss_when_it_resumes(cluster, drive):
    n1, n2 = cluster(2, SHORT_TIMEOUTS)
    holder, token, waiter = compete(drive, n2, n1)
    holder.pause()
    assert takes_over(waiter, token)
    holder.send("check")
    holder.resume()
    assert holder.expect("valid") == []
    holder.expect("lost")


def test_a_waiter_that_was_paused_during_its_turn_does_not_use_the_expired_grant(cluster, drive):
    [n1] = cluster(1, SHORT_TIMEOUTS)
    holder, _, waiter = compete(drive, n1, n1)
    waiter.pause()
    third = drive(n1, "lock db")
    n1.await_waiters("db", 2)
    holder.ask("stop", "stopped")
    [token] = third.expect("held")
    waiter.resume()
    n1.await_waiters("db", 1)
    assert not waiter.lines
    third.ask("stop", "stopped")
    assert takes_over(waiter, token)


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGKILL], ids=["term", "kill"])
def test_a_lock_survives_a_restart_of_its_agent(cluster, drive, stop):
    n1, n2 = cluster(2, LONG)
    holder, token, waiter = compete(drive, n2, n1)
    n2.restart(stop)
    n1.outlast_a_lease()
    assert holder.ask("check", "valid") == [token]
    assert not holder.printed("lost") and not waiter.lines
    holder.ask("stop", "stopped")
    assert takes_over(waiter, token)


def test_a_waiter_keeps_waiting_over_a_restart_of_its_agent(cluster, drive):
    n1, n2 = cluster(2)
    holder, token, waiter = compete(drive, n1, n2)
    n2.restart()
    holder.ask("stop", "stopped")
    assert takes_over(waiter, token)


def test_a_revoked_lock_is_not_released_before_its_holder_has_stopped(cluster, drive):
    n1, n2 = cluster(2)
    holder, token, waiter = compete(drive, n2, n1)
    n1.api.request("DELETE", "/v1/locks/db")
    assert holder.expect("lost") == ["taken-away"]
    assert holder.ask("check", "valid") == []
    assert drive(n2, "try-lock other").expect("held")
    assert not waiter.lines
    holder.ask("stop", "stopped")
    assert takes_over(waiter, token)


def test_a_moved_lock_is_renewed_while_its_holder_stops(cluster, drive):
    n1, n2 = cluster(2, SHORT_TIMEOUTS)
    holder, token, waiter = compete(drive, n2, n1)
    n1.api.request("POST", "/v1/locks/db/move?to=n1")
    assert holder.expect("lost") == ["moved"]
    n1.outlast_a_lease()
    assert not waiter.lines
    holder.ask("stop", "stopped")
    assert takes_over(waiter, token)


def test_progress_keeps_a_lock_and_a_holder_that_hangs_loses_it(cluster, drive):
    n1, n2 = cluster(2, SHORT_TIMEOUTS)
    holder, token, waiter = compete(drive, n2, n1, options="2000")
    n1.outlast_a_lease()
    assert holder.ask("check", "valid") == [token]
    holder.ask("hang", "hanging")
    assert takes_over(waiter, token)
    assert holder.printed("lost") == [["stalled"]]


def test_the_waiter_with_the_highest_priority_is_next(cluster, drive, monkeypatch):
    [n1] = cluster(1)
    holder, waiters = drive(n1, "lock db"), []
    [token] = holder.expect("held")
    for priority in "-5", "7":
        monkeypatch.setenv("PRIORITY", priority)
        waiters.append(drive(n1, "lock db"))
        n1.await_waiters("db", len(waiters))
    assert [one["priority"] for one in n1.api.get("/v1/locks/db/waiters")["waiters"]] == [7, -5]
    holder.ask("stop", "stopped")
    assert takes_over(waiters[1], token)


def test_a_pause_of_the_failover_suspends_the_deadline_for_progress(cluster, drive):
    [n1] = cluster(1, SHORT_TIMEOUTS)
    holder = drive(n1, "lock db 500")
    [token] = holder.expect("held")
    assert n1.api.request("PUT", "/v1/locks/db/pause").status == 200
    n1.outlast_a_lease()
    holder.ask("hang", "hanging")
    n1.outlast_a_lease()
    assert holder.ask("check", "valid") == [token]
    assert n1.api.request("DELETE", "/v1/locks/db/pause").status == 200
    assert holder.expect("lost") == ["stalled"]
