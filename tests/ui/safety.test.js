// Other sites cannot read the API, and text from the cluster stays text.

import assert from "node:assert/strict";

import { Cluster } from "../lib/node/cluster.mjs";
import { until } from "../lib/node/wait.mjs";
import { browserTest, lazy } from "./lib/harness.js";
import { startNginx } from "./lib/nginx.js";
import { assertNoOverflow, heading, PHONE, section, shows, visit } from "./lib/page.js";
import { listen, startProxy } from "./lib/proxy.js";

const MARKUP = `<img><script>alert(1)</script>"'&amp;`;
const OVERRIDE = "\u202e";
const LONG = "W".repeat(128);
const PUNCTUATED = "a/b?c#d%2F é";

const odd = lazy(async () => {
  const cluster = new Cluster();
  for (const name of [MARKUP, LONG, PUNCTUATED, "שרת-1"]) {
    const agent = await cluster.add(name, name);
    await agent.tag(name, name === LONG ? LONG.repeat(3) : `${MARKUP}${OVERRIDE}txet`);
    await agent.serve("web", 8080, "--tag", name);
    await agent.report("web", "failing", name === LONG ? LONG : `${MARKUP}${OVERRIDE}txet`);
    agent.lock(name, `${OVERRIDE}${name}`);
    agent.work("jobs", 4, name);
  }
  await cluster.agent(LONG).tag("zone", `${OVERRIDE}${LONG}`);
  await cluster.first.serve(MARKUP, 8081, "--service", "other");
  return cluster;
});

/** Opens a page of another site that links to `target`. */
async function openWiki(session, target, host = "localhost") {
  const wiki = await listen((_, response) => {
    response.writeHead(200, { "content-type": "text/html" }).end(`<a href="${target}">Muster</a>`);
  });
  session.own(wiki);
  const page = await session.tab();
  await page.goto(wiki.url.replace("127.0.0.1", host));
  return page;
}

browserTest("a link from another site opens the page", async (session) => {
  const { first } = await odd();
  const page = await openWiki(session, `${first.url}/#/timeline?range=5m`);
  await page.getByRole("link").click();
  await shows(heading(page), /^Timeline$/);
  assert.equal(page.url(), `${first.url}/ui/#/timeline?range=5m`);
});

browserTest("another site cannot reach the API", async (session) => {
  // The browser hides the status from the script, but the proxy sees it.
  const proxy = session.own(await startProxy((await odd()).first));
  const url = `${proxy.url}/v1/members`;
  const page = await openWiki(session, url);
  for (const mode of ["cors", "no-cors"]) {
    await page.evaluate(([url, mode]) => fetch(url, { mode }).catch(() => {}), [url, mode]);
  }
  await page.getByRole("link").click();
  await page.waitForURL(url);
  const requests = proxy.requests.filter(({ path }) => path === "/v1/members");
  assert.deepEqual(requests.map(({ response }) => response.statusCode), [403, 403, 403]);
});

browserTest("the page works behind nginx, and other sites stay locked out", async (session) => {
  const cluster = session.own(new Cluster());
  const agent = await cluster.add("n1");
  const upstream = process.env.MUSTER_UI_DIR ? session.own(await startProxy(agent)) : agent;
  const nginx = session.own(await startNginx(upstream.url));
  // Only the requests to an address have `Sec-Fetch-Site`.
  for (const host of ["127.0.0.1", "muster.test"]) {
    const url = `http://${host}:${nginx.port}/muster`;
    const page = await session.open({ url });
    await shows(heading(page), /^Cluster is healthy$/);
    await visit(page, "members/n1", /Tags/);
    // No poll fetches tags, so this needs the event stream.
    await agent.tag("via", host);
    await shows(section(page, "Tags"), new RegExp(`via ${host}`));

    const wiki = await openWiki(session, `${url}/ui/`, "wiki.test");
    const path = `/v1/members?tag.via=${host}`;
    const read = (url) => fetch(url).then(() => true, () => false);
    assert.equal(await wiki.evaluate(read, url + path), false);
    assert.equal(await nginx.statusOf(`/muster${path}`), 403);
  }
});

browserTest("the policy blocks inline scripts and markup from strings", async (session) => {
  const page = await session.open((await odd()).first);
  await assert.rejects(page.evaluate(() => (document.body.innerHTML = "<b>")), /TrustedHTML/);
  await assert.rejects(page.addScriptTag({ content: "window.injected = true" }));
  // This also shows that the other tests would notice a violation.
  await until("the violations to be recorded", () => session.faults.length >= 2);
  await page.close();
  session.faults.length = 0;
});

browserTest("markup, direction marks and long values stay harmless text", async (session) => {
  const page = await session.open((await odd()).first, "", PHONE);
  const literal = new RegExp(MARKUP.replace(/[()]/g, "\\$&"));
  const member = (name) => `members/${encodeURIComponent(name)}`;
  const views = ["", "timeline", "services", "locks", "shards", "latency", member(MARKUP)];
  const routes = views.map((route) => [route, literal]);
  routes.push([member(LONG), /W{384}/], [`locks/${LONG}`, /Earlier holders/]);
  for (const [route, pattern] of routes) {
    await visit(page, route, pattern);
    assert.equal(await page.getByRole("main").locator("img, script").count(), 0, route);
    assert.ok(!(await page.locator("html").textContent()).includes(OVERRIDE), route);
    await assertNoOverflow(page);
  }
});

browserTest("a link leads to a member whatever its name is", async (session) => {
  const cluster = await odd();
  const page = await session.open(cluster.first);
  for (const name of cluster.agents.keys()) {
    await section(page, "Members").getByRole("link", { name }).click();
    await section(page, "Locks").getByRole("link", { name, exact: true }).waitFor();
    assert.equal(await heading(page).locator("bdi").textContent(), name);
    await page.goBack();
  }
});
