// Follows each member through the event log, and finds the periods in which it was not alive.

/** @import { Entry } from "./types.js" */

/**
 * A period from the first suspicion of a member, or its departure, until it is back.
 * @typedef {object} Episode
 * @property {Entry} first
 * @property {{ state: string, at: number }[]} phases Each lasts until the next one begins.
 * @property {Entry} [verdict] The `member-dead` or `member-left` event.
 * @property {string} [silence] How this agent's own probe failed.
 * @property {boolean} [isOver] Whether the instance has ended, so that only a new one can return.
 * @property {number} [end]
 * @property {boolean} [isBack] False if the episode ends because events are missing.
 */

const PHASES = new Map([
  ["member-suspect", "suspect"],
  ["member-degraded", "degraded"],
  ["member-unreachable", "unreachable"],
  ["member-dead", "dead"],
  ["member-left", "left"],
]);

/**
 * Returns the episodes in the order of their start, and the `member-up` events that end one.
 * @param {Entry[]} entries
 */
export function findEpisodes(entries) {
  /** @type {Episode[]} */
  const episodes = [];
  /** @type {Set<Entry>} */
  const returns = new Set();
  /** @type {Map<string, Episode>} */
  const open = new Map();
  for (const entry of entries) {
    const { type, name, at } = entry;
    const state = entry.cause === "goodbye" ? "left" : PHASES.get(type);
    let episode = open.get(name);
    if (type === "gap") {
      for (const interrupted of open.values()) interrupted.end = at;
      open.clear();
    } else if (state) {
      // A hint about the next instance does not change the verdict on this one.
      if (episode?.verdict) continue;
      if (!episode) {
        episode = { first: entry, phases: [] };
        open.set(name, episode);
        episodes.push(episode);
      }
      episode.phases.push({ state, at });
      episode.silence ??= entry.silence;
      if (type === "member-dead" || type === "member-left") episode.verdict = entry;
      episode.isOver ||= state === "dead" || state === "left" || entry.cause === "superseded";
    } else if (episode && type === (episode.isOver ? "member-up" : "member-reachable")) {
      Object.assign(episode, { end: at, isBack: true });
      open.delete(name);
      returns.add(entry);
    }
  }
  return { episodes, returns };
}
