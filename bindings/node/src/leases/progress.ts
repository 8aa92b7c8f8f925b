import { performance } from "node:perf_hooks";

import type { Failure } from "../api.js";

/** A longer gap between two checks is a pause of the process, which is not the work's fault. */
const LONGEST_GAP_MS = 500;

/** A deadline for the next sign of progress. */
export class Progress {
  #waitedMs = 0;
  #checkedAt = performance.now();

  constructor(private readonly limitMs = Infinity) {}

  note(): void {
    this.#waitedMs = 0;
    this.#checkedAt = performance.now();
  }

  /** The failure to report, once the deadline has passed. */
  check(): Failure | undefined {
    const now = performance.now();
    this.#waitedMs += Math.min(now - this.#checkedAt, LONGEST_GAP_MS);
    this.#checkedAt = now;
    if (this.#waitedMs < this.limitMs) return undefined;
    return { reason: "stalled", detail: `no progress for ${this.limitMs}ms` };
  }
}
