// Filters, which are stored in the URL, and buttons that extend long lists.

import { h } from "./dom.js";
import { number, printable } from "./format.js";
import { redraw } from "./redraw.js";
import { currentRoute, setParams } from "./route.js";

/** The most items that one click adds to a list. */
const MAX_STEP = 500;

/** @type {Map<string, number>} How many more items each list shows. */
const extended = new Map();

/** @param {Event} event */
export function fieldValue(event) {
  return /** @type {HTMLInputElement} */ (event.target).value;
}

/**
 * A text filter for the parameter `q`.
 * @param {string} label
 * @param {string} placeholder
 */
export function searchField(label, placeholder) {
  return h("input", {
    type: "search",
    "aria-label": label,
    placeholder,
    spellcheck: "false",
    autocapitalize: "off",
    value: currentRoute().params.get("q") ?? "",
    oninput: (event) => setParams({ q: fieldValue(event) || null }),
  });
}

/**
 * @param {string} label
 * @param {string} value
 * @param {[string, string][]} options Values and their labels.
 * @param {(value: string | null) => void} onChange Receives null for the empty value.
 */
export function selectField(label, value, options, onChange) {
  const isListed = options.some(([option]) => option === value);
  const all = isListed ? options : [...options, [value, value]];
  return h(
    "select",
    { "aria-label": label, value, oninput: (event) => onChange(fieldValue(event) || null) },
    all.map(([key, name = ""]) => h("option", { key, value: key }, printable(name))),
  );
}

/**
 * Shortens a list, and returns the button that extends it.
 * @template T
 * @param {string} id Identifies the list in its view.
 * @param {T[]} items
 * @param {number} initial
 */
export function limited(id, items, initial) {
  const limit = initial + (extended.get(id) ?? 0);
  const hidden = items.length - limit;
  const step = Math.min(hidden, MAX_STEP, Math.max(50, 2 * limit));
  const onclick = () => {
    extended.set(id, limit - initial + step);
    redraw();
  };
  const label = `Show ${number(step)} more${step < hidden ? ` of ${number(hidden)}` : ""}`;
  const more = hidden > 0 && h("button", { class: "more", type: "button", onclick }, label);
  return { shown: items.slice(0, limit), more };
}

/** Returns all lists to their initial length. */
export function resetLimits() {
  extended.clear();
}
