// The views after a zone has failed.

import assert from "node:assert/strict";

import { SHORT_TOLERANCE } from "../lib/node/cluster.mjs";
import { browserTest, lazy } from "./lib/harness.js";
import { assertAccessible, assertNoOverflow, PHONE, VIEWS } from "./lib/page.js";
import { heading, section, shows, tile, visit } from "./lib/page.js";
import { failZone, startShop } from "./lib/shop.js";

const damaged = lazy(async () => {
  const cluster = await startShop(3, SHORT_TOLERANCE);
  await cluster.agent("web-3").report("web", "failing", "disk is full");
  await failZone(cluster);
  return cluster;
});

browserTest("a page that opens after an incident shows its cause", async (session) => {
  const page = await session.open((await damaged()).first);
  await shows(heading(page), /^2 members dead$/);
  await tile(page, "web-2", "dead").click();
  await shows(section(page, "Evidence"), /verdict: dead/i, /db-1|db-3|web-1|web-3/, /refused/);

  await visit(page, "services");
  await shows(section(page, "Service web"), /failing web-3 It reports a failure: disk is full/);
  await shows(section(page, "Service web"), /1 ended/, /Recently ended .* web-2 App web \w/);
  await visit(page, "locks/scheduler");
  await shows(page.getByRole("main"), /Holder web-1 /i);
  await shows(section(page, "Earlier holders"), /web-2/);
});

browserTest("the timeline's filters and range are in the URL", async (session) => {
  const page = await session.open((await damaged()).first, "timeline?kind=failures");
  const [main, incidents] = [page.getByRole("main"), section(page, "Incidents")];
  await shows(main, /history goes back to \d/);
  await shows(incidents, /db-2 and web-2 in zone b declared dead/, /^(?!.*joined)/);

  await page.getByLabel("Event type").selectOption("members");
  await page.getByLabel("Zone", { exact: true }).selectOption("c");
  assert.equal(new URL(page.url()).hash, "#/timeline?kind=members&zone=c");
  await page.reload();
  await shows(section(page, "Other events"), /joined/);
  assert.equal(await incidents.count(), 0);
  assert.equal(await page.getByLabel("Zone", { exact: true }).inputValue(), "c");

  await visit(page, "timeline?kind=failures&q=web-2", /declared dead/);
  await incidents.getByRole("link", { name: /^Zoom/ }).first().click();
  assert.match(page.url(), /[?&]from=.*&to=/);
  await visit(page, "timeline?q=nobody", /No events/);
  await visit(page, "timeline?from=2001-01-01T00:00:00Z&to=2001-01-02T00:00:00Z", /No events/);
  await visit(page, "timeline?from=%25&to=99999999999999999999&range=-1x", /Incidents/);
});

browserTest("axe finds no fault after an incident", async (session) => {
  const page = await session.open((await damaged()).first);
  for (const route of VIEWS.keys()) {
    await visit(page, route);
    await assertAccessible(page);
  }
});

browserTest("every view of an incident fits a phone", async (session) => {
  const page = await session.open((await damaged()).first, "", PHONE);
  for (const route of VIEWS.keys()) {
    await visit(page, route);
    await assertNoOverflow(page);
  }
});

browserTest("an open page shows the lock and the shards move", async (session) => {
  const cluster = session.own(await startShop(3, SHORT_TOLERANCE));
  const page = await session.open(cluster.first, "shards");
  await page.getByRole("link", { name: /owned by web-2/ }).first().waitFor();
  await failZone(cluster);
  await page.getByRole("link", { name: /owned by web-[13], moved from web-2/ }).first().waitFor();
  await assertAccessible(page);
  await visit(page, "timeline");
  await shows(section(page, "Incidents"), /in zone b/, /^(?!.*(joined|started))/);
  // Moves within 5 s form one incident, so these may be listed with the workers' first balancing.
  const shards = /of orders moved (from web-2|between web-1, web-2 and web-3)/;
  await shows(page.getByRole("main"), /lock scheduler moved from web-2 to web-1/, shards);
});

browserTest("a lock shows its last run, and who has paused it", async (session) => {
  const { first } = session.own(await startShop(3));
  assert.equal(await first.command("lock", "report", "--min-hold=1s", "--", "false"), 1);
  assert.equal(await first.command("locks", "--pause", "scheduler"), 0);
  const page = await session.open(first, "locks/report");
  const run = new RegExp(`Last run .* on ${first.name} ?, exited with status 1`);
  await shows(page.getByRole("main"), run);
  await visit(page, "locks/scheduler");
  const { user } = (await first.get("/v1/locks/scheduler")).actions[0];
  await shows(section(page, "Actions"), new RegExp(`paused for .* ${first.name} ${user}`));
  await assertAccessible(page);
});
