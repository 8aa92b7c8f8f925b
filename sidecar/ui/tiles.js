// The members as tiles, grouped by zone. Larger clusters get smaller tiles. Members with a problem
// then come first, so that shortening a zone's list never hides them behind healthy ones.

/** @import { View } from "./dom.js" */
/** @import { Member, Status } from "./types.js" */

import {
  countStates,
  hasProblem,
  knownUntil,
  sortedMembers,
  stateOf,
  wasFound,
} from "./cluster.js";
import { groupBy, matcher } from "./collections.js";
import { limited, searchField } from "./controls.js";
import { h } from "./dom.js";
import { appHealth, compareNames, number, plural, printable, roughDuration } from "./format.js";
import { icon, toneOf } from "./icons.js";
import { href, setParams } from "./route.js";
import { card, emptyState, text, zoneName } from "./widgets.js";

/** The most members that get large tiles. */
const MAX_LARGE = 48;
/** The most members that are all shown at first. */
const MAX_COMPLETE = 800;
/** How many tiles a larger cluster starts with. */
const INITIAL_TILES = 300;
const INITIAL_ZONES = 40;

/** @type {WeakMap<Member, { variant: string, view: View }>} */
const cache = new WeakMap();

/**
 * @param {URLSearchParams} params
 * @param {Status} status
 */
export function memberTiles(params, status) {
  const matches = matcher(params.get("q") ?? "");
  const state = params.get("state");
  const all = sortedMembers();
  const found = all.filter((member) => matches(() => searchTexts(member, status)));
  const members = found.filter((member) => !state || stateOf(member) === state);
  const count = members.length < all.length ? `${number(members.length)} of ` : "";
  return h(
    "section",
    { key: "members", class: "stack", "aria-label": "Members" },
    h(
      "div",
      { class: "toolbar" },
      h("h2", {}, "Members ", h("span", { class: "quiet" }, count + number(all.length))),
      stateFilter(found, state),
      searchField("Filter members", "Filter by name, tag, app or address"),
    ),
    members.length === 0
      ? emptyState("No member matches", "Try a part of a name, or a tag such as zone=a.")
      : zones(members, status),
  );
}

/**
 * @param {Member} member
 * @param {Status} status
 */
function searchTexts(member, status) {
  const tags = Object.entries(member.tags).map(([key, value]) => `${key}=${value}`);
  const { name, addr, apps } = member;
  return [name, addr, stateOf(member), roleOf(member, status), ...tags, ...Object.keys(apps)];
}

/**
 * @param {Member[]} members
 * @param {string | null} selected
 */
function stateFilter(members, selected) {
  const counts = countStates(members);
  if (selected && !counts.has(selected)) counts.set(selected, 0);
  const buttons = [...counts].map(([state, count]) => {
    const isPressed = state === selected;
    const onclick = () => setParams({ state: isPressed ? null : state });
    const props = { key: state, type: "button", "aria-pressed": String(isPressed), onclick };
    const label = `${number(count)} ${printable(state)}`;
    return (count > 0 || isPressed) && h("button", props, icon(state), label);
  });
  return h("div", { class: "chips", role: "group", "aria-label": "Filter by state" }, buttons);
}

/**
 * @param {Member[]} members
 * @param {Status} status
 */
function zones(members, status) {
  const isLarge = members.length <= MAX_LARGE;
  const groups = [...groupBy(members, (member) => member.zone ?? "")];
  groups.sort(([a], [b]) => Number(!a) - Number(!b) || compareNames(a, b));
  if (groups.length > INITIAL_ZONES) {
    groups.sort(([, a], [, b]) => Number(b.some(hasProblem)) - Number(a.some(hasProblem)));
  }
  const { shown, more } = limited("zones", groups, INITIAL_ZONES);
  const share = Math.ceil(INITIAL_TILES / Math.min(groups.length, INITIAL_ZONES));
  const limit = members.length <= MAX_COMPLETE ? MAX_COMPLETE : share;
  const cards = shown.map(([zone, inZone]) => {
    const problems = inZone.filter(hasProblem).sort(newestFirst);
    const ordered = isLarge ? inZone : [...problems, ...inZone.filter((m) => !hasProblem(m))];
    const list = limited(`zone ${zone}`, ordered, limit);
    const counts = [...countStates(problems)].filter(([, count]) => count > 0);
    const aside = [
      plural(inZone.length, "member"),
      counts.map(([state, count]) => {
        return [", ", h("strong", { class: toneOf(state) }, `${number(count)} ${state}`)];
      }),
    ];
    const tiles = list.shown.map((member) => tile(member, roleOf(member, status), isLarge));
    const content = h("ul", { class: isLarge ? "tiles large" : "tiles small" }, tiles);
    return card(zone ? `Zone ${zone}` : "No zone", { title: zoneName(zone), aside }, [
      content,
      list.more,
    ]);
  });
  return [h("div", { class: isLarge ? "zones" : "stack" }, cards), more];
}

/**
 * @param {Member} a
 * @param {Member} b
 */
function newestFirst(a, b) {
  return Date.parse(b.since) - Date.parse(a.since);
}

/**
 * @param {Member} member
 * @param {Status} status
 */
export function roleOf({ name }, status) {
  if (name === status.coordinator) return "coordinator";
  return status.voters.includes(name) ? "voter" : "";
}

/**
 * @param {Member} member
 * @param {string} role
 * @param {boolean} isLarge
 */
function tile(member, role, isLarge) {
  const [name, state] = [member.name, stateOf(member)];
  const length = () => roughDuration(knownUntil() - Date.parse(member.since));
  const isBare = state === "alive" || !isLarge || wasFound(member);
  const stateText = isBare ? state : `${state} for ${length()}`;
  const variant = `${role} ${isLarge} ${stateText}`;
  const cached = cache.get(member);
  if (cached?.variant === variant) return cached.view;

  const label = [printable(name), state, role].filter(Boolean).join(", ");
  const props = { href: href("members", name), title: label };
  const apps = Object.entries(member.apps).filter(([, app]) => app.state === "up");
  const appLabels = apps.map(([app, details]) => {
    const health = appHealth(details);
    const tone = health === "failing" || health === "warning" ? toneOf(health) : "";
    return h("span", { class: `label ${tone}` }, text(app), health !== "passing" && [" ", health]);
  });
  const details = isLarge
    ? [
        h("span", { class: "state" }, stateText),
        h(
          "span",
          { class: "details" },
          h("span", { class: "address" }, member.addr),
          role && h("span", { class: "label info" }, role),
          appLabels,
        ),
      ]
    : [
        h("span", { class: state === "alive" ? "visually-hidden" : "state" }, state),
        role && h("span", { class: "visually-hidden" }, role),
        role === "coordinator" && icon(role),
      ];
  const link = h("a", props, icon(state), h("span", { class: "name" }, text(name)), details);
  const view = h("li", { key: name, class: `tile ${toneOf(state)}`, "data-state": state }, link);
  cache.set(member, { variant, view });
  return view;
}
