"""Registers the same services in Muster and in Consul, and compares every route of Consul's API that Muster serves."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from testbed.network import Network
from testbed.report import check, table, wait_for

from .clusters import DATACENTER, SYSTEMS, Cluster, Endpoint
from .intended import INTENDED
from .queries import CONSUL_PORT, request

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
]

# The fields that identify an element of a list, whose order is not specified.
IDENTITY = ["Node", "Service", "ServiceID", "CheckID"]
ABSENT: Any = object()


@dataclass(frozen=True)
class Difference:
    path: str
    muster: Any
    consul: Any

    @property
    def kind(self) -> str:
        if self.muster is ABSENT:
            return "missing"
        if self.consul is ABSENT:
            return "extra"
        return "value" if type(self.muster) is type(self.consul) else "type"

    def __str__(self) -> str:
        muster, consul = ("nothing" if v is ABSENT else json.dumps(v)[:100] for v in (self.muster, self.consul))
        return f"{self.path}: Muster has {muster}, Consul has {consul}"


def identity(element: dict[str, Any]) -> str:
    values = (element.get(key, "") for key in IDENTITY)
    return ",".join(v.get("Node") or v["ID"] if isinstance(v, dict) else v for v in values if v)


def children(value: Any) -> dict[str, Any] | None:
    if isinstance(value, dict):
        return {f".{key}": child for key, child in value.items()}
    if isinstance(value, list) and all(isinstance(element, dict) for element in value):
        keyed = {f"[{identity(element)}]": element for element in value}
        # A list with duplicates is compared as a whole.
        return keyed if len(keyed) == len(value) else None
    return None


def compare(path: str, muster: Any, consul: Any) -> Iterator[Difference | None]:
    """Yields one item for each field: None if it is equal."""
    ours, theirs = children(muster), children(consul)
    if type(muster) is not type(consul):
        yield Difference(path, muster, consul)
    elif ours is not None and theirs is not None and (ours or theirs):
        for key in sorted(ours | theirs):
            yield from compare(path + key, ours.get(key, ABSENT), theirs.get(key, ABSENT))
    else:
        yield None if muster == consul else Difference(path, muster, consul)


def collect(cluster: Cluster) -> dict[str, Any]:
    first, second = cluster.hosts
    endpoints = [
        Endpoint(first, tags=["v1", "blue"], meta={"version": "1.2"}),
        Endpoint(second, tags=["v1"]),
        Endpoint(second, "web-busy", port=8081, check="/status/429"),
        Endpoint(second, "db", "db", 5432, check="/status/500", address=second.address, tags=["primary"]),
    ]
    for endpoint in endpoints:
        cluster.start_backend(endpoint)

    def is_settled() -> bool:
        checks = [one for one in cluster.get(second, "health/state/any") if one["ServiceID"]]
        return sorted(one["Status"] for one in checks) == ["critical", "passing", "passing", "warning"]

    wait_for(f"the results of {cluster.title}'s checks", is_settled)
    # A new Muster cluster refuses to return an empty list until `restart_grace` has passed.
    wait_for("an empty list", lambda: cluster.get(second, "health/service/unknown") == [])
    documents = {}
    for route in ROUTES:
        response = request(second.address, CONSUL_PORT, f"/v1/{route}")
        headers = {k: v for k, v in response.headers.items() if re.match("x-consul-|x-cache|content-type", k)}
        body: Any = response.json() if response.status == 200 else response.text
        if route.startswith("catalog/services") and response.status == 200:
            # Consul returns the union of the tags in random order.
            body = {service: sorted(tags) for service, tags in body.items()}
        documents[route] = {"status": response.status, "headers": headers, "body": body}
    return documents


def run(network: Network) -> None:
    documents = []
    for system in SYSTEMS:
        with network.hosts(f"fields-{system.domain}", 2) as hosts:
            documents.append(collect(system(hosts)))
            hosts[1].write("responses.json", json.dumps(documents[-1], indent=2))
    rows = []
    counts = dict.fromkeys(INTENDED, 0)
    for route in ROUTES:
        results = list(compare(f"{route} ", documents[0][route], documents[1][route]))
        differences = [result for result in results if result]
        unexpected = 0
        for difference in differences:
            rule = next((rule for rule in INTENDED if rule.allows(difference.kind, difference.path)), None)
            if rule:
                counts[rule] += 1
            else:
                unexpected += 1
                check(False, f"fields: {difference}")
        rows.append([f"`{route}`", len(results) - len(differences), len(differences) - unexpected, unexpected])
    note = "The status, the `X-Consul` headers and every field of the body, for the same four endpoints on two hosts."
    table("Fields", note, ["Route", "Equal", "Intended differences", "Unexpected"], rows)
    explained = [[rule.what, rule.why, count] for rule, count in counts.items()]
    table("Intended differences", "Any other difference fails.", ["Difference", "Reason", "Fields"], explained)
