// One lane for each member that had an event, on a common time axis.

/** @import { History, HistoryRecord, Incident } from "./types.js" */

import { knownUntil } from "./cluster.js";
import { limited } from "./controls.js";
import { h } from "./dom.js";
import { compareNames, day, dayAndTime, plural, printable, timeOfDay } from "./format.js";
import { icon } from "./icons.js";
import { card, memberLink, quiet, text } from "./widgets.js";

/**
 * @typedef {{ member: string, zone?: string }} Subject
 * @typedef {{ state: string, from: number, to: number }} Bar
 * @typedef {{ icon: string, label: string, at: number }} Mark
 * @typedef {{ name: string, zone?: string, rank: number, bars: Bar[], marks: Mark[] }} Lane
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
  ["member-reachable", ["back", "back"]],
  ["member-dead", ["dead", "declared dead"]],
  ["agent-started", ["joined", "its agent started"]],
  ["coordinator-changed", ["coordinator", "became the coordinator"]],
  ["lock-held", ["lock", "acquired a lock"]],
  ["lock-free", ["lock", "no longer holds a lock"]],
  ["shard-owned", ["shard", "acquired shards"]],
  ["shard-free", ["shard", "no longer owns shards"]],
  ["shard-failed", ["suspect", "the work on a shard failed"]],
  ["quorum-lost", ["unreachable", "lost the quorum"]],
  ["quorum-regained", ["back", "regained the quorum"]],
  ["self-removed", ["dead", "was removed"]],
  ["self-readmitted", ["back", "rejoined"]],
  ["member-updated", ["tag", "tags changed"]],
  ["app-up", ["app", "app started"]],
  ["app-down", ["app", "app ended"]],
  ["app-health", ["app", "app health changed"]],
]);

/** The marks that differ if the event is part of a failure. */
const FAILURE_MARKS = new Map([
  ["member-up", ["back", "back"]],
  ["lock-free", ["suspect", "the holder of a lock failed"]],
  ["app-down", ["suspect", "app crashed"]],
]);

const LEGEND = new Map([
  ["dead", "declared dead"],
  ["unreachable", "quorum lost"],
  ["suspect", "work failed"],
  ["back", "back"],
  ["coordinator", "new coordinator"],
  ["lock", "lock moved"],
  ["shard", "shards moved"],
  ["joined", "joined"],
  ["app", "app"],
  ["tag", "tags"],
]);

/**
 * @param {History} history
 * @param {(subject: Subject) => boolean} isSelected
 * @param {number} from
 * @param {number} to
 */
export function lanes({ incidents, since, gaps }, isSelected, from, to) {
  const all = collect(incidents, isSelected, from, to);
  const { shown, more } = limited("lanes", all, INITIAL_LANES);
  const position = (/** @type {number} */ at) => (100 * (at - from)) / (to - from);
  const percent = (/** @type {number} */ at) => `${position(at).toFixed(2)}%`;
  const ticks = axisTicks(from, to).map(({ at, label }) => {
    return h("span", { key: at, style: { left: percent(at) } }, h("span", {}, label));
  });
  const known = Math.max(from, Math.min(to, Date.parse(since)));
  const style = { "--from": percent(known), "--to": percent(Math.min(to, knownUntil())) };
  /** @param {Bar} bar */
  const drawBar = (bar) => {
    const [start, end] = [Math.max(from, bar.from), Math.min(to, bar.to)];
    const style = { left: percent(start), width: percent(from + end - start) };
    return h("span", { class: `bar ${bar.state}`, style, title: barLabel(bar) });
  };
  const holes = gaps.map((gap) => {
    return drawBar({ state: "unrecorded", from: Date.parse(gap.from), to: Date.parse(gap.to) });
  });
  /** @type {Set<string>} */
  const icons = new Set();
  const rows = shown.map(({ name, zone, bars, marks }) => {
    const groups = mergeMarks(marks, position);
    const offsets = sideBySide(groups.map(({ first }) => position(first.at)));
    const shapes = [
      bars.slice(0, MAX_BARS).map(drawBar),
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
      h("ul", {}, rows, holes.length > 0 && gapLane(holes)),
    ),
    more,
    legend(shown, icons, ((to - from) * MARK_WIDTH) / 200),
  );
}

/** @param {import("./dom.js").Content} bars */
function gapLane(bars) {
  const name = h("span", { class: "lane-name" }, quiet("No records"));
  return h("li", {}, name, h("span", { class: "track", "aria-hidden": "true" }, bars));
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
 * @param {(subject: Subject) => boolean} isSelected
 * @param {number} from
 * @param {number} to
 */
function collect(incidents, isSelected, from, to) {
  /** @type {Map<string, Lane>} */
  const byName = new Map();
  /** @type {(subject: Subject, rank: number) => Lane} */
  const laneOf = ({ member: name, zone }, rank) => {
    const lane = byName.get(name) ?? { name, zone, rank, bars: [], marks: [] };
    lane.zone ??= zone;
    lane.rank = Math.min(lane.rank, rank);
    byName.set(name, lane);
    return lane;
  };
  const until = knownUntil();
  for (const { periods, records, failure } of incidents) {
    for (const period of periods) {
      const end = period.to === null ? until : Date.parse(period.to);
      const bar = { state: period.state, from: Date.parse(period.from), to: end };
      if (isSelected(period) && bar.to >= from && bar.from <= to) laneOf(period, 0).bars.push(bar);
    }
    for (const record of records) {
      const [icon, label] = markOf(record, failure) ?? [];
      const at = Date.parse(record.time);
      if (!icon || !label || at < from || at > to || !isSelected(record)) continue;
      laneOf(record, failure ? 0 : icon === "joined" ? 2 : 1).marks.push({ icon, label, at });
    }
  }
  return [...byName.values()].sort((a, b) => a.rank - b.rank || compareNames(a.name, b.name));
}

/**
 * @param {HistoryRecord} record
 * @param {boolean} isFailure
 */
function markOf({ type, cause }, isFailure) {
  if (type === "app-down" && cause?.startsWith("member-")) return undefined;
  return (isFailure ? FAILURE_MARKS.get(type) : undefined) ?? MARKS.get(type);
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
