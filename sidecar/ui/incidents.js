// Groups the event log into incidents: things that happened together, for the same reason.

/** @import { Episode } from "./episodes.js" */
/** @import { Entry } from "./types.js" */

import { findEpisodes } from "./episodes.js";
import { eventLog } from "./event-log.js";
import { Handovers } from "./handovers.js";
import { parseCursor } from "./stream.js";

/**
 * @typedef {object} Incident
 * @property {string} type The type of its events, or how its episodes turned out.
 * @property {string} kind The filter that selects it.
 * @property {Entry} first
 * @property {number} last When its last entry happened.
 * @property {Entry[]} entries
 * @property {Episode[]} episodes
 * @property {Set<string>} from The members that had the role, lock or shards before.
 * @property {Incident[]} effects
 * @property {Incident} [cause] The failure or departure that led to it, or that it is part of.
 */

/** Similar events form one incident if they are at most this far apart. */
const PAUSE_MS = 5000;
const MAX_LENGTH_MS = 60_000;
/** How long after a failure a takeover counts as its effect. */
const EFFECT_MS = 60_000;
/** An app that is reported this close to the discovery of its member was already running. */
const FOUND_MS = 1000;
/** An app that comes up this soon after its member is part of the member's return. */
const RETURN_MS = 10_000;

/** Events that end an incident, and the type of that incident. */
const ENDINGS = new Map([
  ["quorum-regained", "quorum-lost"],
  ["self-readmitted", "self-removed"],
]);

const KINDS = new Map([
  ["member-up", "members"],
  ["member-found", "members"],
  ["member-updated", "apps"],
  ["app-up", "apps"],
  ["app-down", "apps"],
  ["app-health", "apps"],
  ["coordinator-changed", "coordinator"],
  ["quorum-lost", "failures"],
  ["quorum-regained", "failures"],
  ["self-removed", "failures"],
  ["self-readmitted", "failures"],
  ["lock-held", "locks"],
  ["lock-free", "locks"],
  ["shard-owned", "shards"],
  ["shard-free", "shards"],
  ["gap", "gap"],
]);

let cached = { version: -1, list: /** @type {Incident[]} */ ([]) };

/** All incidents, newest first. */
export function incidents() {
  if (cached.version !== eventLog.version) {
    cached = { version: eventLog.version, list: findIncidents(eventLog.entries).reverse() };
  }
  return cached.list;
}

/**
 * Whether something went wrong, as opposed to a routine change.
 * @param {Incident} incident
 */
export function isFailure({ kind, type, first }) {
  if (type === "app-health") return first.health === "failing";
  if (type !== "app-down") return kind === "failures" || kind === "gap";
  if (first.cause === "signalled") return !/^(SIG)?(TERM|INT)$/.test(first.signal ?? "");
  return first.cause === "lost" || (first.cause === "exited" && first.status !== 0);
}

/** @param {Episode} episode */
function outcome({ verdict, phases, isBack, isOver }) {
  const states = phases.map((phase) => phase.state);
  if (verdict?.type === "member-left" || states.at(-1) === "left") return "left";
  if (verdict?.cause === "replaced" || (isOver && !verdict)) return "restarted";
  if (verdict) return verdict.grounds?.reason === "operator" ? "removed" : "dead";
  if (states.includes("degraded")) return "degraded";
  if (isBack) return "recovered";
  return states.includes("unreachable") ? "unreachable" : "suspect";
}

/**
 * What an event is about, apart from its member.
 * @param {Entry} entry
 */
function subjectOf({ type, lock, group, app }) {
  return `${type.split("-")[0]} ${lock ?? group ?? app ?? ""}`;
}

/**
 * Identifies a member within one run of this agent.
 * @param {Entry} entry
 */
function memberKey({ id, name }) {
  return `${parseCursor(id).origin} ${name}`;
}

/**
 * An agent that starts reports `member-up` for all members of the first view that it receives.
 * Returns when it found each member that was in the cluster before it.
 * @param {Entry[]} entries
 */
function alreadyPresent(entries) {
  const older = entries.filter((entry) => entry.type === "member-up" && entry.earlierView);
  const late = older.filter(({ view = 0, earlierView = view }) => earlierView < view);
  const firstViews = new Set(late.map(({ view }) => view));
  const present = older.filter(({ view }) => firstViews.has(view));
  return new Map(present.map((entry) => [memberKey(entry), entry.at]));
}

/**
 * A member that returns publishes its tags and apps again. Finds the events that only repeat them.
 * @param {Entry[]} entries
 */
function findRepeats(entries) {
  /** @type {Set<Entry>} */
  const repeats = new Set();
  /** @type {Map<string, string | undefined>} */
  const tags = new Map();
  /** @type {Map<string, Entry>} The latest event about each app of each member. */
  const apps = new Map();
  /** @type {Map<string, number>} Until when each member counts as returning. */
  const returning = new Map();
  for (const entry of entries) {
    const { type, name, at } = entry;
    if (type === "gap") for (const map of [tags, apps, returning]) map.clear();
    if (type === "member-updated" && tags.get(name) === entry.tags) repeats.add(entry);
    if (type === "member-updated" || type === "member-up" || !tags.get(name)) {
      tags.set(name, entry.tags);
    }
    if (type === "member-up" || type === "self-readmitted") returning.set(name, at + RETURN_MS);
    if (!type.startsWith("app-")) continue;

    const key = JSON.stringify([name, entry.app]);
    const before = apps.get(key);
    apps.set(key, entry);
    if (endedWithMember(entry)) returning.set(name, Infinity);
    if (!before) continue;
    const isReturning = at <= (returning.get(name) ?? 0);
    const resumes = before.type !== "app-down" || (isReturning && endedWithMember(before));
    const isReady = entry.health === "passing" && before.type === "app-up" && repeats.has(before);
    if (type === "app-up" ? resumes : isReturning && isReady) repeats.add(entry);
  }
  return repeats;
}

/** @param {Entry} entry */
function endedWithMember({ type, cause }) {
  return type === "app-down" && cause?.startsWith("member-");
}

/** @param {Entry[]} entries */
function findIncidents(entries) {
  const { episodes, returns } = findEpisodes(entries);
  const starts = new Map(episodes.map((episode) => [episode.first, episode]));
  /** @type {Incident[]} */
  const all = [];
  /** @type {Map<string, Incident>} The latest incident of each type and subject. */
  const latest = new Map();
  /** @type {Map<string, Incident>} The latest failure or departure of each member. */
  const failures = new Map();
  const handovers = new Handovers();
  const found = alreadyPresent(entries);
  const repeats = findRepeats(entries);
  /** @type {Map<string, Incident>} The incidents that wait for one of the `ENDINGS`, by type. */
  const open = new Map();

  for (const entry of entries) {
    if (entry.type === "gap") open.clear();
    const ended = open.get(ENDINGS.get(entry.type) ?? "");
    if (ended) {
      ended.last = entry.at;
      ended.entries.push(entry);
      open.delete(ended.type);
      continue;
    }
    const episode = starts.get(entry);
    const isFound = Math.abs((found.get(memberKey(entry)) ?? Infinity) - entry.at) < FOUND_MS;
    const eventType = isFound && entry.type === "member-up" ? "member-found" : entry.type;
    const type = episode ? outcome(episode) : eventType;
    const kind = episode ? (type === "left" ? "members" : "failures") : KINDS.get(type);
    if (!kind || returns.has(entry) || handovers.isDuplicate(entry)) continue;
    if (endedWithMember(entry) || repeats.has(entry)) continue;
    if (type === "app-up" && isFound) continue;

    const variant = kind === "apps" && [entry.health, entry.cause, entry.status, entry.signal];
    const key = `${type} ${subjectOf(entry)} ${variant}`;
    let incident = latest.get(key);
    const isSeparate = !episode && !["members", "apps", "shards"].includes(kind);
    if (!incident || isSeparate || !continues(incident, entry)) {
      const lists = { entries: [], episodes: [], effects: [] };
      incident = { type, kind, first: entry, last: entry.at, from: new Set(), ...lists };
      latest.set(key, incident);
      all.push(incident);
    }
    if (type === "quorum-lost" || type === "self-removed") open.set(type, incident);
    incident.last = entry.at;
    incident.entries.push(entry);
    if (episode) incident.episodes.push(episode);
    if (episode && type !== "recovered") failures.set(entry.name, incident);
    for (const name of handovers.record(entry)) incident.from.add(name);
    linkCause(incident, failures);
  }
  linkSuspicions(all);
  return all.filter((incident) => !incident.entries.every((entry) => handovers.isPassedOn(entry)));
}

/**
 * @param {Incident} incident
 * @param {Entry} entry
 */
function continues({ first, last }, { at }) {
  return at - last <= PAUSE_MS && at - first.at <= MAX_LENGTH_MS;
}

/**
 * @param {Incident} incident
 * @param {Map<string, Incident>} failures
 */
function linkCause(incident, failures) {
  for (const name of incident.from) {
    const failure = failures.get(name);
    if (incident.cause || !failure || incident.last - failure.last > EFFECT_MS) continue;
    incident.cause = failure;
    failure.effects.push(incident);
  }
}

/**
 * Makes the suspicions that overlap a loss of the quorum, and led to no verdict, a part of it.
 * @param {Incident[]} all
 */
function linkSuspicions(all) {
  const suspicions = all.filter(({ type }) => /^(suspect|unreachable|recovered)$/.test(type));
  for (const loss of all.filter(({ type }) => type === "quorum-lost")) {
    const until = loss.entries.length > 1 ? loss.last : loss.first.at + EFFECT_MS;
    for (const suspicion of suspicions) {
      if (suspicion.cause || suspicion.first.at > until) continue;
      if (suspicion.episodes.every(({ end = Infinity }) => end < loss.first.at)) continue;
      suspicion.cause = loss;
      loss.effects.push(suspicion);
    }
  }
}
