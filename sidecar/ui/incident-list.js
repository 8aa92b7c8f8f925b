// A list of incidents, one line each, with their effects below them.

/** @import { Incident } from "./types.js" */

import { groupBy, unique } from "./collections.js";
import { h } from "./dom.js";
import { age, dayAndTime, number } from "./format.js";
import { history } from "./history.js";
import { icon, toneOf } from "./icons.js";
import { toleranceShare } from "./outages.js";
import { href } from "./route.js";
import { card, joined, nameLink, nameList, serviceLink, text, time } from "./widgets.js";

/** @typedef {{ incident: Incident, effects: Incident[] }} Line */

const MAX_EFFECTS = 6;
const RECENT = 5;

/** The icons of the types of failure that are no mere warning. */
const FAILURE_ICONS = new Map([
  ["dead", "dead"],
  ["quorum-lost", "dead"],
  ["self-removed", "dead"],
  ["crash-loop", "dead"],
  ["app-down", "dead"],
  ["lock-failed", "dead"],
  ["lock-lost", "dead"],
  ["run-interrupted", "dead"],
  ["run-missed", "dead"],
  ["service-down", "dead"],
  ["removed", "left"],
  ["restarted", "back"],
  ["degraded", "degraded"],
  ["unreachable", "unreachable"],
]);

/** The icons of routine changes, by type or else by kind. */
const ROUTINE_ICONS = new Map([
  ["left", "left"],
  ["tags", "tag"],
  ["members", "joined"],
  ["coordinator", "coordinator"],
  ["locks", "lock"],
  ["shards", "shard"],
]);

/** The view of each kind of name in a summary. */
const VIEWS = new Map([
  ["member", "members"],
  ["lock", "locks"],
  ["group", "shards"],
]);

/**
 * Puts each incident below its cause, if the list has that.
 * @param {Incident[]} incidents Newest first.
 * @returns {Line[]}
 */
export function toLines(incidents) {
  const ids = new Set(incidents.map(({ id }) => id));
  const byCause = groupBy(incidents, ({ cause = "" }) => (ids.has(cause) ? cause : ""));
  /** @type {(incident: Incident) => Incident[]} */
  const effectsOf = ({ id }) => {
    return [...(byCause.get(id) ?? [])].reverse().flatMap((each) => [each, ...effectsOf(each)]);
  };
  return (byCause.get("") ?? []).map((incident) => ({ incident, effects: effectsOf(incident) }));
}

/**
 * The latest incidents and moves of a lock or of shards.
 * @param {Record<string, string>} filter
 * @param {"locks" | "shards"} kind
 */
export function historyCards(filter, kind) {
  const failed = history({ ...filter, limit: "200" }).data?.incidents ?? [];
  const latest = history({ ...filter, routine: "true", limit: "200" }).data?.incidents ?? [];
  const incidents = toLines(failed).filter(({ incident, effects }) => {
    return incident.failure && [incident, ...effects].some((each) => each.kind === kind);
  });
  const moves = toLines(latest.filter((each) => each.kind === kind && !each.failure));
  return [
    incidents.length > 0 && card("Incidents", {}, incidentList(incidents.slice(0, RECENT))),
    moves.length > 0 && card("Recent moves", {}, incidentList(moves.slice(0, RECENT))),
  ];
}

/** @param {Line[]} lines */
export function incidentList(lines) {
  const items = lines.map((line) => {
    const { incident, effects } = line;
    const { id, start, type, kind, failure } = incident;
    const state = failure
      ? (FAILURE_ICONS.get(type) ?? "suspect")
      : (ROUTINE_ICONS.get(type) ?? ROUTINE_ICONS.get(kind) ?? "app");
    const details = [
      toleranceShare(incident),
      witnesses(incident),
      lostServices(incident),
      ...effects.slice(0, MAX_EFFECTS).map(sentence),
      effects.length > MAX_EFFECTS && `${number(effects.length - MAX_EFFECTS)} more`,
    ].filter(Boolean);
    const zoom = { href: zoomHref(line), "aria-label": `Zoom to ${dayAndTime(start)}` };
    return h(
      "li",
      { key: id, class: state === "dead" && "major" },
      h("span", { class: `emblem ${toneOf(state)}` }, icon(state)),
      h(
        "div",
        {},
        h("p", { class: "line" }, time(start), ", ", sentence(incident)),
        details.length > 0 && h("p", { class: "detail" }, joined(details, " · ")),
      ),
      h("span", { class: "age" }, `${age(start)} ago`),
      h("a", { ...zoom, class: "zoom" }, "Zoom"),
    );
  });
  return h("ol", { class: "incidents" }, items);
}

/**
 * The agent's summary, with links.
 * @param {Pick<Incident, "parts">} incident
 */
export function sentence({ parts }) {
  return parts.map(({ text: value, link = "" }) => {
    const view = VIEWS.get(link);
    if (view) return nameLink(view, value);
    return link === "service" ? serviceLink(value) : text(value);
  });
}

/** @param {Incident} incident */
function witnesses({ records }) {
  const reports = records.flatMap(({ evidence }) => evidence?.testimonies ?? []);
  const names = unique(reports.flatMap(({ finding, by }) => (finding === "unreached" ? by : [])));
  return names.length > 0 && ["reported by ", nameList(names)];
}

/** @param {Incident} incident */
function lostServices({ kind, records }) {
  const ended = kind === "failures" ? records.filter(({ type }) => type === "app-down") : [];
  const names = unique(ended.flatMap(({ service }) => service ?? []));
  return names.length > 0 && ["endpoints of ", nameList(names, serviceLink), " went down"];
}

/**
 * The timeline around an incident.
 * @param {Line} line
 */
function zoomHref({ incident, effects }) {
  // A member can return days after its verdict.
  const records = [incident, ...effects].flatMap((each) => each.records);
  const times = records.filter(({ type }) => type !== "member-up").map(({ time }) => time);
  const start = Date.parse(incident.start);
  const end = times.reduce((latest, time) => Math.max(latest, Date.parse(time)), start);
  const margin = Math.max(2000, (end - start) / 2);
  const [from, to] = [new Date(start - margin), new Date(end + margin)];
  return href("timeline", "", { from: from.toISOString(), to: to.toISOString() });
}
