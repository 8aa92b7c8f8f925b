"""A later release adds fields, states, lines and events, and its numbers may use all 64 bits."""

from releases import LARGE, NEWER


def test_members_and_events(cluster, drive, proxy):
    [n1] = cluster(1)
    newer, instance = proxy(n1, NEWER), n1.instance() + LARGE
    assert drive(newer, "members").output() == [f"member n1 {instance} hibernating"]
    watcher = drive(newer, "watch")
    watcher.expect("ready")
    n1.api.request("PUT", "/v1/tags/role", "worker")
    assert watcher.expect("event member-teleported") == ["n1", str(instance)]
    cluster(1)
    watcher.expect("event member-up n2")


def test_locks_and_shards(cluster, drive, proxy):
    n1, n2 = cluster(2, "--outage-tolerance=5s")
    newer = proxy(n2, NEWER)
    holder, worker = drive(newer, "lock db 2000"), drive(newer, "shards jobs 1")
    [token] = holder.expect("held")
    assert int(token) == n1.api.get("/v1/locks/db")["token"] + LARGE
    worker.expect("start 0")
    n2.restart()
    n1.outlast_a_lease()
    assert holder.ask("check", "valid") == [token]
    assert worker.ask("check", "valid") == ["0"]
    assert not worker.printed("end")
    holder.ask("hang", "hanging")
    assert holder.expect("lost") == ["stalled"]


def test_apps_and_calls(cluster, drive, proxy):
    n1, _ = cluster(2)
    newer = proxy(n1, NEWER)
    web = drive(newer, "attach web 8080")
    web.expect("attached")
    web.ask("write jobs", "written")
    assert drive(newer, "service web").output() == ["endpoint n1 8080"]
    drive(newer, "answer job").expect("ready")
    for body in "first", "second":
        assert drive(newer, f"call n1 job {body} 20000").output() == [f"answered 3 {body}"]
