"""An agent before 0.7 is not supported. A request fails if the agent lacks what it needs."""

import pytest
from releases import OLDER


def test_the_error_names_the_version(cluster, drive, proxy):
    [n1] = cluster(1)
    [error] = drive(proxy(n1, OLDER), "attach web 8080").output(status=1)
    assert error.endswith("runs version 0.3.0, but this library needs 0.7 or later: upgrade the agent")


@pytest.mark.parametrize("command", ["lock db", "shards jobs 1"])
def test_no_work_starts_under_a_lease_without_a_grace(cluster, drive, proxy, command):
    """The thread that renews a lease must not block, so a library need not ask for the version."""
    [n1] = cluster(1)
    [error] = drive(proxy(n1, OLDER), command).output(status=1)
    assert "upgrade the" in error
