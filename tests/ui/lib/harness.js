// Tests with a browser. Each also fails on a script error, a CSP violation or a foreign request.

import assert from "node:assert/strict";
import { after, test } from "node:test";

import { Cluster } from "../../lib/node/cluster.mjs";
import { PATIENCE_MS, TEST_LIMIT_MS, within } from "../../lib/node/wait.mjs";
import { launch } from "./browser.js";
import { startProxy } from "./proxy.js";
import { installTimers } from "./timers.js";

const NETWORK_ERROR = /^Failed to load resource: net::/;
const API_ERROR = /^Failed to load resource: .* status of (404|503|504) /;

/** Chromium logs each failed request. These failures are part of the API, or caused by a test. */
function isExpected(url, text) {
  if (url.includes("/v1/")) return NETWORK_ERROR.test(text) || API_ERROR.test(text);
  // Chromium fetches the tab's icon in the background after the page loads and after each change
  // of view. A test may have broken the connection or killed the agent by then.
  return url.endsWith("/ui/logo.svg") && NETWORK_ERROR.test(text);
}

let browser;

after(async () => {
  try {
    await within("the browser to close", (await browser)?.close());
  } finally {
    await Cluster.stopAll();
  }
});

/** Returns a function that starts a cluster on its first call. It is stopped after all tests. */
export function lazy(start) {
  let cluster;
  return () => (cluster ??= start());
}

class Session {
  faults = [];
  #fixtures = [];

  /** Stops a fixture when the test ends. */
  own(fixture) {
    this.#fixtures.unshift(fixture);
    return fixture;
  }

  /** A tab whose faults are not recorded. `options` are those of a Playwright context. */
  async tab(options = {}) {
    const context = await (await (browser ??= launch())).newContext(options);
    this.own({ stop: () => context.close() });
    context.setDefaultTimeout(PATIENCE_MS);
    await context.addInitScript(installTimers);
    return context.newPage();
  }

  /** Opens the page of an agent or a proxy. `page.requested` collects the URLs that it requests. */
  async open(server, route = "", options = {}) {
    const isAgent = "socket" in server;
    if (isAgent && process.env.MUSTER_UI_DIR) server = this.own(await startProxy(server));
    const page = Object.assign(await this.tab(options), { requested: [] });
    page.on("pageerror", (error) => this.faults.push(error.stack));
    page.on("console", (message) => {
      const { url } = message.location();
      if (!["error", "warning"].includes(message.type())) return;
      if (isExpected(url, message.text())) return;
      this.faults.push(`${message.text()} (${url})`);
    });
    page.on("request", (request) => {
      page.requested.push(request.url());
      if (request.url().startsWith(`${server.url}/`) && request.method() === "GET") return;
      this.faults.push(`unexpected request: ${request.method()} ${request.url()}`);
    });
    await page.goto(`${server.url}/ui/#/${route}`);
    return page;
  }

  async stop() {
    for (const fixture of this.#fixtures) await fixture.stop();
  }
}

export function browserTest(name, body) {
  test(name, { timeout: TEST_LIMIT_MS }, async (context) => {
    const session = new Session();
    // Unlike a `finally` block, this also runs after a timeout.
    context.after(() => session.stop(), { timeout: PATIENCE_MS });
    try {
      await body(session);
      assert.deepEqual(session.faults, []);
    } catch (error) {
      for (const fault of session.faults) console.log(`${name}: ${fault}`);
      throw error;
    }
  });
}
