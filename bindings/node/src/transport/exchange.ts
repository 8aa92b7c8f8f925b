import { performance } from "node:perf_hooks";

import type { Problem } from "../api.js";
import type { Bytes } from "../arguments.js";
import { Broken, NotMuster, Refused, Silent, incompatible, isProblem } from "../errors.js";
import { parse } from "../json.js";
import { Backoff, RETRY_MS } from "../waiting.js";
import type { Clock, Reading } from "./clock.js";
import { Connection, type ConnectionUser, type Pool, connectError, isBusy } from "./connection.js";
import { Decoder, type Head, type Receiver, utf8 } from "./response.js";
import { suggestsOldAgent } from "./version.js";

const LONGEST_RETRY_MS = 320;

/** The agent may hang up on a longer body because of its size, which retrying does not fix. */
const BODY_BYTES = 64 * 1024;

export interface Request {
  method: string;
  path: string;
  /** Further header lines, each with its CRLF. */
  headers?: string;
  body?: Bytes | undefined;
  /** The body stays open, for `Exchange.write`. */
  isChunked?: boolean;
  /** The current time, if the request or its response has times of the agent's clock. */
  time?: Reading;
  /** The program chose the path, so a refusal does not mean a version mismatch. */
  isRaw?: boolean;
  /** How long it is repeated while the agent is busy. By default, until it is closed. */
  retryMs?: number;
}

export interface Listener {
  /** The agent has accepted the request. */
  onOpen(head: Head): void;
  onData(bytes: string): void;
  /** The last call, without an error if the response is complete. It does not follow `close`. */
  onEnd(error: Error | undefined): void;
}

export interface Endpoint {
  readonly socket: string;
  readonly clock: Clock;
  readonly pool: Pool;
  explainVersion(error: Error): Promise<Error>;
}

/**
 * One request and its response. It is sent again only if the agent has certainly not processed it.
 * After an error the connection stays open until `close`, because closing it releases a lease.
 */
export class Exchange implements ConnectionUser, Receiver {
  #connection: Connection | undefined;
  #decoder!: Decoder;
  #head: Head | undefined;
  #refusal: string | undefined;
  #retry: NodeJS.Timeout | undefined;
  #busy: { error: Error; since: number; backoff: Backoff } | undefined;
  #sentAt = 0;
  #isOver = false;
  /** Set while the last call to the listener waits for the agent's version. */
  #isEndDue = false;

  constructor(
    private readonly agent: Endpoint,
    private readonly request: Request,
    private readonly listener: Listener,
    private readonly pool?: Pool,
  ) {
    this.#send();
  }

  /** Whether the agent may have received the request, while its response is incomplete. */
  get mayHaveArrived(): boolean {
    // Node.js writes nothing before it has reported the connection as established.
    return this.#connection?.wasConnected ?? false;
  }

  /** The error for a timeout. It names a busy agent only if the request has had no effect. */
  timeoutError(ms: number): Error {
    const mayHaveEffect = this.mayHaveArrived && this.request.method !== "GET";
    return this.#busy && !mayHaveEffect ? this.#busy.error : new Silent(this.agent.socket, ms);
  }

  /** Reports what has already arrived. The listener must not call this. */
  readNow(): void {
    while (!this.#isOver) {
      const bytes = this.#connection?.readNow();
      if (!bytes) return;
      this.onBytes(bytes);
    }
  }

  /** Sends one chunk of the request's body. */
  write(text: string): void {
    this.#connection?.socket.write(`${Buffer.byteLength(text).toString(16)}\r\n${text}\r\n`);
  }

  pause(): void {
    this.#connection?.socket.pause();
  }

  resume(): void {
    if (!this.#isOver) this.#connection?.socket.resume();
  }

  /** Stops reading and reporting permanently, and leaves the request open. */
  freeze(): void {
    this.#isOver = true;
    this.#isEndDue = false;
    clearTimeout(this.#retry);
    this.pause();
  }

  close(): void {
    this.#isOver = true;
    this.#isEndDue = false;
    clearTimeout(this.#retry);
    this.#connection?.close();
    this.#connection = undefined;
  }

  onBytes(bytes: string): void {
    try {
      this.#decoder.push(bytes);
    } catch (error) {
      this.#fail(error as Error);
    }
    if (this.#decoder.state === "done") this.#finish();
  }

  onHead(head: Head): void {
    if (this.#isOver) return;
    this.#head = head;
    if (head.status < 200 || head.status > 299) {
      this.#refusal = "";
      return;
    }
    const { time } = this.request;
    const agentTime = time && head.header("muster-clock");
    if (agentTime) this.agent.clock.observe(time, Number(agentTime));
    this.listener.onOpen(head);
  }

  onData(bytes: string): void {
    if (this.#refusal !== undefined) this.#refusal += bytes;
    else if (!this.#isOver) this.listener.onData(bytes);
  }

  onClose(cause: NodeJS.ErrnoException | undefined): void {
    const { socket } = this.agent;
    if (this.#isOver) return;
    if (this.#decoder.state === "until-close") {
      this.#finish();
    } else if (this.#connection?.wasConnected) {
      const next = "check that it is running";
      const error = new Broken(`the agent at ${socket} closed the connection: ${next}`, { cause });
      // An agent with too many connections may hang up before the request is written.
      const isUnsent = cause?.code === "EPIPE" && !this.#head;
      const isShort = Buffer.byteLength(this.request.body ?? "") <= BODY_BYTES;
      if (isUnsent && isShort) this.#sendLater(error);
      else this.#fail(error);
    } else if (isBusy(cause)) {
      this.#sendLater(connectError(socket, cause));
    } else {
      this.#fail(connectError(socket, cause));
    }
  }

  #send(): void {
    const bytes = this.#encode();
    this.#head = this.#refusal = undefined;
    this.#decoder = new Decoder(this.agent.socket, this.request.method, this);
    this.#sentAt = performance.now();
    let connection = this.pool?.send(bytes, this.#sentAt);
    if (!connection) {
      connection = new Connection(this.agent.socket);
      connection.socket.write(bytes);
    }
    connection.user = this;
    this.#connection = connection;
  }

  #sendLater(error: Error): void {
    this.#connection?.close();
    this.#connection = undefined;
    // Idle connections, which this request cannot use, may hold what it is waiting for.
    if (!this.pool) this.agent.pool.clear();
    this.#busy ??= { error, since: this.#sentAt, backoff: new Backoff(RETRY_MS, LONGEST_RETRY_MS) };
    this.#busy.error = error;
    // The jitter keeps the requests of a burst from returning together.
    const delayMs = Math.ceil(this.#busy.backoff.next() * (0.5 + Math.random() / 2));
    const leftMs = this.#busy.since + (this.request.retryMs ?? Infinity) - performance.now();
    this.#retry = delayMs < leftMs
      ? setTimeout(() => this.#send(), delayMs)
      : setTimeout(() => this.#fail(error), Math.max(0, leftMs));
  }

  #encode(): string | Buffer {
    const { method, path, headers = "", body = "", isChunked, time } = this.request;
    let head = `${method} ${path} HTTP/1.1\r\nhost: muster\r\n${headers}`;
    if (time) head += this.agent.clock.header;
    if (this.pool) head += "muster-reuse: true\r\n";
    head += isChunked
      ? "transfer-encoding: chunked\r\n\r\n"
      : `content-length: ${Buffer.byteLength(body)}\r\n\r\n`;
    return typeof body === "string" ? head + body : Buffer.concat([Buffer.from(head), body]);
  }

  #finish(): void {
    if (this.#isOver || !this.#head) return;
    const error = this.#refusal === undefined ? undefined : this.#error(this.#head, this.#refusal);
    if (isProblem(error, "too-many-connections", "too-many-waiting")) {
      this.#sendLater(error);
      return;
    }
    const [connection, idleSeconds] = [this.#connection, Number(this.#head.header("muster-reuse"))];
    if (this.pool && idleSeconds > 0 && connection?.socket.writableLength === 0) {
      // Half of the timeout, so that the agent does not close it just as a request is written.
      this.pool.keep(connection, this.#sentAt + idleSeconds * 500);
      this.#connection = undefined;
    }
    this.close();
    this.#end(error);
  }

  #fail(error: Error): void {
    if (this.#isOver) return;
    this.freeze();
    this.#end(error);
  }

  #end(error: Error | undefined): void {
    if (!error || this.request.isRaw || !suggestsOldAgent(error)) {
      this.listener.onEnd(error);
      return;
    }
    this.#isEndDue = true;
    void this.agent.explainVersion(error).then((explained) => {
      if (this.#isEndDue) this.listener.onEnd(explained);
    });
  }

  #error(head: Head, body: string): Error {
    let problem: Partial<Problem> = {};
    try {
      problem = parse(utf8(body));
    } catch {
      // Reported below.
    }
    if (typeof problem.type !== "string") {
      if ([408, 503, 504].includes(head.status) && body === "") {
        return new Refused("not-ready", head.status, "it cannot respond now; retry");
      }
      // The agent's HTTP server sends these without a body.
      return [400, 414, 431].includes(head.status) && body === ""
        ? new Refused("invalid-request", head.status, "it is malformed or too long; check it")
        : new NotMuster(this.agent.socket, `it responded with the status ${head.status}`);
    }
    const code = problem.type.slice(problem.type.lastIndexOf(":") + 1);
    return code === "no-such-route" && !this.request.isRaw
      ? incompatible(`it does not support ${this.request.path.replace(/\?.*/, "")}`)
      : new Refused(code, head.status, problem.detail ?? code);
  }
}
