// A shard group as a strip with one cell for each shard, coloured and lettered by owner.

/** @import { Content } from "./dom.js" */
/** @import { Owners } from "./shard-owners.js" */
/** @import { Shard, ShardTable } from "./types.js" */

import { now } from "./clock.js";
import { unique } from "./collections.js";
import { limited } from "./controls.js";
import { h } from "./dom.js";
import { printable } from "./format.js";
import { href } from "./route.js";
import { RECENT_MS, workerKey, workerLabel } from "./shard-owners.js";
import { text } from "./widgets.js";

/** Larger groups get small cells, which are not tab stops. */
const MAX_LARGE = 64;
const INITIAL_CELLS = 256;
const INITIAL_CHANGES = 32;
const MAX_ORIGINS = 8;
const DECORATIVE = { "aria-hidden": "true" };

/**
 * @param {ShardTable} table
 * @param {Owners} owners
 * @param {number | null} selected
 */
export function shardStrip({ name, shards }, owners, selected) {
  /** @type {(label: string, list: Shard[], isLarge: boolean, limit: number) => Content} */
  const strip = (label, list, isLarge, limit) => {
    const { shown, more } = limited(label, list, limit);
    const cells = shown.map((shard) => cell(name, shard, owners, isLarge, selected));
    const size = isLarge ? "large" : "small";
    return [h("ol", { key: label, class: `strip ${size}`, "aria-label": label }, cells), more];
  };
  const isLarge = shards.length <= MAX_LARGE;
  // A move is easy to miss among small cells, so it is also shown in a large one.
  const changing = shards.filter((shard) => shard.state !== "owned" || movedFrom(shard, owners));
  return [
    strip(`Shards of ${printable(name)}`, shards, isLarge, INITIAL_CELLS),
    !isLarge &&
      changing.length > 0 && [
        h("h3", {}, "Moving, moved or without an owner"),
        strip(`Changes in ${printable(name)}`, changing, true, INITIAL_CHANGES),
      ],
    legend(shards, owners),
  ];
}

/**
 * @param {string} group
 * @param {Shard} shard
 * @param {Owners} owners
 * @param {boolean} isLarge
 * @param {number | null} selected
 */
function cell(group, shard, owners, isLarge, selected) {
  const from = movedFrom(shard, owners);
  const key = shard.worker === null ? null : workerKey(owners, shard.worker);
  const before = from === undefined ? null : workerKey(owners, from);
  const origin = from === undefined ? "" : `, moved from ${printable(workerLabel(owners, from))}`;
  const label = `Shard ${shard.shard}: ${describeShard(shard)}${origin}`;
  const suffix = isLarge && shard.state === "moving" && "→";
  const link = h(
    "a",
    {
      href: href("shards", group, { shard: String(shard.shard) }),
      title: label,
      "aria-current": shard.shard === selected && "true",
      tabindex: isLarge ? null : -1,
    },
    h("span", { class: "visually-hidden" }, label),
    isLarge && h("small", DECORATIVE, String(shard.shard)),
    h("b", DECORATIVE, isLarge && before && `${before.letter}→`, key?.letter ?? "–", suffix),
  );
  const classes = `cell ${key?.colour ?? ""} ${shard.state} ${before ? "moved" : ""}`;
  const stripe = before && h("span", { class: `before ${before.colour}` });
  return h("li", { key: shard.shard, class: classes }, link, stripe);
}

/**
 * The previous owner of a shard that has moved recently.
 * @param {Shard} shard
 * @param {Owners} owners
 */
function movedFrom({ shard, token, since }, owners) {
  const previous = owners.previous.get(shard);
  const isRecent = previous?.token === token && now() - Date.parse(since) < RECENT_MS;
  return isRecent ? previous.worker : undefined;
}

/** @param {Shard} shard */
export function describeShard({ state, worker }) {
  const name = printable(worker ?? "");
  if (state === "owned") return `owned by ${name}`;
  if (state === "moving") return `moving away from ${name}`;
  if (state === "reserved") return `reserved for ${name}`;
  return state === "free" ? "no owner" : "owner unknown";
}

/**
 * @param {Shard[]} shards
 * @param {Owners} owners
 */
function legend(shards, owners) {
  const kinds = new Set(shards.map((shard) => (movedFrom(shard, owners) ? "moved" : shard.state)));
  const items = Object.entries({
    moved: "moved in the last minute",
    moving: "being released",
    reserved: "reserved for a worker to return",
    free: "no owner",
    unknown: "owner unknown",
  }).filter(([kind]) => kinds.has(kind));
  const list = items.map(([kind, label]) => {
    return h("li", {}, h("span", { class: `cell ${kind}` }), label);
  });
  const origins = unique(shards.flatMap((shard) => movedFrom(shard, owners) ?? []));
  const keys = origins.slice(0, MAX_ORIGINS).map((worker) => {
    const name = text(workerLabel(owners, worker));
    return h("li", {}, workerBadge(owners, worker), h("span", {}, "from ", name));
  });
  return items.length > 0 && h("ul", { class: "legend", "aria-label": "Legend" }, list, keys);
}

/**
 * A worker's letter on its colour.
 * @param {Owners} owners
 * @param {string} worker
 */
export function workerBadge(owners, worker) {
  const { letter, colour } = workerKey(owners, worker);
  return h("b", { class: `key ${colour}` }, letter);
}
