// Icons. Each state has its own shape, so that it can be read without colour.

/** @import { View } from "./dom.js" */

import { h } from "./dom.js";

const CIRCLE = "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 1 0 0-12.5z";

/** Each icon's colour and outline. */
const ICONS = {
  alive: ["good", "M3.5 8.5l3 3 6-7"],
  suspect: ["warn", "M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.01"],
  degraded: ["warn", `${CIRCLE}M8 2v12M10.5 3v10`],
  unreachable: ["bad", `${CIRCLE}M3.75 12.25l8.5-8.5`],
  dead: ["bad", "M4 4l8 8M12 4l-8 8"],
  left: ["quiet", "M4 8h8"],
  unknown: ["quiet", "M5.5 5.5a2.5 2.5 0 1 1 3.5 2.3c-.7.3-1 .8-1 1.7M8 12.5v.01"],
  joined: ["good", "M8 3.5v9M3.5 8h9"],
  back: ["good", "M8 13V3.5M4 7.5l4-4 4 4"],
  coordinator: ["info", "M8 2l2 4 4 .5-3 3 .8 4L8 11.5l-3.8 2 .8-4-3-3L6 6z"],
  lock: ["info", "M3.5 7.5h9v6h-9zM5.5 7.5V5a2.5 2.5 0 0 1 5 0v2.5"],
  shard: ["info", "M2.5 5h10M10 2.5L12.5 5 10 7.5M13.5 11h-10M6 8.5L3.5 11 6 13.5"],
  app: ["quiet", "M3.5 3.5h9v9h-9z"],
  tag: ["quiet", "M2.5 2.5h5l6 6-5 5-6-6zM5.5 5.5v.01"],
};

/** @type {Map<string, View>} */
const VIEWS = new Map();
for (const [name, [tone, d]] of Object.entries(ICONS)) {
  const props = { class: `icon ${tone}`, viewBox: "0 0 16 16", "aria-hidden": "true" };
  VIEWS.set(name, h("svg", props, h("path", { d })));
}

/** Health values and other states share the icons of member states. */
const ALIASES = new Map([
  ["passing", "alive"],
  ["warning", "suspect"],
  ["failing", "dead"],
  ["down", "left"],
  ["removed", "left"],
  ["unlisted", "left"],
  ["starting", "left"],
  ["draining", "left"],
]);

/** @param {string} name An icon, a member state or a health value. */
export function icon(name) {
  return VIEWS.get(ALIASES.get(name) ?? name) ?? VIEWS.get("unknown");
}

/**
 * The CSS class for the colour of an icon.
 * @param {string} name
 */
export function toneOf(name) {
  return String(icon(name)?.props.class).replace("icon ", "");
}
