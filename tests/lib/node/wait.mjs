// Polling with a deadline.

import { setTimeout as sleep } from "node:timers/promises";

/** Long enough for a machine whose cores are saturated. A passing test never waits this long. */
export const PATIENCE_MS = Number(process.env.MUSTER_PATIENCE_MS ?? 90_000);

/** The limit of a whole test. A single wait fails sooner, and names what it waited for. */
export const TEST_LIMIT_MS = 2 * PATIENCE_MS;

/** Awaits a promise that has no timeout of its own. */
export async function within(what, promise) {
  const error = new Error(`timed out waiting for ${what}`);
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(reject, PATIENCE_MS, error);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** Calls `check` until it returns a truthy value without throwing, and returns that value. */
export async function until(what, check) {
  const deadline = performance.now() + PATIENCE_MS;
  for (;;) {
    let cause;
    try {
      const value = await within("a response", check());
      if (value) return value;
    } catch (error) {
      cause = error;
    }
    if (performance.now() > deadline) {
      throw new Error(`timed out waiting for ${what}${cause ? `: ${cause.message}` : ""}`);
    }
    await sleep(25);
  }
}
