// Services: their endpoints, with the health of each and its reason.

/** @import { Resource } from "./resources.js" */
/** @import { Route } from "./route.js" */
/** @import { Endpoint, Service } from "./types.js" */

import { matcher } from "./collections.js";
import { limited, searchField } from "./controls.js";
import { h } from "./dom.js";
import { number, plural } from "./format.js";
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

/** @param {Route} route */
export function servicesView({ params }) {
  /** @type {Resource<{ services: Service[] }>} */
  const list = resource("services?all=true");
  const matches = matcher(params.get("q") ?? "");
  const content = loaded(list, ({ services }) => {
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
      shown.map(({ service, endpoints }) => serviceCard(service, endpoints)),
      more,
    ];
  });
  return [pageHeading("Services", list.data && summary(list.data.services)), content];
}

/** @param {Service} service */
function isHealthy({ endpoints }) {
  return endpoints.every((endpoint) => endpoint.health === "passing");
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
 */
function serviceCard(service, endpoints) {
  const aside = HEALTHS.map((health) => {
    const count = service.endpoints.filter((endpoint) => endpoint.health === health).length;
    return count > 0 && [badge(health, `${number(count)} ${health}`), " "];
  });
  endpoints.sort((a, b) => HEALTHS.indexOf(a.health) - HEALTHS.indexOf(b.health));
  const headings = ["Health", "Member", "Reason", "Address", "Zone", "Tags"];
  const rows = table(`Endpoints of ${service.name}`, headings, endpoints, endpointRow, 10);
  return card(
    `Service ${service.name}`,
    { title: text(service.name), aside },
    service.stale && notice("warning", "This is the last known list, because there is no quorum."),
    endpoints.length === 0 ? note("No endpoints.") : h("div", { class: "endpoints" }, rows),
  );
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
