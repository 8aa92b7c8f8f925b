// The page's copy of the cluster's state, and whether that copy is current.

/** @import { Member, Status } from "./types.js" */

import { now } from "./clock.js";
import { compareNames } from "./format.js";

/** Member states, the most serious first. */
export const STATES = ["dead", "unreachable", "suspect", "degraded", "alive", "left"];

export const cluster = {
  /** @type {"connecting" | "live" | "broken"} */
  connection: "connecting",
  /** Why the connection broke. */
  failure: "",
  /** When the data was last known to be current, or 0 if there is no data. */
  confirmedAt: 0,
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
 * Counts members by state.
 * @param {Iterable<Member>} members
 */
export function countStates(members) {
  const counts = new Map(STATES.map((state) => [state, 0]));
  for (const { state } of members) counts.set(state, (counts.get(state) ?? 0) + 1);
  return counts;
}

/** @param {Member} member */
export function hasProblem(member) {
  return member.state !== "alive" && member.state !== "left";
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
