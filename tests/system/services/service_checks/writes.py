"""Sends the same writes to Muster and to Consul, and compares each response and the agent's state after it."""

import json
from typing import Any
from urllib.parse import quote

from testbed.network import Network
from testbed.report import check

from . import intended
from .clusters import SYSTEMS, Cluster, Muster
from .differences import report

TTL = {"TTL": "1h"}
PASSING = {"TTL": "1h", "Status": "passing"}
# Nothing listens there, so these checks are critical before and after their first run.
TCP = {"TCP": "localhost:9", "Interval": "1s"}
HTTP = {"HTTP": "http://localhost:9/healthz", "Interval": "1s"}
LONG_ID = "_nomad-task-4f6c1d1e-8a0b-4c57-9b1e-0d5a3c7e2f90-group-checkout-frontend-checkout-frontend-public-http"

# A route below `agent/`, with or without a body.
Write = str | tuple[str, object]


def web(**fields: object) -> tuple[str, object]:
    return "service/register", {"Name": "web", "Port": 80, **fields}


def separate(**fields: object) -> Write:
    return "check/register", {"Name": "beat", "ServiceID": "web", **fields}


# Each sequence starts without services.
SEQUENCES: dict[str, list[Write]] = {
    "minimal": [("service/register", {"Name": "web"}), "service/deregister/web"],
    "fields": [
        web(ID="web-1", Tags=["b", "a"], Meta={"version": "2"}, Weights={"Passing": 5, "Warning": 0}),
        web(ID="web-1", Address="localhost", TaggedAddresses={"wan": {"Address": "192.0.2.1", "Port": 443}}),
        web(ID="web-1", Port=81),
    ],
    "address": [web(Address="10.77.0.2"), web(Address="2001:db8::1")],
    "case": [("service/register", {"NAME": "Web", "id": "Web-1", "pOrT": 80, "meta": {"Key": "V"}, "check": TTL})],
    "underscores": [web(enable_tag_override=False, check={"ttl": "1h", "deregister_critical_service_after": "90m"})],
    "nulls": [web(**dict.fromkeys("ID Address Port Tags Meta Weights Check Checks Connect Proxy Kind".split()))],
    "empty": [
        web(ID="", Address="", Kind="", Tags=[], Meta={}, Check={}, Checks=[]),
        web(Check=TTL | {"HTTP": "", "GRPC": "", "Status": "", "TLSSkipVerify": False, "Args": None}),
    ],
    "quoted-port": [web(), web(Port="80")],
    "durations": [web(Check={"TTL": "1h30m0.5s"}), web(Check={"TTL": 3600 * 10**9})],
    "encoded": [
        web(ID="a b/é:1+2", Check=TTL),
        "check/pass/service%3Aa%20b%2F%C3%A9%3A1%2B2",
        "service/deregister/a%20b/%C3%A9:1+2",
    ],
    "long": [web(ID=LONG_ID, Check=TTL), f"check/pass/service:{LONG_ID}"],
    "heartbeats": [
        web(Check=TTL),
        "check/warn/service:web",
        "check/pass/service:web?note=all+is%20well",
        "check/fail/service:web?note=full",
        *(("check/update/service:web", {"status": one, "Output": one}) for one in ("passing", "warning", "critical")),
    ],
    "initial": [web(ID=status, Check=TTL | {"Status": status}) for status in ("passing", "warning", "critical")],
    "several": [
        web(Check=PASSING, Checks=[TCP, HTTP | {"CheckID": "page", "Name": "Home page", "Notes": "Ask the web team"}]),
        "check/deregister/service:web:2",
        "check/deregister/page",
        "check/fail/service:web:1",
    ],
    "list-of-one": [web(Checks=[TTL])],
    "again": [web(Check=TTL), "check/pass/service:web", web(Check=TTL), web(Check=TTL, Tags=["new"])],
    "separate": [
        web(),
        separate(**TTL),
        "check/pass/beat",
        separate(ID="second", **PASSING),
        web(Tags=["active"]),
        ("service/register?replace-existing-checks=true", web(Check=TTL)[1]),
    ],
    "maintenance": [
        web(Check=PASSING),
        "service/maintenance/web?enable=True&reason=new+release",
        web(Check=PASSING),
        "service/maintenance/web?enable=0",
        "maintenance?enable=true&reason=reboot",
        "maintenance?enable=false",
        "service/maintenance/web?enable=true&reason=retired",
        "service/deregister/web",
        web(),
    ],
    "unknown": [
        "service/deregister/web",
        "service/maintenance/web?enable=true",
        "check/deregister/beat",
        "check/pass/beat",
        ("check/update/beat", {"Status": "passing"}),
        separate(**TTL),
    ],
    "not-ttl": [web(Check=TCP), "check/pass/service:web"],
    "invalid": [
        web(Check=PASSING),
        ("service/register", "{"),
        "service/register",
        web(Name=""),
        web(Port="eighty"),
        web(Address="0.0.0.0"),
        web(Prot=80),
        web(Weights={"Passing": 0, "Warning": 1}),
        web(Check={"TTL": "soon"}),
        web(Check=TTL | {"Status": "fine"}),
        web(Check={"TCP": "localhost:9"}),
        web(Check=TTL | TCP),
        separate(Name="", **TTL),
        separate(),
        ("check/update/service:web", {"Status": "fine"}),
        "service/maintenance/web",
        "maintenance?enable=perhaps",
    ],
}

# What Muster cannot honour, by the field that its refusal must name.
UNSUPPORTED: dict[str, Write] = {
    "Connect": web(Connect={"SidecarService": {}}),
    "Kind": web(Kind="mesh-gateway"),
    "GRPC": web(Checks=[TTL, {"GRPC": "localhost:9", "Interval": "1s"}]),
    "Args": web(Check={"Args": ["true"], "Interval": "1s"}),
    "AliasService": web(Check={"AliasService": "db"}),
    "ServiceID": separate(ServiceID=None, **TTL),
}


def perform(cluster: Cluster, write: Write) -> dict[str, Any]:
    """The state is read immediately, because clients such as Ansible rely on that."""
    host = cluster.hosts[1]
    route, body = (write, None) if isinstance(write, str) else write
    response = cluster.send(host, f"agent/{route}", body)
    state = {name: cluster.get(host, f"agent/{name}") for name in ("services", "checks")}
    for one in state["checks"].values():
        # Only the output of a heartbeat is the client's own text.
        if "note=" not in route and not (route.startswith("check/update") and response.status == 200):
            del one["Output"]
    return {"status": response.status, "text": response.text, **state}


def collect(cluster: Cluster) -> dict[str, Any]:
    documents = {}
    for name, writes in SEQUENCES.items():
        for number, write in enumerate(writes, 1):
            last = documents[f"{name}/{number}"] = perform(cluster, write)
        for service in last["services"]:
            cluster.put(cluster.hosts[1], f"service/deregister/{quote(service)}")
    for method in "GET", "POST", "DELETE":
        response = cluster.send(cluster.hosts[1], "agent/service/deregister/web", method=method)
        documents[f"method/{method}"] = {"status": response.status}
    return documents


def check_refusals(cluster: Muster) -> None:
    for field, write in UNSUPPORTED.items():
        found = perform(cluster, write)
        is_refused = found["status"] == 400 and field in found["text"] and not found["services"] and not found["checks"]
        check(is_refused, f"writes: `{field}` is not refused by name: {found}")


def check_lifetime(cluster: Cluster) -> None:
    """A registration outlives its agent, but a heartbeat does not outlive its TTL."""
    observer, host = cluster.hosts
    for name, settings in [("beating", TTL), ("expiring", PASSING | {"TTL": "1s"}), ("gone", TTL), ("idle", PASSING)]:
        cluster.put(host, *web(ID=name, Check=settings))
    for route in "check/pass/service:beating", "service/deregister/gone", "service/maintenance/idle?enable=true":
        cluster.put(host, route)
    cluster.await_states(observer, "web", ["passing", "critical", "critical"])
    cluster.agents[host].kill()
    cluster.restart_agent(host)
    cluster.put(host, *web(ID="later"))
    cluster.await_states(observer, "web", ["passing", "critical", "critical", "passing"])
    state = cluster.get(host, "agent/checks")["service:beating"]["Status"]
    check(state == "passing", f"writes: a TTL check is {state} after a restart of {cluster.title}")


def run(network: Network) -> None:
    documents = []
    for system in SYSTEMS:
        with network.hosts(f"writes-{system.domain}", 2) as hosts:
            cluster = system(hosts)
            documents.append(collect(cluster))
            hosts[1].write("responses.json", json.dumps(documents[-1], indent=2))
            if isinstance(cluster, Muster):
                check_refusals(cluster)
        with network.hosts(f"lifetime-{system.domain}", 2) as hosts:
            check_lifetime(system(hosts))
    note = "The status and the text of each response, and then every field of `agent/services` and `agent/checks`."
    report("Writes", note, documents[0], documents[1], intended.WRITES)
