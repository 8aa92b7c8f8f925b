import { performance } from "node:perf_hooks";
import { isDeepStrictEqual } from "node:util";

import { checkMilliseconds } from "../arguments.js";
import { Refused, isTransient } from "../errors.js";
import type { Agent } from "../transport/agent.js";
import { Backoff, Deferred, type RequestOptions, limit, pause } from "../waiting.js";

const OPEN_TIMEOUT_MS = 65_000;

export interface LiveOptions extends RequestOptions {
  /** How long to wait for the first complete list. The default is 65 s. */
  timeoutMs?: number | undefined;
  /** Cancels opening the list, and later closes it. */
  signal?: AbortSignal | undefined;
}

/** Yields complete lists, until its connection ends or the signal aborts. */
export type Source<T> = (signal: AbortSignal) => AsyncIterable<{ items: T[]; isStale: boolean }>;

/**
 * A list that follows the cluster until it is closed, including across restarts of the agent.
 *
 * Each `for await` loop gets the current list, and then the latest one whenever it or `isStale` has
 * changed. A slow loop skips lists. Leaving a loop does not close the list.
 */
export class LiveList<T> implements AsyncIterable<readonly T[]>, Disposable {
  readonly #agent: Agent;
  readonly #closing = new AbortController();
  #current: readonly T[] = [];
  #isStale = true;
  #isOpen = false;
  #changed = new Deferred();
  #error: Error | undefined;

  private constructor(agent: Agent) {
    this.#agent = agent;
  }

  /** @internal */
  static async open<T>(
    agent: Agent,
    source: Source<T>,
    { signal, timeoutMs = OPEN_TIMEOUT_MS }: LiveOptions,
  ): Promise<LiveList<T>> {
    const ms = checkMilliseconds("timeoutMs", timeoutMs);
    signal?.throwIfAborted();
    const list = new LiveList<T>(agent);
    const close = () => list.close();
    const detail = `it sent no complete list within ${ms} ms; check \`muster status\`, and retry`;
    const onTimeout = () => list.#end(new Refused("not-synchronized", 503, detail));
    const cancel = limit(ms, undefined, onTimeout, close);
    list.#closing.signal.addEventListener("abort", limit(Infinity, signal, close, close));
    const first = list.#changed.promise;
    void list.#follow(source);
    await first.finally(cancel);
    signal?.throwIfAborted();
    if (list.#error) throw list.#error;
    return list;
  }

  /** The latest complete list. A change replaces the array, and never modifies it. */
  get current(): readonly T[] {
    return this.#current;
  }

  /** True while the agent is away or not synchronized, and after the list is closed. */
  get isStale(): boolean {
    return this.#isStale;
  }

  /** Stops following the cluster, and ends all loops. */
  close(): void {
    this.#end(undefined);
  }

  async *[Symbol.asyncIterator](): AsyncIterableIterator<readonly T[]> {
    while (!this.#isClosed()) {
      const changed = this.#changed.promise;
      yield this.#current;
      await changed;
    }
    if (this.#error) throw this.#error;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #follow(source: Source<T>): Promise<void> {
    const { signal } = this.#closing;
    const backoff = new Backoff(20, 500);
    for (let isFirst = true; !this.#isClosed(); isFirst = false) {
      const started = performance.now();
      try {
        for await (const { items, isStale } of source(signal)) this.#update(items, isStale);
      } catch (error) {
        if (!isTransient(error, isFirst && !this.#isOpen)) this.#end(error as Error);
      }
      if (this.#isOpen) this.#update(this.#current, true);
      await pause(backoff.next(performance.now() - started), signal);
    }
  }

  #update(items: readonly T[], isStale: boolean): void {
    const isSame = isStale === this.#isStale && isDeepStrictEqual(items, this.#current);
    if (this.#isClosed() || (this.#isOpen && isSame)) return;
    this.#current = Object.freeze(items);
    this.#isStale = isStale;
    this.#isOpen = true;
    this.#changed.resolve();
    this.#changed = new Deferred();
  }

  #isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  #end(error: Error | undefined): void {
    if (this.#isClosed()) return;
    this.#error = error;
    this.#isStale = true;
    this.#closing.abort();
    this.#changed.resolve();
    if (error && this.#isOpen) this.#agent.log("a live list is no longer updated", error);
  }
}
