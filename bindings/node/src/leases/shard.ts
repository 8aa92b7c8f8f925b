import { type Bytes, checkBytes } from "../arguments.js";
import { UsageError } from "../errors.js";
import type { Progress } from "./progress.js";
import { Stop } from "./stop.js";

/** The number of the shard that a key belongs to: `crc32(key) % count`, as in the agent. */
export function shardOf(key: Bytes, count: number): number {
  if (!Number.isInteger(count) || count < 1) {
    throw new UsageError(`count is ${count}: pass the number of shards, which is at least 1`);
  }
  // `zlib.crc32` needs Node.js 20.15.
  let crc = -1;
  for (const byte of Buffer.from(checkBytes(key))) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return (~crc >>> 0) % count;
}

/** A shard that this worker owns. */
export class Shard {
  readonly group: string;
  /** From 0 to one less than the group's count. */
  readonly number: number;
  /** The fencing token. Send it with each write, and have the database reject older ones. */
  readonly token: bigint;
  readonly #progress: Progress;
  readonly #stop: Stop;

  /** @internal */
  constructor(
    group: string,
    number: number,
    token: bigint,
    lease: { isValid(): boolean; reason: string | undefined },
    progress: Progress,
  ) {
    this.group = group;
    this.number = number;
    this.token = token;
    this.#stop = new Stop(`the shard ${group}/${number}`, () => {
      // The listener of another shard may ask before the loss has reached this one.
      if (!lease.isValid()) this.stop(lease.reason ?? "not-renewed");
    });
    this.#progress = progress;
  }

  /** Aborts with a `Lost` error when the shard is revoked, and before the lease expires. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /** Reads the clock, so it is right immediately after a pause or a blocked event loop. */
  isHeld(): boolean {
    return !this.#stop.check();
  }

  /** Reports that the work is making progress. Only needed with `progressTimeoutMs`. */
  progress(): void {
    this.#progress.note();
  }

  /** @internal Like `!isHeld()`, without reading the clock. */
  get isStopped(): boolean {
    return this.#stop.lost !== undefined;
  }

  /** @internal */
  stop(reason: string): void {
    this.#stop.request(reason);
  }
}
