import type { FailedShard, Failure, ShardToken } from "../api.js";
import { query } from "../arguments.js";
import { Refused } from "../errors.js";
import { stringify } from "../json.js";
import { type Agent, JSON_BODY } from "../transport/agent.js";
import { pause } from "../waiting.js";

const RETRY_MS = 50;

/** The most failures in one request. */
const FAILURES = 256;

interface Batch {
  action: "leave" | "release" | "fail";
  shards: ShardToken[];
}

export interface Sender {
  /** The worker's session, or nothing while the agent does not know the worker. */
  session(): string | undefined;
  onError(error: Error): void;
}

/** Sends a worker's releases and its leave, one request at a time, until each is confirmed. */
export class Releases {
  /** The agent rejects a request as a whole, so one that is repeated takes no further shards. */
  readonly #batches: Batch[] = [];
  readonly #released: ShardToken[] = [];
  readonly #failed: FailedShard[] = [];
  readonly #closed = new AbortController();
  #isSending = false;

  constructor(
    private readonly agent: Agent,
    private readonly path: string,
    private readonly sender: Sender,
  ) {}

  release(shard: ShardToken, failure: Failure | undefined): void {
    if (failure) this.#failed.push({ ...shard, ...failure });
    else this.#released.push(shard);
    void this.#send();
  }

  /** A leave goes first, so that released shards are not granted to this worker again. */
  leave(): void {
    this.#batches.unshift({ action: "leave", shards: [] });
    void this.#send();
  }

  /** Separates the shards so far from later ones. A resume does that, as it releases them too. */
  seal(): void {
    while (this.#failed.length > 0) {
      this.#batches.push({ action: "fail", shards: this.#failed.splice(0, FAILURES) });
    }
    const shards = this.#released.splice(0);
    if (shards.length > 0) this.#batches.push({ action: "release", shards });
  }

  close(): void {
    this.#closed.abort();
  }

  async #send(): Promise<void> {
    if (this.#isSending) return;
    this.#isSending = true;
    const { signal } = this.#closed;
    while (!signal.aborted) {
      if (this.#batches.length === 0) this.seal();
      const batch = this.#batches[0];
      if (!batch) break;
      if (await this.#attempt(batch)) this.#batches.splice(this.#batches.indexOf(batch), 1);
      else await pause(RETRY_MS, signal);
    }
    this.#isSending = false;
  }

  async #attempt(batch: Batch): Promise<boolean> {
    const session = this.sender.session();
    if (session === undefined) return false;
    const path = `${this.path}/${batch.action}${query({ session })}`;
    const body = batch.action === "leave" ? "" : stringify({ shards: batch.shards });
    try {
      const { signal } = this.#closed;
      await this.agent.send({ method: "POST", path, headers: JSON_BODY, body }, { signal });
      return true;
    } catch (error) {
      if (error instanceof Refused && error.status === 400) this.sender.onError(error);
      // With 409, the worker no longer owns the shards.
      return error instanceof Refused && error.status === 409;
    }
  }
}
