// The views of a healthy cluster.

import assert from "node:assert/strict";

import { until } from "../lib/node/wait.mjs";
import { browserTest, lazy } from "./lib/harness.js";
import { assertAccessible, assertNoOverflow, PHONE, VIEWS } from "./lib/page.js";
import { banner, heading, section, shows, tile, visit } from "./lib/page.js";
import { SHARDS, startShop } from "./lib/shop.js";

// With a long lease, load on the machine moves neither the coordinator nor the lock.
const shop = lazy(() => startShop(3, ["--lease", "30s"]));

browserTest("the overview has the health, and the members by zone", async (session) => {
  const { first } = await shop();
  const page = await session.open(first);
  await shows(heading(page), /^Cluster is healthy$/);
  await shows(banner(page), /^$/);
  // Rejects if the logo did not load.
  await page.getByRole("banner").locator("img").evaluate((logo) => logo.decode());
  const { coordinator } = await first.get("/v1/status");
  const health = section(page, "Cluster health");
  await shows(health, new RegExp(`Coordinator ${coordinator} `, "i"), /1 voter may fail/);
  await shows(section(page, "Zone b"), /2 members/, /db-2/, /web-2/);

  await page.getByRole("searchbox").fill("role=db");
  await shows(section(page, "Members"), /3 of 6/, /db-3/, /^(?!.*web-)/);
  await page.reload();
  await shows(section(page, "Members"), /3 of 6/);
});

browserTest("a member has its tags, apps, locks, shards and buddies", async (session) => {
  const cluster = await shop();
  const page = await session.open(cluster.first);
  await tile(page, "web-2", "alive").click();
  await shows(heading(page), /^web-2 alive$/);
  await shows(section(page, "Tags"), /version 2\.4\.1/);
  await shows(section(page, "Apps"), /web passing/);
  await shows(section(page, "Locks"), /scheduler/);
  await shows(section(page, "Shards"), /orders \d/);
  const { buddies } = await cluster.agent("web-2").get("/v1/ring");
  const listed = buddies.map((name) => new RegExp(`${name} alive`));
  await shows(section(page, "Buddies"), ...listed, /^(?!.*web-2)/);
  await visit(page, "members/nobody", /Not in this agent's member list/);
});

browserTest("services, locks and shards show what the API returns", async (session) => {
  const { first } = await shop();
  const page = await session.open(first, "services");
  await shows(section(page, "Service postgres"), /3 passing/, /db-1 [\d.]+:5432 a primary/);

  await visit(page, "locks");
  const { token } = await first.get("/v1/locks/scheduler");
  await shows(page.getByRole("row"), new RegExp(`scheduler web-2 .* 1 ${token} web-2:9000`));
  await visit(page, "locks/scheduler");
  await shows(section(page, "Waiters"), /Position Member App Priority Note 1 web-1/);

  await visit(page, "shards");
  const cells = page.getByRole("list", { name: "Shards of orders" }).getByRole("link");
  await until("the strip to show the owners", async () => {
    const { shards } = await first.get("/v1/shards/orders");
    const labels = await cells.evaluateAll((all) => all.map((cell) => cell.title));
    assert.deepEqual(
      labels.map((label) => label.split(",")[0]),
      shards.map(({ shard, worker }) => `Shard ${shard}: owned by ${worker}`),
    );
    return labels.length === SHARDS;
  });
});

browserTest("the latency between zones opens into members", async (session) => {
  const page = await session.open((await shop()).first, "latency");
  const zones = page.getByRole("table", { name: "Latency between zones" });
  await shows(zones, /Zone a( [\d.]+ ms max [\d.]+){3} Zone b/);
  await zones.getByTitle("Members of zone a and zone b").click();
  const members = page.getByRole("table", { name: "Latency between members" });
  await shows(members.getByRole("rowheader"), /^db-1 a web-1 a db-2 b web-2 b$/);
  await shows(members, /db-1 a –( [\d.]+( slow)?){3}/);
  await visit(page, "latency?zone=nowhere", /No member is in zone nowhere\./);
});

browserTest("latency is measured only while its view is open", async (session) => {
  const page = await session.open((await shop()).first);
  const count = (path) => page.requested.filter((url) => url.includes(path)).length;
  for (const route of VIEWS.keys()) if (route !== "latency") await visit(page, route);
  assert.equal(count("/v1/rtt"), 0);

  await visit(page, "latency");
  await visit(page, "");
  const [measurements, polls] = [count("/v1/rtt"), count("/v1/status")];
  assert.ok(measurements > 0);
  // Makes the next measurement overdue.
  await page.evaluate(() => {
    const now = Date.now;
    Date.now = () => now() + 11_000;
  });
  await until("two more polls", () => count("/v1/status") >= polls + 2);
  assert.equal(count("/v1/rtt"), measurements);
});

browserTest("the keyboard reaches a member, and an update keeps the focus", async (session) => {
  const cluster = await shop();
  const page = await session.open(cluster.first);
  const hasFocus = (locator) => locator.evaluate((element) => element === document.activeElement);
  const tabTo = async (locator) => {
    await locator.waitFor();
    for (let presses = 0; !(await hasFocus(locator)); presses++) {
      assert.ok(presses < 40, `the Tab key does not reach ${locator}`);
      await page.keyboard.press("Tab");
    }
  };
  await shows(heading(page), /healthy/);
  await page.keyboard.press("Tab");
  await shows(page.locator(":focus"), /^Skip to content$/);
  await page.keyboard.press("Enter");
  assert.ok(await hasFocus(page.getByRole("main")));

  await tabTo(page.getByRole("searchbox"));
  await page.keyboard.type("web-3");
  await shows(section(page, "Members"), /1 of 6/);
  const link = tile(page, "web-3", "alive");
  await tabTo(link);
  assert.notEqual(await link.evaluate((element) => getComputedStyle(element).outlineStyle), "none");
  await cluster.agent("web-3").report("web", "warning");
  await shows(link, /web warning/);
  await cluster.agent("web-3").report("web", "passing");
  assert.ok(await hasFocus(link));

  await page.keyboard.press("Enter");
  await shows(heading(page), /^web-3/);
  assert.ok(await hasFocus(page.getByRole("main")));
});

browserTest("axe finds no fault in a healthy cluster", async (session) => {
  const page = await session.open((await shop()).first);
  for (const route of VIEWS.keys()) {
    await visit(page, route);
    await assertAccessible(page);
  }
});

browserTest("every view fits a phone", async (session) => {
  const page = await session.open((await shop()).first, "", PHONE);
  for (const route of VIEWS.keys()) {
    await visit(page, route);
    await assertNoOverflow(page);
  }
  await page.locator("[data-overflows] .matrix.medium").waitFor();
  await assertAccessible(page);
});
