import signal

from testbed.agent import Agent
from testbed.loopback import SHORT_TIMEOUTS
from testbed.schedule import pause
from testbed.wait import eventually

#: How long a restarted agent cannot reach its peer, in seconds. Every library reconnects in that time.
ISOLATION = 1.5


def shows(reader, entries):
    eventually(lambda: reader.printed("list")[-1:] == [entries.split()], lambda: f"{entries!r} in {reader.lines}")


def test_lists_follow_a_join_and_a_death(cluster, drive):
    [n1] = cluster(1, SHORT_TIMEOUTS, "--restart-grace=1s")
    members, service = drive(n1, "live-members"), drive(n1, "live-service web")
    assert members.expect("list") == ["n1"]
    assert service.expect("list") == []
    [n2] = cluster(1, SHORT_TIMEOUTS, "--restart-grace=1s")
    drive(n2, "attach web 8080")
    shows(members, "n1 n2")
    shows(service, "n2:8080")
    n2.kill()
    shows(members, "n1")
    shows(service, "")
    for reader in members, service:
        reader.ask("stop", "stopped")
    n1.await_subscribers(0)


def test_a_list_of_members_follows_their_tags(cluster, drive):
    [n1] = cluster(1, "--tag=role=db", "--tag=zone=a")
    [n2] = cluster(1, "--tag=role=web", "--tag=zone=a")
    cluster(1, "--tag=role=db", "--tag=zone=b")
    members = drive(n1, "live-members role=db zone=a")
    assert members.expect("list") == ["n1"]
    n2.api.request("PUT", "/v1/tags/role", "db")
    shows(members, "n1 n2")
    n1.api.request("DELETE", "/v1/tags/role")
    shows(members, "n2")


def test_the_first_list_of_a_new_cluster_may_take_longer_than_a_request(cluster, drive):
    # An empty list is refused for the grace, whose default equals the timeout of a request.
    [n1] = cluster(1, "--restart-grace=12s")
    assert drive(n1, "live-service web").expect("list") == []


def test_lists_are_never_partial_over_a_restart_of_the_agent(cluster, drive):
    n1, n2 = cluster(2)
    drive(n1, "attach web 8080")
    eventually(lambda: n2.api.get("/v1/services/web")["endpoints"])
    members, service = drive(n2, "live-members"), drive(n2, "live-service web")
    assert members.expect("list") == ["n1", "n2"]
    assert service.expect("list") == ["n1:8080"]
    with n1.paused():
        n2.kill()
        # `n2.start` would wait until it has joined.
        Agent.start(n2)
        pause(ISOLATION)
    [n3] = cluster(1)
    drive(n3, "attach web 8081")
    shows(members, "n1 n2 n3")
    shows(service, "n1:8080 n3:8081")
    assert all("n1" in names for names in members.printed("list")), members.lines
    assert all("n1:8080" in endpoints for endpoints in service.printed("list")), service.lines


def test_a_list_keeps_its_own_member_over_a_graceful_restart(cluster, drive):
    _, n2 = cluster(2)
    drive(n2, "attach web 8080").expect("attached")
    members = drive(n2, "live-members")
    assert members.expect("list") == ["n1", "n2"]
    n2.restart(signal.SIGTERM)
    cluster(1)
    shows(members, "n1 n2 n3")
    assert all("n2" in names for names in members.printed("list")), members.lines


def test_a_list_notifies_when_it_becomes_stale(cluster, drive):
    [n1] = cluster(1)
    members = drive(n1, "live-members")
    assert members.expect("list") == ["n1"]
    members.await_idle()
    count = len(members.printed("list"))
    n1.kill()
    eventually(lambda: members.printed("list")[count:] == [["n1"]], lambda: f"a notification in {members.lines}")
