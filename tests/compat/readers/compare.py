"""Registers services on a current agent, and runs the earlier release's readers against both releases."""

import json
import os
import sys
from pathlib import Path

from testbed.agent import Agent
from testbed.http import Server
from testbed.loopback import HOST, loopback
from testbed.processes import output_of
from testbed.wait import eventually

HERE, EARLIER = Path(__file__).parent, os.environ["MUSTER_EARLIER"]
READERS: list[list[str | Path]] = [[HERE / "read"], ["node", HERE / "read.mjs"], [sys.executable, HERE / "read.py"]]
PASSING = {"TTL": "1h", "Status": "passing"}

# The definitions, by the line that a reader prints.
LISTED: dict[str, dict[str, object]] = {
    f"plain {HOST} 80": {"Port": 80},
    f"portless {HOST} 0": {},
    "named 127.0.0.1 81": {"Port": 81, "Address": "localhost"},
    f"_odd:id/1 {HOST} 82": {"Port": 82, "Checks": [PASSING, PASSING]},
    f"weighted {HOST} 83": {
        "Port": 83,
        "Weights": {"Passing": 5, "Warning": 1},
        "TaggedAddresses": {"wan": {"Address": "web.test", "Port": 443}},
    },
}
UNLISTED: dict[str, dict[str, object]] = {
    f"silent {HOST} 84": {"Port": 84, "Check": {"TTL": "1h"}},
    f"unresolved {HOST} 85": {"Port": 85, "Address": "web.invalid"},
}


def read(agent: Agent, listed: list[str]) -> None:
    def lines(query: str) -> list[str]:
        endpoints = agent.api.get(f"/v1/services/web{query}")["endpoints"]
        return sorted(f"{one['app']} {one['address']} {one['port']}" for one in endpoints)

    known = sorted([*listed, *UNLISTED])
    eventually(lambda: (lines(""), lines("?all=true")) == (listed, known), lambda: f"{known}, not {lines('?all=true')}")
    for reader in READERS:
        printed = output_of(*reader, agent.socket).splitlines()
        assert sorted(printed) == sorted(2 * listed + known), (agent.name, reader, printed)
    for command, wanted in [("members", ["owner"]), ("services", ["web"]), ("services web", known)]:
        text = output_of(EARLIER, f"--socket={agent.socket}", *command.split())
        assert all(line.split()[0] in text for line in wanted), (agent.name, command, text)


def main() -> None:
    with loopback(Agent, "--log-level=error", "--plaintext=send") as cluster:
        old = cluster.start("old", binary=EARLIER)
        owner = cluster.start("owner", "--consul-http=127.0.0.1:8500", "--consul-write-from=127.0.0.0/8")
        eventually(lambda: owner.sees(2))
        for line, fields in (LISTED | UNLISTED).items():
            body = json.dumps({"Name": "web", "ID": line.split()[0], **fields})
            response = Server("127.0.0.1", 8500).request("PUT", "/v1/agent/service/register", body)
            assert response.status == 200, response.text
        read(owner, sorted(LISTED))
        read(old, sorted(LISTED))
        # This agent joins through the old one.
        late = cluster.start("late")
        read(late, sorted(LISTED))
        hosts = {one["app"]: one.get("host") for one in late.api.get("/v1/services/web")["endpoints"]}
        assert hosts["named"] == "localhost", hosts
    print("the earlier release reads every list")


main()
