import { performance } from "node:perf_hooks";

import type { LockLine, ShardLine } from "../api.js";
import { query } from "../arguments.js";
import { Broken, Refused, incompatible, isTransient } from "../errors.js";
import { parse } from "../json.js";
import { type Agent, JSON_BODY } from "../transport/agent.js";
import type { Exchange, Request } from "../transport/exchange.js";

/** Timers stop while the host is suspended, so the clock is read at least this often. */
const TICK_MS = 50;

/** The interval between attempts to resume. */
const RESUME_MS = 10;

/** A check does the event loop's work for the lease if that has not run for this long. */
const BLOCKED_MS = 2 * TICK_MS;

const RENEWALS = ["held", "acquired", "renewed"];

/** The problem type and HTTP status for each reason of a `refused` line. */
const REFUSALS: Record<string, [string, number]> = {
  "held": ["lock-held", 409],
  "unsure": ["no-coordinator", 503],
  "no-coordinator": ["no-coordinator", 503],
  "earlier-release": ["earlier-release", 501],
  "leaving": ["stopping", 503],
};

export interface Holder<Line> {
  /** Whether anything depends on the lease. It cannot expire otherwise. */
  isInUse(): boolean;
  onLine(line: Line): void;
  /** Called once. The request is no longer renewed, but stays open until `close`. */
  onLost(reason: string, error: Error | undefined): void;
  /** Called regularly while the lease is valid. */
  onTick(): void;
  /** The request is about to be resumed. Returns its body. */
  onResume?(): string;
}

/** The request of a lock or a shard worker, which is resumed when the agent restarts. */
export class Lease<Line extends LockLine | ShardLine> {
  /** Why the lease has ended, which is permanent. */
  reason: string | undefined;
  /** From the end of a connection until the first line of the next one. */
  isResuming = false;
  graceMs = 0;
  /** In seconds of the agent's clock. */
  #until = 0;
  #secret: string | undefined;
  #exchange: Exchange;
  /** Lines, and the end of their connection, that have been read but not yet applied. */
  readonly #arrived: (Line | Error)[] = [];
  #isApplying = false;
  #tickedAt = performance.now();
  #tick: NodeJS.Timeout | undefined;
  #retry: NodeJS.Timeout | undefined;

  constructor(
    private readonly agent: Agent,
    private readonly path: string,
    private readonly holder: Holder<Line>,
  ) {
    this.#exchange = this.#send({ method: "POST", path, headers: "muster-resume: new\r\n" });
  }

  /**
   * Reads the clock, and loses the lease if only the termination grace is left. After a pause, it
   * first reads the renewal that may be waiting, which also makes the agent send the next one.
   */
  isValid(): boolean {
    if (performance.now() - this.#tickedAt > BLOCKED_MS) {
      this.#tickedAt = performance.now();
      this.#catchUp();
      if (this.reason === undefined) this.holder.onTick();
    } else if (this.#isExpired()) {
      this.#catchUp();
    }
    return this.reason === undefined;
  }

  timeoutError(ms: number): Error {
    return this.#exchange.timeoutError(ms);
  }

  /** Stops reading, which ends the renewals, so that work that hangs cannot keep the lease. */
  lose(reason: string, error?: Error): void {
    if (this.reason !== undefined) return;
    this.#stop(reason);
    this.holder.onLost(reason, error);
  }

  /** Releases everything. */
  close(): void {
    this.#stop("released");
    this.#exchange.close();
  }

  #stop(reason: string): void {
    this.reason ??= reason;
    this.#exchange.freeze();
    clearTimeout(this.#tick);
    clearTimeout(this.#retry);
  }

  /** The time until work must stop, unless the lease is renewed. */
  leftMs(): number {
    try {
      return (this.#until - this.agent.clock.latest()) * 1000 - this.graceMs;
    } catch {
      // Without a clock, nothing shows that the lease is valid.
      return 0;
    }
  }

  /** Includes the termination grace, and is never negative. */
  expiresInMs(): number {
    return Math.max(0, this.leftMs() + this.graceMs);
  }

  #send(request: Request): Exchange {
    return this.agent.lines(
      { ...request, time: this.agent.clock.read() },
      {
        onLine: (text) => {
          const line = parse(text) as Line;
          if (RENEWALS.includes(line.state)) this.#renew(line);
          this.#queue(line);
        },
        onEnd: (error) => this.#queue(error ?? new Broken("the agent has stopped: start it again")),
      },
    );
  }

  #isExpired(): boolean {
    const canExpire = this.reason === undefined && (this.isResuming || this.holder.isInUse());
    return canExpire && !(this.leftMs() > 0);
  }

  #catchUp(): void {
    this.#exchange.readNow();
    this.#apply();
    if (this.#isExpired()) this.lose(this.isResuming ? "agent-gone" : "not-renewed");
  }

  /** Applying a line runs the program's listeners, whose checks must see the renewals behind it. */
  #queue(arrival: Line | Error): void {
    if (this.#arrived.push(arrival) === 1) queueMicrotask(() => this.#apply());
  }

  #apply(): void {
    if (this.#isApplying) return;
    this.#isApplying = true;
    try {
      while (this.reason === undefined) {
        const arrival = this.#arrived.shift();
        if (!arrival) break;
        if (arrival instanceof Error) this.#onEnd(arrival);
        else this.#onLine(arrival);
      }
    } catch (error) {
      this.lose("agent-gone", error as Error);
    }
    this.#isApplying = false;
  }

  #onLine(line: Line): void {
    this.isResuming = false;
    const [reason, detail] = [line.reason ?? line.state, line.detail ?? line.state];
    if (line.state === "lost") {
      this.lose(reason);
    } else if (line.state === "refused") {
      const full = this.path.startsWith("/v1/locks/") ? "locks-full" : "shards-full";
      const [problem, status] = reason === "full" ? [full, 429] : REFUSALS[reason] ?? [reason, 409];
      this.lose(problem, new Refused(problem, status, detail));
    } else {
      this.holder.onLine(line);
    }
  }

  #renew({ until, grace_ms, secret }: Line): void {
    if (typeof until !== "number" || typeof grace_ms !== "number") {
      throw incompatible("a renewal has no expiry time or grace");
    }
    this.#until = until;
    this.graceMs = grace_ms;
    this.#secret = secret ?? this.#secret;
    if (this.#tick) return;
    this.#tickedAt = performance.now();
    this.#schedule();
  }

  #schedule(): void {
    const leftMs = this.leftMs();
    this.#tick = setTimeout(
      () => {
        if (!this.isValid()) return;
        this.#tickedAt = performance.now();
        this.#schedule();
        this.holder.onTick();
      },
      leftMs > 0 ? Math.min(leftMs, TICK_MS) : TICK_MS,
    );
  }

  #onEnd(error: Error): void {
    if (this.#secret === undefined || !isTransient(error)) {
      this.lose("agent-gone", error);
      return;
    }
    this.#exchange.close();
    this.#retry = setTimeout(() => this.#resume(), this.isResuming ? RESUME_MS : 0);
    this.isResuming = true;
  }

  #resume(): void {
    if (!this.isValid()) return;
    const resume = query({ resume: this.#secret, until: this.#until });
    const path = this.path + (this.path.includes("?") ? `&${resume.slice(1)}` : resume);
    const body = this.holder.onResume?.();
    this.#exchange = this.#send({ method: "POST", path, headers: body ? JSON_BODY : "", body });
  }
}
