// The timeline: incidents and lanes, with their filters and time range.

/** @import { Incident } from "./incidents.js" */
/** @import { Route } from "./route.js" */
/** @import { Entry } from "./types.js" */

import { cluster, knownUntil } from "./cluster.js";
import { matcher, unique } from "./collections.js";
import { limited, searchField, selectField } from "./controls.js";
import { h } from "./dom.js";
import { eventLog } from "./event-log.js";
import { age, compareNames, dayAndTime, number } from "./format.js";
import { incidentList } from "./incident-list.js";
import { incidents, isFailure } from "./incidents.js";
import { lanes } from "./lanes.js";
import { loadLockHistory } from "./lock-history.js";
import { setParams } from "./route.js";
import { card, emptyState, note, pageHeading, time } from "./widgets.js";

/** @type {[string, string][]} */
const KINDS = [
  ["", "All events"],
  ["failures", "Failures"],
  ["members", "Joins and leaves"],
  ["coordinator", "Coordinator"],
  ["locks", "Locks"],
  ["shards", "Shards"],
  ["apps", "Apps and tags"],
];

/** @type {[string, string][]} */
const RANGES = [
  ["", "All history"],
  ["1m", "Last minute"],
  ["5m", "Last 5 minutes"],
  ["15m", "Last 15 minutes"],
  ["1h", "Last hour"],
  ["6h", "Last 6 hours"],
  ["24h", "Last 24 hours"],
];

const UNITS = new Map(Object.entries({ s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }));
const MIN_SPAN_MS = 1000;

/** @param {Route} route */
export function timelineView({ params }) {
  loadLockHistory();
  const { from, to, isFixed } = timeRange(params);
  const [kind, zone] = [params.get("kind"), params.get("zone")];
  const matches = matcher(params.get("q") ?? "");
  const isSelected = (/** @type {Entry} */ entry) => {
    const texts = () => [entry.name, entry.lock, entry.group, entry.app];
    return (!zone || entry.zone === zone) && matches(texts);
  };
  const selected = incidents().filter((incident) => {
    if (incident.first.at > to || endOf(incident) < from) return false;
    if (incident.kind === "gap") return true;
    const isKind = kind === "failures" ? isFailure(incident) : !kind || incident.kind === kind;
    return isKind && incident.entries.some(isSelected);
  });
  const included = new Set(selected);
  const lines = selected.filter(({ cause }) => !cause || !included.has(cause));
  return [
    pageHeading("Timeline", coverage()),
    filters(params, isFixed ? `${dayAndTime(from)} to ${dayAndTime(to)}` : ""),
    lines.length === 0
      ? emptyState("No events", "Nothing matches these filters in this time range.")
      : [
          listCard("Incidents", lines.filter(isFailure), 10),
          lanes(selected, isSelected, from, to),
          listCard("Other events", lines.filter((line) => !isFailure(line)), 6),
        ],
    note(
      "The agent records moves of locks and shards only while a client, such as this page, ",
      "watches them. Earlier holders of the newest locks come from the coordinator.",
    ),
  ];
}

/**
 * @param {string} title
 * @param {Incident[]} lines
 * @param {number} limit
 */
function listCard(title, lines, limit) {
  const { shown, more } = limited(title, lines, limit);
  const aside = number(lines.length);
  return lines.length > 0 && card(title, { aside }, incidentList(shown), more);
}

/**
 * An incident lasts until its last member is back.
 * @param {Incident} incident
 */
function endOf({ episodes, last }) {
  return episodes.reduce((latest, { end = Infinity }) => Math.max(latest, end), last);
}

/**
 * The range from `from` and `to`, or else from `range`, such as `15m`.
 * @param {URLSearchParams} params
 */
function timeRange(params) {
  const [start, end] = [parseTime(params.get("from")), parseTime(params.get("to"))];
  const [, count, unit = ""] = /^(\d{1,5})([smhd])$/.exec(params.get("range") ?? "") ?? [];
  const length = Number(count) * (UNITS.get(unit) ?? NaN);
  // The newest event can be a moment ahead of the estimate of the agent's clock.
  const to = end ?? Math.max(knownUntil(), eventLog.entries.at(-1)?.at ?? 0);
  const oldest = Math.min(eventLog.since, eventLog.entries[0]?.at ?? Infinity);
  const from = start ?? (length ? to - length : oldest);
  return { from: Math.min(from, to - MIN_SPAN_MS), to, isFixed: (start ?? end) !== null };
}

/** @param {string | null} value RFC 3339, or milliseconds since 1970 as Grafana writes them. */
function parseTime(value) {
  const at = new Date(/^\d+$/.test(value ?? "") ? Number(value) : (value ?? "")).getTime();
  return at > 0 ? at : null;
}

/** Says how far back the history goes. */
function coverage() {
  const { backlog, since } = eventLog;
  if (backlog === "loading") return "Loading this agent's history…";
  const reason = {
    complete: ", when the agent started.",
    truncated: ". Older events were dropped from its buffer.",
    failed: ". Earlier events could not be loaded.",
  }[backlog];
  return ["This agent's history goes back to ", time(since), ` (${age(since)} ago)`, reason];
}

/**
 * @param {URLSearchParams} params
 * @param {string} fixedRange The description of the range, if it has fixed ends.
 */
function filters(params, fixedRange) {
  const names = unique([...cluster.members.values()].map((member) => member.zone ?? ""));
  /** @type {[string, string][]} */
  const zones = names.filter(Boolean).sort(compareNames).map((zone) => [zone, `Zone ${zone}`]);
  zones.unshift(["", "All zones"]);
  const value = (/** @type {string} */ name) => params.get(name) ?? "";
  return h(
    "div",
    { key: "filters", class: "toolbar" },
    selectField("Time range", fixedRange || value("range"), RANGES, (range) => {
      if (range !== fixedRange) setParams({ range, from: null, to: null });
    }),
    selectField("Event type", value("kind"), KINDS, (kind) => setParams({ kind })),
    selectField("Zone", value("zone"), zones, (zone) => setParams({ zone })),
    searchField("Filter events", "Filter by member, lock, group or app"),
  );
}
