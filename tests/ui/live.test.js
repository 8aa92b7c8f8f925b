// The page follows the cluster, and never shows old data as current.

import assert from "node:assert/strict";

import { Cluster } from "../lib/node/cluster.mjs";
import { until } from "../lib/node/wait.mjs";
import { browserTest } from "./lib/harness.js";
import { assertAccessible, banner, heading, section, shows, tile, visit } from "./lib/page.js";
import { startProxy } from "./lib/proxy.js";

/** Three voters, `n1` to `n3`, and other members from `n4` on. */
async function startCluster(session, size, flags = []) {
  const cluster = session.own(new Cluster(["--voters", "3", ...flags]));
  for (let number = 1; number <= size; number++) {
    await cluster.add(`n${number}`, "a", ...(number > 3 ? ["--non-voting"] : []));
  }
  await cluster.settled(3);
  return cluster;
}

async function assertLive(page) {
  await shows(banner(page), /^$/);
  await shows(heading(page), /^Cluster is healthy$/);
}

async function assertDisconnected(page) {
  await shows(banner(page), /^Connection lost\. This is the last known state, from .*\d:\d\d/);
  await shows(heading(page), /^Cluster state unknown$/);
  await shows(page.getByRole("status"), /^(?!.*healthy)/);
}

browserTest("a killed member shows without waiting for a poll", async (session) => {
  const cluster = await startCluster(session, 4);
  const page = await session.open(cluster.first);
  await assertLive(page);
  await cluster.monitored("n4");
  // From here on, no request is sent and no timeout of more than 300 ms fires. So only the event
  // stream can update the page, and only with a short delay.
  await page.evaluate(() => {
    const { fetch } = window;
    const resumed = new Promise((resolve) => (window.resumeRequests = resolve));
    window.fetch = (...args) => resumed.then(() => fetch(...args));
    window.testTimers.hold(300);
  });
  await cluster.agent("n4").kill();
  await tile(page, "n4", "dead").waitFor();
  await page.evaluate(() => {
    window.testTimers.release();
    window.resumeRequests();
  });
  await shows(page.getByRole("status"), /dead/);
});

browserTest("the page catches up after a broken connection", async (session) => {
  const cluster = await startCluster(session, 4);
  const proxy = session.own(await startProxy(cluster.first, "/muster"));
  const page = await session.open(proxy);
  await visit(page, "timeline");
  await visit(page, "", /Cluster is healthy/);
  await cluster.monitored("n4");

  proxy.cut();
  await assertDisconnected(page);
  await assertAccessible(page);
  // The other views still show the last known state.
  await visit(page, "timeline");
  await visit(page, "", /Cluster state unknown/);
  // The member list will not reveal this failure. Only the history has it.
  await cluster.agent("n4").kill();
  await cluster.first.sees("n4", "dead");
  await cluster.agent("n4").start();
  await cluster.first.sees("n4", "alive");
  proxy.restore();

  await assertLive(page);
  await visit(page, "timeline?kind=failures&q=n4", /n4 in zone a declared dead.*, back after/);
  assert.equal(await section(page, "Incidents").getByText("declared dead").count(), 1);
});

browserTest("a paused agent is reported, although its connections stay open", async (session) => {
  const cluster = session.own(new Cluster());
  const agent = await cluster.add("n1");
  const page = await session.open(agent);
  await assertLive(page);
  agent.pause();
  await assertDisconnected(page);
  agent.resume();
  await assertLive(page);
});

browserTest("the page says when the quorum is lost, and when it is back", async (session) => {
  const cluster = await startCluster(session, 3);
  const page = await session.open(cluster.first);
  await assertLive(page);
  const others = [cluster.agent("n2"), cluster.agent("n3")];
  for (const { name } of others) await cluster.monitored(name);
  await Promise.all(others.map((agent) => agent.kill()));
  await shows(banner(page), /^Quorum lost\./);
  await shows(section(page, "Cluster health"), /^Quorum lost/, /Coordinator None/i);
  await assertAccessible(page);
  await visit(page, "locks", /need a coordinator/);
  await shows(page.getByRole("banner"), /No quorum/, /^(?!.*Live)/);
  await shows(banner(page), /^Quorum lost\./);

  for (const agent of others) await agent.start();
  await visit(page, "", /Cluster is healthy/);
  await assertLive(page);
  await shows(section(page, "Recent incidents"), /quorum lost, as seen by n1, regained after/);
});

browserTest("a removed agent reports an unknown state until it is readmitted", async (session) => {
  const cluster = await startCluster(session, 4);
  const agent = cluster.agent("n4");
  await agent.serve("web", 8080);
  const page = await session.open(agent);
  await assertLive(page);
  // Readmission takes only 5 seconds, so the page records what it shows.
  await page.evaluate(() => {
    window.whileStale = [];
    const record = () => {
      if (document.querySelector("main > .stale")) window.whileStale.push(document.body.innerText);
    };
    new MutationObserver(record).observe(document, { subtree: true, attributes: true });
  });
  await cluster.first.request("DELETE", "/v1/members/n4?force=true");
  await shows(section(page, "Recent incidents"), /n4 .*removed by an operator, back after/);
  await assertLive(page);
  const texts = await page.evaluate(() => window.whileStale);
  const waiting = texts.filter((text) => text.includes("This agent is waiting for admission to"));
  assert.ok(waiting.length > 0, `the page showed: ${texts}`);
  for (const text of waiting) assert.match(text, /Not a member.*Cluster state unknown/s);

  await visit(page, "timeline");
  await agent.tag("build", "2");
  await shows(section(page, "Other events"), /tags changed on n4/);
});

browserTest("the page follows a restarted agent, which has no data directory", async (session) => {
  const cluster = await startCluster(session, 4);
  const agent = cluster.agent("n4");
  const page = await session.open(agent);
  await assertLive(page);
  await agent.kill();
  await assertDisconnected(page);
  await cluster.first.sees("n4", "dead");
  await cluster.add("n5", "b");
  await agent.start();
  await tile(page, "n5", "alive").waitFor();
  await assertLive(page);
  await visit(page, "timeline", /does not store its history/);
  await shows(section(page, "Incidents"), /n4 in zone a declared dead/);
  await visit(page, "members/n2", /n2 was already alive when this agent joined/);
});

browserTest("a burst of events causes one query of the history a second", async (session) => {
  const cluster = session.own(new Cluster());
  const agent = await cluster.add("n1");
  const page = await session.open(agent, "timeline");
  await visit(page, "timeline");
  // From here on, the page's clocks advance only in the steps below, and not during a query.
  await page.evaluate(() => {
    const { fetch } = window;
    const [start, uptime] = [Date.now(), performance.now()];
    Object.assign(window, { step: 0, queries: [] });
    Date.now = () => start + 250 * window.step;
    performance.now = () => uptime + 250 * window.step;
    window.fetch = (url, ...rest) => {
      const response = fetch(url, ...rest);
      if (`${url}`.includes("routine=true")) {
        window.queries.push(window.step);
        window.answered = response.then((it) => it.clone().text());
      }
      return response;
    };
  });
  let build = 0;
  const steps = await until("four queries", async () => {
    await agent.tag("build", `${build++}`);
    return page.evaluate(async () => {
      await window.answered;
      window.step++;
      // The timer that starts the page's due requests fires before this one.
      await new Promise((resolve) => setTimeout(resolve, 100));
      return window.queries.length >= 4 && window.queries;
    });
  });
  const early = steps.slice(1).filter((step, index) => step < steps[index] + 4);
  assert.deepEqual(early, [], `it sent queries in the steps ${steps}`);
});
