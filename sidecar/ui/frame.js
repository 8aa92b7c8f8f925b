// What surrounds every view: the navigation bar, the warning banner and the footer.

/** @import { Content } from "./dom.js" */

import { cluster, isExcluded } from "./cluster.js";
import { h } from "./dom.js";
import { roughDuration } from "./format.js";
import { icon, toneOf } from "./icons.js";
import { href } from "./route.js";
import { badge, code, memberLink, text, time } from "./widgets.js";

/** The views in the navigation bar, with their titles. */
export const TABS = new Map([
  ["", "Overview"],
  ["timeline", "Timeline"],
  ["services", "Services"],
  ["locks", "Locks"],
  ["shards", "Shards"],
  ["latency", "Latency"],
]);

const TIME_ZONE = new Intl.DateTimeFormat().resolvedOptions().timeZone;

/** @param {string} current */
export function navigationBar(current) {
  const tabs = [...TABS].map(([view, title]) => {
    return h("a", { href: href(view), "aria-current": view === current && "page" }, title);
  });
  const connection = {
    live: liveBadge(),
    connecting: badge("unknown", "Connecting"),
    broken: badge("unreachable", "Disconnected"),
  }[cluster.connection];
  return [
    h(
      "div",
      { class: "brand" },
      h("img", { src: "logo.svg", alt: "", width: 24, height: 24 }),
      h("strong", {}, "Muster"),
      cluster.status && h("span", { title: "Cluster name" }, text(cluster.status.cluster)),
    ),
    h("nav", { "aria-label": "Views" }, tabs),
    h("div", { class: "connection" }, connection),
  ];
}

/** A working connection is not enough: the agent itself may be out of date. */
function liveBadge() {
  if (isExcluded()) return badge("warning", "Not a member");
  return cluster.status?.quorum === "lost" ? badge("warning", "No quorum") : badge("alive", "Live");
}

/** The banner is a live region, so its text must not change while its cause lasts. */
export function banner() {
  const { connection, status, confirmedAt } = cluster;
  if (connection === "broken") {
    const shown = status && ["This is the last known state, from ", time(confirmedAt), ". "];
    const title = status ? "Connection lost." : "No connection to the agent.";
    return message("unreachable", title, shown, "Reconnecting…");
  }
  if (!status) return null;
  if (connection === "connecting") {
    return message("unknown", "Updating.", "This is the state from ", time(confirmedAt), ".");
  }
  if (isExcluded()) {
    const isWaiting = status.lifecycle === "joining" || status.lifecycle === "member";
    const title = `This agent ${isWaiting ? "is waiting for admission to" : "is no longer in"}`;
    const effect = "What it shows may be out of date. Open this page on another member.";
    return message("warning", `${title} the cluster.`, effect);
  }
  if (status.quorum !== "lost") return null;
  return message(
    "dead",
    "Quorum lost.",
    "This agent cannot reach a majority of the voters. It may be the one that is cut off, so ",
    "check this page on another member first. If the voters are down, restart them, or see ",
    [code("muster recover --help"), "."],
  );
}

/**
 * @param {string} state
 * @param {string} title
 * @param {...Content} content
 */
function message(state, title, ...content) {
  const sentence = h("span", {}, h("strong", {}, title), " ", content);
  return h("p", { key: title, class: toneOf(state) }, icon(state), sentence);
}

export function footer() {
  const { status } = cluster;
  if (!status) return null;
  const agreed = status.cluster_version ? `, cluster version ${status.cluster_version}` : "";
  const agent = `muster ${status.version}${agreed}, up ${roughDuration(status.uptime_ms)}`;
  return [
    h("span", {}, "As seen by ", memberLink(status.name), ` (${agent})`),
    h("span", {}, `Read-only. Times are in ${TIME_ZONE}.`),
  ];
}
