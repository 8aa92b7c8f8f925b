// Finds what is wrong with services, locks and shards right now.

/** @import { Content } from "./dom.js" */
/** @import { Resource } from "./resources.js" */
/** @import { Endpoint, Incident, Lock, Service, ShardGroup, ShardTable } from "./types.js" */

import { now } from "./clock.js";
import { cluster, isRemoved } from "./cluster.js";
import { unique } from "./collections.js";
import { age, appEnding, appHealth, number, plural } from "./format.js";
import { endpointRecords, failures, history } from "./history.js";
import { failureText } from "./holders.js";
import { sentence } from "./incident-list.js";
import { resource } from "./resources.js";
import { isStarting, latestChanges } from "./starts.js";
import { memberLink, nameLink, serviceLink, text, time } from "./widgets.js";

/**
 * The headline counts problems as "`count` `noun`s `condition`".
 * @typedef {{ name: string, noun: string, condition: string, count: number, content: Content }}
 *   Problem
 * @typedef {<T>(resource: Resource<T>) => T | undefined} Read
 */

const INTERVAL_MS = 5000;
const HISTORY_INTERVAL_MS = 60_000;
/** A lock or a shard that changes hands has no holder for a moment. */
const HANDOVER_MS = 3000;
/** How long an endpoint may take to start. */
const START_MS = 5 * 60_000;
/** How long after its last crash a crash loop counts as over. */
const CRASH_LOOP_MS = 60_000;
/** How long after its last endpoint has failed a service counts as retired. */
const RETIRED_MS = 24 * 3_600_000;
const FAILURES_IN_A_ROW = 3;
/** The most services, locks and groups of which details are requested. */
const MAX_DETAILS = 6;

/** The reasons for which an endpoint is unlisted although nothing has failed. */
const PLANNED = ["starting", "draining", "member-draining", "not-holder"];

/** The reasons for which a worker gives up its shards on purpose. */
const STOPPED = ["left", "leaving", "drained"];

export const REASONS = new Map([
  ["passing", ""],
  ["warning", "It reports a warning"],
  ["starting", "It is starting"],
  ["check-failed", "Its check failed"],
  ["reported-failing", "It reports a failure"],
  ["draining", "It is drained"],
  ["member-draining", "Its member is drained"],
  ["member-unreachable", "Its member is unreachable"],
  ["not-holder", "It does not hold its lock"],
]);

let hasLoaded = false;

/** @param {Endpoint} endpoint */
export function isPlanned({ health, reason, member, app }) {
  if (health !== "failing") return false;
  if (reason !== "check-failed") return PLANNED.includes(reason);
  const { data, error } = latestChanges();
  return (!data && !error) || isStarting(member, app, data);
}

/**
 * `failing` names the members with a failing app. `isLoading` is true only before the first answer.
 * `error` is that of a failed request.
 */
export function findProblems() {
  /** @type {Resource<unknown>[]} */
  const used = [];
  /** @type {Read} */
  const read = (resource) => {
    used.push(resource);
    return resource.isStale ? undefined : resource.data;
  };
  const hasQuorum = cluster.status?.quorum === "held";
  const problems = [services(read), hasQuorum ? [locks(read), shards(read)] : []].flat(2);
  const failing = failingMembers(read);
  hasLoaded ||= used.every(({ data, error }) => data !== undefined || error);
  const errors = used.flatMap(({ error }) => error ?? []);
  const error = errors.find(({ kind }) => !kind.startsWith("no-such-"));
  return { problems, failing, isLoading: !hasLoaded, error };
}

/** @param {Read} read */
function listServices(read) {
  /** @type {Resource<{ services: Service[] }>} */
  const list = resource("services?all=true", INTERVAL_MS);
  // Just after the cluster has formed, the agent refuses to return an empty list.
  if (list.error?.kind === "not-synchronized") return [];
  return read(list)?.services;
}

/** @param {Read} read */
function failingMembers(read) {
  const endpoints = listServices(read)?.flatMap(({ endpoints }) => endpoints) ?? [];
  const reporting = endpoints.filter(({ reason }) => reason === "reported-failing");
  const reported = new Set(reporting.map(({ member, app }) => `${member}\n${app}`));
  const members = [...cluster.members.values()].filter(({ name, apps }) => {
    return Object.entries(apps).some(([app, details]) => {
      if (appHealth(details) !== "failing") return false;
      const changes = read(latestChanges());
      return reported.has(`${name}\n${app}`) || (changes && !isStarting(name, app, changes));
    });
  });
  return members.map(({ name }) => name);
}

/**
 * @param {Read} read
 * @returns {Problem[]}
 */
function services(read) {
  const [current, past] = [listServices(read), read(failures(HISTORY_INTERVAL_MS))];
  if (!current) return [];
  const endpointsOf = new Map(current.map(({ name, endpoints }) => [name, endpoints]));
  const incidents = (past?.incidents ?? []).filter(({ failure }) => failure);
  // The agent does not list a service that has no endpoints.
  const failed = endpointRecords(incidents).filter(({ record }) => {
    return isWithin(record.time, RETIRED_MS);
  });
  const names = unique([...failed.map(({ service }) => service), ...endpointsOf.keys()]);
  let details = 0;
  return names.flatMap((name) => {
    /** @type {(condition: string, ...content: Content[]) => Problem} */
    const problem = (condition, ...content) => {
      return { name, noun: "service", condition, count: 1, content };
    };
    const loop = incidents.find((incident) => isCrashLoop(incident, name));
    if (loop) return problem("in a crash loop", "Crash loop: ", sentence(loop), ".");
    const endpoints = endpointsOf.get(name) ?? [];
    if (endpoints.some(({ health }) => health !== "failing")) return [];
    const why = whyDown(endpoints, () => {
      const query = { service: name, routine: "true", limit: "20" };
      const own = details++ < MAX_DETAILS && history(query, HISTORY_INTERVAL_MS);
      const records = own ? endpointRecords(read(own)?.incidents ?? []) : failed;
      return records.find(({ service }) => service === name);
    });
    const subject = ["Service ", serviceLink(name)];
    return why ? problem("down", subject, " has no healthy endpoint. ", why) : [];
  });
}

/**
 * @param {Incident} incident
 * @param {string} name
 */
function isCrashLoop({ type, records }, name) {
  const last = type === "crash-loop" && records.findLast(({ type }) => type === "app-down");
  return last && last.service === name && isWithin(last.time, CRASH_LOOP_MS);
}

/**
 * Returns nothing if the service is only starting, or was drained or stopped on purpose.
 * @param {Endpoint[]} endpoints None of them is healthy.
 * @param {() => ReturnType<typeof endpointRecords>[number] | undefined} latestRecord
 * @returns {Content}
 */
function whyDown(endpoints, latestRecord) {
  const failing = endpoints.find((endpoint) => !isPlanned(endpoint));
  if (failing) {
    const { member, reason, note } = failing;
    const why = (REASONS.get(reason) ?? reason).replace(/^I/, "i");
    return ["On ", memberLink(member), ", ", why, note ? [": ", text(note)] : "."];
  }
  const latest = latestRecord();
  if (!latest) return null;
  const { record, incident } = latest;
  const process = ["Its process on ", memberLink(record.member)];
  if (record.type === "app-up") {
    const isPending = endpoints.some(({ reason }) => reason === "starting");
    const isLate = isPending && !isWithin(record.time, START_MS);
    return isLate && [process, ` has been starting for ${age(record.time)}.`];
  }
  const hasFailed = incident.failure && !isRemoved(record.member);
  return hasFailed && [process, ` ${appEnding(record.cause, record)} at `, time(record.time), "."];
}

/**
 * @param {Read} read
 * @returns {Problem[]}
 */
function locks(read) {
  /** @type {Resource<{ locks: Lock[] }>} */
  const list = resource("locks", INTERVAL_MS);
  const isUnheld = (/** @type {Lock} */ { holder, waiting }) => !holder && waiting > 0;
  return (read(list)?.locks ?? []).filter(isUnheld).flatMap((listed, index) => {
    const { name } = listed;
    /** @type {Lock | undefined} */
    const lock = index < MAX_DETAILS ? read(resource(`locks/${encodeURIComponent(name)}`)) : listed;
    if (!lock || !isUnheld(lock)) return [];
    if (isWithin(lock.past?.[0]?.until ?? lock.known_since, HANDOVER_MS)) return [];
    const waiters = ` has ${plural(lock.waiting, "waiter")} and no holder.`;
    const content = ["Lock ", nameLink("locks", name), waiters];
    return { name, noun: "lock", condition: "without a holder", count: 1, content };
  });
}

/**
 * @param {Read} read
 * @returns {Problem[]}
 */
function shards(read) {
  /** @type {Resource<{ groups: ShardGroup[] }>} */
  const list = resource("shards", INTERVAL_MS);
  const groups = (read(list)?.groups ?? []).filter(({ unowned, failing }) => unowned || failing);
  return groups.flatMap((group, index) => {
    const { name } = group;
    /** @type {(count: number, condition: string, ...rest: Content[]) => Problem[]} */
    const problem = (count, condition, ...rest) => {
      const share = `${number(count)} of ${plural(group.count, "shard")} ${condition}.`;
      const content = ["Shard group ", nameLink("shards", name), " has ", share, rest];
      return count > 0 ? [{ name, noun: "shard", condition, count, content }] : [];
    };
    if (index >= MAX_DETAILS) {
      return [problem(group.failing ?? 0, "failing"), problem(group.unowned, "unowned")].flat();
    }
    /** @type {ShardTable | undefined} */
    const table = read(resource(`shards/${encodeURIComponent(name)}`));
    if (!table) return [];
    const failing = (table.failing ?? []).filter(({ failures }) => failures >= FAILURES_IN_A_ROW);
    const numbers = new Set(failing.map(({ shard }) => shard));
    const unowned = table.shards.filter(({ shard, state, since }) => {
      const hasNoOwner = state === "free" || state === "unknown";
      return hasNoOwner && !numbers.has(shard) && !isWithin(since, HANDOVER_MS);
    });
    const isIdle = table.workers.every(({ state }) => STOPPED.includes(state));
    if (isIdle && unowned.length > 0 && wasStopped(read, table, unowned[0].shard)) return [];
    const [first] = failing;
    const how = first && [" On ", memberLink(first.member), ", ", failureText(first)];
    const why = !table.workers.some(({ state }) => state === "active") && " No worker is active.";
    return problem(failing.length, "failing", how).concat(problem(unowned.length, "unowned", why));
  });
}

/**
 * Whether the last workers of a group were drained or stopped gracefully.
 * @param {Read} read
 * @param {ShardTable} table
 * @param {number} shard A shard without an owner.
 */
function wasStopped(read, { name, workers }, shard) {
  if (workers.length > 0) return true;
  /** @type {ShardTable | undefined} */
  const found = read(resource(`shards/${encodeURIComponent(name)}?shard=${shard}`, INTERVAL_MS));
  return !found || STOPPED.includes(found.shards[0]?.past?.[0]?.reason ?? "");
}

/**
 * @param {string} time
 * @param {number} ms
 */
function isWithin(time, ms) {
  return now() - Date.parse(time) < ms;
}
