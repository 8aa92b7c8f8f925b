// Tables.

/** @import { Content } from "./dom.js" */

import { limited } from "./controls.js";
import { h } from "./dom.js";
import { printable } from "./format.js";

/**
 * Lets wide content scroll sideways, also with the keyboard.
 * @param {string} label
 * @param {Content} content
 */
export function scroller(label, content) {
  const props = { class: "scroller", role: "group", tabindex: 0, "aria-label": printable(label) };
  return h("div", props, content);
}

/** Marks the scrollers whose content does not fit, and those that have more to the right. */
export function markOverflow() {
  const measured = [...document.querySelectorAll(".scroller")].map((element) => {
    const hidden = element.scrollWidth - element.clientWidth;
    return { element, hidden, remaining: hidden - element.scrollLeft };
  });
  for (const { element, hidden, remaining } of measured) {
    element.toggleAttribute("data-overflows", hidden > 1);
    element.toggleAttribute("data-continues", remaining > 1);
  }
}

/**
 * @template T
 * @param {string} label
 * @param {string[]} headings A leading `>` aligns the column to the right.
 * @param {T[]} items
 * @param {(item: T) => [string | number, ...Content[]]} row Returns a key, and then the cells.
 * @param {number} limit How many rows to show at first.
 */
export function table(label, headings, items, row, limit = 50) {
  const { shown, more } = limited(label, items, limit);
  const align = (/** @type {number} */ column) => headings[column]?.startsWith(">") && "right";
  const head = headings.map((heading, column) => {
    return h("th", { scope: "col", class: align(column) }, heading.replace(">", ""));
  });
  const body = shown.map(row).map(([key, ...cells]) => {
    return h("tr", { key }, cells.map((cell, column) => h("td", { class: align(column) }, cell)));
  });
  const props = { class: `table columns-${headings.length}`, "aria-label": printable(label) };
  const content = h("table", props, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body));
  return [scroller(label, content), more];
}
