// A list of incidents, one line each, with their effects below them.

/** @import { Incident } from "./incidents.js" */
/** @import { Resource } from "./resources.js" */
/** @import { Evidence } from "./types.js" */

import { unique } from "./collections.js";
import { h } from "./dom.js";
import { age, dayAndTime, number } from "./format.js";
import { icon, toneOf } from "./icons.js";
import { describe, nameList, namesOf } from "./incident-text.js";
import { resource } from "./resources.js";
import { href } from "./route.js";
import { joined, time } from "./widgets.js";

const MAX_EFFECTS = 4;
/** Bounds on the requests for evidence: for so many incidents, and so many members of each. */
const MAX_LOOKUPS = 8;
const MAX_SAMPLE = 3;
/** A case belongs to a verdict if their times differ by less than this. */
const SAME_VERDICT_MS = 2000;

/** @param {Incident[]} incidents */
export function incidentList(incidents) {
  const items = incidents.map((incident, index) => {
    const silence = incident.type === "dead" ? silenceOf(incident, index < MAX_LOOKUPS) : "";
    const [state, ...sentence] = describe(incident, silence);
    const { first, effects, kind } = incident;
    const names = namesOf(incident);
    const details = [
      names.length > 1 && kind !== "shards" && nameList(names),
      ...effects.slice(0, MAX_EFFECTS).map(describeEffect),
      effects.length > MAX_EFFECTS && `${number(effects.length - MAX_EFFECTS)} more changes`,
    ].filter(Boolean);
    const zoom = { href: zoomHref(incident), "aria-label": `Zoom to ${dayAndTime(first.at)}` };
    return h(
      "li",
      { key: first.id, class: kind === "failures" && state === "dead" && "major" },
      h("span", { class: `emblem ${toneOf(state)}` }, icon(state)),
      h(
        "div",
        {},
        h("p", { class: "line" }, time(first.at, "minutes"), ", ", sentence),
        details.length > 0 && h("p", { class: "detail" }, joined(details, " · ")),
      ),
      h("span", { class: "age" }, `${age(first.at)} ago`),
      h("a", { ...zoom, class: "zoom" }, "Zoom"),
    );
  });
  return h("ol", { class: "incidents" }, items);
}

/** @param {Incident} effect */
function describeEffect(effect) {
  const names = effect.episodes.length > 1 ? namesOf(effect) : [];
  return [describe(effect).slice(1), names.length > 1 && [" (", nameList(names), ")"]];
}

/**
 * The timeline around an incident.
 * @param {Incident} incident
 */
function zoomHref({ first, last, episodes, effects }) {
  const times = [
    ...episodes.map(({ verdict, end }) => verdict?.at ?? end ?? last),
    ...effects.map((effect) => effect.last),
  ];
  const end = times.reduce((a, b) => Math.max(a, b), last);
  const margin = Math.max(2000, (end - first.at) / 2);
  const [from, to] = [new Date(first.at - margin), new Date(end + margin)];
  return href("timeline", "", { from: from.toISOString(), to: to.toISOString() });
}

/**
 * How the probes of the members failed, if it is the same for all. Events only have this if the
 * agent probed the member itself; otherwise it is in the evidence.
 * @param {Incident} incident
 * @param {boolean} mayRequest
 */
function silenceOf({ episodes }, mayRequest) {
  const found = episodes.map(({ first, verdict = first, silence }, index) => {
    if (!mayRequest || index >= MAX_SAMPLE) return silence;
    /** @type {Resource<Evidence>} */
    const evidence = resource(`members/${encodeURIComponent(first.name)}/evidence`, 60_000);
    const decided = evidence.data?.cases.find(({ at, removed }) => {
      return removed && Math.abs(Date.parse(at) - verdict.at) < SAME_VERDICT_MS;
    });
    return decided?.testimonies.filter((report) => report.silence).at(-1)?.silence ?? silence;
  });
  const kinds = unique(found.filter(Boolean));
  return kinds.length === 1 ? kinds[0] : undefined;
}
