"""Today's agent opens the data directory of every release, with all its contents. directory.py records them."""

import json
import tarfile
from pathlib import Path

import pytest
import tomllib
from testbed.wait import eventually

from directory import CONSUL_FLAGS, RELEASES, SAMPLES, SoleVoter, items_of
from release import BUILT, muster


@pytest.mark.parametrize("commit", RELEASES)
def test_a_directory_opens_whole(commit: str, tmp_path: Path) -> None:
    stored = json.loads((SAMPLES / commit / "data.json").read_text())
    with tarfile.open(SAMPLES / commit / "data.tar.gz") as archive:
        archive.extractall(tmp_path, filter="data")
    current_version = tomllib.loads(muster("settings", folder=tmp_path))["protocol"]
    # With the default age, the history of a sample would expire after a month.
    agent = SoleVoter(str(BUILT / "muster"), tmp_path, *CONSUL_FLAGS, "--history-age=3650days", "--exit-with-parent")
    try:
        agent.start()
        identity = agent.identity()
        assert identity["cluster_id"] == stored["cluster_id"]
        assert identity["epoch"] > stored["epoch"]
        eventually(lambda: agent.status().get("cluster_version") == current_version)
        for name, item in reversed(items_of(commit).items()):
            assert eventually(lambda: item.read(agent), name) == stored[name], name
    finally:
        agent.kill()
