// Shard groups: the owner of each shard, the workers, and the history of one shard.

/** @import { Content } from "./dom.js" */
/** @import { Resource } from "./resources.js" */
/** @import { Route } from "./route.js" */
/** @import { ShardGroup, ShardTable, ShardWorker } from "./types.js" */

import { groupBy } from "./collections.js";
import { fieldValue, limited } from "./controls.js";
import { h } from "./dom.js";
import { age, number, plural, ranges } from "./format.js";
import { failureText, pastHolders } from "./holders.js";
import { historyCards } from "./incident-list.js";
import { resource } from "./resources.js";
import { href, setParams } from "./route.js";
import { trackOwners } from "./shard-owners.js";
import { describeShard, shardStrip, workerBadge } from "./shard-strip.js";
import { table } from "./table.js";
import {
  badge,
  card,
  emptyState,
  facts,
  loaded,
  memberLink,
  nameLink,
  note,
  pageHeading,
  text,
  time,
} from "./widgets.js";

const WORKER_STATES = new Map([
  ["crash-loop", "held back after failures"],
  ["name-in-use", "its name is in use"],
]);

/** @param {Route} route */
export function shardsView({ name, params }) {
  if (name) {
    const value = params.get("shard") ?? "";
    const selected = /^\d{1,9}$/.test(value) ? Number(value) : null;
    const back = h("a", { href: href("shards") }, "All shard groups");
    const heading = pageHeading(["Shard group ", text(name)], back);
    const past = historyCards({ group: name }, "shards");
    return [heading, groupCard(name, selected), shardCard(name, selected), past];
  }
  /** @type {Resource<{ groups: ShardGroup[] }>} */
  const list = resource("shards");
  const content = loaded(list, ({ groups }) => {
    if (groups.length === 0) {
      const explanation = "A shard group divides work among workers, with one owner per shard.";
      const command = "muster shard orders --count 16 -- ./consume";
      return emptyState("No shard groups", explanation, command);
    }
    const { shown, more } = limited("groups", groups, 6);
    return [shown.map((group) => groupCard(group.name, null)), more];
  });
  const heading = pageHeading("Shards", list.data && summary(list.data.groups));
  return [heading, content, historyCards({}, "shards")];
}

/** @param {ShardGroup[]} groups */
function summary(groups) {
  const total = groups.reduce((sum, group) => sum + group.count, 0);
  const owned = groups.reduce((sum, group) => sum + group.owned + group.moving, 0);
  const share = `${number(owned)} of ${plural(total, "shard")} owned`;
  return groups.length > 0 && `${plural(groups.length, "group")}, ${share}.`;
}

/**
 * @param {string} name
 * @param {number | null} selected
 */
function groupCard(name, selected) {
  /** @type {Resource<ShardTable>} */
  const found = resource(`shards/${encodeURIComponent(name)}`);
  const content = loaded(found, (group) => {
    const owners = trackOwners(group);
    const owned = groupBy(group.shards, (shard) => shard.worker);
    const headings = ["Worker", "Member", "State", ">Owns", "Shards"];
    /** @type {(worker: ShardWorker) => [string, ...Content[]]} */
    const row = (worker) => {
      const numbers = owned.get(worker.name)?.map(({ shard }) => shard) ?? [];
      return [
        worker.name,
        [workerBadge(owners, worker.name), " ", text(worker.name)],
        memberLink(worker.member),
        workerState(worker),
        number(worker.shards),
        ranges(numbers),
      ];
    };
    const workers = table(`Workers of ${name}`, headings, group.workers, row, 12);
    const strip = shardStrip(group, owners, selected);
    return [strip, failingTable(group), group.workers.length > 0 && workers];
  });
  const { data } = found;
  const aside = data && `${plural(data.count, "shard")}, ${plural(data.workers.length, "worker")}`;
  return card(`Shard group ${name}`, { title: nameLink("shards", name), aside }, content);
}

/** @param {ShardWorker} worker */
function workerState({ state }) {
  if (state === "active") return badge("alive", state);
  return badge(WORKER_STATES.has(state) ? "warning" : "left", WORKER_STATES.get(state) ?? state);
}

/** @param {ShardTable} group */
function failingTable({ name, failing = [] }) {
  const headings = ["Failing", "Last on", "At", ">In a row", "Reason"];
  /** @type {(failure: typeof failing[number]) => [number, ...Content[]]} */
  const row = (failure) => [
    failure.shard,
    badge("failing", `shard ${failure.shard}`),
    memberLink(failure.member),
    time(failure.time),
    number(failure.failures),
    failureText(failure),
  ];
  return failing.length > 0 && table(`Failing shards of ${name}`, headings, failing, row, 8);
}

/**
 * @param {string} name
 * @param {number | null} selected
 */
function shardCard(name, selected) {
  const field = h("input", {
    type: "number",
    min: 0,
    value: String(selected ?? ""),
    oninput: (event) => setParams({ shard: fieldValue(event) || null }),
  });
  const heading = { aside: h("label", {}, "Shard number ", field) };
  if (selected === null) {
    return card("Shard history", heading, note("Select a shard to see its earlier owners."));
  }
  /** @type {Resource<ShardTable>} */
  const found = resource(`shards/${encodeURIComponent(name)}?shard=${selected}`);
  const content = loaded(found, ({ shards, known_since }) => {
    return shards.map((shard) => [
      facts([
        [`Shard ${shard.shard}`, text(describeShard(shard))],
        ["Member", shard.member && memberLink(shard.member)],
        ["Since", [time(shard.since), `, ${age(shard.since)} ago`]],
        ["Fencing token", String(shard.token ?? "")],
      ]),
      pastHolders(shard.past ?? [], shard.token === null ? null : shard.since, known_since),
    ]);
  });
  return card("Shard history", heading, content);
}
