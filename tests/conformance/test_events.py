from testbed.loopback import SHORT_TIMEOUTS


def test_a_missing_agent_is_a_distinct_error(cluster, drive):
    [n1] = cluster(1)
    n1.kill()
    assert drive(n1, "members").output(status=1) == ["error no-agent"]


def test_a_stream_has_begun_when_it_is_returned_and_names_instances(cluster, drive):
    [n1] = cluster(1, SHORT_TIMEOUTS)
    watcher = drive(n1, "watch")
    watcher.expect("ready")
    [n2] = cluster(1, SHORT_TIMEOUTS)
    subject = ["n2", str(n2.instance())]
    n2.kill()
    assert watcher.expect("event member-dead") == subject
    assert watcher.printed("event member-up") == [subject]


def test_a_restart_of_the_agent_causes_a_reset_and_the_stream_continues(cluster, drive):
    n1, n2 = cluster(2)
    watcher = drive(n2, "watch")
    watcher.expect("ready")
    n2.restart()
    assert "n2" in watcher.expect("reset")
    cluster(1)
    watcher.expect("event member-up n3")


def test_a_broken_connection_loses_and_repeats_no_event(cluster, drive, proxy):
    [n1] = cluster(1)
    path = proxy(n1)
    watcher = drive(path, "watch")
    watcher.expect("ready")
    cluster(1)
    watcher.expect("event member-up n2")
    path.cut()
    cluster(1)
    path.is_open = True
    watcher.expect("event member-up n3")
    assert [name for name, _ in watcher.printed("event member-up")] == ["n2", "n3"]
    assert not watcher.printed("reset")


def test_cancelling_a_stream_closes_its_connection(cluster, drive):
    [n1] = cluster(1)
    watcher = drive(n1, "watch")
    watcher.expect("ready")
    n1.await_subscribers(1)
    watcher.ask("stop", "stopped")
    n1.await_subscribers(0)
