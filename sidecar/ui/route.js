// The view and its filters, which are stored in the URL's fragment: #/VIEW/NAME?FILTERS.

import { redraw } from "./redraw.js";

/** @typedef {{ view: string, name: string, params: URLSearchParams }} Route */

/** @returns {Route} */
export function currentRoute() {
  const [, view = "", name = "", query = ""] =
    /^#\/([^/?]*)\/?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { view, name: decode(name), params: new URLSearchParams(query) };
}

/** @param {string} text */
function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/**
 * The URL of a view.
 * @param {string} view
 * @param {string} name
 * @param {Record<string, string> | string[][] | URLSearchParams} params
 */
export function href(view, name = "", params = {}) {
  const query = new URLSearchParams(params).toString();
  return `#/${view}${name && `/${encodeURIComponent(name)}`}${query && `?${query}`}`;
}

/**
 * The URL of the current view with other filters.
 * @param {Record<string, string | null>} changes Null removes a filter.
 */
export function hrefWith(changes) {
  const { view, name, params } = currentRoute();
  for (const [key, value] of Object.entries(changes)) {
    if (value === null) params.delete(key);
    else params.set(key, value);
  }
  return href(view, name, params);
}

/**
 * Changes filters without adding an entry to the browser's history.
 * @param {Record<string, string | null>} changes
 */
export function setParams(changes) {
  history.replaceState(null, "", hrefWith(changes));
  redraw();
}
