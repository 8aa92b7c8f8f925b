// Uses the local agent through the npm package `consul`: `with-consul.cjs STEP`. An HTTP server runs on port 8080.

const assert = require("node:assert/strict");
const Consul = require("consul");

const { agent, health } = new Consul();
const id = "orders/blue@1";

const steps = {
  async register() {
    await agent.service.register({
      name: "orders",
      id,
      port: 8080,
      tags: ["blue"],
      meta: { version: "2" },
      checks: [
        { name: "page", http: "http://localhost:8080/healthz", interval: "1s", deregistercriticalserviceafter: "10m" },
        { name: "port", tcp: "localhost:8080", interval: "1s", timeout: "30s" },
      ],
    });
    await agent.check.register({ name: "heartbeat", id: "orders-beat", serviceid: id, ttl: "10m" });
    assert.deepEqual(Object.values(await agent.check.list()).map((check) => check.ServiceID), [id, id, id]);
  },
  pass: () => agent.check.pass({ id: "orders-beat", note: "all is well" }),
  warn: () => agent.check.warn("orders-beat"),
  fail: () => agent.check.fail({ id: "orders-beat", note: "no database" }),
  "remove-check": () => agent.check.deregister("orders-beat"),
  async discover() {
    for (const [version, wanted] of [[2, [id]], [3, []]]) {
      const found = await health.service({ service: "orders", passing: true, filter: `Service.Meta.version == "${version}"` });
      assert.deepEqual(found.map((one) => one.Service.ID), wanted);
    }
  },
  suspend: () => agent.service.maintenance({ id, enable: true, reason: "new release" }),
  resume: () => agent.service.maintenance({ id, enable: false }),
  deregister: () => agent.service.deregister(id),
};

steps[process.argv[2]]();
