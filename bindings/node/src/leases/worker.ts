import { performance } from "node:perf_hooks";

import { checkFunction, checkMilliseconds, duration, query, route } from "../arguments.js";
import { UsageError, isProblem, isTransient } from "../errors.js";
import type { Agent } from "../transport/agent.js";
import { Backoff, Deferred, pause } from "../waiting.js";
import { type Plan, Session, type ShardHandler } from "./session.js";
import type { Shard } from "./shard.js";

/** The agent's default. */
const RELEASE_TIMEOUT_MS = 30_000;

export interface WorkerOptions {
  /** The number of shards. All workers of a group must pass the same one. */
  count: number;
  /**
   * Runs for each acquired shard, and must settle soon after `shard.signal` aborts. The shard is
   * released then. If it settles earlier, its next run is delayed. A shard whose work keeps
   * throwing goes to another worker.
   */
  work: (shard: Shard) => unknown;
  /**
   * A handler for each topic of calls to the shards. A shard is not released while one runs. A call
   * that starts while the work is stopping gets another `Shard` object, held until the release.
   */
  answers?: Record<string, ShardHandler> | undefined;
  /** A name that is stable across restarts. By default the agent generates one. */
  worker?: string | undefined;
  /** How long the shards of a stopped worker are kept for the next worker of that name. */
  graceMs?: number | undefined;
  /** The worker loses all its shards if it takes longer to release one. The default is 30 s. */
  releaseTimeoutMs?: number | undefined;
  /**
   * A shard fails unless `shard.progress()` is called at least this often. It is then released
   * after the termination grace, even if its work still runs.
   */
  progressTimeoutMs?: number | undefined;
  /** Makes the worker leave the group. */
  signal?: AbortSignal | undefined;
}

/** A member of a shard group. It survives agent restarts, and joins again after a lost lease. */
export class Worker implements AsyncDisposable {
  readonly #plan: Plan;
  readonly #leaving = new AbortController();
  readonly #joined = new Deferred<true>();
  readonly #ended: Promise<void>;
  #session: Session | undefined;
  #name: string | undefined;
  #error: Error | undefined;

  /** @internal */
  constructor(agent: Agent, group: string, options: WorkerOptions) {
    const { count, work, answers = {}, worker, progressTimeoutMs, releaseTimeoutMs } = options;
    checkFunction("work", work);
    for (const [topic, handler] of Object.entries(answers)) {
      if (topic === "") throw new UsageError("a topic of `answers` is empty: name it");
      checkFunction(`the handler of "${topic}"`, handler);
    }
    checkMilliseconds("progressTimeoutMs", progressTimeoutMs ?? Infinity, 1);
    const grace = duration("graceMs", options.graceMs);
    const release_timeout = duration("releaseTimeoutMs", releaseTimeoutMs);
    this.#plan = {
      agent,
      group,
      path: route`/v1/shards/${group}`,
      parameters: query({ count, worker, grace, release_timeout }),
      work,
      answers,
      progressTimeoutMs,
      releaseTimeoutMs: Math.min(releaseTimeoutMs ?? RELEASE_TIMEOUT_MS, 3_600_000),
      delays: new Map(),
      onJoined: (name) => {
        this.#name = name;
        this.#joined.resolve(true);
      },
      onFatal: (error) => this.#fail(error),
    };
    this.#ended = this.#run(options.signal);
  }

  /** The worker's name in the group's table. A generated name changes with each join. */
  get name(): string | undefined {
    return this.#name;
  }

  /** The shards that this worker owns and has not been asked to stop, in order. */
  get shards(): Shard[] {
    return this.#session?.shards ?? [];
  }

  /** @internal Resolves with false if the worker has left before the agent accepted it. */
  async joined(): Promise<boolean> {
    return (await Promise.race([this.#joined.promise, this.wait()])) ?? false;
  }

  /** Starts to leave the group, without waiting. Unlike `close`, the work may call it. */
  leave(): void {
    this.#leaving.abort();
    this.#session?.leave();
  }

  /** Waits until the worker has left. Rejects if that was because of an error. */
  async wait(): Promise<void> {
    await this.#ended;
    if (this.#error) throw this.#error;
  }

  /** Stops the work, waits for it, and leaves the group. */
  close(): Promise<void> {
    this.leave();
    return this.wait();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #run(signal: AbortSignal | undefined): Promise<void> {
    const leave = () => this.leave();
    const isLeaving = () => this.#leaving.signal.aborted;
    const backoff = new Backoff(100, 2000);
    if (signal?.aborted) leave();
    signal?.addEventListener("abort", leave);
    for (let isFirst = true; !isLeaving(); isFirst = false) {
      const started = performance.now();
      const error = await this.#join().catch((error: unknown) => error as Error);
      if (isLeaving()) break;
      if (error && !isTransient(error, isFirst) && !isProblem(error, "stale-token")) {
        this.#fail(error);
        break;
      }
      const delayMs = backoff.next(performance.now() - started);
      const why = error ? ` (${error.message})` : "";
      this.#plan.agent.log(`joining ${this.#plan.group} again in ${delayMs} ms${why}`);
      await pause(delayMs, this.#leaving.signal);
    }
    signal?.removeEventListener("abort", leave);
  }

  async #join(): Promise<Error | undefined> {
    const { signal } = this.#leaving;
    await this.#plan.agent.calibrate({ signal });
    signal.throwIfAborted();
    this.#session = new Session(this.#plan);
    return this.#session.ended;
  }

  #fail(error: Error): void {
    this.#error ??= error;
    this.leave();
    if (this.#name !== undefined) this.#plan.agent.log(`leaving ${this.#plan.group}`, error);
  }
}
