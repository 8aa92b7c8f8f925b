"""Requests like those of Spring Cloud Consul. They follow its manual on service discovery; Spring itself is not run."""

from testbed.network import Network
from testbed.report import check

from .clusters import SYSTEMS, Cluster
from .doubles import NameServer, Site, http_check, serving

# The application, its profiles and its port.
INSTANCE = "billingApp:cloud,eu:8080"
SERVICE = {
    "ID": INSTANCE,
    "Name": "billingApp",
    "Address": "billing-host",
    "Port": 8080,
    "Tags": [],
    "Meta": {"secure": "false", "zone": "a"},
}


def with_actuator(cluster: Cluster, site: Site) -> None:
    observer, host = cluster.hosts
    options = {"Header": {"X-Config-Token": ["one", "two"]}, "DeregisterCriticalServiceAfter": "30m"}
    service = SERVICE | {"Check": http_check("billing-host", "/actuator/health") | options}
    management = {"ID": f"{INSTANCE}-management", "Name": "billingApp-management", "Tags": ["management"]}
    for definition in service, service | management:
        cluster.put(host, "service/register?token=", definition)
    cluster.await_states(observer, "billingApp-management", ["passing"])
    (found,) = cluster.await_states(observer, "billingApp", ["passing"])
    for key in "ID", "Address", "Port", "Tags", "Meta":
        check(found[key] == SERVICE[key], f"spring: {cluster.title} returns the {key} {found[key]}")
    tokens = ", ".join(site.requests[0].headers.get_all("X-Config-Token", []))
    check(tokens == "one, two", f"spring: {cluster.title}'s check sends the header {tokens!r}")
    names = cluster.get(observer, "catalog/services?wait=2s&index=1&token=")
    check("billingApp" in names, f"spring: {cluster.title}'s catalog has {names}")

    site.status = 503
    cluster.await_states(observer, "billingApp", ["critical"])
    cluster.put(host, f"service/deregister/{INSTANCE}?token=")
    cluster.await_states(observer, "billingApp", [])


def with_heartbeats(cluster: Cluster) -> None:
    """Clients recognize a lost registration by the error of a heartbeat."""
    observer, host = cluster.hosts
    heartbeat = f"check/pass/service:{INSTANCE}?token="
    lost = cluster.send(host, f"agent/{heartbeat}")
    is_recognized = lost.status == 500 and "does not have associated TTL" in lost.text
    check(is_recognized, f"spring: {cluster.title} answers a stray heartbeat with {lost.status} {lost.text}")
    cluster.put(host, "service/register?token=", SERVICE | {"Check": {"TTL": "600s"}})
    cluster.await_states(observer, "billingApp", ["critical"])
    cluster.put(host, heartbeat)
    cluster.await_states(observer, "billingApp", ["passing"])


def run(network: Network) -> None:
    for system in SYSTEMS:
        with (
            network.hosts(f"spring-{system.domain}", 2) as hosts,
            serving(NameServer(hosts, {"billing-host": [hosts[1].address]})),
            serving(Site(hosts[1])) as site,
        ):
            cluster = system(hosts)
            with_actuator(cluster, site)
            with_heartbeats(cluster)
