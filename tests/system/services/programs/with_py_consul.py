"""Uses the local agent through py-consul: `with_py_consul.py STEP`. An HTTP server runs on port 8080."""

import sys

from consul import Check, Consul

client = Consul()
agent, instance = client.agent, "orders:blue 1"

match sys.argv[1]:
    case "register":
        assert agent.service.register(
            "orders",
            service_id=instance,
            port=8080,
            tags=["blue"],
            meta={"version": "2"},
            weights={"Passing": 5, "Warning": 1},
            check=Check.http("http://localhost:8080/healthz", "1s", timeout="30s", deregister="10m"),
            extra_checks=[Check.tcp("localhost", 8080, "1s", timeout="30s")],
        )
        assert agent.check.register("heartbeat", Check.ttl("10m"), check_id="orders-beat", service_id=instance)
        assert agent.services()[instance]["Weights"] == {"Passing": 5, "Warning": 1}
        assert [check["ServiceID"] for check in agent.checks().values()].count(instance) == 3
    case "pass":
        assert agent.check.ttl_pass("orders-beat", notes="all is well")
    case "warn":
        assert agent.check.ttl_warn("orders-beat")
    case "fail":
        assert agent.check.ttl_fail("orders-beat", notes="no database")
    case "remove-check":
        assert agent.check.deregister("orders-beat")
    case "discover":
        _, found = client.health.service("orders", passing=True, tag="blue")
        assert [(one["Service"]["ID"], one["Service"]["Meta"]) for one in found] == [(instance, {"version": "2"})]
    case "suspend":
        assert agent.service.maintenance(instance, True, reason="new release")
    case "resume":
        assert agent.service.maintenance(instance, False)
    case "deregister":
        assert agent.service.deregister(instance)
    case step:
        sys.exit(f"unknown step: {step}")
