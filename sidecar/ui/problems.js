// The open problems. The agent decides what a problem is, and describes it.

/** @import { Resource } from "./resources.js" */
/** @import { Endpoint, OpenProblem, OpenProblems } from "./types.js" */

import { sentence } from "./incident-list.js";
import { resource } from "./resources.js";
import { time } from "./widgets.js";

const INTERVAL_MS = 2000;

/** The reasons for which an endpoint is unlisted although nothing has failed. */
const PLANNED = ["starting", "draining", "member-draining", "not-holder"];

export const REASONS = new Map([
  ["passing", ""],
  ["warning", "It reports a warning"],
  ["starting", "It is starting"],
  ["check-failed", "Its check failed"],
  ["reported-failing", "It reports a failure"],
  ["draining", "It is drained"],
  ["member-draining", "Its member is drained"],
  ["member-degraded", "Its member loses packets"],
  ["member-unreachable", "Its member is unreachable"],
  ["not-holder", "It does not hold its lock"],
]);

/** @returns {Resource<OpenProblems>} */
export function openProblems() {
  return resource("problems", INTERVAL_MS);
}

/** The problems, unless the list is out of date. */
export function currentProblems() {
  const { data, isStale } = openProblems();
  return data && !isStale ? data.problems : [];
}

/** @param {OpenProblem} problem */
export function describe(problem) {
  const { ended, summary } = problem;
  return [sentence(problem), ended && [" at ", time(ended)], !summary.endsWith(".") && "."];
}

/**
 * A check that fails is no problem until its app has had time to start.
 * @param {Endpoint} endpoint
 */
export function isPlanned({ health, reason, member, app }) {
  if (health !== "failing") return false;
  if (reason !== "check-failed") return PLANNED.includes(reason);
  return !currentProblems().some(({ type, name, members, count }) => {
    const isThere = members.includes(member) || count > members.length;
    return type === "app-failing" && name === app && isThere;
  });
}
