// The headline names what is wrong with services, locks and shards, and nothing that is routine.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";

import { Cluster } from "../lib/node/cluster.mjs";
import { directory, IDLE, terminate } from "../lib/node/process.mjs";
import { until } from "../lib/node/wait.mjs";
import { browserTest } from "./lib/harness.js";
import { assertAccessible, heading, section, shows, tile, visit } from "./lib/page.js";
import { listen } from "./lib/proxy.js";

const HEALTHY = /^Cluster is healthy$/;

/** Opens the page of the only voter, `n1`, and returns it with the other member, `n2`. */
async function open(session) {
  const cluster = session.own(new Cluster(["--voters", "1"]));
  await cluster.add("n1", "a");
  const agent = await cluster.add("n2", "a");
  const page = await session.open(cluster.first);
  await shows(heading(page), HEALTHY);
  return { cluster, agent, page, main: page.getByRole("main") };
}

browserTest("the headline names a service without a healthy endpoint", async (session) => {
  const { agent, page, main } = await open(session);
  const crash = await agent.serveUntilCrash("billing", 9000, "kill -KILL $$");
  await agent.report("billing", "failing", "no <b>database</b>");
  await shows(heading(page), /^1 service down$/);
  await shows(main, /billing has no healthy endpoint. On n2, it reports a failure: no <b>database/);
  await agent.report("billing", "passing");
  await shows(heading(page), HEALTHY);

  await crash();
  await shows(main, /^1 service down/, /Its process on n2 was killed by SIGKILL at \d/);
  await page.reload();
  await main.getByRole("link", { name: "billing" }).first().click();
  await shows(section(page, "Service billing"), /Recently ended .* was killed by SIGKILL/);
  await until("the title to warn", async () => /^1 service down/.test(await page.title()));

  // It is repaired, and then stopped on purpose.
  const stop = await agent.serveUntilCrash("billing", 9000, "exit 0");
  await shows(section(page, "Service billing"), /1 passing/);
  await stop();
  await shows(section(page, "Service billing"), /Recently ended .* exited with status 0/);
  await visit(page, "", /Cluster is healthy/);
});

browserTest("the headline names a stuck lock, and shards that do not work", async (session) => {
  const { cluster, agent, page, main } = await open(session);
  agent.spawn("lock", "scheduler", "--eligible", "exec:false", "--", ...IDLE);
  for (const [group, signal] of Object.entries({ stopped: "SIGTERM", idle: "SIGKILL" })) {
    const started = directory();
    const job = ["sh", "-c", 'touch "$0/$MUSTER_SHARD"; exec "$@"', started, ...IDLE];
    const worker = cluster.first.spawn("shard", group, "--count", "2", "--", ...job);
    await until(`the jobs of ${group} to run`, () => readdirSync(started).length === 2);
    await terminate(worker, signal);
  }
  cluster.first.spawn("shard", "orders", "--count", "1", "--", "sh", "-c", "exit 3");
  await shows(heading(page), /1 lock without a holder/, / 2 shards unowned/, /1 shard failing/);
  await shows(
    main,
    /Lock scheduler has 1 waiter and no holder/,
    /idle has 2 of 2 shards unowned\. No worker is active/,
    /orders has 1 of 1 shard failing\. On n1, the work failed: .*3/,
  );
  await assertAccessible(page);
  await visit(page, "shards/orders", /shard 0 n1 .* the work failed/);
});

browserTest("a start, a drain, a deploy and a graceful stop are no incidents", async (session) => {
  const { cluster, agent, page } = await open(session);
  await page.evaluate(() => {
    window.titles = new Set();
    const record = () => window.titles.add(document.title);
    new MutationObserver(record).observe(document.head, { subtree: true, childList: true });
  });
  await visit(page, "services", /^Services/);
  const service = section(page, "Service web");
  const attach = (...check) => {
    return agent.spawn("attach", "--name", "web", "--port", "80", ...check, "--", ...IDLE);
  };
  let status = 503;
  const { url } = session.own(await listen((_, response) => response.writeHead(status).end()));
  const deploy = async () => {
    status = 503;
    const wrapper = attach("--check", url, "--check-interval", "100ms");
    await shows(service, /1 unlisted/, /503/);
    status = 200;
    await shows(service, /1 passing/);
    return wrapper;
  };
  await terminate(await deploy(), "SIGTERM");
  await shows(service, /1 ended/);
  const next = await deploy();
  assert.equal(await agent.command("drain"), 0);
  await shows(service, /Its member is drained/);
  await terminate(next, "SIGTERM");
  await agent.kill("SIGTERM");
  await cluster.first.sees("n2", "left");

  await visit(page, "timeline", /n2 in zone a left/);
  assert.equal(await section(page, "Incidents").count(), 0);
  await visit(page, "", /Cluster is healthy/);
  const titles = await page.evaluate(() => [...window.titles]);
  assert.deepEqual(titles.filter((title) => !/^\w+ · shop · Muster$/.test(title)), []);
});

browserTest("a member that an operator has removed is no reason for a warning", async (session) => {
  const { cluster, agent, page, main } = await open(session);
  await agent.serve("web", 8080);
  await visit(page, "services", /1 passing/);
  await visit(page, "", /Cluster is healthy/);
  await cluster.monitored("n2");
  await agent.kill();
  await cluster.first.sees("n2", "dead");
  await shows(heading(page), /^1 member dead, 1 service down$/);
  assert.equal(await cluster.first.command("remove", "n2"), 0);
  await shows(heading(page), HEALTHY);
  await tile(page, "n2", "removed").waitFor();
  await shows(main, /Its only member is alive/);
});
