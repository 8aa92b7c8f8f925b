// Summarizes the cluster's health in one line.

/** @import { Status } from "./types.js" */

import { cluster, countStates, isExcluded, STATES } from "./cluster.js";
import { groupBy } from "./collections.js";
import { number, plural } from "./format.js";
import { findProblems } from "./problems.js";

/** The most conditions in the headline. */
const MAX_PARTS = 4;

/**
 * `state` selects the icon and the colour.
 * @param {Status} status
 * @returns {{ state: string, title: string, detail: string }}
 */
export function health(status) {
  const counts = countStates(cluster.members.values());
  const count = (/** @type {string} */ state) => counts.get(state) ?? 0;
  const { problems, failing, isLoading, error } = findProblems();
  const total = cluster.members.size - count("left") - count("removed");
  const states = STATES.slice(0, STATES.indexOf("alive")).filter(count);
  const alive = `${number(count("alive"))} of ${plural(total, "member")} alive`;
  /** @type {(state: string, title: string, detail: string) => ReturnType<typeof health>} */
  const answer = (state, title, detail) => ({ state, title, detail });

  if (cluster.connection !== "live") {
    return answer("unknown", "Cluster state unknown", `Last known: ${alive}.`);
  }
  if (isExcluded()) {
    return answer("unknown", "Cluster state unknown", "This agent is not a member at the moment.");
  }
  if (status.quorum === "lost") {
    return answer("dead", "Quorum lost", `${alive}, as far as this agent can see.`);
  }
  if (status.quorum !== "held") {
    return answer("unknown", "Cluster is forming", `${alive}. There is no coordinator yet.`);
  }
  if (states.length > 0 || problems.length > 0) {
    const parts = states.map((state, index) => {
      return `${index === 0 ? plural(count(state), "member") : number(count(state))} ${state}`;
    });
    for (const group of groupBy(problems, ({ noun, condition }) => noun + condition).values()) {
      const sum = group.reduce((sum, problem) => sum + problem.count, 0);
      parts.push(`${plural(sum, group[0].noun)} ${group[0].condition}`);
    }
    const title = parts.slice(0, MAX_PARTS).join(", ") + (parts.length > MAX_PARTS ? ", …" : "");
    const detail = `The cluster has a quorum and keeps making decisions. ${alive}.`;
    return answer(problems.length > 0 ? "dead" : "suspect", title, detail);
  }
  if (status.conflict || status.memory_failed) {
    return answer("suspect", "Cluster needs attention", `${alive}.`);
  }
  if ((status.fault_tolerance ?? Infinity) < fullTolerance(status)) {
    return answer("suspect", "Fault tolerance is reduced", `A voter is not working. ${alive}.`);
  }
  if (failing.length > 0) {
    const title = `An app is failing on ${plural(failing.length, "member")}`;
    return answer("suspect", title, `${alive}.`);
  }
  if (isLoading) return answer("loading", "Checking services, locks and shards…", `${alive}.`);
  if (error) {
    const detail = `${alive}, but services, locks or shards could not be checked.`;
    return answer("unknown", "Cluster state partly unknown", detail);
  }
  const all = total === 1 ? "Its only member is" : `All ${number(total)} members are`;
  return answer("alive", "Cluster is healthy", `${all} alive.`);
}

/**
 * How many voters may fail while all of them work.
 * @param {Status} status
 */
export function fullTolerance(status) {
  return Math.max(0, status.voters.length - 1) >> 1;
}
