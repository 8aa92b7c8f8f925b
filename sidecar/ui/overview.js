// The overview: the cluster's health, recent incidents, and the members.

/** @import { Content } from "./dom.js" */
/** @import { Route } from "./route.js" */
/** @import { Status } from "./types.js" */

import { cluster } from "./cluster.js";
import { limited } from "./controls.js";
import { h } from "./dom.js";
import { duration, number, plural } from "./format.js";
import { fullTolerance, health } from "./health.js";
import { failures } from "./history.js";
import { icon, toneOf } from "./icons.js";
import { incidentList, toLines } from "./incident-list.js";
import { currentProblems, describe, openProblems } from "./problems.js";
import { href } from "./route.js";
import { memberTiles } from "./tiles.js";
import { card, code, memberLink, nameList, notice, text } from "./widgets.js";

const RECENT_INCIDENTS = 5;
const INITIAL_PROBLEMS = 6;

/**
 * @param {Route} route
 * @param {Status} status
 */
export function overviewView(route, status) {
  const recent = toLines(failures().data?.incidents ?? []).filter(({ incident }) => {
    return incident.failure;
  });
  // The summary, the warnings and the members show the others.
  const problems = currentProblems().filter(({ name, type }) => {
    return name || type === "cannot-join" || type === "list-truncated";
  });
  const { error } = openProblems();
  const { shown, more } = limited("problems", problems, INITIAL_PROBLEMS);
  const aside = h("a", { href: href("timeline") }, "Open the timeline");
  return [
    summary(status),
    shown.map((one) => notice(one.severity === "critical" ? "dead" : "warning", describe(one))),
    more,
    error && cluster.connection === "live" && notice("unknown", text(error.message)),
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
      status.outage_tolerance_ms !== undefined &&
        figure(
          "Outage tolerance",
          duration(status.outage_tolerance_ms),
          "A shorter outage has no lasting effect",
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
function warnings(status) {
  const { conflict, memory_failed, awaits, waits_for, name, held_back_by = [] } = status;
  const disk = "A write to the data directory failed. This member does not vote until that works.";
  const twin = `${conflict} at ${status.conflict_addr ?? "an unknown address"}`;
  const remedy = [". ", code("muster doctor"), " shows how to end the conflict."];
  const drained = status.draining_locks ? "its endpoints and locks" : "its endpoints";
  const older = "The cluster version cannot rise until these members are upgraded or removed: ";
  const held = `The cluster version is held at ${status.cluster_version} until you run `;
  const isAlone = cluster.members.size === 1 && cluster.members.get(name);
  return [
    memory_failed && notice("dead", disk),
    conflict && notice("dead", "A separate cluster has the same name: ", text(twin), ...remedy),
    waits_for && notice("warning", "This agent joins once the app ", text(waits_for), " attaches."),
    awaits && notice("warning", "This agent is waiting ", text(awaits)),
    status.tolerance_warnings?.map((warning) => notice("warning", text(warning))),
    status.downgrade_held && notice("unknown", held, code("muster downgrade --cancel"), "."),
    held_back_by.length > 0 && notice("unknown", older, nameList(held_back_by), "."),
    (status.draining || status.draining_locks) &&
      notice("draining", memberLink(name), ` is drained of ${drained}.`),
    isAlone && notice("joined", "To add a member, run ", code(joinCommand(isAlone.addr)), "."),
  ];
}

/** @param {string} address */
function joinCommand(address) {
  const isLoopback = address.startsWith("127.");
  const options = isLoopback ? "--bind 127.0.0.1:0 --socket n2.sock" : "--bind IP --key-file FILE";
  return `muster agent --name n2 ${options} --join ${address}`;
}
