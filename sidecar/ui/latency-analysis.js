// Finds the slow hosts and links in a latency measurement.

/** @import { Rtt, RttRow } from "./types.js" */

import { groupBy, median } from "./collections.js";

/** A link is slow if it takes this many times as long as usual, and at least this much longer. */
const SLOW_FACTOR = 3;
const SLOW_MARGIN_US = 2000;

/** @typedef {{ from: RttRow, to: RttRow, us: number }} Link */

/**
 * Links are compared with others between the same two zones, so a distant zone is not "slow".
 * @param {Rtt} rtt
 */
export function analyze({ members }) {
  /** @type {Link[]} */
  const links = members.flatMap((from) => {
    return from.rtt_us.flatMap((us, column) => {
      const to = members[column];
      return us === null || !to ? [] : [{ from, to, us }];
    });
  });
  /** @type {(from: RttRow, to: RttRow) => string} */
  const zonesOf = (from, to) => JSON.stringify([from.zone, to.zone].sort());
  /** @type {Map<string, number>} */
  const usual = new Map();
  for (const [zones, group] of groupBy(links, ({ from, to }) => zonesOf(from, to))) {
    // The lower quartile, because one slow host can be part of most links of a small zone.
    const sorted = group.map((link) => link.us).sort((a, b) => a - b);
    usual.set(zones, sorted[sorted.length >> 2] ?? 0);
  }
  /** @param {Link} link */
  const isSlow = ({ from, to, us }) => {
    const expected = usual.get(zonesOf(from, to)) ?? us;
    // A round trip crosses a link both ways, so a delay that only one end measures is noise.
    const least = Math.min(us, to.rtt_us[members.indexOf(from)] ?? us);
    return least > SLOW_FACTOR * expected && least > expected + SLOW_MARGIN_US;
  };
  const slowHosts = members.flatMap((member) => {
    const own = links.filter(({ from, to }) => from === member || to === member);
    const slow = own.filter(isSlow);
    const us = median(slow.map((link) => link.us)) ?? 0;
    return slow.length > 2 && slow.length > own.length / 2 ? [{ member, us }] : [];
  });
  const explained = new Set(slowHosts.map(({ member }) => member));
  const slowLinks = links
    .filter((link) => isSlow(link) && !explained.has(link.from) && !explained.has(link.to))
    .sort((a, b) => b.us - a.us);
  return { times: links.map((link) => link.us), isSlow, slowHosts, slowLinks };
}

/**
 * Returns a function that maps a time to a shade from 0 to 4, on a logarithmic scale. The scale
 * spans at least a factor of 16, so that noise does not look like a difference.
 * @param {number[]} times
 */
export function shading(times) {
  const low = Math.max(100, Math.min(...times));
  const span = Math.log(Math.max(16 * low, ...times) / low);
  return (/** @type {number} */ us) => {
    return Math.max(0, Math.min(4, Math.floor((5 * Math.log(us / low)) / span)));
  };
}
