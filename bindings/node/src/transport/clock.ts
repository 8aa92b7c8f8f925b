// Bounds on the agent's CLOCK_BOOTTIME, in which it states leases and deadlines.
//
// Node.js cannot read that clock. Its monotonic clock stops while the host is suspended, and the
// wall clock can be set. The time at which a line arrives proves nothing, because it may be read
// late. So this file computes an interval that contains the true time. Each user takes the end of
// it that makes work stop earlier, or a call expire earlier.
//
// 1. /proc/uptime is CLOCK_BOOTTIME plus a constant, rounded down to 10 ms. It counts a suspend,
//    and cannot be set. After reading U, the unrounded value is at least U and below U + 10 ms.
//
// 2. If the kernel serves the file, it shows the clock of this process's time namespace. The agent
//    converts its times to that clock, given the header Muster-Clock-Offset, so the constant is 0.
//    If lxcfs serves it, it counts from the start of the container, and the constant is measured.
//    The agent reads the time in Muster-Clock after the request was sent, and before the response
//    is read. That bounds the constant from both sides. A delay only widens the bounds.
//
// 3. Every response for a lock or shards has that header. If it contradicts the bounds, the clocks
//    are not the same, and the request fails.
//
// A lease is compared with U + 10 ms + the upper bound of the constant, where U is read for that
// check. It therefore ends up to 10 ms early, plus the width of a measurement, and never late.
//
// Calls need a finer clock, since `begin_by` is only 10 ms ahead. The uptime exceeds the monotonic
// clock by an amount that changes only in a suspend, and then grows. Each reading of both bounds
// that amount, and the bounds of successive readings are intersected. A lower bound stays true
// forever. An upper bound is discarded as soon as a reading contradicts it, which the first one
// after a suspend of more than 10 ms does. Only `begin_by` relies on that upper bound.

import { openSync, readFileSync, readSync, statfsSync } from "node:fs";
import { performance } from "node:perf_hooks";

import { SystemFailed } from "../errors.js";

/** The resolution of /proc/uptime. All times here are in seconds. */
const STEP = 0.01;

/** Covers the rounding of Muster-Clock and of floating-point arithmetic. */
const ROUNDING = 1e-5;

/** The widest measurement that is usable: far less than the shortest lease. */
const WIDEST = 0.05;

const PROC_SUPER_MAGIC = 0x9fa0;

/** What the operating system provides. Tests replace it. */
export interface TimeSource {
  monotonic(): number;
  uptime(): number;
  /** Whether `uptime` is the kernel's own. */
  isNative(): boolean;
  /** The offset of this process's time namespace, in nanoseconds. */
  namespaceOffset(): bigint;
}

interface Bounds {
  min: number;
  max: number;
}

/** Bounds on the agent's time, and on the unrounded uptime at the same moment. */
export interface Reading extends Bounds {
  uptime: Bounds;
}

export class Clock {
  readonly #source: TimeSource;
  /** The agent's time minus the uptime. */
  #constant: Bounds | undefined;
  /** The uptime minus the monotonic clock. */
  #lead: Bounds = { min: -Infinity, max: Infinity };
  #header = { line: "", expires: -Infinity };

  constructor(source: TimeSource = system) {
    this.#source = source;
  }

  /** Whether the bounds are narrow enough to use. If not, `observe` some responses. */
  get isCalibrated(): boolean {
    const { min, max } = this.#bounds();
    return max - min <= WIDEST;
  }

  /** The header line for a request whose response has times. */
  get header(): string {
    const now = this.#source.monotonic();
    // The offset changes when the process is restored from a checkpoint.
    if (now >= this.#header.expires) {
      const line = `muster-clock-offset: ${this.#source.namespaceOffset()}\r\n`;
      this.#header = { line, expires: now + 1 };
    }
    return this.#header.line;
  }

  /** A time that the agent's clock has not reached, to compare a lease with. */
  latest(): number {
    return this.#source.uptime() + STEP + this.#bounds().max;
  }

  /** The finer bounds for calls. */
  read(): Reading {
    const before = this.#source.monotonic();
    const rounded = this.#source.uptime();
    const after = this.#source.monotonic();
    const lead = { min: rounded - after - ROUNDING, max: rounded + STEP - before + ROUNDING };
    this.#lead = intersection(this.#lead, lead) ?? lead;
    const uptime = { min: after + this.#lead.min, max: after + this.#lead.max };
    const constant = this.#bounds();
    return { min: uptime.min + constant.min, max: uptime.max + constant.max, uptime };
  }

  /** Takes the Muster-Clock of a response. `sent` was read before the request was sent. */
  observe(sent: Reading, agentTime: number): void {
    const received = this.#source.uptime() + STEP;
    const seen = { min: agentTime - received, max: agentTime - sent.uptime.min + ROUNDING };
    const known = this.#bounds();
    const narrowed = intersection(known, seen);
    if (!narrowed) {
      const skew = seen.min > known.max ? seen.min - known.max : seen.max - known.min;
      throw new SystemFailed(
        `the agent's CLOCK_BOOTTIME differs from that of this process by ${skew.toFixed(3)} s, ` +
          "so leases and deadlines would be wrong: run both on the same kernel",
      );
    }
    this.#constant = narrowed;
  }

  #bounds(): Bounds {
    this.#constant ??= this.#source.isNative()
      ? { min: 0, max: 0 }
      : { min: -Infinity, max: Infinity };
    return this.#constant;
  }
}

function intersection(a: Bounds, b: Bounds): Bounds | undefined {
  const both = { min: Math.max(a.min, b.min), max: Math.min(a.max, b.max) };
  return both.min <= both.max ? both : undefined;
}

const buffer = Buffer.alloc(64);
let descriptor: number | undefined;
let lastOffset = 0n;

/** Opens the clock's files before a burst of requests can use up the descriptors. */
export function prepareClock(): void {
  try {
    system.namespaceOffset();
    system.uptime();
  } catch {
    // Only leases and calls need the clock, and they report this.
  }
}

export const system: TimeSource = {
  monotonic: () => performance.now() / 1000,

  // `os.uptime` opens the file each time, and falls back to whole seconds without notice.
  uptime() {
    try {
      descriptor ??= openSync("/proc/uptime", "r");
      const length = readSync(descriptor, buffer, 0, buffer.length, 0);
      const seconds = parseFloat(buffer.toString("latin1", 0, length));
      if (!(seconds >= 0)) throw new Error("it does not start with a number");
      return seconds;
    } catch (cause) {
      const next = "mount /proc, and do not set ProcSubset=pid in a systemd unit";
      throw new SystemFailed(`leases and calls need /proc/uptime: ${next}`, { cause });
    }
  },

  isNative() {
    system.uptime();
    return statfsSync("/proc/uptime").type === PROC_SUPER_MAGIC;
  },

  namespaceOffset() {
    try {
      const offsets = readFileSync("/proc/self/timens_offsets", "latin1");
      const [, seconds = 0, nanoseconds = 0] = /^boottime\s+(-?\d+)\s+(\d+)/m.exec(offsets) ?? [];
      lastOffset = BigInt(seconds) * 1_000_000_000n + BigInt(nanoseconds);
    } catch {
      // The kernel has no time namespaces, or this process has no free descriptor just now.
    }
    return lastOffset;
  },
};
