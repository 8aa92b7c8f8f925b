// Loads the events from before the page was opened. They have their own stream, so that a long
// history does not delay live events.

/** @import { Entry } from "./types.js" */

import { sleep } from "./api.js";
import { now } from "./clock.js";
import { eventLog, merge, toEntry } from "./event-log.js";
import { redraw } from "./redraw.js";
import { parseCursor, readEvents } from "./stream.js";

const RETRY_MS = 5000;

/**
 * Retries until it succeeds or is aborted.
 * @param {string} until The cursor at which the live stream began.
 * @param {number} startedAt When the agent started.
 * @param {AbortSignal} signal
 */
export async function loadBacklog(until, startedAt, signal) {
  while (!signal.aborted && (eventLog.backlog === "loading" || eventLog.backlog === "failed")) {
    try {
      const entries = await readUntil(until, signal);
      const first = entries[0];
      const isComplete = parseCursor(first?.id ?? until).sequence <= 1;
      eventLog.backlog = isComplete ? "complete" : "truncated";
      eventLog.since = Math.min(first?.at ?? now(), isComplete ? startedAt : Infinity);
      merge(entries);
      redraw();
    } catch {
      if (signal.aborted) return;
      eventLog.backlog = "failed";
      await sleep(RETRY_MS);
    }
  }
}

/**
 * @param {string} until
 * @param {AbortSignal} signal
 */
async function readUntil(until, signal) {
  const last = parseCursor(until).sequence;
  /** @type {Entry[]} */
  const entries = [];
  if (last === 0) return entries;
  await readEvents("oldest", signal, ({ id, event, data }) => {
    if (event === "reset") throw new Error("the agent dropped events while they were read");
    if (!id) return true;
    const { sequence } = parseCursor(id);
    if (data && sequence <= last) entries.push(toEntry(JSON.parse(data)));
    return sequence < last;
  });
  return entries;
}
