// Summarizes the cluster's health in one line.

/** @import { Status } from "./types.js" */

import { cluster, countStates, isExcluded } from "./cluster.js";
import { number, plural } from "./format.js";
import { openProblems } from "./problems.js";

/**
 * `state` selects the icon and the colour.
 * @param {Status} status
 * @returns {{ state: string, title: string, detail: string }}
 */
export function health(status) {
  const counts = countStates(cluster.members.values());
  const count = (/** @type {string} */ state) => counts.get(state) ?? 0;
  const { data, isStale, error } = openProblems();
  const total = cluster.members.size - count("left") - count("removed");
  const alive = `${number(count("alive"))} of ${plural(total, "member")} alive`;
  /** @type {(state: string, title: string, detail: string) => ReturnType<typeof health>} */
  const answer = (state, title, detail) => ({ state, title, detail });

  if (cluster.connection !== "live") {
    return answer("unknown", "Cluster state unknown", `Last known: ${alive}.`);
  }
  if (isExcluded()) {
    return answer("unknown", "Cluster state unknown", "This agent is not a member at the moment.");
  }
  if (!data && !error) return answer("loading", "Checking the cluster…", `${alive}.`);
  if (data?.headline && !isStale) {
    const [{ type }] = data.problems;
    if (type === "forming") {
      return answer("unknown", data.headline, `${alive}. There is no coordinator yet.`);
    }
    const isCritical = data.problems.some(({ severity }) => severity === "critical");
    const detail =
      status.quorum === "held"
        ? `The cluster has a quorum and keeps making decisions. ${alive}.`
        : `${alive}, as far as this agent can see.`;
    return answer(isCritical ? "dead" : "suspect", data.headline, detail);
  }
  if (!data?.complete || isStale) {
    const detail = `${alive}, but services, locks or shards could not be checked.`;
    return answer("unknown", "Cluster state partly unknown", detail);
  }
  if (count("alive") < total) return answer("alive", "Cluster is healthy", `${alive}.`);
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
