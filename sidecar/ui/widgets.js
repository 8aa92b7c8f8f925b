// Small elements that several views use.

/** @import { Content } from "./dom.js" */
/** @import { Resource } from "./resources.js" */

import { cluster } from "./cluster.js";
import { h } from "./dom.js";
import { compareNames, dayAndTime, number, printable } from "./format.js";
import { icon, toneOf } from "./icons.js";
import { href } from "./route.js";

const MAX_NAMES = 4;

/**
 * Text from the cluster. It is isolated, so that it cannot reorder the text around it.
 * @param {string} value
 */
export function text(value) {
  return h("bdi", {}, printable(value));
}

/** @param {Content} content */
export function quiet(content) {
  return h("span", { class: "quiet" }, content);
}

/** @param {string} command */
export function code(command) {
  return h("code", {}, command);
}

/**
 * @param {string} view
 * @param {string} name
 */
export function nameLink(view, name) {
  return h("a", { href: href(view, name) }, text(name));
}

/** @param {string} name */
export function memberLink(name) {
  return nameLink("members", name);
}

/** @param {string} name */
export function serviceLink(name) {
  return h("a", { href: href("services", "", { q: name }) }, text(name));
}

/**
 * "n1, n2, n3, n4 and 7 more".
 * @param {string[]} names
 */
export function nameList(names, link = memberLink) {
  const links = names.slice(0, MAX_NAMES).sort(compareNames).map(link);
  const rest = names.length - MAX_NAMES;
  return [joined(links), rest > 0 && ` and ${number(rest)} more`];
}

/** @param {string | null} zone */
export function zoneName(zone) {
  return zone ? ["Zone ", text(zone)] : "No zone";
}

/**
 * @param {Content[]} items
 * @param {string} separator
 */
export function joined(items, separator = ", ") {
  return items.filter(Boolean).map((item, index) => [index > 0 && separator, item]);
}

/**
 * A state, as an icon and a word.
 * @param {string} state
 * @param {string} label
 */
export function badge(state, label = state) {
  return h("span", { class: `badge ${toneOf(state)}` }, icon(state), label);
}

/**
 * @param {string | number} at
 * @param {"minutes" | "seconds" | "milliseconds"} [precision]
 */
export function time(at, precision) {
  const utc = new Date(at).toISOString();
  return h("time", { datetime: utc, title: utc }, dayAndTime(at, precision));
}

/**
 * A fencing token in a table. A narrow screen shows only its last digits.
 * @param {number | null} token
 */
export function tokenCell(token) {
  const digits = String(token ?? "");
  const prefix = digits.length > 6 && h("span", {}, digits.slice(0, -6));
  return h("span", { class: "token", title: digits }, prefix, digits.slice(-6));
}

/**
 * @param {Content} title
 * @param {...Content} summary
 */
export function pageHeading(title, ...summary) {
  return h("div", { class: "page-heading" }, h("h1", {}, title), h("p", {}, summary));
}

/**
 * A section with a heading.
 * @param {string} label Its accessible name, which is unique on the page.
 * @param {{ title?: Content, aside?: Content }} heading
 * @param {...Content} content
 */
export function card(label, { title = label, aside }, ...content) {
  return h(
    "section",
    { key: label, class: "card", "aria-label": printable(label) },
    h("div", { class: "card-heading" }, h("h2", {}, title), aside && h("p", {}, aside)),
    content,
  );
}

/** @param {[string, Content][]} pairs */
export function facts(pairs) {
  const items = pairs.map(([name, value]) => {
    return value && h("div", { key: name }, h("dt", {}, name), h("dd", {}, value));
  });
  return h("dl", { class: "facts" }, items);
}

/** @param {...Content} content */
export function note(...content) {
  return h("p", { class: "note" }, content);
}

/**
 * @param {string} state
 * @param {...Content} content
 */
export function notice(state, ...content) {
  return h("p", { class: `notice ${toneOf(state)}` }, icon(state), h("span", {}, content));
}

/**
 * @param {string} title
 * @param {Content} explanation
 * @param {string} [command] A command to try.
 */
export function emptyState(title, explanation, command) {
  const content = [h("h2", {}, title), h("p", {}, explanation), command && code(command)];
  return h("div", { key: "empty", class: "card empty" }, content);
}

/**
 * Draws a polled document, or why it is missing. A stale document is marked.
 * @template T
 * @param {Resource<T>} resource
 * @param {(data: T) => Content} draw
 */
export function loaded({ data, error, isStale, loadedAt, lacksCoordinator }, draw) {
  const reason = lacksCoordinator
    ? "Locks and shards need a coordinator, and there is none without a quorum."
    : error && text(error.message);
  const isLive = cluster.connection === "live";
  if (data === undefined) {
    if (reason) return notice("warning", "Not available. ", reason);
    return note(isLive ? "Loading…" : "Not available without a connection to the agent.");
  }
  return h(
    "div",
    { class: isStale ? "stack stale" : "stack" },
    isStale && isLive && notice("warning", "Not updated since ", time(loadedAt), ". ", reason),
    draw(data),
  );
}
