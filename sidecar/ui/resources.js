// Polls the documents that the current view uses. A view calls `resource` each time it is drawn;
// a document that it no longer asks for is dropped. Nothing is polled while the tab is hidden.

/** @import { ApiError } from "./api.js" */

import { getJson, toApiError } from "./api.js";
import { now } from "./clock.js";
import { cluster } from "./cluster.js";
import { redraw } from "./redraw.js";

const TIMEOUT_MS = 8000;
/** The pause before a refresh. It is longer after a slow response. */
const MIN_PAUSE_MS = 300;
const MAX_PAUSE_MS = 3000;
/** For each query of the history, the agent asks the voters. */
const HISTORY_PAUSE_MS = 1000;
/** How late a response may be before the previous one counts as stale. */
const GRACE_MS = 4000;
/** Leaves three of the browser's six connections for the stream and the status. */
const MAX_REQUESTS = 3;

/**
 * @template T
 * @typedef {{ data?: T, error?: ApiError, loadedAt: number, isStale: boolean,
 *   lacksCoordinator: boolean }} Resource
 */

/**
 * @typedef {object} Poll
 * @property {unknown} [data]
 * @property {ApiError} [error]
 * @property {number} loadedAt
 * @property {number} expiresAt
 * @property {number} finishedAt
 * @property {number} intervalMs
 * @property {number} pauseMs
 * @property {boolean} isUsed
 * @property {boolean} isOutdated
 * @property {AbortController} [request]
 */

/** @type {Map<string, Poll>} */
const polls = new Map();

/**
 * Returns the latest version of a document, and keeps it polled.
 * @template T
 * @param {string} path
 * @param {number} intervalMs
 * @returns {Resource<T>}
 */
export function resource(path, intervalMs = 2000) {
  const poll = polls.get(path) ?? {
    loadedAt: 0,
    expiresAt: 0,
    finishedAt: 0,
    intervalMs,
    pauseMs: 0,
    isUsed: true,
    isOutdated: true,
  };
  // If several parts of a view use a document, the shortest interval applies.
  poll.intervalMs = poll.isUsed ? Math.min(poll.intervalMs, intervalMs) : intervalMs;
  poll.isUsed = true;
  polls.set(path, poll);
  const { data, error, loadedAt, expiresAt } = poll;
  const lacksCoordinator = /^(locks|shards)/.test(path) && cluster.status?.quorum !== "held";
  const isOld = error !== undefined || lacksCoordinator || now() > expiresAt;
  const isStale = data !== undefined && isOld;
  return { data: /** @type {T | undefined} */ (data), error, loadedAt, isStale, lacksCoordinator };
}

/**
 * Loads documents again without waiting for their interval.
 * @param {string} prefix The start of their paths.
 */
export function refresh(prefix) {
  for (const [path, poll] of polls) poll.isOutdated ||= path.startsWith(prefix);
}

/** Drops the documents that no view has asked for since the last call, if they can be reloaded. */
export function dropUnused() {
  if (cluster.connection !== "live") return;
  for (const [path, poll] of polls) {
    if (!poll.isUsed) {
      poll.request?.abort();
      polls.delete(path);
    }
    poll.isUsed = false;
  }
}

/** Starts the requests that are due, the longest waiting first. */
export function loadDue() {
  if (document.hidden || cluster.connection !== "live") return;
  const idle = [...polls].filter(([, poll]) => !poll.request);
  const free = MAX_REQUESTS - (polls.size - idle.length);
  const due = idle.filter(([, { finishedAt, isOutdated, intervalMs, pauseMs }]) => {
    return Date.now() - finishedAt >= (isOutdated ? pauseMs : intervalMs);
  });
  due.sort(([, a], [, b]) => a.finishedAt - b.finishedAt);
  for (const [path, poll] of due.slice(0, free)) void load(path, poll);
}

/**
 * @param {string} path
 * @param {Poll} poll
 */
async function load(path, poll) {
  poll.request = new AbortController();
  poll.isOutdated = false;
  const start = performance.now();
  try {
    poll.data = await getJson(path, poll.request.signal, TIMEOUT_MS);
    poll.error = undefined;
    poll.loadedAt = now();
    poll.expiresAt = poll.loadedAt + poll.intervalMs + GRACE_MS;
  } catch (error) {
    poll.error = toApiError(error);
    if (poll.error.kind.startsWith("no-such-") || poll.error.kind === "no-evidence") {
      poll.data = undefined;
    }
  }
  poll.request = undefined;
  poll.finishedAt = Date.now();
  const least = path.startsWith("history") ? HISTORY_PAUSE_MS : MIN_PAUSE_MS;
  poll.pauseMs = Math.max(least, Math.min(MAX_PAUSE_MS, 3 * (performance.now() - start)));
  // A failed request is not left standing for the whole of a long interval.
  poll.isOutdated ||= poll.error !== undefined && path.startsWith("history");
  redraw();
}
