import { Deferred } from "./waiting.js";

/** Passes items from callbacks to an asynchronous iterator. */
export class Queue<T> {
  #items: T[] = [];
  #end: { error: Error | undefined } | undefined;
  #changed: Deferred | undefined;

  get length(): number {
    return this.#items.length;
  }

  push(item: T): void {
    if (!this.#end) this.#items.push(item);
    this.#wake();
  }

  /** Ends the iteration after the queued items. */
  end(error?: Error): void {
    this.#end ??= { error };
    this.#wake();
  }

  /** Ends the iteration immediately. */
  discard(): void {
    this.#items = [];
    this.end();
  }

  async next(): Promise<IteratorResult<T, undefined>> {
    while (this.#items.length === 0 && !this.#end) await (this.#changed ??= new Deferred()).promise;
    if (this.#items.length > 0) return { done: false, value: this.#items.shift() as T };
    if (this.#end?.error) throw this.#end.error;
    return { done: true, value: undefined };
  }

  #wake(): void {
    this.#changed?.resolve();
    this.#changed = undefined;
  }
}
