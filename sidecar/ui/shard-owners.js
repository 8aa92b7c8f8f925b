// Gives each worker a stable letter and colour, and remembers the previous owner of each shard.

/** @import { ShardTable } from "./types.js" */

const COLOURS = 8;

/**
 * @typedef {object} Owners
 * @property {Map<string, number>} slots The number behind each worker's letter and colour.
 * @property {Map<number, string>} current
 * @property {Map<number, { worker: string, token: number | null }>} previous
 *   `token` belongs to the successor, so the entry is only valid for that token.
 * @property {number} seenAt
 */

/** After a longer pause, a shard may have had other owners that the page did not see. */
const MAX_PAUSE_MS = 30_000;

/** @type {Map<string, Owners>} */
const groups = new Map();

/**
 * @param {ShardTable} table
 * @returns {Owners}
 */
export function trackOwners({ name, workers, shards }) {
  /** @type {Owners} */
  const owners = groups.get(name) ?? {
    slots: new Map(),
    current: new Map(),
    previous: new Map(),
    seenAt: 0,
  };
  groups.set(name, owners);
  const { slots, current, previous } = owners;
  if (Date.now() - owners.seenAt > MAX_PAUSE_MS) {
    for (const map of [slots, current, previous]) map.clear();
  }
  owners.seenAt = Date.now();
  for (const worker of [...workers.map((each) => each.name), ...shards.map((s) => s.worker)]) {
    if (worker !== null && !slots.has(worker)) slots.set(worker, slots.size);
  }
  for (const { shard, worker, token } of shards) {
    if (worker === null || token === null) continue;
    const before = current.get(shard);
    if (before !== undefined && before !== worker) previous.set(shard, { worker: before, token });
    current.set(shard, worker);
  }
  return owners;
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
