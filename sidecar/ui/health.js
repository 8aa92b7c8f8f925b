// Summarizes the cluster's health in one line.

/** @import { Status } from "./types.js" */

import { cluster, countStates, isExcluded, STATES } from "./cluster.js";
import { number, plural } from "./format.js";

/**
 * `state` selects the icon and the colour.
 * @param {Status} status
 * @returns {{ state: string, title: string, detail: string }}
 */
export function health(status) {
  const counts = countStates(cluster.members.values());
  const count = (/** @type {string} */ state) => counts.get(state) ?? 0;
  const total = cluster.members.size - count("left");
  const problems = STATES.slice(0, STATES.indexOf("alive")).filter(count);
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
  if (problems.length > 0) {
    const parts = problems.map((state, index) => {
      return `${index === 0 ? plural(count(state), "member") : number(count(state))} ${state}`;
    });
    const detail = `The cluster has a quorum and keeps making decisions. ${alive}.`;
    return answer("suspect", parts.join(", "), detail);
  }
  if (status.conflict || status.memory_failed) {
    return answer("suspect", "Cluster needs attention", `${alive}.`);
  }
  if ((status.fault_tolerance ?? Infinity) < fullTolerance(status)) {
    return answer("suspect", "Fault tolerance is reduced", `A voter is not working. ${alive}.`);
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
