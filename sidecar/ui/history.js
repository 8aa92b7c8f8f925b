// Queries the agent's history. The agent decides what an incident is, and describes it.

/** @import { Content } from "./dom.js" */
/** @import { Resource } from "./resources.js" */
/** @import { History, HistoryRecord, Incident } from "./types.js" */

import { age, duration, number } from "./format.js";
import { resource } from "./resources.js";
import { code, joined, memberLink, note, notice, time } from "./widgets.js";

/** Events cause a refresh, so this only catches the records that have no event. */
const INTERVAL_MS = 10_000;
const MAX_FAILURES = 200;
const MAX_GAPS = 4;

/**
 * @param {Record<string, string>} query The parameters of `GET /v1/history`.
 * @param {number} intervalMs
 * @returns {Resource<History>}
 */
export function history(query, intervalMs = INTERVAL_MS) {
  const pairs = Object.entries(query).map(([key, value]) => `${key}=${encodeURIComponent(value)}`);
  return resource(`history?${pairs.join("&")}`, intervalMs);
}

/**
 * The latest failures, with their effects.
 * @param {number} [intervalMs]
 */
export function failures(intervalMs) {
  return history({ limit: String(MAX_FAILURES) }, intervalMs);
}

/**
 * The latest start or end of each endpoint, newest first.
 * @param {Incident[]} incidents
 * @returns {{ service: string, record: HistoryRecord, incident: Incident }[]}
 */
export function endpointRecords(incidents) {
  /** @type {Map<string, ReturnType<typeof endpointRecords>[number]>} */
  const latest = new Map();
  for (const incident of incidents) {
    for (const record of incident.records) {
      const { service, member, app, type, time } = record;
      if (service === undefined || !["app-up", "app-down"].includes(type)) continue;
      const key = `${member}\n${app}`;
      const known = latest.get(key)?.record;
      if (!known || known.time <= time) latest.set(key, { service, record, incident });
    }
  }
  return [...latest.values()].sort((a, b) => Date.parse(b.record.time) - Date.parse(a.record.time));
}

/** @param {History} history */
export function beginning({ since }) {
  return ["The history goes back to ", time(since), ` (${age(since)} ago).`];
}

/**
 * Says what a history lacks.
 * @param {History} history
 * @returns {Content}
 */
export function caveats({ stored, silent, gaps, truncated, incidents }) {
  const periods = gaps.slice(-MAX_GAPS).map(({ from, to }) => {
    return [duration(Date.parse(to) - Date.parse(from)), " from ", time(from)];
  });
  const earlier = gaps.length > MAX_GAPS && `${number(gaps.length - MAX_GAPS)} earlier periods`;
  const volatile = [
    "This agent does not store its history, so a restart erases its own records. ",
    ["It has no ", code("data_dir"), ", or its disk fails."],
  ];
  const voters = joined(silent.map(memberLink));
  const newest = `Only the newest ${number(incidents.length)} entries are loaded. `;
  return [
    !stored && notice("unknown", volatile),
    silent.length > 0 &&
      notice("unknown", "Records may be missing, because these voters did not respond: ", voters),
    gaps.length > 0 &&
      notice(
        "unknown",
        "Neither this agent nor a voter that responded was running, so there are no records for ",
        [joined([...periods.reverse(), earlier]), "."],
      ),
    truncated && note(newest, "Zoom to an incident, or see ", code("muster history --help"), "."),
  ];
}
