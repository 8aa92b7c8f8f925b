import type { Offered } from "../api.js";
import { type Bytes, checkBody } from "../arguments.js";
import { Broken, UsageError, describe, isProblem } from "../errors.js";
import { bytesOf, parse } from "../json.js";
import type { Agent } from "../transport/agent.js";
import type { Exchange, Request } from "../transport/exchange.js";

/** How a receipt starts. A rejected answer means that the call is over, so the rest is unused. */
const RECEIPT = '{"answered":';

/** How long a closing consumer waits for the agent to accept its last answer. */
const RECEIPT_MS = 2000;

/** An incoming call, which has begun. */
export interface Call {
  /** The calling member. */
  from: string;
  topic: string;
  body: Buffer;
}

/** What a handler returns. `status` is 0 for success, which is the default, or 1 to 255. */
export type Answer = Bytes | { status?: number; body?: Bytes } | undefined;

/** If it throws, the answer has the status 1, and the error as its body. */
// eslint-disable-next-line @typescript-eslint/no-invalid-void-type -- it need not return anything
export type Handler = (call: Call) => Answer | void | Promise<Answer | void>;

/** The permission to serve one call. */
export interface Admission {
  handler: Handler;
  /** Whether the permission still applies, once the call has begun. */
  isValid?(): boolean;
  /** The call is over. */
  end?(): void;
}

export interface ConsumerOwner {
  /** Returns nothing to decline the call, which the agent then offers again. */
  admit(offer: Offered): Admission | undefined;
  onOpen(): void;
  /** A call is taking more than one turn of the event loop. */
  onBusy(): void;
  /** The connection has ended, and its handler too. */
  onEnd(consumer: Consumer, error: Error | undefined): void;
}

/** One connection of an inbox, which serves one call at a time. */
export class Consumer {
  isBusy = false;
  readonly #exchange: Exchange;
  /** The agent sends another call before the answer only if the previous one has ended. */
  readonly #offers: Offered[] = [];
  #dueReceipts = 0;
  #receiptTimer: NodeJS.Timeout | undefined;
  #isClosing = false;
  #end: { error: Error | undefined } | undefined;

  constructor(
    private readonly agent: Agent,
    request: Request,
    private readonly owner: ConsumerOwner,
  ) {
    this.#exchange = agent.lines(request, {
      onOpen: () => owner.onOpen(),
      onLine: (line) => this.#onLine(line),
      onEnd: (error) => this.#disconnect(error ?? new Broken("the agent closed the inbox")),
    });
  }

  timeoutError(ms: number): Error {
    return this.#exchange.timeoutError(ms);
  }

  /** Takes no more calls, and disconnects when the current one is answered. */
  close(): void {
    this.#isClosing = true;
    this.#advance();
  }

  #onLine(text: string): void {
    if (text.startsWith(RECEIPT)) {
      this.#dueReceipts--;
    } else {
      const line: Partial<Offered> = parse(text);
      if (line.id !== undefined && line.topic !== undefined) this.#offers.push(line as Offered);
    }
    // When closing, the call that was read together with the last receipt must be seen first.
    if (this.#isClosing) queueMicrotask(() => this.#advance());
    else this.#advance();
  }

  #advance(): void {
    if (this.isBusy || this.#end) return;
    const offer = this.#offers.shift();
    // A call with `begin_by` counts as started once it is read, so it is served even when closing.
    if (offer && (!this.#isClosing || offer.begin_by !== undefined)) {
      void this.#run(offer);
    } else if (this.#isClosing && this.#dueReceipts > 0) {
      this.#receiptTimer ??= setTimeout(() => {
        this.#dueReceipts = 0;
        this.#advance();
      }, RECEIPT_MS);
    } else if (this.#isClosing) {
      this.#disconnect(undefined);
    }
  }

  async #run(offer: Offered): Promise<void> {
    const admission = this.owner.admit(offer);
    this.isBusy = true;
    try {
      if (admission) await this.#serve(offer, admission);
      else this.#disconnect(undefined);
    } catch (error) {
      // The agent offers the call again if it has not begun, and otherwise reports `unknown`.
      if (!isProblem(error, "no-such-call")) this.#disconnect(error as Error);
    }
    admission?.end?.();
    this.isBusy = false;
    if (this.#end) this.owner.onEnd(this, this.#end.error);
    else this.#advance();
  }

  async #serve(offer: Offered, admission: Admission): Promise<void> {
    const { clock } = this.agent;
    const now = clock.read();
    if (offer.begin_by === undefined || now.max >= offer.begin_by) {
      this.owner.onBusy();
      await this.agent.send({ method: "POST", path: `/v1/inbox/${offer.id}/begin` });
      // This process may have been paused since the agent responded.
      const isLate = (clock.read().uptime.min - now.uptime.max) * 1000 > offer.left_ms;
      const isGone = this.#end !== undefined || admission.isValid?.() === false;
      if (isLate || isGone) throw new Broken("the call began too late");
    }
    const { from, topic } = offer;
    let answer: { status: number; body: Bytes };
    try {
      let result = admission.handler({ from, topic, body: bytesOf(offer.body, offer.body_base64) });
      if (typeof result === "object" && !(result instanceof Uint8Array)) {
        if (result instanceof Promise) this.owner.onBusy();
        result = await result;
      }
      answer = checkAnswer(result as Answer);
    } catch (error) {
      this.agent.log(`the handler of "${topic}" failed`, error);
      answer = { status: 1, body: describe(error) };
    }
    // A call does not outlive its connection, and a restarted agent may reuse its ID.
    if (this.#end) return;
    if (this.#isClosing) {
      // The next call must stay unread, so that it goes to another consumer.
      this.#exchange.pause();
      this.#dueReceipts = 0;
      const path = `/v1/inbox/${offer.id}/answer?status=${answer.status}`;
      await this.agent.send({ method: "POST", path, body: answer.body });
    } else {
      const base64 = Buffer.from(answer.body).toString("base64");
      const line = `{"id":${offer.id},"status":${answer.status},"body_base64":"${base64}"}\n`;
      this.#dueReceipts++;
      this.#exchange.write(line);
    }
  }

  #disconnect(error: Error | undefined): void {
    if (this.#end) return;
    this.#end = { error };
    this.#exchange.close();
    clearTimeout(this.#receiptTimer);
    if (!this.isBusy) this.owner.onEnd(this, error);
  }
}

function checkAnswer(answer: Answer | null): { status: number; body: Bytes } {
  const isPlain = typeof answer === "object" && answer?.constructor === Object;
  const { status = 0, body = "", ...rest } = (isPlain ? answer : { body: answer ?? "" }) as {
    status?: number;
    body?: unknown;
  };
  if (Object.keys(rest).length > 0 || !Number.isInteger(status) || status < 0 || status > 255) {
    throw new UsageError("the answer is invalid: return bytes, or { status: 0 to 255, body }");
  }
  return { status, body: checkBody(body) };
}
