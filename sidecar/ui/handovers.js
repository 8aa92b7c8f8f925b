// Tracks who had the coordinator's role, each lock and each shard, to recognize a move.

/** @import { Entry } from "./types.js" */

/** A release and an acquisition are one move if they are at most this far apart. */
const MOVE_MS = 60_000;

export class Handovers {
  /** @type {Map<string, Entry>} The latest event about each role, lock and shard. */
  #latest = new Map();
  /** @type {Set<string>} */
  #grants = new Set();
  /** @type {Map<Entry, number>} For each release, how many of its items have a new holder. */
  #passedOn = new Map();

  /**
   * Whether this was reported before. A coordinator reports its term again after it has changed
   * the voters, and a lock's grant can come from both the stream and the coordinator's records.
   * @param {Entry} entry
   */
  isDuplicate(entry) {
    if (entry.type === "coordinator-changed") {
      const before = this.#latest.get("coordinator");
      return before?.name === entry.name && before.epoch === entry.epoch;
    }
    return entry.type === "lock-held" && this.#grants.has(`${entry.token} ${entry.lock}`);
  }

  /**
   * Records an event, and returns the members from which its member took over.
   * @param {Entry} entry
   */
  record(entry) {
    if (entry.type === "gap") this.#latest.clear();
    if (entry.type === "lock-held") this.#grants.add(`${entry.token} ${entry.lock}`);
    /** @type {string[]} */
    const from = [];
    for (const item of itemsOf(entry)) {
      const before = this.#latest.get(item);
      this.#latest.set(item, entry);
      if (!before || isRelease(entry)) continue;
      if (isRelease(before)) {
        if (entry.at - before.at > MOVE_MS) continue;
        this.#passedOn.set(before, (this.#passedOn.get(before) ?? 0) + 1);
      }
      if (before.name !== entry.name) from.push(before.name);
    }
    return from;
  }

  /**
   * Whether this is a release that is only the first half of a move.
   * @param {Entry} entry
   */
  isPassedOn(entry) {
    return this.#passedOn.get(entry) === (entry.shards?.length ?? 1);
  }
}

/** @param {Entry} entry */
function isRelease({ type }) {
  return type.endsWith("-free");
}

/** @param {Entry} entry */
function itemsOf({ type, lock, group, shards = [] }) {
  if (type === "coordinator-changed") return ["coordinator"];
  return lock === undefined ? shards.map((shard) => `${shard} ${group}`) : [`lock ${lock}`];
}
