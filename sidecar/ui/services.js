// Services: their endpoints, with the health of each and its reason.

/** @import { Resource } from "./resources.js" */
/** @import { Route } from "./route.js" */
/** @import { Endpoint, Entry, Service } from "./types.js" */

import { now } from "./clock.js";
import { cluster } from "./cluster.js";
import { matcher } from "./collections.js";
import { limited, searchField } from "./controls.js";
import { h } from "./dom.js";
import { eventLog } from "./event-log.js";
import { age, appEnding, number, plural } from "./format.js";
import { resource } from "./resources.js";
import { table } from "./table.js";
import {
  badge,
  card,
  emptyState,
  joined,
  loaded,
  memberLink,
  note,
  notice,
  pageHeading,
  text,
  time,
} from "./widgets.js";

const HEALTHS = ["failing", "warning", "passing"];

const REASONS = new Map([
  ["passing", ""],
  ["warning", "It reports a warning"],
  ["starting", "It is starting"],
  ["check-failed", "Its check failed"],
  ["reported-failing", "It reports a failure"],
  ["draining", "It is drained"],
  ["member-draining", "Its member is drained"],
  ["member-unreachable", "Its member is unreachable"],
]);

/** How long an endpoint stays listed after its app has ended. */
const ENDED_MS = 15 * 60_000;

/** @type {Map<string, string>} The service of each app name that the view has seen. */
const serviceOfApp = new Map();

/** @param {Route} route */
export function servicesView({ params }) {
  /** @type {Resource<{ services: Service[] }>} */
  const list = resource("services?all=true");
  const matches = matcher(params.get("q") ?? "");
  const content = loaded(list, ({ services: current }) => {
    const ended = recentlyEnded(current);
    const gone = [...ended.keys()].filter((name) => !current.some((each) => each.name === name));
    const services = [...gone.map((name) => ({ name, endpoints: [], stale: false })), ...current];
    if (services.length === 0) {
      const command = "muster attach --name web --port 8080 --check http:/healthz -- ./server";
      return emptyState("No services", "An app with a port is an endpoint of a service.", command);
    }
    const found = services.flatMap((service) => {
      const endpoints = service.endpoints.filter(({ member, address, health, tags }) => {
        return matches(() => [service.name, member, address, health, ...tags]);
      });
      return endpoints.length > 0 || matches(() => [service.name]) ? [{ service, endpoints }] : [];
    });
    found.sort((a, b) => Number(isHealthy(a.service)) - Number(isHealthy(b.service)));
    const { shown, more } = limited("services", found, 20);
    const filter = searchField("Filter services", "Filter by service, member, tag or health");
    return [
      h("div", { key: "filter", class: "toolbar" }, filter),
      found.length === 0 && emptyState("No service matches", "Try a part of a name."),
      shown.map(({ service, endpoints }) => serviceCard(service, endpoints, ended)),
      more,
    ];
  });
  return [pageHeading("Services", list.data && summary(list.data.services)), content];
}

/**
 * The `app-down` events of apps that have not returned, by service, newest first. Events do not
 * name the service, so it is taken from the endpoints of apps with the same name.
 * @param {Service[]} services
 */
function recentlyEnded(services) {
  for (const { name, endpoints } of services) {
    for (const { app } of endpoints) serviceOfApp.set(app, name);
  }
  const start = now() - ENDED_MS;
  const recent = eventLog.entries.slice(eventLog.entries.findLastIndex(({ at }) => at < start) + 1);
  /** @type {Map<string, Map<string, Entry>>} */
  const ended = new Map();
  for (const entry of recent) {
    const { type, name, app = "" } = entry;
    const service = type === "app-down" ? serviceOfApp.get(app) : undefined;
    if (service === undefined || cluster.members.get(name)?.apps[app]?.state === "up") continue;
    ended.set(service, (ended.get(service) ?? new Map()).set(`${app}=${name}`, entry));
  }
  return new Map(
    [...ended].map(([service, all]) => [service, [...all.values()].sort((a, b) => b.at - a.at)]),
  );
}

/** @param {Service} service */
function isHealthy({ endpoints }) {
  return endpoints.length > 0 && endpoints.every((endpoint) => endpoint.health === "passing");
}

/** @param {Service[]} services */
function summary(services) {
  const endpoints = services.flatMap((service) => service.endpoints);
  const failing = endpoints.filter((endpoint) => endpoint.health === "failing").length;
  const total = `${plural(services.length, "service")}, ${plural(endpoints.length, "endpoint")}.`;
  return failing === 0 ? total : `${total} ${number(failing)} failing, and hidden from clients.`;
}

/**
 * @param {Service} service
 * @param {Endpoint[]} endpoints Those that match the filter.
 * @param {Map<string, Entry[]>} endedByService
 */
function serviceCard(service, endpoints, endedByService) {
  const ended = endedByService.get(service.name) ?? [];
  const aside = HEALTHS.map((health) => {
    const count = service.endpoints.filter((endpoint) => endpoint.health === health).length;
    return count > 0 && [badge(health, `${number(count)} ${health}`), " "];
  });
  if (ended.length > 0) aside.push([badge("warning", `${number(ended.length)} ended`)]);
  endpoints.sort((a, b) => HEALTHS.indexOf(a.health) - HEALTHS.indexOf(b.health));
  const headings = ["Health", "Member", "Reason", "Address", "Zone", "Tags"];
  const rows = table(`Endpoints of ${service.name}`, headings, endpoints, endpointRow, 10);
  return card(
    `Service ${service.name}`,
    { title: text(service.name), aside },
    service.stale && notice("warning", "This is the last known list, because there is no quorum."),
    endpoints.length === 0 ? note("No endpoints.") : h("div", { class: "endpoints" }, rows),
    ended.length > 0 && endedTable(service, ended),
  );
}

/**
 * @param {Service} service
 * @param {Entry[]} ended
 */
function endedTable({ name, endpoints }, ended) {
  /** @param {Entry} entry */
  const isRetained = ({ name, app }) => {
    return endpoints.some((each) => each.retained && each.member === name && each.app === app);
  };
  /** @type {(entry: Entry) => [string, ...import("./dom.js").Content[]]} */
  const row = (entry) => [
    entry.id,
    [time(entry.at), `, ${age(entry.at)} ago`],
    memberLink(entry.name),
    [
      ["App ", text(entry.app ?? ""), ` ${appEnding(entry.cause, entry)}`],
      isRetained(entry) && ". It is still listed, in case its agent is only restarting.",
    ],
  ];
  const headings = ["Recently ended", "Member", "Reason"];
  return table(`Recently ended endpoints of ${name}`, headings, ended, row, 5);
}

/**
 * @param {Endpoint} endpoint
 * @returns {[string, ...import("./dom.js").Content[]]}
 */
function endpointRow({ member, app, address, port, zone, tags, health, reason, note, retained }) {
  const why = [REASONS.get(reason) ?? reason, retained && "Its agent is restarting"];
  return [
    `${app}=${member}`,
    badge(health),
    memberLink(member),
    joined([...why, note && text(note)], ": "),
    address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`,
    zone && text(zone),
    h("span", { class: "labels" }, tags.map((tag) => h("span", { class: "label" }, text(tag)))),
  ];
}
