// Latency: a matrix of round-trip times between zones, which opens into members.

/** @import { Content } from "./dom.js" */
/** @import { Resource } from "./resources.js" */
/** @import { Route } from "./route.js" */
/** @import { Rtt, RttRow } from "./types.js" */

import { cluster } from "./cluster.js";
import { median, unique } from "./collections.js";
import { h } from "./dom.js";
import { age, compareNames, milliseconds, number, plural, printable } from "./format.js";
import { analyze, shading } from "./latency-analysis.js";
import { resource } from "./resources.js";
import { href } from "./route.js";
import { scroller } from "./table.js";
import {
  card,
  emptyState,
  joined,
  loaded,
  memberLink,
  note,
  notice,
  pageHeading,
  text,
  time,
  zoneName,
} from "./widgets.js";

/** @typedef {ReturnType<typeof analyze>} Analysis */

/** The agent caches a measurement for 10 seconds. */
const INTERVAL_MS = 10_000;

const UNMEASURED = new Map([
  ["silent", "no reply"],
  ["busy", "it was busy"],
  ["earlier-release", "it runs an earlier release"],
]);

/** @param {Route} route */
export function latencyView({ params }) {
  const selection = [...params].filter(([key]) => key === "zone" || key === "member");
  const query = new URLSearchParams(selection).toString();
  /** @type {Resource<Rtt>} */
  const found = resource(query ? `rtt?${query}` : "rtt", INTERVAL_MS);
  const scope = selection.map(([key, value]) => (key === "zone" ? zoneName(value) : text(value)));
  const back = query && [" ", h("a", { href: href("latency") }, "All zones")];
  const content = loaded(found, (rtt) => {
    if (rtt.members.length < 2) return nothingToMeasure(params);
    const analysis = analyze(rtt);
    return [findings(rtt, analysis), zoneMatrix(rtt), memberMatrix(rtt, analysis)];
  });
  const title = ["Latency", query && [": ", joined(scope, " and ")]];
  return [pageHeading(title, found.data && summary(found.data), back), content];
}

/** @param {URLSearchParams} params */
function nothingToMeasure(params) {
  const title = "Nothing to measure";
  const zones = new Set([...cluster.members.values()].map((member) => member.zone ?? ""));
  const unknown = params.getAll("zone").filter((zone) => !zones.has(zone));
  if (unknown.length > 0) {
    const names = unknown.map((zone) => (zone ? ["zone ", text(zone)] : "the unnamed zone"));
    return emptyState(title, ["No member is in ", joined(names, " or "), "."]);
  }
  if (params.has("zone") || params.has("member") || cluster.members.size > 1) {
    return emptyState(title, "A round trip needs two running members, and fewer match.");
  }
  const explanation = "A round trip needs two members. To try a local cluster, run:";
  return emptyState(title, explanation, "muster dev");
}

/** @param {Rtt} rtt */
function summary({ measured, members, total }) {
  if (members.length < 2) return null;
  const sample = members.length < total ? `a sample of ${members.length} of ` : "";
  const count = plural(Math.max(total, members.length), "member");
  const when = [time(measured), ` (${age(measured)} ago).`];
  return [`Round-trip times between ${sample}${count}, measured at `, when];
}

/**
 * @param {Rtt} rtt
 * @param {Analysis} analysis
 */
function findings({ members, zones }, { times, slowHosts, slowLinks }) {
  const ms = (/** @type {number} */ us) => `${milliseconds(us)} ms`;
  const [link] = slowLinks;
  const lost = zones.reduce((sum, pair) => sum + pair.lost, 0);
  const silent = members.filter((member) => member.state === "silent");
  const silentNames = joined(silent.map(({ name }) => memberLink(name)));
  const warnings = [
    ...slowHosts.slice(0, 3).map(({ member, us }) => {
      return [memberLink(member.name), ` is slow: its round trips take about ${ms(us)}.`];
    }),
    link && [
      ["The link between ", memberLink(link.from.name), " and ", memberLink(link.to.name)],
      ` is slow: ${ms(link.us)}.`,
    ],
    silent.length > 0 && ["No reply from ", silentNames, "."],
    lost > 0 && `${plural(lost, "probe")} got no reply.`,
  ].filter(Boolean);
  const lines = warnings.map((warning) => h("span", { class: "finding" }, warning));
  if (lines.length > 0) return notice("warning", lines);
  const typical = median(times);
  if (typical === undefined) return null;
  return notice("alive", `No host or link stands out. The median is ${ms(typical)}.`);
}

/**
 * @param {string} label
 * @param {string} size
 * @param {Content[]} columns
 * @param {Content[]} rows
 */
function matrix(label, size, columns, rows) {
  const head = [
    h("th", { scope: "col", class: "corner" }, "From ↓ to →"),
    columns.map((column) => h("th", { scope: "col" }, h("span", {}, column))),
  ];
  const style = { "--columns": String(columns.length) };
  const props = { class: `matrix ${size}`, style, "aria-label": label };
  const content = [h("thead", {}, h("tr", {}, head)), h("tbody", {}, rows)];
  return scroller(label, h("table", props, content));
}

/** @param {Rtt} rtt */
function zoneMatrix({ zones }) {
  const names = unique(zones.flatMap(({ from, to }) => [from ?? "", to ?? ""])).sort(compareNames);
  if (names.length < 2) return null;
  const shade = shading(zones.flatMap((pair) => pair.median_us ?? []));
  /** @type {(from: string, to: string) => import("./types.js").RttZonePair | undefined} */
  const find = (from, to) => zones.find((p) => (p.from ?? "") === from && (p.to ?? "") === to);
  const rows = names.map((from) => {
    const cells = names.map((to) => {
      const pair = find(from, to) ?? find(to, from);
      if (!pair || (pair.median_us === null && pair.lost === 0)) return h("td", {}, "–");
      const { median_us, max_us, lost } = pair;
      const value = median_us === null ? "no reply" : `${milliseconds(median_us)} ms`;
      const unanswered = lost > 0 && median_us !== null && `${lost} with no reply`;
      const detail = [max_us !== null && `max ${milliseconds(max_us)}`, unanswered];
      const target = href("latency", "", unique([from, to]).map((zone) => ["zone", zone]));
      const title = `Members of ${unique([from, to]).map(zoneLabel).join(" and ")}`;
      const content = [h("b", {}, value), " ", h("small", {}, joined(detail))];
      const look = median_us === null ? "lost" : `shade-${shade(median_us)}`;
      return h("td", { class: look }, h("a", { href: target, title }, content));
    });
    return h("tr", { key: from }, h("th", { scope: "row" }, zoneName(from)), cells);
  });
  const aside = "Median. Select a cell to see its members.";
  const content = matrix("Latency between zones", "large", names.map(zoneName), rows);
  return card("Between zones", { aside }, content);
}

/** @param {string} zone */
function zoneLabel(zone) {
  return zone ? `zone ${printable(zone)}` : "no zone";
}

/**
 * @param {Rtt} rtt
 * @param {Analysis} analysis
 */
function memberMatrix({ members }, { times, isSlow, slowHosts, slowLinks }) {
  const shade = shading(times);
  const order = [...members.entries()].sort(([, a], [, b]) => {
    return compareNames(a.zone ?? "", b.zone ?? "") || compareNames(a.name, b.name);
  });
  /** @param {RttRow} from */
  const cells = (from) => {
    if (from.state !== "measured") {
      const reason = `Not measured: ${UNMEASURED.get(from.state) ?? from.state}`;
      return h("td", { colspan: members.length, class: "unmeasured" }, reason);
    }
    return order.map(([column, to]) => {
      const us = from.rtt_us[column] ?? null;
      if (from === to) return h("td", {}, "–");
      if (us === null) return h("td", { class: "lost" }, "no reply");
      const value = milliseconds(us);
      if (!isSlow({ from, to, us })) return h("td", { class: `shade-${shade(us)}` }, value);
      const word = h("span", { class: "visually-hidden" }, " slow");
      return h("td", { class: "slow" }, value, word);
    });
  };
  const rows = order.map(([, from]) => {
    const zone = from.zone && h("small", {}, " ", text(from.zone));
    const name = h("th", { scope: "row" }, memberLink(from.name), zone);
    return h("tr", { key: from.name }, name, cells(from));
  });
  const columns = order.map(([, { name }]) => text(name));
  return card(
    "Between members",
    { aside: `${number(members.length)} members, in milliseconds` },
    matrix("Latency between members", members.length > 12 ? "small" : "medium", columns, rows),
    slowHosts.length + slowLinks.length > 0 &&
      note("An outlined time is slow: over three times what is usual between these zones."),
  );
}
