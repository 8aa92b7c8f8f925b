import { Lost } from "../errors.js";

/**
 * Tells work under a lease to stop. Timers do not fire while a program awaits only settled
 * promises, so each way to query the signal checks the lease first.
 */
export class Stop {
  /** Set once the work must stop. Reading it does not check the lease. */
  lost: Lost | undefined;
  #controller: AbortController | undefined;

  /** `checkLease` calls `request` if the lease is lost. */
  constructor(private readonly what: string, private readonly checkLease: () => void) {}

  get signal(): AbortSignal {
    this.checkLease();
    return (this.#controller ??= this.#createController()).signal;
  }

  check(): Lost | undefined {
    this.checkLease();
    return this.lost;
  }

  request(reason: string): void {
    if (this.lost) return;
    this.lost = new Lost(this.what, reason);
    this.#controller?.abort(this.lost);
  }

  #createController(): AbortController {
    const controller = new AbortController();
    if (this.lost) controller.abort(this.lost);
    const throwIfAborted = () => {
      const lost = this.check();
      if (lost) throw lost;
    };
    // It must stay a native signal, which `fetch` and `AbortSignal.any` require.
    Object.defineProperties(controller.signal, {
      aborted: { get: () => this.check() !== undefined },
      reason: { get: () => this.check() },
      throwIfAborted: { value: throwIfAborted },
    });
    return controller;
  }
}
