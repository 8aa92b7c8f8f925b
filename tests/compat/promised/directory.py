"""Records a data directory of a release, with everything that the release keeps across a reboot.

Usage: PYTHONPATH=tests/lib python3 tests/compat/promised/directory.py COMMIT BINARY

It writes `data.tar.gz` and `data.json` to tests/compat/releases/COMMIT. The latter has what that release's agent
reported, which test_directories.py expects from today's.
"""

import json
import re
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from testbed.agent import Agent
from testbed.http import Server
from testbed.loopback import HOST
from testbed.processes import ENVIRONMENT, output_of
from testbed.wait import eventually

ROOT = Path(__file__).resolve().parents[3]
SAMPLES = ROOT / "tests/compat/releases"

#: The minor version of each release, by its commit.
RELEASES = {
    commit: int(minor)
    for minor, commit in re.findall(r"^## 0\.(\d+)\.\d+ \(`(\w+)`\)$", (ROOT / "CHANGELOG.md").read_text(), re.M)
}

CONSUL_FLAGS = (f"--consul-http={HOST}:0", "--consul-write-from=127.0.0.0/8")


class SoleVoter(Agent):
    """An agent of any release, whose data directory is `data` in its folder."""

    def __init__(self, binary: str, folder: Path, *flags: str) -> None:
        place = ["--cluster=sample", f"--bind={HOST}:0", f"--data-dir={folder}/data", "--plaintext=send"]
        super().__init__("n1", folder, *place, *flags, binary=binary)

    def muster(self, subcommand: str, *arguments: str, stdin: str = "") -> str:
        return output_of(*self.command(subcommand, *arguments), stdin=stdin)

    def status(self) -> Any:
        return self.api.get("/v1/status")

    def identity(self) -> Any:
        """Waits until it is the coordinator, and returns its cluster's ID and epoch."""
        self.coordinator()
        status = self.status()
        return {"cluster_id": status["lineage"], "epoch": status["epoch"]}

    def consul(self) -> Server:
        host, _, port = self.status()["consul_http"].rpartition(":")
        return Server(host, int(port))


def write_ledger(agent: SoleVoter) -> None:
    agent.muster("lock", "master", "--", *agent.command("ledger", "put", "--lock"), stdin="jobs 4711 4712")


def read_ledger(agent: SoleVoter) -> Any:
    # A member whose locks are drained gets none.
    agent.muster("drain", "--off")
    return agent.muster("lock", "master", "--", *agent.command("ledger", "get", "--lock"))


def pause_lock(agent: SoleVoter) -> None:
    # The timer does not run while the voter is down, so the sample does not expire.
    agent.muster("lock", "orders", "--", *agent.command("locks", "--pause=orders", "--for=7d"))


def read_paused_locks(agent: SoleVoter) -> Any:
    return [lock["name"] for lock in agent.api.get("/v1/locks")["locks"] if lock.get("paused_until")]


def run_cron_job(agent: SoleVoter) -> None:
    agent.muster("lock", "report", "--min-hold=1s", "--", "true")


def read_last_run(agent: SoleVoter) -> Any:
    return agent.api.get("/v1/locks/report").get("last_run")


def register_service(agent: SoleVoter) -> None:
    service = {"Name": "api", "ID": "api-1", "Port": 8080, "Tags": ["blue"], "Meta": {"version": "7"}}
    response = agent.consul().request("PUT", "/v1/agent/service/register", json.dumps(service))
    assert response.status == 200, response.text


def read_service(agent: SoleVoter) -> Any:
    service = agent.consul().get("/v1/agent/service/api-1")
    return {field: service[field] for field in ("Service", "Port", "Tags", "Meta")}


def drain_service(agent: SoleVoter) -> None:
    agent.muster("drain", "--app=api-1")


def read_service_drain(agent: SoleVoter) -> Any:
    return "_service_maintenance:api-1" in agent.consul().get("/v1/agent/checks")


def fail_app(agent: SoleVoter) -> None:
    subprocess.run(agent.command("attach", "--name=worker", "--", "sh", "-c", "exit 3"), env=ENVIRONMENT)


def read_app_failures(agent: SoleVoter) -> Any:
    incidents = json.loads(agent.muster("history", "--all", "--output=json"))["incidents"]
    records = (record for incident in incidents for record in incident["records"])
    return [record for record in records if record["type"] == "app-down" and record["app"] == "worker"]


def drain(agent: SoleVoter) -> None:
    agent.muster("drain")


def drain_locks(agent: SoleVoter) -> None:
    agent.muster("drain", "--locks")


@dataclass(frozen=True)
class Item:
    """Something that an agent stores."""

    #: The minor version of the first release that stores it.
    since: int
    store: Callable[[SoleVoter], object]
    #: Returns a false value if the agent does not have it.
    read: Callable[[SoleVoter], Any]


#: They are stored in this order, and read in the reverse order, because reading the ledger ends the drain.
ITEMS = {
    "ledger": Item(7, write_ledger, read_ledger),
    "paused_locks": Item(6, pause_lock, read_paused_locks),
    "last_run": Item(6, run_cron_job, read_last_run),
    "service": Item(6, register_service, read_service),
    "service_drain": Item(6, drain_service, read_service_drain),
    "app_failures": Item(4, fail_app, read_app_failures),
    "drain": Item(3, drain, lambda agent: agent.status().get("draining")),
    "lock_drain": Item(4, drain_locks, lambda agent: agent.status().get("draining_locks")),
}


def items_of(commit: str) -> dict[str, Item]:
    return {name: item for name, item in ITEMS.items() if item.since <= RELEASES[commit]}


def without_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    return entry


def record(commit: str, binary: str, folder: Path) -> None:
    items = items_of(commit)
    agent = SoleVoter(binary, folder, *(CONSUL_FLAGS if "service" in items else ()))
    try:
        agent.start()
        reported = agent.identity()
        for name, item in items.items():
            item.store(agent)
            reported[name] = eventually(lambda: item.read(agent), name)
    finally:
        agent.stop()
    assert agent.process.returncode == 0, "the agent did not stop gracefully"
    sample = SAMPLES / commit
    sample.mkdir(exist_ok=True)
    with tarfile.open(sample / "data.tar.gz", "w:gz") as archive:
        archive.add(folder / "data", "data", filter=without_owner)
    (sample / "data.json").write_text(json.dumps(reported, indent=2) + "\n")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as scratch:
        record(sys.argv[1], sys.argv[2], Path(scratch))
