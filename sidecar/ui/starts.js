// Tells an app that has not passed its first check yet from one that has failed. The agent reports
// both as failing, and only its history has the difference.

/** @import { History, StreamEvent } from "./types.js" */

import { now } from "./clock.js";
import { cluster } from "./cluster.js";
import { history } from "./history.js";

/** For this long, the history counts failed checks as part of a start. */
const START_MS = 2 * 60_000;
/** How long the page's copy of the history may lag behind an event. */
const LAG_MS = 5000;

/** @type {Set<string>} */
const justStarted = new Set();

/** @type {WeakMap<History, Map<string, { time: string, failure: boolean }>>} */
const indexes = new WeakMap();

/** @type {(member: string, app?: string, attachment?: number) => string} */
const keyOf = (member, app, attachment) => `${member}\n${app}\n${attachment}`;

/** @param {StreamEvent} event An `app-up` event. */
export function recordStart({ member, app, attachment }) {
  const key = keyOf(member.name, app, attachment);
  justStarted.add(key);
  setTimeout(() => justStarted.delete(key), LAG_MS);
}

/** The latest changes, including routine ones. */
export function latestChanges() {
  return history({ routine: "true", limit: "200" });
}

/**
 * Whether a failing app is only starting.
 * @param {string} member
 * @param {string} name
 * @param {History | undefined} changes
 */
export function isStarting(member, name, changes) {
  const app = cluster.members.get(member)?.apps[name];
  // The event of its start is still on its way.
  if (app?.state !== "up") return true;
  const key = keyOf(member, name, app.attachment);
  const latest = changes && indexOf(changes).get(key);
  if (!latest) return justStarted.has(key);
  return !latest.failure && now() - Date.parse(latest.time) < START_MS;
}

/**
 * The latest record of each attachment.
 * @param {History} changes
 */
function indexOf(changes) {
  const known = indexes.get(changes);
  if (known) return known;
  /** @type {Map<string, { time: string, failure: boolean }>} */
  const index = new Map();
  for (const { records, failure } of changes.incidents) {
    for (const { member, app, attachment, time } of records) {
      const key = keyOf(member, app, attachment);
      if (app && time >= (index.get(key)?.time ?? "")) index.set(key, { time, failure });
    }
  }
  indexes.set(changes, index);
  return index;
}
