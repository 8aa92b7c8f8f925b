// The events that the page has received, and the periods for which it has none.

/** @import { Entry, StreamEvent } from "./types.js" */

import { parseCursor } from "./stream.js";

/** A little more than the agent keeps by default. */
const CAPACITY = 70_000;

export const eventLog = {
  /** @type {Entry[]} Oldest first. */
  entries: [],
  /** Increases with every change. */
  version: 0,
  /** @type {"loading" | "complete" | "truncated" | "failed"} The agent's earlier events. */
  backlog: "loading",
  /** When the history of the running agent begins. */
  since: 0,
};

/**
 * @param {StreamEvent} event
 * @returns {Entry}
 */
export function toEntry({ cursor, time, member, ...details }) {
  const { name, zone, instance, view } = member;
  const earlierView = instance < Number(parseCursor(cursor).origin) ? view : undefined;
  const hasTags = details.type.startsWith("member-");
  const tags = hasTags ? JSON.stringify(Object.entries(member.tags).sort()) : undefined;
  return { ...details, id: cursor, at: Date.parse(time), name, zone, earlierView, tags };
}

/** @param {Entry} entry */
export function append(entry) {
  eventLog.entries.push(entry);
  changed();
}

/**
 * Adds earlier events.
 * @param {Entry[]} entries
 */
export function merge(entries) {
  const known = new Set(eventLog.entries.map((entry) => entry.id));
  const added = entries.filter((entry) => !known.has(entry.id));
  if (added.length === 0) return;
  eventLog.entries = added.concat(eventLog.entries).sort((a, b) => a.at - b.at);
  changed();
}

/**
 * Records that events are missing from this time on.
 * @param {number} at
 * @param {"restart" | "overflow"} cause
 */
export function recordGap(at, cause) {
  merge([{ id: `gap.${at}`, type: "gap", at, name: "", zone: null, cause }]);
}

function changed() {
  eventLog.version += 1;
  if (eventLog.entries.length <= CAPACITY) return;
  eventLog.entries = eventLog.entries.slice(-0.95 * CAPACITY);
  const oldest = eventLog.entries[0]?.at ?? 0;
  if (oldest > eventLog.since) Object.assign(eventLog, { since: oldest, backlog: "truncated" });
}
