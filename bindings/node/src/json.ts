// JSON with exact 64-bit identifiers. `JSON.parse` of Node.js 20 rounds integers above 2^53.

import { randomUUID } from "node:crypto";

import { IDENTIFIERS } from "./api.js";
import { incompatible } from "./errors.js";

type Fields = Record<string, unknown>;

const NAMES = new Set(IDENTIFIERS);

// This cannot match inside a string, where a backslash precedes each quotation mark.
const KEY = String.raw`[{,]\s*"(?:${IDENTIFIERS.join("|")})"\s*:\s*`;
const FIELD = new RegExp(String.raw`(${KEY})(\d+)(?=\s*[,}])`, "g");

/** Parses a document from the agent. Identifiers become `bigint`s. */
export function parse(text: string): object {
  let document: unknown;
  try {
    document = JSON.parse(text);
  } catch {
    // Reported below.
  }
  if (typeof document !== "object" || document === null) {
    throw incompatible(`cannot parse ${JSON.stringify(text.slice(0, 200))}`);
  }
  if (convert(document as Fields, document as Fields)) return document;
  const again = JSON.parse(text) as Fields;
  convert(again, JSON.parse(text.replace(FIELD, '$1"$2"')) as Fields);
  return again;
}

/**
 * `source` is the same document, in which identifiers may be strings of digits. Returns false if
 * one may have been rounded.
 */
function convert(fields: Fields, source: Fields): boolean {
  let isExact = true;
  for (const name in fields) {
    const value = fields[name];
    if (typeof value === "object" && value !== null) {
      if (!convert(value as Fields, source[name] as Fields)) isExact = false;
    } else if (Number.isInteger(value) && NAMES.has(name)) {
      fields[name] = BigInt(source[name] as number | string);
      if (!Number.isSafeInteger(value)) isExact = false;
    }
  }
  return isExact;
}

/** Like `JSON.stringify`, but writes a `bigint` as a number. */
export function stringify(document: unknown): string {
  const mark = randomUUID();
  const marked = (_: string, value: unknown) =>
    typeof value === "bigint" ? mark + String(value) : value;
  return JSON.stringify(document, marked).replace(new RegExp(`"${mark}(-?\\d+)"`, "g"), "$1");
}

/** The bytes of a field that the agent sends as text, or in base64 if they are not UTF-8. */
export function bytesOf(text: string | undefined, base64: string | undefined): Buffer {
  return base64 === undefined ? Buffer.from(text ?? "") : Buffer.from(base64, "base64");
}
