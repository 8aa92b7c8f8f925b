// Keeps `cluster` current: follows the event stream, polls the status, and reconnects.

/** @import { Members, Status, StreamEvent } from "./types.js" */

import { getJson, sleep, toApiError } from "./api.js";
import { now } from "./clock.js";
import { cluster, countStates, replaceMembers, updateMember } from "./cluster.js";
import { redraw } from "./redraw.js";
import { refresh } from "./resources.js";
import { recordRelease } from "./shard-owners.js";
import { readEvents } from "./stream.js";

const POLL_MS = 1000;
const MIN_POLL_MS = 200;
/** A paused agent leaves its connections open, so only a timeout reveals it. */
const STATUS_TIMEOUT_MS = 3000;
const MEMBERS_TIMEOUT_MS = 15_000;
const RETRY_MS = 1000;
/** Browsers allow six connections to a host, so hidden tabs have to release theirs. */
const HIDDEN_MS = 30_000;
/** After this many polls that contradict the member list, the list is loaded again. */
const MAX_MISMATCHES = 3;

let lastEventAt = 0;

/** Stays connected for as long as the page is open. */
export async function stayConnected() {
  for (;;) {
    while (document.hidden) await visibilityChange();
    const session = new AbortController();
    try {
      await follow(session.signal);
      if (document.hidden) cluster.connection = "connecting";
    } catch (error) {
      cluster.connection = "broken";
      cluster.failure = toApiError(error).message;
    }
    session.abort();
    redraw();
    if (cluster.connection === "broken") await sleep(RETRY_MS);
  }
}

function visibilityChange() {
  return new Promise((resolve) => {
    document.addEventListener("visibilitychange", resolve, { once: true });
  });
}

/**
 * Loads the current state and follows its changes. Returns if it should be loaded again.
 * @param {AbortSignal} signal
 */
async function follow(signal) {
  /** @type {Status} */
  const status = await getJson("status", signal, STATUS_TIMEOUT_MS);
  /** @type {Members} */
  const list = await getJson("members", signal, MEMBERS_TIMEOUT_MS);
  replaceMembers(list.members);
  Object.assign(cluster, { status, confirmedAt: now(), startedAt: now() - status.uptime_ms });

  const onOpen = () => {
    cluster.connection = "live";
    refresh("");
    redraw();
  };
  /** @param {import("./stream.js").Message} message */
  const onMessage = ({ event, data }) => {
    // Events were missed.
    if (event === "reset") return false;
    if (data) applyEvent(JSON.parse(data));
    return true;
  };
  await Promise.race([readEvents(list.cursor, signal, onMessage, onOpen), pollStatus(signal)]);
}

/** @param {StreamEvent} event */
function applyEvent(event) {
  lastEventAt = performance.now();
  refresh("history");
  refresh("problems");
  if (event.type === "shard-free") recordRelease(event);
  if (event.lock !== undefined) refresh("locks");
  else if (event.group !== undefined) refresh("shards");
  else {
    updateMember(event.member);
    refresh("services");
    refresh(`members/${encodeURIComponent(event.member.name)}`);
  }
  if (event.type === "quorum-regained") refresh("");
  redraw();
}

/**
 * Polls the status, sooner after an event. Returns if the tab stays hidden, or if the member list
 * has diverged: no event reports that the agent has forgotten a member.
 * @param {AbortSignal} signal
 */
async function pollStatus(signal) {
  let visibleAt = Date.now();
  let polledAt = performance.now();
  for (let mismatches = 0; mismatches < MAX_MISMATCHES; ) {
    do await sleep(MIN_POLL_MS);
    while (lastEventAt < polledAt && performance.now() - polledAt < POLL_MS);
    if (!document.hidden) visibleAt = Date.now();
    if (Date.now() - visibleAt > HIDDEN_MS) return;
    polledAt = performance.now();
    /** @type {Status} */
    const status = await getJson("status", signal, STATUS_TIMEOUT_MS);
    const counts = [...countStates(cluster.members.values(), ({ state }) => state)];
    const matches = counts.every(([state, count]) => count === (status.members[state] ?? 0));
    mismatches = matches || lastEventAt > polledAt - POLL_MS ? 0 : mismatches + 1;
    Object.assign(cluster, { status, confirmedAt: now() });
    redraw();
  }
}
