// The overview: the cluster's health, recent incidents, and the members.

/** @import { Content } from "./dom.js" */
/** @import { Route } from "./route.js" */
/** @import { Status } from "./types.js" */

import { cluster } from "./cluster.js";
import { h } from "./dom.js";
import { number, plural } from "./format.js";
import { fullTolerance, health } from "./health.js";
import { icon, toneOf } from "./icons.js";
import { incidentList } from "./incident-list.js";
import { incidents } from "./incidents.js";
import { href } from "./route.js";
import { memberTiles } from "./tiles.js";
import { card, code, joined, memberLink, notice, text } from "./widgets.js";

const RECENT_INCIDENTS = 3;

/**
 * @param {Route} route
 * @param {Status} status
 */
export function overviewView(route, status) {
  const recent = incidents().filter((incident) => incident.kind === "failures" && !incident.cause);
  const aside = h("a", { href: href("timeline") }, "Open the timeline");
  return [
    summary(status),
    warnings(status),
    recent.length > 0 &&
      card("Recent incidents", { aside }, incidentList(recent.slice(0, RECENT_INCIDENTS))),
    memberTiles(route.params, status),
  ];
}

/** @param {Status} status */
function summary(status) {
  const { state, title, detail } = health(status);
  const hasQuorum = status.quorum === "held";
  const tolerance = hasQuorum ? status.fault_tolerance : undefined;
  const full = fullTolerance(status);
  const more = tolerance !== undefined && tolerance < full ? "more voter" : "voter";
  const voters = status.voters.map((name) => {
    const voter = cluster.members.get(name)?.state ?? "unknown";
    const mark = h("span", { role: "img", "aria-label": voter, title: voter }, icon(voter));
    return h("span", { key: name, class: "voter" }, mark, memberLink(name));
  });
  return h(
    "section",
    { key: "health", class: `card summary ${toneOf(state)}`, "aria-label": "Cluster health" },
    h(
      "div",
      { class: "answer" },
      h("span", { class: "emblem" }, icon(state)),
      h("div", {}, h("h1", {}, title), h("p", {}, detail)),
    ),
    h(
      "dl",
      {},
      figure(
        "Coordinator",
        status.coordinator === null ? "None" : memberLink(status.coordinator),
        `Epoch ${status.epoch}, view ${status.view}`,
      ),
      figure(
        "Fault tolerance",
        tolerance === undefined ? "None" : `${plural(tolerance, more)} may fail`,
        !hasQuorum ? "There is no quorum" : toleranceNote(tolerance ?? 0, full),
      ),
      figure("Quorum", quorumText(status), voters),
    ),
  );
}

/** @param {Status} status */
function quorumText({ quorum, voters }) {
  const alive = voters.filter((name) => cluster.members.get(name)?.state === "alive").length;
  const share = alive < voters.length ? `${number(alive)} of ` : "";
  const state = quorum.charAt(0).toUpperCase() + quorum.slice(1);
  return `${state}, ${share}${plural(voters.length, "voter")}`;
}

/**
 * @param {number} tolerance
 * @param {number} full
 */
function toleranceNote(tolerance, full) {
  if (tolerance < full) return `Down from ${number(full)}, because not all voters are available`;
  return full === 0 ? "It takes 3 voters to survive a failure" : "without losing the quorum";
}

/**
 * @param {string} name
 * @param {Content} value
 * @param {Content} detail
 */
function figure(name, value, detail) {
  const values = [h("dd", { class: "figure" }, value), h("dd", { class: "detail" }, detail)];
  return h("div", {}, h("dt", {}, name), values);
}

/** @param {Status} status */
function warnings({ conflict, memory_failed, awaits, waits_for, name }) {
  const disk = "A write to the data directory failed. This member does not vote until that works.";
  const twin = "This agent found a separate cluster with the same name. Dissolve one of the two.";
  const failing = [...cluster.members.values()].filter((member) => {
    return Object.values(member.apps).some((app) => app.health === "failing");
  });
  const others = failing.length > 3 && `${number(failing.length - 3)} more`;
  const names = joined([...failing.slice(0, 3).map((member) => memberLink(member.name)), others]);
  const isAlone = cluster.members.size === 1 && cluster.members.get(name);
  return [
    memory_failed && notice("dead", disk),
    conflict && notice("dead", twin),
    waits_for && notice("warning", "This agent joins once the app ", text(waits_for), " attaches."),
    awaits && notice("warning", "This agent is waiting ", text(awaits)),
    failing.length > 0 && notice("warning", "An app is failing on ", names, "."),
    isAlone && notice("joined", "To add a member, run ", code(joinCommand(isAlone.addr)), "."),
  ];
}

/** @param {string} address */
function joinCommand(address) {
  const isLoopback = address.startsWith("127.");
  const options = isLoopback ? "--bind 127.0.0.1:0 --socket n2.sock" : "--bind IP --key-file FILE";
  return `muster agent --name n2 ${options} --join ${address}`;
}
