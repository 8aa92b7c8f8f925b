// Finds the parts of the page as a user does, and checks what applies to every view.

import assert from "node:assert/strict";

import axe from "axe-core";

import { until, within } from "../../lib/node/wait.mjs";

export const PHONE = { viewport: { width: 360, height: 740 }, isMobile: true, hasTouch: true };

/** Each view of the example cluster, and text that it shows once it has loaded. */
export const VIEWS = new Map([
  ["", /Zone c/],
  ["timeline", /history goes back to/],
  ["members/web-2", /Buddies/],
  ["services", /postgres/],
  ["locks", /scheduler/],
  ["locks/scheduler", /Earlier holders/],
  ["shards", /web-1/],
  ["shards/orders?shard=11", /Fencing token/],
  ["latency", /Between members/],
]);

export const heading = (page) => page.getByRole("heading", { level: 1 });
export const banner = (page) => page.getByRole("alert");
export const section = (page, name) => page.getByRole("region", { name, exact: true });

/** The tile of a member in a state. */
export function tile(page, name, state) {
  return section(page, "Members").getByRole("link", { name: new RegExp(`^${name} ${state}`) });
}

/** Waits until an element's visible text, with single spaces, matches all patterns. */
export function shows(locator, ...patterns) {
  return until(`${locator} to show ${patterns.join(" and ")}`, async () => {
    const text = (await locator.allInnerTexts()).join(" ").replace(/\s+/g, " ").trim();
    if (patterns.every((pattern) => pattern.test(text))) return true;
    throw new Error(`it shows "${text.slice(0, 2000)}"`);
  });
}

/** Goes to a view without a reload, and waits until it has loaded. */
export async function visit(page, route, pattern = VIEWS.get(route)) {
  const changed = page.evaluate(async (hash) => {
    if (location.hash === hash) return;
    location.hash = hash;
    await new Promise((resolve) => addEventListener("hashchange", resolve, { once: true }));
  }, `#/${route}`);
  await within(`the URL to change to #/${route}`, changed);
  await shows(page.getByRole("main"), pattern, /^(?!.*(Loading|Checking))/);
}

/** Runs all rules that axe enables by default, in the light and in the dark theme. */
export async function assertAccessible(page) {
  // Axe needs timers of its own, while those of the page are held so that it cannot redraw.
  const script = `(function (setTimeout) {${axe.source}\n}).call(window, testTimers.native)`;
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(script);
  await page.evaluate(() => window.testTimers.hold());
  for (const colorScheme of ["light", "dark"]) {
    await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
    // The theme changes only colours.
    const runOnly = colorScheme === "dark" ? ["color-contrast", "link-in-text-block"] : undefined;
    const faults = await within("axe", page.evaluate(findViolations, runOnly));
    assert.deepEqual(faults, [], `${page.url()}, ${colorScheme}:\n${faults.join("\n")}`);
  }
  await page.evaluate(() => window.testTimers.release());
}

async function findViolations(runOnly) {
  // A transition has colours that are in neither state.
  for (const animation of document.getAnimations()) animation.finish();
  const options = { runOnly, preload: false, resultTypes: ["violations"] };
  const { violations } = await window.axe.run(document, options);
  return violations.flatMap(({ id, nodes }) =>
    nodes.slice(0, 3).map((node) => `${id}: ${node.html.slice(0, 200)}: ${node.failureSummary}`),
  );
}

export async function assertNoOverflow(page) {
  const width = await page.evaluate(() => document.documentElement.scrollWidth);
  assert.ok(width <= page.viewportSize().width, `${page.url()} is ${width} pixels wide`);
}
