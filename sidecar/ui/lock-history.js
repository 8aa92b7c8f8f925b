// Adds earlier holders of locks to the event log. An agent records lock events only while a client
// watches them, but the coordinator knows who held a lock before the page was opened.

/** @import { Resource } from "./resources.js" */
/** @import { Lock } from "./types.js" */

import { cluster } from "./cluster.js";
import { eventLog, merge } from "./event-log.js";
import { resource } from "./resources.js";

const MAX_LOCKS = 20;
const INTERVAL_MS = 60_000;

/** @type {WeakSet<Lock>} */
const merged = new WeakSet();

export function loadLockHistory() {
  if (cluster.status?.quorum !== "held" || eventLog.backlog === "loading") return;
  /** @type {Resource<{ locks: Lock[] }>} */
  const list = resource("locks", INTERVAL_MS);
  const newestFirst = [...(list.data?.locks ?? [])].sort((a, b) => (b.token ?? 0) - (a.token ?? 0));
  for (const { name } of newestFirst.slice(0, MAX_LOCKS)) {
    /** @type {Resource<Lock>} */
    const { data: lock } = resource(`locks/${encodeURIComponent(name)}`, INTERVAL_MS);
    if (!lock || merged.has(lock)) continue;
    merged.add(lock);
    merge(grants(lock));
  }
}

/** @param {Lock} lock */
function grants({ name, holder, token, since, past = [] }) {
  const current = holder && token !== null && since ? [{ ...holder, token, since }] : [];
  return [...past, ...current].map((grant) => ({
    id: `lock.${grant.token}.${name}`,
    type: "lock-held",
    at: Date.parse(grant.since),
    name: grant.member,
    zone: cluster.members.get(grant.member)?.zone ?? null,
    lock: name,
    token: grant.token,
  }));
}
