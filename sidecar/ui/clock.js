// The agent's clock. All timestamps come from the agent, and the browser's clock may differ.

/** The `Date` header has a resolution of one second, so smaller differences are noise. */
const TOLERANCE_MS = 3000;

let offset = 0;

/** The current time on the agent's clock, in milliseconds since 1970. */
export function now() {
  return Date.now() + offset;
}

/** @param {string | null} header The `Date` header of a response that has just arrived. */
export function synchronize(header) {
  const difference = Date.parse(header ?? "") + 500 - Date.now();
  if (Math.abs(difference - offset) > TOLERANCE_MS) offset = difference;
}
