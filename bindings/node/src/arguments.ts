// Checks arguments, and encodes them for a request. The agent validates their values.

import { inspect } from "node:util";

import { UsageError } from "./errors.js";

/** The body of a call, an answer or a ledger. A string is sent as UTF-8. */
export type Bytes = string | Uint8Array;

const BODY_BYTES = 64 * 1024;

type Value = string | number | bigint | boolean | undefined;

/** A short form of a value that shows its type. */
export function show(value: unknown): string {
  return inspect(value, { depth: -1, maxStringLength: 100 });
}

export function checkBytes(body: unknown): Bytes {
  if (typeof body === "string" || body instanceof Uint8Array) return body;
  throw new UsageError(`the body is ${show(body)}: pass a string or a Uint8Array`);
}

/** The agent may close the connection on a larger body, which would hide why it was rejected. */
export function checkBody(body: unknown): Bytes {
  const bytes = checkBytes(body);
  const length = Buffer.byteLength(bytes);
  if (length <= BODY_BYTES) return bytes;
  throw new UsageError(`the body has ${length} bytes: pass at most ${BODY_BYTES}`);
}

export function checkFunction(name: string, value: unknown): void {
  if (typeof value !== "function") {
    throw new UsageError(`${name} is ${show(value)}: pass a function`);
  }
}

export function checkMilliseconds(name: string, ms: number, least = 0): number {
  if (typeof ms === "number" && ms >= least) return ms;
  throw new UsageError(`${name} is ${show(ms)}: pass a number of milliseconds from ${least}`);
}

export function duration(name: string, ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : `${Math.ceil(checkMilliseconds(name, ms))}ms`;
}

/** A template tag for a path, which percent-encodes each name. */
export function route(parts: TemplateStringsArray, ...names: string[]): string {
  let path = parts[0] ?? "";
  names.forEach((name: unknown, index) => {
    if (typeof name !== "string" || name === "") {
      const given = name === "" ? "empty" : show(name);
      throw new UsageError(`the name after ${path} is ${given}: pass a string that is not empty`);
    }
    path += encode(name) + (parts[index + 1] ?? "");
  });
  return path;
}

/** A query string with its `?`. Parameters that are `undefined` or `false` are omitted. */
export function query(parameters: Record<string, Value | readonly string[]>): string {
  let text = "";
  for (const name in parameters) {
    const given = parameters[name];
    if (given === undefined || given === false) continue;
    for (const value of Array.isArray(given) ? (given as string[]) : [given]) {
      if (typeof value === "number" && !(Math.abs(value) <= Number.MAX_SAFE_INTEGER)) {
        throw new UsageError(`${name} is ${value}, which is not exact: pass a bigint`);
      }
      text += `${text ? "&" : "?"}${encode(name)}=${encode(String(value))}`;
    }
  }
  return text;
}

function encode(text: string): string {
  try {
    return encodeURIComponent(text);
  } catch {
    throw new UsageError(`${JSON.stringify(text)} has a lone surrogate: pass valid Unicode`);
  }
}
