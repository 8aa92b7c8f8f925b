// The outages that a member has survived, and how close they came to `outage_tolerance`.

/** @import { Incident } from "./types.js" */

import { h } from "./dom.js";
import { duration, number } from "./format.js";
import { table } from "./table.js";
import { badge, card, code, nameList, note, time } from "./widgets.js";

/** An outage came close if it used this much of the tolerance, as in `muster doctor`. */
const CLOSE = 0.6;

/** @param {Incident} incident */
function shareOf({ outage_ms, tolerance_ms }) {
  return outage_ms !== undefined && tolerance_ms ? outage_ms / tolerance_ms : undefined;
}

/** @param {number} share */
function percent(share) {
  return `${number(Math.round(100 * share))}%`;
}

/** @param {Incident} incident */
export function toleranceShare(incident) {
  const share = shareOf(incident);
  const tolerance = duration(incident.tolerance_ms ?? 0);
  return share !== undefined && `${percent(share)} of the outage tolerance of ${tolerance}`;
}

/**
 * @param {string} name
 * @param {Incident[]} incidents
 */
export function outagesCard(name, incidents) {
  const outages = incidents.filter(({ type, members }) => {
    return type === "outage" && members.includes(name);
  });
  if (outages.length === 0) return null;
  const headings = ["Began", ">Lasted about", "Share of tolerance", ">Tolerance", "Together with"];
  /** @type {(outage: Incident) => [string, ...import("./dom.js").Content[]]} */
  const row = (outage) => {
    const { id, start, outage_ms, tolerance_ms, members } = outage;
    const share = shareOf(outage);
    const meter = { max: 1, high: CLOSE, optimum: 0, value: share, "aria-hidden": "true" };
    return [
      id,
      time(start),
      outage_ms !== undefined && duration(outage_ms),
      share !== undefined && [
        [h("meter", meter), " "],
        share >= CLOSE ? badge("warning", percent(share)) : percent(share),
      ],
      tolerance_ms !== undefined && duration(tolerance_ms),
      nameList(members.filter((member) => member !== name)),
    ];
  };
  const advice = [
    ["An outage that reaches ", code("outage_tolerance"), " removes the member. "],
    [code("muster doctor"), " suggests a higher value."],
  ];
  return card(
    "Outages survived",
    { aside: number(outages.length) },
    table("Outages", headings, outages, row, 5),
    outages.some((outage) => (shareOf(outage) ?? 0) >= CLOSE) && note(advice),
  );
}
