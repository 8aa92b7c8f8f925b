"""Reads the services that were registered through Consul's API."""

import json
from typing import Any

from testbed.http import Server
from testbed.wait import Unavailable

from .cluster import Cluster
from .history import host_of
from .machine import CONSUL_PORT, Machine

SERVICE = "registered"


def request(machine: Machine, method: str, route: str, body: object = None) -> Any:
    text = None if body is None else json.dumps(body)
    with machine.host.entered():
        response = Server("127.0.0.1", CONSUL_PORT).request(method, f"/v1/agent/{route}", text)
    if response.status != 200:
        raise Unavailable(f"{route} on {machine.name}: {response.status} {response.text}")
    return response.json() if response.text else None


def states(machine: Machine) -> dict[str, dict[str, str]]:
    """The state of each check of each of its endpoints. Maintenance counts as a check."""
    found: dict[str, dict[str, str]] = {}
    for check in request(machine, "GET", "checks").values():
        if check["ServiceName"] == SERVICE:
            found.setdefault(check["ServiceID"], {})[check["CheckID"]] = check["Status"]
    return found


def listed(machine: Machine) -> set[tuple[str, str]]:
    endpoints = machine.agent.api.get(f"/v1/services/{SERVICE}")["endpoints"]
    return {(host_of(one["member"]), one["app"]) for one in endpoints}


def is_failing(cluster: Cluster, app: str, members: list[str]) -> bool:
    """Whether this is a registered endpoint with a critical check on each of these members."""
    machines = cluster.machines if cluster.has_registrations else []
    return set(members) <= {one.settings.name for one in machines if "critical" in states(one).get(app, {}).values()}


def wrong_list(cluster: Cluster) -> str | None:
    """Every host must list exactly the endpoints that have no critical check on their own host."""
    if not cluster.has_registrations:
        return None
    try:
        known = {(one.name, app): checks for one in cluster.machines for app, checks in states(one).items()}
        lists = {machine.name: listed(machine) for machine in cluster.machines}
    except Unavailable as error:
        return str(error)
    wanted = {endpoint for endpoint, checks in known.items() if "critical" not in checks.values()}
    return next((f"{name} lists {found}, not {wanted}" for name, found in lists.items() if found != wanted), None)


def record_states(cluster: Cluster) -> None:
    for machine in cluster.machines if cluster.has_registrations else []:
        machine.record("registrations", states=states(machine))
