// Describes an incident in one line.

/** @import { Content } from "./dom.js" */
/** @import { Episode } from "./episodes.js" */
/** @import { Incident } from "./incidents.js" */

import { unique } from "./collections.js";
import { appEnding, compareNames, duration, number, plural } from "./format.js";
import { joined, memberLink, nameLink, text } from "./widgets.js";

const NUMBERS = ["two", "three", "four", "five", "six", "seven", "eight", "nine"];
const MAX_NAMES = 4;

/** For each way in which probes fail: what failed, and how. */
const FAILURES = new Map([
  ["cut-off", ["host", "cut off"]],
  ["refused", ["agent", "crashed"]],
  ["stalled", ["agent", "stalled"]],
  ["replaced", ["agent", "replaced"]],
]);

/**
 * "n1, n2, n3, n4 and 7 more".
 * @param {string[]} names
 */
export function nameList(names) {
  const links = names.slice(0, MAX_NAMES).sort(compareNames).map(memberLink);
  const rest = names.length - MAX_NAMES;
  return [joined(links), rest > 0 && ` and ${number(rest)} more`];
}

/** @param {Incident} incident */
export function namesOf(incident) {
  return unique(incident.entries.map((entry) => entry.name));
}

/**
 * "n3 in zone b", or "two hosts in zone b".
 * @param {Incident} incident
 * @param {string} noun
 */
function subject(incident, noun = "member") {
  const count = namesOf(incident).length;
  const zones = unique(incident.entries.map((entry) => entry.zone));
  const where = zones.length === 1 ? zones[0] && [" in zone ", text(zones[0])] : null;
  if (count === 1) return [memberLink(incident.first.name), where];
  const spread = zones.length > 1 && zones.every(Boolean) && ` in ${inWords(zones.length)} zones`;
  return [`${inWords(count)} ${noun}s`, where, spread];
}

/** @param {number} count At least 2. */
function inWords(count) {
  return NUMBERS[count - 2] ?? number(count);
}

/**
 * The longest of the durations, which is when all members had got that far.
 * @param {Episode[]} episodes
 * @param {(episode: Episode) => number} measure
 */
function longest(episodes, measure) {
  return duration(episodes.reduce((most, episode) => Math.max(most, measure(episode)), 0));
}

/** @param {Episode[]} episodes */
function comeback(episodes) {
  const back = episodes.filter((episode) => episode.isBack);
  if (back.length === 0) return "";
  const who = back.length < episodes.length ? `${number(back.length)} ` : "";
  return `, ${who}back after ${longest(back, ({ first, end = 0 }) => end - first.at)}`;
}

/** @param {Episode} episode */
function timeToVerdict({ first, verdict = first }) {
  // The coordinator can receive the first report before this agent suspects anything.
  return Math.max(verdict.at - first.at, verdict.grounds?.took_ms ?? 0);
}

/**
 * Returns the name of an icon, and the sentence.
 * @param {Incident} incident
 * @param {string} [silence] How the probes of its members failed, if that is known.
 * @returns {[string, ...Content[]]}
 */
export function describe(incident, silence = "") {
  const { type, episodes } = incident;
  if (episodes.length === 0) return describeEvents(incident);
  const [noun, verb] = FAILURES.get(silence) ?? ["member", "failed"];
  const [who, back] = [subject(incident), comeback(episodes)];
  switch (type) {
    case "dead": {
      if (!episodes.some(timeToVerdict)) return ["dead", who, " declared dead", back];
      const verdict = `verdict after ${longest(episodes, timeToVerdict)}`;
      return ["dead", subject(incident, noun), ` ${verb}, ${verdict}`, back];
    }
    case "removed":
      return ["dead", who, " removed by an operator", back];
    case "restarted":
      return ["back", who, " restarted"];
    case "left":
      return ["left", who, " left", back];
    case "degraded":
      return ["degraded", who, " reachable from only some members", back];
    case "recovered":
      return ["suspect", who, " suspected", back];
    default: {
      const isOpen = episodes.some((episode) => episode.end === undefined);
      const state = type === "suspect" ? "suspected" : type;
      return [type, who, ` ${state}, ${isOpen ? "no verdict yet" : "outcome unknown"}`];
    }
  }
}

/**
 * @param {Incident} incident
 * @returns {[string, ...Content[]]}
 */
function describeEvents(incident) {
  const { first, entries } = incident;
  const member = memberLink(first.name);
  const from = incident.from.size > 0 && [" moved from ", nameList([...incident.from]), " to "];
  const lock = ["lock ", nameLink("locks", first.lock ?? "")];
  const count = unique(entries.flatMap((entry) => entry.shards ?? [])).length;
  const shards = [plural(count, "shard"), " of ", nameLink("shards", first.group ?? "")];
  /** @param {string} change */
  const app = (change) => ["app ", text(first.app ?? ""), ` ${change} on `, subject(incident)];
  const length = entries.length > 1 && duration(incident.last - first.at);
  switch (incident.type) {
    case "member-up":
      return ["joined", subject(incident), " joined"];
    case "member-found":
      return ["alive", "this agent found ", subject(incident), " already in the cluster"];
    case "member-updated":
      return ["tag", "tags changed on ", subject(incident)];
    case "app-up":
      return ["app", app("started")];
    case "app-down":
      return ["app", app(appEnding(first.cause, first))];
    case "app-health":
      return [first.health ?? "app", app(`changed to ${first.health}`)];
    case "coordinator-changed":
      return ["coordinator", member, from ? " became the coordinator" : " is the coordinator"];
    case "quorum-lost":
      return ["dead", "quorum lost, as seen by ", member, length && `, regained after ${length}`];
    case "quorum-regained":
      return ["back", "quorum regained"];
    case "self-removed":
      return ["dead", member, " (this agent) was removed", length && `, back after ${length}`];
    case "self-readmitted":
      return ["back", member, " (this agent) rejoined"];
    case "lock-held":
      return ["lock", lock, from || " acquired by ", member];
    case "lock-free":
      return ["lock", lock, " no longer held by ", member];
    case "shard-owned": {
      const to = namesOf(incident);
      return to.some((name) => incident.from.has(name))
        ? ["shard", shards, " moved between ", nameList(unique([...incident.from, ...to]))]
        : ["shard", shards, from || " acquired by ", nameList(to)];
    }
    case "shard-free":
      return ["shard", shards, " no longer owned by ", nameList(namesOf(incident))];
    default:
      return first.cause === "restart"
        ? ["unknown", "this agent restarted, so events may be missing"]
        : ["unknown", "events are missing before this time: the agent's buffer overflowed"];
  }
}
