// The timeline: incidents and lanes, with their filters and time range.

/** @import { Line } from "./incident-list.js" */
/** @import { Route } from "./route.js" */
/** @import { History, HistoryRecord } from "./types.js" */

import { cluster, knownUntil } from "./cluster.js";
import { matcher, unique } from "./collections.js";
import { limited, searchField, selectField } from "./controls.js";
import { h } from "./dom.js";
import { compareNames, dayAndTime, number } from "./format.js";
import { beginning, caveats, failures, history } from "./history.js";
import { incidentList, toLines } from "./incident-list.js";
import { lanes } from "./lanes.js";
import { setParams } from "./route.js";
import { card, emptyState, loaded, pageHeading } from "./widgets.js";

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
/** RFC 3339 has four digits for the year. */
const MAX_TIME = Date.UTC(9999, 0);

/** @param {Route} route */
export function timelineView({ params }) {
  const [start, end] = [parseTime(params.get("from")), parseTime(params.get("to"))];
  /** @type {Record<string, string>} */
  const query = {};
  if (start !== null) query.from = new Date(start).toISOString();
  if (end !== null) query.to = new Date(end).toISOString();
  const wanted = history({ ...query, routine: String(params.get("kind") !== "failures") });
  // Without a connection, the page may still have the failures that another view has loaded.
  const found = wanted.data || cluster.connection === "live" ? wanted : failures();
  const ends = [start && `From ${dayAndTime(start)}`, end && `until ${dayAndTime(end)}`];
  return [
    pageHeading("Timeline", found.data && beginning(found.data)),
    filters(params, ends.filter(Boolean).join(" ")),
    loaded(found, (data) => {
      // Routine changes must not push failures out of the view.
      const rest = data.truncated ? history({ ...query, routine: "false" }).data : undefined;
      const ids = new Set(data.incidents.map(({ id }) => id));
      const older = rest?.incidents.filter(({ id }) => !ids.has(id)) ?? [];
      return content({ ...data, incidents: [...data.incidents, ...older] }, params);
    }),
  ];
}

/**
 * @param {History} data
 * @param {URLSearchParams} params
 */
function content(data, params) {
  const { from, to } = timeRange(params, data);
  const [kind, zone] = [params.get("kind"), params.get("zone")];
  const matches = matcher(params.get("q") ?? "");
  /** @param {Omit<HistoryRecord, "time" | "type">} record */
  const isSelected = (record) => {
    const texts = () => [record.member, record.lock, record.group, record.app, record.service];
    return (!zone || record.zone === zone) && matches(texts);
  };
  const selected = data.incidents.filter((incident) => {
    const { start, end, records } = incident;
    if (Date.parse(start) > to || (end !== null && Date.parse(end) < from)) return false;
    // The agent has selected the failures, and added their effects.
    return (!kind || kind === "failures" || incident.kind === kind) && records.some(isSelected);
  });
  const lines = toLines(selected);
  const gaps = data.gaps.filter((gap) => Date.parse(gap.to) >= from && Date.parse(gap.from) <= to);
  return [
    caveats({ ...data, gaps }),
    lines.length === 0
      ? emptyState("No events", "Nothing matches these filters in this time range.")
      : [
          listCard("Incidents", lines.filter(({ incident }) => incident.failure), 10),
          lanes({ ...data, gaps, incidents: selected }, isSelected, from, to),
          listCard("Other events", lines.filter(({ incident }) => !incident.failure), 6),
        ],
  ];
}

/**
 * @param {string} title
 * @param {Line[]} lines
 * @param {number} limit
 */
function listCard(title, lines, limit) {
  const { shown, more } = limited(title, lines, limit);
  const aside = number(lines.length);
  return lines.length > 0 && card(title, { aside }, incidentList(shown), more);
}

/**
 * The range from `from` and `to`, or else from `range`, such as `15m`.
 * @param {URLSearchParams} params
 * @param {History} data
 */
function timeRange(params, { since, incidents }) {
  const [start, end] = [parseTime(params.get("from")), parseTime(params.get("to"))];
  const [, count, unit = ""] = /^(\d{1,5})([smhd])$/.exec(params.get("range") ?? "") ?? [];
  const length = Number(count) * (UNITS.get(unit) ?? NaN);
  // The newest event can be a moment ahead of the estimate of the agent's clock.
  const latest = incidents.map(({ start, end }) => Date.parse(end ?? start));
  const to = end ?? Math.max(knownUntil(), ...latest);
  const oldest = Math.min(Date.parse(since), ...incidents.map(({ start }) => Date.parse(start)));
  const from = start ?? (length ? to - length : oldest);
  return { from: Math.min(from, to - MIN_SPAN_MS), to };
}

/** @param {string | null} value RFC 3339, or milliseconds since 1970 as Grafana writes them. */
function parseTime(value) {
  const at = new Date(/^\d+$/.test(value ?? "") ? Number(value) : (value ?? "")).getTime();
  return at > 0 && at < MAX_TIME ? at : null;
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
    searchField("Filter events", "Filter by member, service, lock or group"),
  );
}
