import type { Offered } from "../api.js";
import { checkFunction, checkMilliseconds, query, route } from "../arguments.js";
import { Silent, UsageError, isProblem, isTransient } from "../errors.js";
import type { Agent } from "../transport/agent.js";
import type { Request } from "../transport/exchange.js";
import { Deferred, RETRY_MS, type RequestOptions, TIMEOUT_MS, limit } from "../waiting.js";
import { type Admission, Consumer, type ConsumerOwner, type Handler } from "./consumer.js";

const MAX_CONCURRENT = 64;

export interface InboxOptions extends RequestOptions {
  /** The most calls in progress, 64 by default. With 1, they start in order. */
  maxConcurrent?: number | undefined;
  /** Cancels opening the inbox, and later closes it. */
  signal?: AbortSignal | undefined;
}

/**
 * Serves the calls of a topic until it is closed, and reconnects when the agent restarts.
 *
 * The agent begins a call on delivery only for a connection that takes one at a time. So an inbox
 * opens another connection whenever all are busy.
 */
export class Inbox implements AsyncDisposable {
  readonly #agent: Agent;
  readonly #path: string;
  readonly #maxConcurrent: number;
  readonly #session: (() => string) | undefined;
  readonly #owner: ConsumerOwner;
  readonly #consumers = new Set<Consumer>();
  readonly #opened = new Deferred();
  readonly #ended = new Deferred();
  #retry: NodeJS.Timeout | undefined;
  #wasOpen = false;
  #isClosing = false;
  #error: Error | undefined;

  /** @internal With `session`, it receives the calls to a worker's shards. */
  constructor(
    agent: Agent,
    topic: string,
    admit: (offer: Offered) => Admission | undefined,
    { maxConcurrent = MAX_CONCURRENT, session }: InboxOptions & { session?: () => string },
  ) {
    if (!(maxConcurrent >= 1)) {
      throw new UsageError(`maxConcurrent is ${maxConcurrent}: pass at least 1`);
    }
    this.#agent = agent;
    this.#path = route`/v1/inbox/${topic}`;
    this.#maxConcurrent = maxConcurrent;
    this.#session = session;
    this.#owner = {
      admit,
      onOpen: () => {
        this.#wasOpen = true;
        this.#opened.resolve();
      },
      onBusy: () => this.#grow(),
      onEnd: (consumer, error) => this.#onEnd(consumer, error),
    };
    this.#grow();
  }

  /** @internal */
  static async open(
    agent: Agent,
    topic: string,
    handler: Handler,
    options: InboxOptions,
  ): Promise<Inbox> {
    const { signal, maxConcurrent } = options;
    const ms = checkMilliseconds("timeoutMs", options.timeoutMs ?? TIMEOUT_MS);
    checkFunction("the handler", handler);
    await agent.calibrate(options);
    signal?.throwIfAborted();
    const admission = { handler };
    const inbox = new Inbox(agent, topic, () => admission, { maxConcurrent });
    const fail = (error: Error) => inbox.#stop(error);
    const [first] = inbox.#consumers;
    const onTimeout = () => fail(first?.timeoutError(ms) ?? new Silent(agent.socket, ms));
    const cancel = limit(ms, signal, onTimeout, fail);
    await Promise.race([inbox.#opened.promise, inbox.wait()]).finally(cancel);
    const close = () => inbox.#stop(undefined);
    if (signal?.aborted) close();
    signal?.addEventListener("abort", close);
    void inbox.#ended.promise.then(() => signal?.removeEventListener("abort", close));
    return inbox;
  }

  /** Waits until the inbox has ended. Rejects if that was because of an error. */
  async wait(): Promise<void> {
    await this.#ended.promise;
    if (this.#error !== undefined) throw this.#error;
  }

  /** Takes no more calls, and waits until those in progress are answered. */
  close(): Promise<void> {
    this.#stop(undefined);
    return this.#ended.promise;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #grow(): void {
    if (this.#isClosing || this.#retry || this.#consumers.size >= this.#maxConcurrent) return;
    for (const consumer of this.#consumers) if (!consumer.isBusy) return;
    try {
      this.#consumers.add(new Consumer(this.#agent, this.#request(), this.#owner));
    } catch (error) {
      this.#stop(error as Error);
    }
  }

  #request(): Request {
    const time = this.#agent.clock.read();
    // A worker may decline a call to a shard, so such a call must not begin on delivery.
    const mode = this.#session ? { session: this.#session() } : { begin_on_delivery: time.min };
    const path = this.#path + query({ ...mode, answers: true });
    return { method: "POST", path, isChunked: true, time };
  }

  #onEnd(consumer: Consumer, error: Error | undefined): void {
    this.#consumers.delete(consumer);
    const isPermanent = this.#session
      ? isProblem(error, "invalid-request")
      : error && !(this.#wasOpen && isTransient(error));
    if (this.#isClosing) {
      if (this.#consumers.size === 0) this.#ended.resolve();
    } else if (isPermanent) {
      if (this.#wasOpen) this.#agent.log(`closing ${this.#path}`, error);
      this.#stop(error);
    } else {
      this.#retry ??= setTimeout(() => {
        this.#retry = undefined;
        this.#grow();
      }, RETRY_MS);
    }
  }

  #stop(error: Error | undefined): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.#error = error;
    clearTimeout(this.#retry);
    for (const consumer of this.#consumers) consumer.close();
    if (this.#consumers.size === 0) this.#ended.resolve();
  }
}
