// Adds earlier holders of locks to the event log. An agent records lock events only while a client
// watches them, but the coordinator knows who held a lock before the page was opened.

/** @import { Resource } from "./resources.js" */
/** @import { Entry, Lock } from "./types.js" */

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
    merge(missingEntries(lock));
  }
}

/**
 * The acquisitions and releases of a lock that the event log does not have, oldest first.
 * @param {Lock} lock
 */
function missingEntries({ name, holder, token, since, past = [] }) {
  /** @type {(type: string, member: string, token: number, time: string) => Entry} */
  const entry = (type, member, token, time) => ({
    id: `${type}.${token}.${name}`,
    type,
    at: Date.parse(time),
    name: member,
    zone: cluster.members.get(member)?.zone ?? null,
    lock: name,
    token,
  });
  const entries = [...past].reverse().flatMap(({ member, token, since, until }) => {
    return [entry("lock-held", member, token, since), entry("lock-free", member, token, until)];
  });
  if (holder && token && since) entries.push(entry("lock-held", holder.member, token, since));
  const logged = eventLog.entries.filter(({ lock }) => lock === name);
  const known = new Set(logged.map(({ type, token }) => `${type} ${token}`));
  return entries.filter(({ type, token }) => !known.has(`${type} ${token}`));
}
