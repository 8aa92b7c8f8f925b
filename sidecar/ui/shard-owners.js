// Gives each worker a stable letter and colour, and remembers the previous owner of each shard.

/** @import { ShardTable, StreamEvent } from "./types.js" */

/** How long a shard stays marked after it has moved. */
export const RECENT_MS = 60_000;
const COLOURS = 8;

/**
 * @typedef {object} Owners
 * @property {Map<string, number>} slots The number behind each worker's letter and colour.
 * @property {Map<string, string>} members The member of each worker.
 * @property {Map<number, string>} current
 * @property {Map<number, { worker: string, token: number | null }>} previous
 *   `token` belongs to the successor, so the entry is only valid for that token.
 * @property {number} seenAt
 */

/** After a longer pause, a shard may have had other owners that the page did not see. */
const MAX_PAUSE_MS = 30_000;

/** @type {Map<string, Owners>} */
const groups = new Map();

/** @type {Map<string, Map<number, StreamEvent>>} The last release of each shard, by group. */
const releases = new Map();

/**
 * @param {ShardTable} table
 * @returns {Owners}
 */
export function trackOwners({ name, workers, shards }) {
  /** @type {Owners} */
  const owners = groups.get(name) ?? {
    slots: new Map(),
    members: new Map(),
    current: new Map(),
    previous: new Map(),
    seenAt: 0,
  };
  groups.set(name, owners);
  const { slots, members, current, previous } = owners;
  if (Date.now() - owners.seenAt > MAX_PAUSE_MS) {
    for (const map of [slots, members, current, previous]) map.clear();
  }
  owners.seenAt = Date.now();
  for (const worker of [...workers.map((each) => each.name), ...shards.map((s) => s.worker)]) {
    if (worker !== null && !slots.has(worker)) slots.set(worker, slots.size);
  }
  for (const worker of workers) members.set(worker.name, worker.member);
  for (const { shard, worker, token } of shards) {
    if (worker === null || token === null) continue;
    const release = releases.get(name)?.get(shard);
    if (release?.worker) members.set(release.worker, release.member.name);
    const before = release?.worker ?? current.get(shard);
    current.set(shard, worker);
    if (before === undefined || before === worker) continue;
    previous.set(shard, { worker: before, token });
    if (!slots.has(before)) slots.set(before, slots.size);
  }
  return owners;
}

/**
 * Remembers a `shard-free` event. This covers moves while another view is open.
 * @param {StreamEvent} event
 */
export function recordRelease(event) {
  const { group = "", shards = [] } = event;
  const ofGroup = releases.get(group) ?? new Map();
  releases.set(group, ofGroup);
  for (const shard of shards) ofGroup.set(shard, event);
  setTimeout(() => {
    for (const shard of shards) if (ofGroup.get(shard) === event) ofGroup.delete(shard);
    if (ofGroup.size === 0 && releases.get(group) === ofGroup) releases.delete(group);
  }, 2 * RECENT_MS);
}

/**
 * A worker's letter (A to Z, then AA), and the CSS class of its colour.
 * @param {Owners} owners
 * @param {string} worker
 */
export function workerKey({ slots }, worker) {
  const slot = slots.get(worker) ?? 0;
  let letter = "";
  for (let rest = slot; rest >= 0; rest = Math.floor(rest / 26) - 1) {
    letter = String.fromCharCode(65 + (rest % 26)) + letter;
  }
  return { letter, colour: `owner-${slot % COLOURS}` };
}

/**
 * A worker's name. A generated one means nothing to the reader, so its member comes first.
 * @param {Owners} owners
 * @param {string} worker
 */
export function workerLabel({ members }, worker) {
  const member = members.get(worker);
  return member && /^[0-9a-f]{12}$/.test(worker) ? `${member} (worker ${worker})` : worker;
}
