// Starts the page, and draws the view that the URL selects.

/** @import { Content } from "./dom.js" */
/** @import { Route } from "./route.js" */
/** @import { Status } from "./types.js" */

import { announce } from "./announcer.js";
import { cluster, isExcluded } from "./cluster.js";
import { stayConnected } from "./connection.js";
import { resetLimits } from "./controls.js";
import { h, render } from "./dom.js";
import { printable } from "./format.js";
import { banner, footer, navigationBar, TABS } from "./frame.js";
import { health } from "./health.js";
import { latencyView } from "./latency.js";
import { locksView } from "./locks.js";
import { memberView } from "./member.js";
import { overviewView } from "./overview.js";
import { onRedraw, redraw } from "./redraw.js";
import { dropUnused, loadDue } from "./resources.js";
import { currentRoute } from "./route.js";
import { servicesView } from "./services.js";
import { shardsView } from "./shards.js";
import { markOverflow } from "./table.js";
import { timelineView } from "./timeline.js";
import { pageHeading } from "./widgets.js";

/** @type {Map<string, (route: Route, status: Status) => Content>} */
const VIEWS = new Map();
VIEWS.set("", overviewView).set("members", memberView).set("timeline", timelineView);
VIEWS.set("services", servicesView).set("locks", locksView).set("shards", shardsView);
VIEWS.set("latency", latencyView);

const element = (/** @type {string} */ id) => {
  return /** @type {HTMLElement} */ (document.getElementById(id));
};
const main = element("main");
let shownPath = "";

/** @param {Route} route */
function content(route) {
  const view = VIEWS.get(route.view);
  if (!view) return pageHeading("Page not found", h("a", { href: "#/" }, "Go to the overview"));
  if (!cluster.status) return pageHeading("Connecting to the agent…", cluster.failure);
  return view(route, cluster.status);
}

function draw() {
  const route = currentRoute();
  const path = `${route.view}/${route.name}`;
  const hasNavigated = shownPath !== "" && path !== shownPath;
  shownPath = path;
  const { status, connection } = cluster;
  if (hasNavigated) {
    resetLimits();
    // The documents behind the headline stay loaded.
    if (status) health(status);
    dropUnused();
  }

  const isStale = status !== null && (connection !== "live" || isExcluded());
  render(element("bar"), navigationBar(route.view));
  render(element("banner"), banner());
  render(main, h("div", { key: path, class: isStale ? "stack stale" : "stack" }, content(route)));
  render(element("footer"), footer());
  main.classList.toggle("unconfirmed", status?.quorum === "lost");
  markOverflow();
  const found = status && health(status);
  const summary = found?.state === "loading" ? null : found;
  dropUnused();
  loadDue();

  if (summary) announce(element("announcer"), summary.title);
  const warning = summary?.state !== "alive" && summary?.title;
  const parts = [warning, route.name || TABS.get(route.view), status?.cluster, "Muster"];
  const title = printable(parts.filter(Boolean).join(" · "));
  if (document.title !== title) document.title = title;
  if (hasNavigated) {
    main.focus({ preventScroll: true });
    scrollTo(0, 0);
  }
}

element("skip").addEventListener("click", (event) => {
  // Following the link would replace the route in the fragment.
  event.preventDefault();
  main.focus();
});
addEventListener("hashchange", draw);
addEventListener("resize", markOverflow);
main.addEventListener("scroll", markOverflow, { capture: true, passive: true });
document.addEventListener("visibilitychange", redraw);
setInterval(loadDue, 100);
onRedraw(draw);
draw();
void stayConnected();
