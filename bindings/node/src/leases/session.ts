import { performance } from "node:perf_hooks";

import type { Failure, Offered, ShardLine, ShardToken } from "../api.js";
import type { Admission, Call, Handler } from "../calls/consumer.js";
import { Inbox } from "../calls/inbox.js";
import { describe, incompatible } from "../errors.js";
import { stringify } from "../json.js";
import type { Agent } from "../transport/agent.js";
import { Backoff, Deferred, pause } from "../waiting.js";
import { Lease } from "./lease.js";
import { Progress } from "./progress.js";
import { Releases } from "./releases.js";
import { Shard } from "./shard.js";

/** How long a leaving worker whose work has ended waits for the agent. */
const LEAVE_MS = 2000;

export type ShardHandler = (shard: Shard, call: Call) => ReturnType<Handler>;

/** What all sessions of a worker share. */
export interface Plan {
  agent: Agent;
  group: string;
  /** The path of the group, and the query that joins it. */
  path: string;
  parameters: string;
  work: (shard: Shard) => unknown;
  answers: Record<string, ShardHandler>;
  progressTimeoutMs: number | undefined;
  releaseTimeoutMs: number;
  /** For the shards whose work has ended early. */
  delays: Map<number, { backoff: Backoff; until: number }>;
  onJoined(name: string | undefined): void;
  /** Joining again cannot succeed. */
  onFatal(error: Error): void;
}

/** An owned shard, and what is running for it. */
interface Slot {
  shard: Shard;
  /** For the calls that start while the work is stopping. It is held until the release. */
  moving?: Shard;
  progress: Progress;
  phase: "delayed" | "working" | "finished";
  handlers: number;
  failure?: Failure;
  /** After a stall, when the shard is released even if its work still runs. */
  abandonAt?: number;
}

/** One membership in a group. Its request stays open until all work has ended or counts as hung. */
export class Session {
  readonly #plan: Plan;
  readonly #lease: Lease<ShardLine>;
  readonly #releases: Releases;
  readonly #slots = new Map<number, Slot>();
  /** The last token of each shard. After a resume, the agent may report a grant again. */
  readonly #granted = new Map<number, bigint>();
  readonly #ended = new Deferred<Error | undefined>();
  #inboxes: Inbox[] = [];
  #id: string | undefined;
  #isLeaving = false;
  #timer: NodeJS.Timeout | undefined;
  #error: Error | undefined;

  constructor(plan: Plan) {
    this.#plan = plan;
    this.#lease = new Lease(plan.agent, plan.path + plan.parameters, {
      isInUse: () => this.#slots.size > 0,
      onLine: (line) => this.#onLine(line),
      onLost: (reason, error) => this.#onLost(reason, error),
      onTick: () => this.#checkProgress(),
      onResume: () => this.#onResume(),
    });
    this.#releases = new Releases(plan.agent, plan.path, {
      session: () => (this.#lease.isResuming ? undefined : this.#id),
      onError: (error) => this.#lease.lose("refused", error),
    });
  }

  /** Resolves when the session is over, with the error that ended it. */
  get ended(): Promise<Error | undefined> {
    return this.#ended.promise;
  }

  get shards(): Shard[] {
    const shards = [...this.#slots.values()].map((slot) => slot.shard);
    return shards.filter((shard) => shard.isHeld()).sort((a, b) => a.number - b.number);
  }

  leave(): void {
    if (this.#isLeaving || this.#lease.reason !== undefined) return;
    this.#isLeaving = true;
    if (this.#id === undefined) {
      this.#lease.lose("leaving");
      return;
    }
    this.#releases.leave();
    for (const { shard } of this.#slots.values()) shard.stop("leaving");
    this.#endIfIdle();
  }

  #onLine(line: ShardLine): void {
    if (line.state === "joined") {
      this.#onJoined(line);
    } else if (line.state === "acquired") {
      for (const grant of line.shards ?? []) this.#acquire(grant);
    } else if (line.state === "revoke") {
      for (const { shard: number, token } of line.shards ?? []) {
        const shard = this.#slots.get(number)?.shard;
        if (shard?.token === token) shard.stop("revoked");
      }
    } else if (line.state === "left") {
      this.#lease.lose("left");
    }
  }

  #onJoined({ session, worker }: ShardLine): void {
    const plan = this.#plan;
    const isFirst = this.#id === undefined;
    this.#id = session;
    plan.onJoined(worker);
    if (!isFirst) return;
    this.#inboxes = Object.entries(plan.answers).map(([topic, handler]) => {
      const admit = (offer: Offered) => this.#admit(offer, handler);
      const inbox = new Inbox(plan.agent, topic, admit, { session: () => this.#id ?? "" });
      inbox.wait().catch((error: unknown) => plan.onFatal(error as Error));
      return inbox;
    });
  }

  #acquire({ shard: number, token }: ShardToken): void {
    if (typeof token !== "bigint") throw incompatible("a shard has no token");
    if (this.#granted.get(number) === token) return;
    this.#granted.set(number, token);
    stopAll(this.#slots.get(number), "revoked");
    const progress = new Progress(this.#plan.progressTimeoutMs);
    const shard = new Shard(this.#plan.group, number, token, this.#lease, progress);
    const slot: Slot = { shard, progress, phase: "delayed", handlers: 0 };
    this.#slots.set(number, slot);
    if (this.#isLeaving) shard.stop("leaving");
    void this.#run(slot);
  }

  async #run(slot: Slot): Promise<void> {
    const { shard } = slot;
    // Work starts from a timer in any case, so that it never runs while a line is being applied.
    const delayMs = (this.#plan.delays.get(shard.number)?.until ?? 0) - performance.now();
    await pause(Math.max(0, delayMs), shard.signal);
    if (shard.isHeld()) {
      slot.phase = "working";
      shard.progress();
      await this.#work(slot);
    }
    slot.phase = "finished";
    this.#releaseIfIdle(slot);
  }

  async #work(slot: Slot): Promise<void> {
    const [{ shard }, { agent, work, delays }, started] = [slot, this.#plan, performance.now()];
    const what = `the work on ${shard.group}/${shard.number}`;
    let thrown: { error: unknown } | undefined;
    try {
      await work(shard);
    } catch (error) {
      thrown = { error };
    }
    if (!shard.isHeld()) {
      const error = thrown?.error;
      const name = error instanceof Error ? error.name : "";
      const isAbort = error === shard.signal.reason || name === "AbortError";
      if (thrown && !isAbort) agent.log(`${what} failed while it was stopping`, error);
      return;
    }
    if (thrown) slot.failure = { reason: "error", detail: wellFormed(describe(thrown.error)) };
    const backoff = delays.get(shard.number)?.backoff ?? new Backoff(100, 10_000);
    const delayMs = backoff.next(performance.now() - started);
    delays.set(shard.number, { backoff, until: performance.now() + delayMs });
    shard.stop(thrown ? "error" : "released");
    const how = thrown ? "failed" : "returned before its signal aborted";
    agent.log(`${what} ${how}; its next run here is delayed by ${delayMs} ms`, thrown?.error);
  }

  #admit(offer: Offered, handler: ShardHandler): Admission | undefined {
    const slot = this.#slots.get(offer.shard ?? -1);
    const isValid = () => this.#lease.isValid() && this.#isCurrent(slot);
    if (!slot || slot.phase === "finished" || !isValid() || slot.failure) return undefined;
    slot.handlers++;
    return {
      handler: (call) => handler(this.#shardForCall(slot), call),
      isValid,
      end: () => {
        slot.handlers--;
        this.#releaseIfIdle(slot);
      },
    };
  }

  /** A moving shard keeps serving, because declining a call would delay those to other shards. */
  #shardForCall(slot: Slot): Shard {
    const { group, number, token, isStopped } = slot.shard;
    if (!isStopped) return slot.shard;
    return (slot.moving ??= new Shard(group, number, token, this.#lease, slot.progress));
  }

  #checkProgress(): void {
    if (this.#plan.progressTimeoutMs === undefined) return;
    for (const slot of this.#slots.values()) {
      const { shard, phase, progress, abandonAt = Infinity } = slot;
      const failure = phase === "working" && !shard.isStopped && progress.check();
      if (failure) {
        slot.failure = failure;
        slot.abandonAt = performance.now() + this.#lease.graceMs;
        shard.stop(failure.reason);
        this.#plan.agent.log(`giving up ${shard.group}/${shard.number}: ${failure.detail}`);
      } else if (performance.now() >= abandonAt) {
        this.#release(slot);
      }
    }
  }

  #isCurrent(slot: Slot | undefined): boolean {
    return slot !== undefined && this.#slots.get(slot.shard.number) === slot;
  }

  #releaseIfIdle(slot: Slot): void {
    if (slot.phase === "finished" && slot.handlers === 0) this.#release(slot);
  }

  #release(slot: Slot): void {
    const isValid = this.#lease.isValid();
    if (!this.#isCurrent(slot)) return;
    this.#slots.delete(slot.shard.number);
    stopAll(slot, "released");
    // After a loss, closing the request releases all shards.
    if (isValid) this.#releases.release(tokenOf(slot), slot.failure);
    this.#endIfIdle();
  }

  #onResume(): string {
    this.#releases.seal();
    if (this.#isLeaving) this.#releases.leave();
    return stringify({ shards: [...this.#slots.values()].map(tokenOf) });
  }

  #onLost(reason: string, error: Error | undefined): void {
    const { agent, group, releaseTimeoutMs } = this.#plan;
    this.#error = error;
    this.#releases.close();
    for (const inbox of this.#inboxes) void inbox.close();
    const leaseMs = this.#lease.expiresInMs();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      const hung = [...this.#slots.keys()].join(", ");
      this.#slots.clear();
      this.#endIfIdle();
      agent.log(`the work on the shards ${hung} of ${group} seems to hang; no longer waiting`);
    }, leaseMs + releaseTimeoutMs);
    const count = this.#slots.size;
    for (const slot of this.#slots.values()) stopAll(slot, reason);
    this.#endIfIdle();
    if (count > 0) agent.log(`lost ${count} shards of ${group}: ${reason}`);
  }

  #endIfIdle(): void {
    if (this.#slots.size > 0) return;
    if (this.#lease.reason !== undefined) {
      clearTimeout(this.#timer);
      this.#lease.close();
      this.#ended.resolve(this.#error);
    } else if (this.#isLeaving) {
      // Without shards, there is no lease that would limit the wait for the `left` line.
      this.#timer ??= setTimeout(() => this.#lease.lose("left"), LEAVE_MS);
    }
  }
}

function stopAll(slot: Slot | undefined, reason: string): void {
  slot?.shard.stop(reason);
  slot?.moving?.stop(reason);
}

function tokenOf({ shard }: Slot): ShardToken {
  return { shard: shard.number, token: shard.token };
}

/** Shortens a failure's detail. The agent would reject a lone surrogate in it. */
function wellFormed(detail: string): string {
  return Buffer.from(detail.slice(0, 200)).toString();
}
