"""Sends the same `filter` expressions to Muster and to Consul, and compares what they select."""

from typing import Any
from urllib.parse import quote_plus

from testbed.network import Network

from . import intended
from .clusters import SYSTEMS, Cluster
from .differences import identity, report

FILTERS = {
    "health/service/web": [
        "",
        'Service.ID == "web-1"',
        "Service.ID != `web-1`",
        "Service.Port == 80",
        'Service.Port != "80"',
        "Service.Weights.Passing == 5",
        "Service.EnableTagOverride == false",
        "blue in Service.Tags",
        '"BLUE" in Service.Tags',
        '"blu" in Service.Tags',
        '"blue" not in Service.Tags',
        'Service.Tags contains "a b"',
        "Service.Tags not contains v1",
        'Service.ID contains "-2"',
        "Service.Tags is empty",
        "Service.Tags is not empty",
        "Service.Meta is empty",
        "version in Service.Meta",
        "Service.Meta.version == 1.2",
        'Service.Meta.version != "1.2"',
        'Service.Meta["a-b"] == shop',
        'Service.Meta.absent == ""',
        'Service.Address == "localhost"',
        'Service.Address == ""',
        "Service.TaggedAddresses.wan.Port == 443",
        "Node.Meta.rack == h1",
        "Checks.Status == critical",
        "Checks.Status != passing",
        "not Checks.Status == critical",
        "Node.Node == h1 or Service.Port == 81 and Service.Tags is empty",
        "(Node.Node == h1 or Service.Port == 81) and blue not in Service.Tags",
        "not Node.Node == h1 and v1 in Service.Tags",
        "not (Node.Node==h1 or not (v1 in Service.Tags))",
        'Service.ID matches "^web-[12]$"',
        "Service.Unknown == 1",
        "service.port == 80",
        "Service.Port == eighty",
        "Service.Port is empty",
        "Service.Tags == blue",
        "Service.Port > 80",
        "Service.Port ==",
        "(Service.Port == 80",
    ],
    "health/service/unknown": ["Service.Port == 80", "Service.Unknown == 1"],
    "health/checks/web": ["Status == warning", "blue in ServiceTags"],
    "health/node/h2": ['ServiceID != ""'],
    "health/state/any": ["CheckID == serfHealth", "ServiceName == web and Status != passing"],
    "catalog/nodes": ["Meta.rack == h2", 'Address == "10.77.0.1"'],
    "catalog/service/web": ["v1 in ServiceTags", "ServiceMeta.version == 2", "NodeMeta.rack != h1"],
    "catalog/services": ["blue in ServiceTags"],
    "catalog/node/h2": ["Port == 81"],
    "catalog/node-services/h2": ["Port == 81"],
    "agent/services": ["Service == web", "Port == 0", "Unknown == 1"],
    "agent/checks": ["Status == critical", "ServiceName == db"],
}

# The index of the host, the state, and the definition.
SERVICES: list[tuple[int, str, dict[str, object]]] = [
    (0, "passing", {"ID": "web-1", "Port": 80, "Tags": ["v1", "blue"], "Meta": {"version": "1.2", "a-b": "shop"}}),
    (1, "warning", {"ID": "web-2", "Port": 81, "Tags": ["v1", "a b"], "Meta": {"version": "2"}}),
    (1, "critical", {"ID": "web-3", "Address": "localhost", "Weights": {"Passing": 5, "Warning": 1}}),
    (1, "passing", {"ID": "web-4", "Port": 80, "TaggedAddresses": {"wan": {"Address": "192.0.2.1", "Port": 443}}}),
    (1, "passing", {"Name": "db", "Port": 5432}),
]


def select(cluster: Cluster, route: str, expression: str) -> dict[str, Any]:
    response = cluster.send(cluster.hosts[1], f"{route}?filter={quote_plus(expression)}", method="GET")
    if response.status != 200:
        return {"status": response.status}
    body = response.json()
    found = body.get("Services", body) if isinstance(body, dict) else body
    return {"status": 200, "selected": " ".join(sorted(found if isinstance(found, dict) else map(identity, found)))}


def collect(cluster: Cluster) -> dict[str, Any]:
    for index, state, fields in SERVICES:
        definition = {"Name": "web", "Check": {"TTL": "1h", "Status": state}, **fields}
        cluster.put(cluster.hosts[index], "service/register", definition)
    cluster.await_states(cluster.hosts[1], "web", ["passing", "warning", "critical", "passing"])
    cluster.await_states(cluster.hosts[1], "db", ["passing"])
    cluster.await_empty_lists(cluster.hosts[1])
    return {f"{route}?filter={one}": select(cluster, route, one) for route in FILTERS for one in FILTERS[route]}


def run(network: Network) -> None:
    documents = []
    for system in SYSTEMS:
        with network.hosts(f"filters-{system.domain}", 2) as hosts:
            documents.append(collect(system(hosts)))
    note = "The status and the selected entries, for the same five endpoints on two hosts."
    report("Filters", note, documents[0], documents[1], intended.FILTERS)
