// The earlier holders of a lock or a shard.

/** @import { Failure, PastHolder } from "./types.js" */

import { duration } from "./format.js";
import { table } from "./table.js";
import { memberLink, note, quiet, text, time, tokenCell } from "./widgets.js";

const REASONS = new Map([
  ["freed", "released"],
  ["moved", "an operator moved it"],
  ["taken-away", "revoked"],
  ["not-renewed", "its lease was not renewed"],
  ["not-read", "it stopped reading its renewals"],
  ["not-known", "the coordinator had no record of it"],
  ["release-timeout", "it did not release the shard in time"],
  ["closed", "its connection closed"],
  ["left", "it left the group"],
  ["leaving", "its member left"],
  ["drained", "its member was drained"],
]);

const FAILURES = new Map([
  ["error", "the work failed"],
  ["check-failed", "its check failed"],
  ["stalled", "the work stalled"],
]);

/** @param {Failure} failure */
export function failureText({ reason, detail }) {
  return [FAILURES.get(reason) ?? reason, detail && [": ", text(detail)]];
}

/**
 * @param {PastHolder[]} past Most recent first.
 * @param {string | null} currentSince When the current holder began, if there is one.
 * @param {string} knownSince
 * @param {(Failure & { token: number })[]} failures
 */
export function pastHolders(past, currentSince, knownSince, failures = []) {
  const headings = ["Holder", "From", ">Held for", "Why it ended", ">Then free for", ">Token"];
  const rows = table("Earlier holders", headings, [...past.entries()], ([index, holder]) => {
    const { member, worker = member, since, until, reason, token } = holder;
    const next = past[index - 1]?.since ?? currentSince;
    const failure = failures.find((each) => each.token === token);
    return [
      token,
      [memberLink(member), worker !== member && quiet([" ", text(worker)])],
      time(since),
      duration(Date.parse(until) - Date.parse(since)),
      failure ? failureText(failure) : (REASONS.get(reason) ?? FAILURES.get(reason) ?? reason),
      next && duration(Date.parse(next) - Date.parse(until)),
      tokenCell(token),
    ];
  });
  const begin = ["The coordinator's records begin at ", time(knownSince)];
  return past.length > 0 ? [rows, note(begin, ".")] : note(begin, ", and have no earlier holder.");
}
