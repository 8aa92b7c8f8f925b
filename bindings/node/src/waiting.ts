import { setTimeout as sleep } from "node:timers/promises";

/** The default timeout of a request. */
export const TIMEOUT_MS = 10_000;

/** Includes the agent's wait for the members that store a ledger's copies. */
export const LEDGER_TIMEOUT_MS = 20_000;

/** The delay before a request is repeated while the agent is busy or restarting. */
export const RETRY_MS = 20;

/** Node.js would fire a longer timer immediately. */
const LONGEST_TIMER_MS = 2 ** 31 - 1;

export interface RequestOptions {
  /** Cancels the request, which then rejects with the signal's reason. */
  signal?: AbortSignal | undefined;
  /** How long the agent may take to respond. `Infinity` waits indefinitely. */
  timeoutMs?: number | undefined;
}

/** Calls `onTimeout` after `ms`, or `onAbort`, unless the returned function is called first. */
export function limit(
  ms: number,
  signal: AbortSignal | undefined,
  onTimeout: () => void,
  onAbort: (reason: Error) => void,
): () => void {
  let immediate: NodeJS.Immediate | undefined;
  // After a blocked event loop, timers run first, although the response may be ready.
  const afterReading = () => (immediate = setImmediate(onTimeout));
  const timer = ms > LONGEST_TIMER_MS ? undefined : setTimeout(afterReading, ms);
  const unsubscribe = signal && subscribe(signal, () => onAbort(signal.reason as Error));
  return () => {
    clearTimeout(timer);
    clearImmediate(immediate);
    unsubscribe?.();
  };
}

const subscribers = new WeakMap<AbortSignal, Set<() => void>>();

function notifySubscribers(this: AbortSignal): void {
  for (const callback of subscribers.get(this) ?? []) callback();
}

/** All waits on a signal share one listener, because Node.js warns of a leak above ten. */
function subscribe(signal: AbortSignal, callback: () => void): () => void {
  const callbacks = subscribers.get(signal) ?? new Set();
  if (callbacks.size === 0) signal.addEventListener("abort", notifySubscribers);
  subscribers.set(signal, callbacks.add(callback));
  return () => {
    callbacks.delete(callback);
    if (callbacks.size === 0) signal.removeEventListener("abort", notifySubscribers);
  };
}

/** Waits for `ms`, or until the signal aborts. Never rejects. */
export async function pause(ms: number, signal?: AbortSignal): Promise<void> {
  await sleep(ms, undefined, { signal }).catch(() => undefined);
}

/** A promise with its functions, as `Promise.withResolvers` of later versions of Node.js. */
export class Deferred<T = void> {
  resolve!: (value: T) => void;
  reject!: (error: Error) => void;
  readonly promise = new Promise<T>((resolve, reject) => {
    this.resolve = resolve;
    this.reject = reject;
  });
}

/** A delay that doubles with each attempt that ends early. */
export class Backoff {
  #delayMs = 0;

  constructor(private readonly firstMs: number, private readonly longestMs: number) {}

  /** The delay after an attempt that lasted this long. Ten seconds count as a success. */
  next(lastedMs = 0): number {
    const doubled = lastedMs < 10_000 ? 2 * this.#delayMs : 0;
    return (this.#delayMs = Math.min(this.longestMs, Math.max(this.firstMs, doubled)));
  }
}
