"""Registers the same services in Muster and in Consul, and compares their replies to the same DNS queries."""

import json
from typing import Any

from testbed.network import Network
from testbed.report import check
from testbed.wait import eventually

from . import intended
from .clusters import DATACENTER, SYSTEMS, Cluster, Muster
from .differences import report
from .dig import Record, Reply, dig
from .queries import DNS_PORT

TYPES = ["A", "AAAA", "SRV", "TXT", "ANY", "SOA", "NS", "PTR"]
# `DOMAIN` stands for `muster` or `consul`, which have the same length.
NAMES_FOR_ALL_TYPES = [
    "DOMAIN",
    "web.service.DOMAIN",
    "db.service.DOMAIN",
    "six.service.DOMAIN",
    "_web._tcp.service.DOMAIN",
    "h1.node.DOMAIN",
    "c0000264.addr.DOMAIN",
    "unknown.service.DOMAIN",
]
NAMES_OF_SERVICES = [
    f"web.service.{DATACENTER}.DOMAIN",
    "blue.web.service.DOMAIN",
    f"blue.web.service.{DATACENTER}.DOMAIN",
    "v1.2.web.service.DOMAIN",
    "BLUE.Web.Service.DOMAIN",
    f"_web._tcp.service.{DATACENTER}.DOMAIN",
    "_web._tcp.DOMAIN",
    f"_web._tcp.{DATACENTER}.DOMAIN",
    "_web._udp.service.DOMAIN",
    "_web._blue.service.DOMAIN",
    f"_web._blue.service.{DATACENTER}.DOMAIN",
    "_web._blue.DOMAIN",
    f"_web._blue.{DATACENTER}.DOMAIN",
    "failing.service.DOMAIN",
    "unknown.web.service.DOMAIN",
    "_unknown._tcp.DOMAIN",
    "web.service.unknown.DOMAIN",
    "web.connect.DOMAIN",
    "web.query.DOMAIN",
]
OTHER_QUERIES = [
    f"h1.node.{DATACENTER}.DOMAIN A",
    "H2.NODE.DOMAIN A",
    "unknown.node.DOMAIN A",
    f"c0000264.addr.{DATACENTER}.DOMAIN A",
    f"20010db8000000000000000000000001.addr.{DATACENTER}.DOMAIN AAAA",
    "20010db8000000000000000000000001.addr.DOMAIN AAAA",
    "20010db8000000000000000000000001.addr.DOMAIN A",
    "unknown.addr.DOMAIN A",
    "unknown.DOMAIN A",
    "service.DOMAIN A",
    "node.DOMAIN A",
    "_tcp.service.DOMAIN A",
    f"{DATACENTER}.DOMAIN A",
    "example.com A",
    "-x 10.77.0.1",
    "-x 192.0.2.100",
    "-x 2001:db8::1",
    "-x 192.0.2.200",
    "web.service.DOMAIN A +noedns",
    "web.service.DOMAIN A +norecurse",
    "web.service.DOMAIN SRV +tcp",
    "web.service.DOMAIN A +edns=1 +noednsnegotiation",
]
QUERIES = [
    *(f"{name} {kind}" for name in NAMES_FOR_ALL_TYPES for kind in TYPES),
    *(f"{name} {kind}" for name in NAMES_OF_SERVICES for kind in ("A", "SRV")),
    *OTHER_QUERIES,
]

# The address and the port of each endpoint of the service `large`.
LARGE = {f"192.0.2.{number}": 9000 + number for number in range(1, 31)}
# The options of dig, and the size that they allow.
TRANSPORTS = {"+noedns": 512, "+bufsize=512": 512, "+bufsize=1232": 1232, "+bufsize=4096": 4096, "+tcp": 65535}
# An upper bound on the size of one endpoint's records.
RECORD_SIZES = {"A": 16, "SRV": 100}


def ask(cluster: Cluster, query: str) -> Reply:
    return dig(cluster.hosts[1].address, DNS_PORT, query.replace("DOMAIN", cluster.domain))


def addresses(records: list[Record], name: str) -> list[str]:
    return [one.data for one in records if one.name.lower() == name.lower() and one.type in ("A", "AAAA")]


def resolve_target(cluster: Cluster, target: str) -> list[str]:
    # Consul answers both types with the address in an `addr` name.
    return sorted({one for kind in ("A", "AAAA") for one in addresses(ask(cluster, f"{target} {kind}").answer, target)})


def describe(cluster: Cluster, reply: Reply) -> dict[str, Any]:
    """Groups the records by type. Targets are compared by their addresses, and separately by their names."""
    document: dict[str, Any] = {"status": reply.status, "flags": " ".join(reply.flags), "edns": reply.has_edns}
    targets = {one.data.split()[-1] for one in reply.answer + reply.authority if one.type in ("SRV", "NS")}
    for title, records in [("answer", reply.answer), ("authority", reply.authority), ("additional", reply.additional)]:
        groups: dict[str, list[str]] = {}
        for record in records:
            words = record.data.split()
            if record.type in ("SRV", "NS"):
                words[-1] = ",".join(resolve_target(cluster, words[-1])) or "unresolvable"
            elif record.type == "SOA":
                # The serial number is a time.
                words[2] = "SERIAL"
            name = "TARGET" if record.name in targets else record.name
            # Muster's owner is below the domain, for resolvers that forward only a part of that.
            if (title, record.type) == ("authority", "SOA") and name.endswith(f".{cluster.domain}."):
                name = f"{cluster.domain}."
            groups.setdefault(record.type, []).append(" ".join([name, str(record.ttl), *words]))
        document[title] = {kind: sorted(lines) for kind, lines in groups.items()}
    if targets:
        document["targets"] = sorted(targets)
    neutral: dict[str, Any] = json.loads(json.dumps(document).replace(f"{cluster.domain}.", "DOMAIN."))
    return neutral


def describe_large(cluster: Cluster, kind: str, transport: str) -> dict[str, Any]:
    """A reply that does not fit has a random subset of the records, so only their number is compared."""
    reply = ask(cluster, f"large.service.DOMAIN {kind} {transport}")
    if isinstance(cluster, Muster):
        where, limit = f"records: {kind} of {len(LARGE)} endpoints with {transport}", TRANSPORTS[transport]
        found = [one.data if kind == "A" else int(one.data.split()[2]) for one in reply.answer]
        known = {*LARGE, *LARGE.values()}
        check(len(known.intersection(found)) == len(found), f"{where}: wrong or repeated records: {found}")
        check(reply.size <= limit, f"{where}: the reply has {reply.size} bytes")
        is_complete = len(found) == len(LARGE)
        check(is_complete or reply.size + RECORD_SIZES[kind] > limit, f"{where}: only {len(found)} records")
        check(is_complete != ("tc" in reply.flags), f"{where}: {len(found)} records with the flags {reply.flags}")
    return {"status": reply.status, "flags": " ".join(reply.flags), "records": len(reply.answer)}


def collect(cluster: Cluster) -> dict[str, Any]:
    first, second = cluster.hosts
    services: list[dict[str, Any]] = [
        {"name": "web", "port": 8080, "tags": ["blue", "v1.2"]},
        {"name": "db", "port": 5432, "address": "192.0.2.100"},
        {"name": "six", "port": 8086, "address": "2001:db8::1"},
        *({"name": f"large-{port}", "service": "large", "port": port, "address": ip} for ip, port in LARGE.items()),
    ]
    cluster.register(first, [{**service, "check": "none"} for service in services])
    cluster.register(second, [{"name": "web", "port": 8081, "check": "none"}, {"name": "failing", "port": 8082}])
    for service, count in {"web": 2, "db": 1, "six": 1, "large": len(LARGE), "failing": 1, "unknown": 0}.items():
        route = f"health/service/{service}" + ("" if service == "failing" else "?passing")
        eventually(lambda: len(cluster.get(second, route)) == count, f"{service} in {cluster.title}", interval=0.2)
    documents = {query: describe(cluster, ask(cluster, query)) for query in QUERIES}
    for kind in RECORD_SIZES:
        for transport in TRANSPORTS:
            documents[f"large.service.DOMAIN {kind} {transport}"] = describe_large(cluster, kind, transport)
    return documents


def run(network: Network) -> None:
    documents = []
    for system in SYSTEMS:
        with network.hosts(f"records-{system.domain}", 2) as hosts:
            documents.append(collect(system(hosts)))
            hosts[1].write("responses.json", json.dumps(documents[-1], indent=2))
    note = "The status, the flags and the records of every section, for the same services on two hosts."
    report("Records", note, documents[0], documents[1], intended.DNS)
