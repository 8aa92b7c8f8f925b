// One lane for each member that had an event, on a common time axis.

/** @import { Incident } from "./incidents.js" */
/** @import { Entry } from "./types.js" */

import { knownUntil } from "./cluster.js";
import { limited } from "./controls.js";
import { h } from "./dom.js";
import { eventLog } from "./event-log.js";
import { compareNames, day, dayAndTime, plural, printable, timeOfDay } from "./format.js";
import { icon } from "./icons.js";
import { card, memberLink, quiet, text } from "./widgets.js";

/**
 * @typedef {{ state: string, from: number, to: number }} Bar
 * @typedef {{ icon: string, label: string, at: number }} Mark
 * @typedef {{ name: string, zone: string | null, rank: number, bars: Bar[], marks: Mark[] }} Lane
 */

const INITIAL_LANES = 24;
/** The most bars that a lane draws. It keeps the newest. */
const MAX_BARS = 120;
/** The most marks that a lane draws. It merges similar ones until they fit. */
const MAX_MARKS = 16;
/** The approximate width of a mark, as a percentage of the axis. */
const MARK_WIDTH = 1.6;
const DAY_S = 86_400;
const TICK_STEPS_S = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 10_800, 21_600];

/** The icon and the label of each event that is drawn as a mark. */
const MARKS = new Map([
  ["member-up", ["joined", "joined"]],
  ["coordinator-changed", ["coordinator", "became the coordinator"]],
  ["lock-held", ["lock", "acquired a lock"]],
  ["lock-free", ["lock", "no longer holds a lock"]],
  ["shard-owned", ["shard", "acquired shards"]],
  ["shard-free", ["shard", "no longer owns shards"]],
  ["quorum-lost", ["unreachable", "lost the quorum"]],
  ["quorum-regained", ["back", "regained the quorum"]],
  ["self-removed", ["dead", "was removed"]],
  ["self-readmitted", ["back", "rejoined"]],
  ["member-updated", ["tag", "tags changed"]],
  ["app-up", ["app", "app started"]],
  ["app-down", ["app", "app ended"]],
  ["app-health", ["app", "app health changed"]],
]);

const LEGEND = new Map([
  ["dead", "declared dead"],
  ["unreachable", "quorum lost"],
  ["back", "back"],
  ["coordinator", "new coordinator"],
  ["lock", "lock moved"],
  ["shard", "shards moved"],
  ["joined", "joined"],
  ["app", "app"],
  ["tag", "tags"],
]);

/**
 * @param {Incident[]} incidents Newest first.
 * @param {(entry: Entry) => boolean} isSelected
 * @param {number} from
 * @param {number} to
 */
export function lanes(incidents, isSelected, from, to) {
  const all = collect(incidents, isSelected, from, to);
  const { shown, more } = limited("lanes", all, INITIAL_LANES);
  const position = (/** @type {number} */ at) => (100 * (at - from)) / (to - from);
  const percent = (/** @type {number} */ at) => `${position(at).toFixed(2)}%`;
  const ticks = axisTicks(from, to).map(({ at, label }) => {
    return h("span", { key: at, style: { left: percent(at) } }, h("span", {}, label));
  });
  const known = Math.max(from, Math.min(to, eventLog.since, eventLog.entries[0]?.at ?? to));
  const style = { "--from": percent(known), "--to": percent(Math.min(to, knownUntil())) };
  /** @type {Set<string>} */
  const icons = new Set();
  const rows = shown.map(({ name, zone, bars, marks }) => {
    const groups = mergeMarks(marks, position);
    const offsets = sideBySide(groups.map(({ first }) => position(first.at)));
    const shapes = [
      bars.slice(0, MAX_BARS).map((bar) => {
        const [start, end] = [Math.max(from, bar.from), Math.min(to, bar.to)];
        const style = { left: percent(start), width: percent(from + end - start) };
        return h("span", { class: `bar ${bar.state}`, style, title: barLabel(bar) });
      }),
      groups.map(({ first, count }, index) => {
        const title = markLabel(first) + (count > 1 ? `, and ${count - 1} more` : "");
        const props = { class: "mark", style: { left: offsets[index] ?? "" }, title };
        icons.add(first.icon);
        return h("span", props, icon(first.icon), count > 1 && h("small", {}, String(count)));
      }),
    ];
    const summary = [...bars.slice(0, 5).map(barLabel), ...marks.slice(0, 5).map(markLabel)];
    const label = `${printable(name)}: ${summary.join("; ")}`;
    return h(
      "li",
      { key: name },
      h("span", { class: "lane-name" }, memberLink(name), zone && [" ", quiet(text(zone))]),
      h("span", { class: "track", role: "img", "aria-label": label }, shapes),
    );
  });
  if (all.length === 0) return null;
  return card(
    "Lanes",
    { aside: plural(all.length, "member") },
    h(
      "div",
      { class: "lanes", style },
      h("div", { class: "axis", "aria-hidden": "true" }, ticks),
      h("ul", {}, rows),
    ),
    more,
    legend(shown, icons, ((to - from) * MARK_WIDTH) / 200),
  );
}

/** @param {Bar} bar */
function barLabel({ state, from }) {
  return `${state} from ${dayAndTime(from, "milliseconds")}`;
}

/** @param {Mark} mark */
function markLabel({ label, at }) {
  return `${label} at ${dayAndTime(at, "milliseconds")}`;
}

/**
 * Builds the lanes. Members that failed come first, and those that only joined come last.
 * @param {Incident[]} incidents
 * @param {(entry: Entry) => boolean} isSelected
 * @param {number} from
 * @param {number} to
 */
function collect(incidents, isSelected, from, to) {
  /** @type {Map<string, Lane>} */
  const byName = new Map();
  /** @type {(entry: Entry, rank: number) => Lane} */
  const laneOf = ({ name, zone }, rank) => {
    const lane = byName.get(name) ?? { name, zone, rank, bars: [], marks: [] };
    lane.rank = Math.min(lane.rank, rank);
    byName.set(name, lane);
    return lane;
  };
  /** @type {(entry: Entry, rank: number, mark: Mark) => void} */
  const addMark = (entry, rank, mark) => {
    if (mark.at >= from && mark.at <= to) laneOf(entry, rank).marks.push(mark);
  };
  const until = knownUntil();
  for (const { type, episodes, entries } of incidents) {
    for (const { first, phases, verdict, end = until, isBack } of episodes) {
      if (!isSelected(first) || first.at > to || end < from) continue;
      const { bars } = laneOf(first, 0);
      phases.forEach(({ state, at }, index) => {
        const bar = { state, from: at, to: phases[index + 1]?.at ?? Math.max(at, end) };
        if (bar.to >= from && bar.from <= to) bars.push(bar);
      });
      if (isBack) addMark(first, 0, { icon: "back", label: "back", at: end });
      if (verdict?.type !== "member-dead") continue;
      addMark(first, 0, { icon: "dead", label: "declared dead", at: verdict.at });
    }
    if (type === "member-found") continue;
    for (const entry of entries) {
      const [icon, label] = MARKS.get(entry.type) ?? [];
      if (!icon || !label || !isSelected(entry)) continue;
      addMark(entry, icon === "joined" ? 2 : 1, { icon, label, at: entry.at });
    }
  }
  return [...byName.values()].sort((a, b) => a.rank - b.rank || compareNames(a.name, b.name));
}

/**
 * Merges marks that have the same icon and are close together. Returns them oldest first.
 * @param {Mark[]} marks
 * @param {(at: number) => number} position
 */
function mergeMarks(marks, position) {
  const sorted = [...marks].sort((a, b) => a.at - b.at);
  for (let distance = MARK_WIDTH; ; distance *= 2) {
    /** @type {{ first: Mark, count: number }[]} */
    const groups = [];
    for (const mark of sorted) {
      const group = groups.findLast(({ first }) => first.icon === mark.icon);
      if (group && position(mark.at) - position(group.first.at) <= distance) group.count += 1;
      else groups.push({ first: mark, count: 1 });
    }
    if (groups.length <= MAX_MARKS) return groups;
  }
}

/**
 * CSS offsets that move each mark just clear of the earlier ones, at any width of the lane.
 * @param {number[]} positions Ascending percentages.
 */
function sideBySide(positions) {
  const step = `min(1.35rem, ${(100 / positions.length).toFixed(2)}%)`;
  return positions.map((_, index) => {
    const earlier = positions.slice(0, index + 1).map((position, other) => {
      return `${position.toFixed(2)}% + ${index - other} * ${step}`;
    });
    return `min(max(${earlier.join(", ")}), 100% - ${positions.length - 1 - index} * ${step})`;
  });
}

/**
 * Up to six round local times.
 * @param {number} from
 * @param {number} to
 */
function axisTicks(from, to) {
  const least = (to - from) / 6000;
  const stepS = TICK_STEPS_S.find((step) => step >= least) ?? DAY_S * Math.ceil(least / DAY_S);
  const step = stepS * 1000;
  const offset = new Date(from).getTimezoneOffset() * 60_000;
  const ticks = [];
  for (let at = Math.ceil((from - offset) / step) * step + offset; at <= to; at += step) {
    const label = stepS >= DAY_S ? day(at) : timeOfDay(at, stepS < 60 ? "seconds" : "minutes");
    ticks.push({ at, label });
  }
  return ticks;
}

/**
 * Explains the shapes that are visible.
 * @param {Lane[]} shown
 * @param {Set<string>} icons
 * @param {number} shortestMs A shorter bar is covered by the mark at its end.
 */
function legend(shown, icons, shortestMs) {
  const bars = shown.flatMap((lane) => lane.bars).filter(({ from, to }) => to - from > shortestMs);
  const states = new Set(bars.map((bar) => bar.state));
  return h(
    "ul",
    { class: "legend", "aria-label": "Legend" },
    [...states].map((state) => h("li", {}, h("span", { class: `bar ${state}` }), state)),
    [...LEGEND].map(([name, label]) => icons.has(name) && h("li", {}, icon(name), label)),
  );
}
