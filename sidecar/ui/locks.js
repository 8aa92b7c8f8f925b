// Locks: their holders and waiters, and the history of one lock.

/** @import { Resource } from "./resources.js" */
/** @import { Route } from "./route.js" */
/** @import { Lock, LockAction, LockRun, Waiter } from "./types.js" */

import { cluster } from "./cluster.js";
import { matcher } from "./collections.js";
import { searchField } from "./controls.js";
import { h } from "./dom.js";
import { age, duration, number, plural } from "./format.js";
import { pastHolders } from "./holders.js";
import { historyCards } from "./incident-list.js";
import { resource } from "./resources.js";
import { href } from "./route.js";
import { table } from "./table.js";
import {
  badge,
  card,
  emptyState,
  facts,
  loaded,
  memberLink,
  nameLink,
  note,
  pageHeading,
  quiet,
  text,
  time,
  tokenCell,
} from "./widgets.js";

/** The most waiters that the agent lists. */
const MAX_WAITERS = 64;

/** @param {Route} route */
export function locksView({ name, params }) {
  if (name) return lockView(name);
  /** @type {Resource<{ locks: Lock[] }>} */
  const list = resource("locks");
  const matches = matcher(params.get("q") ?? "");
  const content = loaded(list, ({ locks }) => {
    if (locks.length === 0) {
      const explanation = "A lock lets one process in the cluster run at a time.";
      return emptyState("No locks are held", explanation, "muster lock scheduler -- ./scheduler");
    }
    const found = locks.filter((lock) => matches(() => [lock.name, lock.holder?.member]));
    const headings = ["Lock", "Holder", "Held for", ">Waiters", ">Token", "Value"];
    const rows = table("Locks", headings, found, (lock) => [
      lock.name,
      h("strong", {}, nameLink("locks", lock.name)),
      holder(lock),
      lock.since && age(lock.since),
      number(lock.waiting),
      tokenCell(lock.token),
      text(lock.value),
    ]);
    return [
      h("div", { class: "toolbar" }, searchField("Filter locks", "Filter by lock or holder")),
      found.length === 0
        ? emptyState("No lock matches", "Try a part of a name.")
        : h("div", { class: "card" }, rows),
    ];
  });
  return [pageHeading("Locks", list.data && summary(list.data.locks)), content];
}

/** @param {Lock[]} locks */
function summary(locks) {
  const held = locks.filter((lock) => lock.holder).length;
  const waiting = locks.reduce((sum, lock) => sum + lock.waiting, 0);
  return `${plural(held, "lock")} held, ${plural(waiting, "waiter")}.`;
}

/** @param {Lock} lock */
function holder({ holder, waiting, paused_until }) {
  const paused = paused_until && [" ", badge("warning", "failover paused")];
  if (!holder) return [waiting > 0 ? badge("warning", "no holder") : quiet("free"), paused];
  const state = cluster.members.get(holder.member)?.state ?? "alive";
  return [
    memberLink(holder.member),
    holder.app && quiet([" ", text(holder.app)]),
    state !== "alive" && [" ", badge(state)],
    paused,
  ];
}

/** @param {string} name */
function lockView(name) {
  /** @type {Resource<Lock>} */
  const found = resource(`locks/${encodeURIComponent(name)}`);
  const content = loaded(found, (lock) => {
    const current = facts([
      ["Holder", holder(lock)],
      ["Since", lock.since && [time(lock.since), `, ${age(lock.since)} ago`]],
      ["Failover paused until", lock.paused_until && time(lock.paused_until)],
      ["Waiters", number(lock.waiting)],
      ["Fencing token", String(lock.token ?? "")],
      ["Value", lock.value && text(lock.value)],
      ["Last run", lock.last_run && lastRun(lock.last_run)],
    ]);
    const earlier = pastHolders(lock.past ?? [], lock.since, lock.known_since, lock.failures);
    return [
      h("div", { class: "card" }, current),
      lock.waiting > 0 && waiters(lock),
      lock.actions && actions(lock.actions),
      card("Earlier holders", {}, earlier),
    ];
  });
  const back = h("a", { href: href("locks") }, "All locks");
  return [pageHeading(["Lock ", text(name)], back), content, historyCards({ lock: name }, "locks")];
}

/** @param {LockRun} run */
function lastRun(run) {
  const outcome =
    run.status === undefined ? run.state.replace("-", " ") : `exited with status ${run.status}`;
  return [time(run.time), " on ", memberLink(run.member), `, ${outcome}`];
}

/** @param {LockAction[]} all */
function actions(all) {
  const rows = table("Actions", ["Action", "Time", "Requested on", "User"], all, (action) => [
    action.type,
    [
      action.type,
      action.to && [" to ", memberLink(action.to)],
      action.pause_ms !== undefined && ` for ${duration(action.pause_ms)}`,
    ],
    time(action.time),
    action.member && memberLink(action.member),
    action.user && text(action.user),
  ]);
  return card("Actions", { aside: "The last of each kind" }, rows);
}

/**
 * The queue of a lock. Older agents cannot list it, which leaves only the count.
 * @param {Lock} lock
 */
function waiters({ name, waiting }) {
  /** @type {Resource<{ waiters: Waiter[] }>} */
  const { data, isStale } = resource(`locks/${encodeURIComponent(name)}/waiters`);
  if (!data || isStale || data.waiters.length === 0) return null;
  const queue = [...data.waiters.entries()];
  const headings = ["Position", "Member", "App", ">Priority", "Note"];
  const rows = table("Waiters", headings, queue, ([index, waiter]) => [
    index,
    number(index + 1),
    memberLink(waiter.member),
    waiter.app && text(waiter.app),
    number(waiter.priority ?? 0),
    waiter.detail && text(waiter.detail),
  ]);
  const rest = queue.length >= MAX_WAITERS ? waiting - queue.length : 0;
  const more = rest > 0 && note(`The queue has ${number(rest)} more.`);
  return card("Waiters", { aside: "In the order of their turns" }, rows, more);
}
