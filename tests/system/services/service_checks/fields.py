"""Registers the same services in Muster and in Consul, and compares every route of Consul's API that Muster serves."""

import json
import time
from typing import Any

from testbed.http import Server
from testbed.network import Network
from testbed.report import Failure, check
from testbed.wait import eventually

from . import intended
from .clusters import DATACENTER, SYSTEMS, Cluster, Endpoint, Muster
from .differences import report
from .queries import CONSUL_PORT

# The `Status` of a member in Serf.
FAILED = 4
ROUTES = [
    "agent/self",
    "status/leader",
    "catalog/datacenters",
    "catalog/nodes",
    "catalog/nodes?node-meta=rack:h2",
    "catalog/services",
    "catalog/services?node-meta=rack:h2",
    "catalog/node/h1",
    "catalog/node/h2",
    "catalog/node/unknown",
    "catalog/service/web",
    "catalog/service/db",
    "catalog/service/web?tag=blue&tag=v1",
    "catalog/service/unknown",
    "health/service/web",
    "health/service/db",
    "health/service/WEB",
    "health/service/web?passing",
    "health/service/db?passing=1",
    "health/service/web?tag=v1",
    "health/service/web?tag=BLUE",
    "health/service/web?node-meta=rack:h1",
    f"health/service/web?dc={DATACENTER}&stale",
    "health/service/web?cached",
    "health/service/web?index=1&wait=100ms",
    "health/service/unknown",
    "health/state/any",
    "health/state/passing",
    "health/state/warning",
    "health/state/critical",
    "agent/members",
    "agent/services",
    "agent/service/web",
    "agent/service/db",
    "agent/service/unknown",
    "agent/checks",
    "agent/health/service/name/web",
    "agent/health/service/name/db",
    "agent/health/service/name/unknown",
    "agent/health/service/name/web?format=text",
    "agent/health/service/id/web",
    "agent/health/service/id/web-busy",
    "agent/health/service/id/db",
    "agent/health/service/id/unknown",
    "agent/health/service/id/web?format=text",
    "status/peers",
    "catalog/node-services/h2",
    "catalog/node-services/unknown",
    "catalog/connect/web",
    "health/connect/web",
    "health/node/h1",
    "health/node/h2",
    "health/node/unknown",
    "health/checks/web",
    "health/checks/db",
    "health/checks/web?node-meta=rack:h1",
    "health/checks/unknown",
    "catalog/services?consistent",
    "catalog/service/web?consistent",
    "health/service/web?consistent",
    "health/state/any?consistent",
    "health/service/web?consistent&stale",
    "health/service/web?dc=unknown",
    "catalog/nodes?near=_agent",
    "catalog/service/web?near=_agent",
    "health/service/web?near=_agent",
    "health/service/web?near=h1",
    "health/checks/web?near=_agent",
    "health/state/any?near=_agent",
]

# Requested after h3 has died.
ROUTES_WITH_DEAD_HOST = [
    "agent/members",
    "catalog/nodes",
    "catalog/services",
    "catalog/service/cache",
    "health/node/h3",
    "health/checks/cache",
    "health/service/cache",
    "health/service/cache?passing",
    "health/service/web",
    "health/service/web?passing",
    "health/state/critical",
]


def fetch(cluster: Cluster, route: str) -> dict[str, Any]:
    response = Server(cluster.hosts[1].address, CONSUL_PORT).request("GET", f"/v1/{route}")
    # Consul chooses between these by the length of the body.
    framing = ("Content-Length", "Transfer-Encoding")
    headers = {name: "" if name == "Date" else v for name, v in response.headers.items() if name not in framing}
    is_json = {name.lower(): value for name, value in headers.items()}.get("content-type") == "application/json"
    body: Any = json.loads(response.text) if is_json and response.text else response.text
    document = {"status": response.status, "headers": headers, "body": body}
    if response.status == 200 and route.startswith("catalog/services"):
        # Consul returns the union of the tags in random order.
        document["body"] = {service: sorted(tags) for service, tags in body.items()}
    if response.status == 200 and "near=" in route and isinstance(cluster, Muster):
        # On one machine, Consul's order is noise: its coordinates often put another member before the agent itself.
        wanted = route.partition("near=")[2].replace("_agent", cluster.hosts[1].name)
        first = body[0]["Node"]["Node"] if route.startswith("health/service") else body[0]["Node"]
        check(first == wanted, f"fields: {route} starts with {first}, not {wanted}")
    return document


def collect(cluster: Cluster) -> dict[str, Any]:
    first, second, third = cluster.hosts
    busy = Endpoint(second, "web-busy", port=8081)
    endpoints = [
        Endpoint(first, tags=["v1", "blue"], meta={"version": "1.2"}),
        Endpoint(second, tags=["v1"]),
        busy,
        Endpoint(second, "db", "db", 5432, check="/status/500", address=second.address, tags=["primary"]),
        Endpoint(third),
        Endpoint(third, "cache", "cache", 6379),
    ]
    for endpoint in endpoints:
        cluster.start_backend(endpoint)

    def states() -> list[str]:
        return sorted(one["Status"] for one in cluster.get(second, "health/state/any") if one["ServiceID"])

    # Muster lists a warning endpoint only if it has passed before.
    eventually(lambda: states() == ["critical", *["passing"] * 5], f"the results of {cluster.title}'s checks")
    Server(second.address, busy.port).request("PUT", "/status/429")
    eventually(lambda: states() == ["critical", *["passing"] * 4, "warning"], f"a warning in {cluster.title}")
    cluster.await_empty_lists(second)
    documents = {route: fetch(cluster, route) for route in ROUTES}
    for name, value in [("current", documents["agent/service/web"]["body"]["ContentHash"]), ("other", "1")]:
        began = time.monotonic()
        answer = fetch(cluster, f"agent/service/web?hash={value}&wait=2s")
        documents[f"agent/service/web?hash={name}"] = answer | {"blocks": time.monotonic() - began >= 2}
    leader, peers = documents["status/leader"]["body"], documents["status/peers"]["body"]
    check(leader in peers, f"fields: {cluster.title}'s leader {leader} is not among its peers {peers}")

    def is_reported_dead() -> bool:
        checks = cluster.get(second, "health/state/critical")
        if not any(one["CheckID"] == "serfHealth" for one in checks):
            return False
        return any(member["Status"] == FAILED for member in cluster.get(second, "agent/members"))

    third.switch_off()
    try:
        eventually(is_reported_dead, f"{cluster.title} to report the dead host", 30, 0.2)
    except Failure as failure:
        check(False, f"fields: {failure}")
    return documents | {f"{route} (h3 is dead)": fetch(cluster, route) for route in ROUTES_WITH_DEAD_HOST}


def run(network: Network) -> None:
    documents = []
    for system in SYSTEMS:
        with network.hosts(f"fields-{system.domain}", 3) as hosts:
            documents.append(collect(system(hosts)))
            hosts[1].write("responses.json", json.dumps(documents[-1], indent=2))
    note = "The status, the headers and every field of the body, for the same six endpoints on three hosts."
    report("Fields", note, documents[0], documents[1], intended.HTTP)
