// Five incidents, each explained by the page alone after all agents have been restarted.
//
// With MUSTER_UI_SHOTS, a screenshot of each explanation is written to that folder.

import assert from "node:assert/strict";
import { existsSync, rmSync, writeFileSync } from "node:fs";

import { Cluster } from "../lib/node/cluster.mjs";
import { Network } from "../lib/node/network.mjs";
import { IDLE } from "../lib/node/process.mjs";
import { until } from "../lib/node/wait.mjs";
import { browserTest } from "./lib/harness.js";
import { assertAccessible, heading, section, shows, visit } from "./lib/page.js";
import { startProxy } from "./lib/proxy.js";

const VOTERS = ["db-1", "db-2", "db-3"];

/** The history omits shorter gaps, and agents can restart faster than this. */
const SHORTEST_GAP_MS = 100;

/** The leader passes its check until it hangs. Then so does the check. */
async function hangLeader(cluster) {
  const [leader, standby] = [cluster.agent("web-1"), cluster.agent("db-3")];
  const lock = () => cluster.first.get("/v1/locks/scheduler");
  const hung = `${leader.socket}.hung`;
  const check = `exec:touch ${hung}.checked; [ ! -e ${hung} ] || exec sleep 60`;
  const timing = ["--check-interval", "100ms", "--check-timeout", "1s", "--check-failures", "2"];
  leader.spawn("lock", "scheduler", "--check", check, ...timing, "--", ...IDLE);
  // The second check begins only after the first has passed.
  for (const which of ["first", "second"]) {
    await until(`the ${which} check`, () => existsSync(`${hung}.checked`));
    rmSync(`${hung}.checked`);
  }
  standby.lock("scheduler");
  await until("the standby", async () => (await lock()).waiting === 1);
  writeFileSync(hung, "");
  await until("the standby to lead", async () => (await lock()).holder?.member === standby.name);
  await cluster.first.records("lock-failed");
}

async function crashRepeatedly(cluster) {
  const agent = cluster.agent("db-2");
  const app = async () => (await cluster.first.get("/v1/members/db-2")).apps.billing;
  for (let crashes = 0; crashes < 3; crashes++) {
    const crash = await agent.serveUntilCrash("billing", 9000, "exit 7");
    await until("billing to start", async () => (await app()).state === "up");
    await crash();
    await until("billing to crash", async () => (await app()).state === "down");
  }
}

async function interrupt(cluster) {
  const { host } = cluster.agent("web-1");
  await host.cut();
  await cluster.first.records("unreachable", ({ records }) => {
    return records.some(({ cause }) => cause === "verdict");
  });
  await host.restore();
  await cluster.first.records("outage");
}

async function losePower(cluster) {
  const agent = cluster.agent("web-2");
  await agent.host.cut();
  await agent.kill();
  await cluster.first.records("dead");
}

/** Pauses all first. Otherwise the last to be killed could still vote on the death of the first. */
async function killTogether(agents) {
  for (const agent of agents) agent.pause();
  await Promise.all(agents.map((agent) => agent.kill()));
}

/** Returns the time at which the voters are restarted. */
async function loseQuorum(cluster) {
  const others = VOTERS.slice(1).map((name) => cluster.agent(name));
  await killTogether(others);
  await cluster.first.records("quorum-lost");
  const restarted = Date.now();
  for (const agent of others) await agent.start();
  await cluster.first.records("quorum-lost", ({ end }) => end !== null);
  await cluster.settled(3);
  return restarted;
}

browserTest("five incidents can be explained after all agents have restarted", async (session) => {
  const network = session.own(new Network());
  const flags = ["--voters", "3", "--outage-tolerance", "4s", "--plaintext", "send"];
  const cluster = session.own(new Cluster(flags, network));
  for (const [index, name] of VOTERS.entries()) await cluster.add(name, "abc"[index]);
  await cluster.settled(3);
  for (const name of ["web-1", "web-2"]) {
    await (await cluster.add(name, "b")).serve("web", 8080);
    await cluster.monitored(name);
  }
  await Promise.all([hangLeader(cluster), crashRepeatedly(cluster)]);
  await interrupt(cluster);
  await losePower(cluster);
  const firstRestart = await loseQuorum(cluster);

  const survivors = [...VOTERS, "web-1"].map((name) => cluster.agent(name));
  await killTogether(survivors);
  const killed = Date.now();
  await until("a gap that is long enough to report", () => Date.now() - killed > SHORTEST_GAP_MS);
  await Promise.all(survivors.map((agent) => agent.start()));
  await cluster.settled(3);
  await cluster.first.sees("web-1", "alive");
  await cluster.agent("web-1").serve("web", 8080);

  const proxy = session.own(await startProxy(await network.expose(cluster.first)));
  const page = await session.open(proxy);
  const main = page.getByRole("main");
  const explained = async (name, locator, ...patterns) => {
    await shows(locator, ...patterns);
    const folder = process.env.MUSTER_UI_SHOTS;
    if (folder) await page.screenshot({ path: `${folder}/${name}.png`, fullPage: true });
  };

  await shows(heading(page), /1 service (down|in a crash loop)$/);
  await explained("overview", section(page, "Recent incidents"), /quorum lost/, /declared dead/);

  await section(page, "Recent incidents").getByRole("link", { name: "web-2" }).first().click();
  await shows(section(page, "Incidents"), /declared dead after [\d.]+ s \(host cut off\)/);
  await shows(section(page, "Incidents"), /endpoints of web went down/);
  await explained("dead-host", section(page, "Evidence"), /verdict: dead/, /db-\d .*cut off/);
  const times = await main.locator("time").evaluateAll((all) => all.map((one) => one.dateTime));

  await visit(page, "members/web-1", /Buddies/);
  await explained("outage", section(page, "Outages survived"), /[\d.]+ m?s \d+% 4\.0 s/);
  await assertAccessible(page);

  await visit(page, "locks/scheduler");
  const hang = /holder of lock scheduler failed its check on web-1: .* moved from web-1 to db-3/;
  await explained("hung-leader", section(page, "Incidents"), hang);

  await visit(page, "services", /billing/);
  const loop = /crashed 3 times in .* on db-2; the last time it exited with status 7/;
  await explained("crash-loop", section(page, "Service billing"), loop);

  await visit(page, "timeline");
  await shows(main, /there are no records for/);
  // On a busy machine, refuted suspicions lengthen the list.
  for (const more of await section(page, "Incidents").getByRole("button").all()) await more.click();
  const loss = /quorum lost, as seen by db-1, regained after/;
  // The first voter to return restores the quorum, which may declare the other one dead.
  const line = section(page, "Incidents").getByRole("listitem").filter({ hasText: loss });
  const absent = (name) => new RegExp(`${name}[^·:]* (restarted|declared dead)[^·:]*, back after`);
  await shows(line.locator(".detail"), absent("db-2"), absent("db-3"));
  await explained("timeline", section(page, "Incidents"), loss, /outage tolerance/, hang, loop);
  await assertAccessible(page);

  // No restart is the time of anything that happened to the dead host.
  assert.deepEqual(times.filter((time) => Date.parse(time) >= firstRestart), []);
});
