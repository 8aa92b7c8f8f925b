// Requests to the agent. URLs are relative, so the page works behind a proxy with a path prefix.

import { synchronize } from "./clock.js";

/** An error response. `kind` is the last part of the problem's `type`, such as `no-evidence`. */
export class ApiError extends Error {
  /**
   * @param {string} kind
   * @param {string} message
   */
  constructor(kind, message) {
    super(message);
    this.kind = kind;
  }
}

/**
 * @param {string} path The part of the URL after `/v1/`.
 * @param {AbortSignal} signal
 */
export async function request(path, signal) {
  if (/\/\.\.?(\/|\?|$)/.test(path)) {
    throw new ApiError("dot-segment", "A browser cannot request this name. Use the command line.");
  }
  const response = await fetch(`../v1/${path}`, { signal, cache: "no-store" });
  if (response.ok) return response;
  /** @type {{ type?: string, title?: string, detail?: string }} */
  const problem = await response.json().catch(() => ({}));
  const kind = problem.type?.split(/[/:#]/).at(-1) ?? "";
  throw new ApiError(kind, problem.detail ?? problem.title ?? `HTTP status ${response.status}`);
}

/**
 * @template T
 * @param {string} path
 * @param {AbortSignal} signal
 * @param {number} timeoutMs
 * @returns {Promise<T>}
 */
export async function getJson(path, signal, timeoutMs) {
  const response = await request(path, AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]));
  if (path === "status") synchronize(response.headers.get("Date"));
  return response.json();
}

/**
 * @param {unknown} error
 * @returns {ApiError}
 */
export function toApiError(error) {
  if (error instanceof ApiError) return error;
  return error instanceof DOMException && error.name === "TimeoutError"
    ? new ApiError("timeout", "The agent does not respond.")
    : new ApiError("network", "The agent cannot be reached.");
}

/** @param {number} ms */
export function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
