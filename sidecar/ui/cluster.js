// The page's copy of the cluster's state, and whether that copy is current.

/** @import { Member, Status } from "./types.js" */

import { now } from "./clock.js";
import { compareNames } from "./format.js";

/** Member states, the most serious first. */
export const STATES = ["dead", "unreachable", "suspect", "degraded", "alive", "left"];

/** For this long after it has joined, an agent learns of states that began earlier. */
const CATCH_UP_MS = 2000;

export const cluster = {
  /** @type {"connecting" | "live" | "broken"} */
  connection: "connecting",
  /** Why the connection broke. */
  failure: "",
  /** When the data was last known to be current, or 0 if there is no data. */
  confirmedAt: 0,
  /** When the agent started. */
  startedAt: 0,
  /** @type {Status | null} */
  status: null,
  /** @type {Map<string, Member>} */
  members: new Map(),
};

/** @type {string[] | null} */
let sortedNames = null;

/** @param {Member[]} members */
export function replaceMembers(members) {
  cluster.members = new Map(members.map((member) => [member.name, member]));
  sortedNames = null;
}

/** @param {Member} member */
export function updateMember(member) {
  const known = cluster.members.get(member.name);
  // The verdict on an instance can arrive after its successor has joined.
  if (known && known.instance > member.instance) return;
  if (!known) sortedNames = null;
  cluster.members.set(member.name, member);
}

/** All members, sorted by name. */
export function sortedMembers() {
  sortedNames ??= [...cluster.members.keys()].sort(compareNames);
  return sortedNames.map((name) => /** @type {Member} */ (cluster.members.get(name)));
}

/**
 * Whether an operator has removed a member, which is then no reason for a warning.
 * @param {string} name
 */
export function isRemoved(name) {
  return cluster.status?.removed?.includes(name) ?? false;
}

/**
 * A member's state, or `removed`.
 * @param {Member} member
 */
export function stateOf({ name, state }) {
  return state === "dead" && isRemoved(name) ? "removed" : state;
}

/**
 * Counts members by state.
 * @param {Iterable<Member>} members
 */
export function countStates(members, keyOf = stateOf) {
  const counts = new Map(STATES.map((state) => [state, 0]));
  for (const member of members) {
    const state = keyOf(member);
    counts.set(state, (counts.get(state) ?? 0) + 1);
  }
  return counts;
}

/** @param {Member} member */
export function hasProblem(member) {
  return !["alive", "left", "removed"].includes(stateOf(member));
}

/**
 * Whether a member's `since` is only the time at which this agent joined and found it in its state.
 * @param {Member} member
 */
export function wasFound({ instance, since, verdict, view }) {
  const { status, members, startedAt } = cluster;
  const self = members.get(status?.name ?? "");
  const isEarlier = Date.parse(since) < startedAt - CATCH_UP_MS;
  if (!self || instance >= self.instance || isEarlier) return false;
  if (verdict === "dead" || verdict === "left") return self.verdict !== "up" || view <= self.view;
  return Date.parse(since) < Math.max(startedAt, Date.parse(self.since)) + CATCH_UP_MS;
}

/** The latest time about which the page knows anything. */
export function knownUntil() {
  return cluster.connection === "live" ? now() : cluster.confirmedAt;
}

/** Whether the serving agent is outside the agreed view: removed, or not yet admitted. */
export function isExcluded() {
  const { status, members } = cluster;
  if (!status) return false;
  if (status.lifecycle === "removed" || status.lifecycle === "left") return true;
  if (status.quorum !== "held" || status.awaits === null) return false;
  // The status can report a removal before the member list does.
  return status.awaits.startsWith("for admission") || members.get(status.name)?.verdict !== "up";
}
