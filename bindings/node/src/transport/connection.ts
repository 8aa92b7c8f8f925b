import { readSync } from "node:fs";
import { Socket, connect } from "node:net";

import { Denied, NoAgent, SystemFailed } from "../errors.js";
import { mayConnect } from "./paths.js";

/** The most idle connections of one client. */
const IDLE = 64;

// All connections share it, because each read is copied out before the next one.
const buffer = Buffer.allocUnsafe(64 * 1024);

export interface ConnectionUser {
  onBytes(bytes: string): void;
  onClose(error: NodeJS.ErrnoException | undefined): void;
}

/** A connection to the agent's socket. */
export class Connection {
  user: ConnectionUser | undefined;
  /** Whether the agent may have received anything. */
  wasConnected = false;
  /** While it is idle, when it must no longer be used. */
  expiresAt = 0;
  readonly socket: Socket;

  constructor(path: string) {
    // With `onread`, `pause` really stops reading. Otherwise Node.js would read ahead, and the
    // agent would keep renewing a lease.
    const callback = (length: number) => {
      if (this.user) this.user.onBytes(buffer.toString("latin1", 0, length));
      else this.close();
      return true;
    };
    let error: Error | undefined;
    this.socket = (mayConnect(path) ? connect({ path, onread: { buffer, callback } }) : refused())
      .on("connect", () => (this.wasConnected = true))
      .on("error", (cause) => (error = cause))
      .on("close", () => this.user?.onClose(error));
  }

  /** Returns bytes that have arrived, if any, without waiting for the event loop. */
  readNow(): string {
    // Node.js has no public way to do this. Without the descriptor, a lease only ends earlier.
    const descriptor = (this.socket as { _handle?: { fd?: number } | null })._handle?.fd;
    if (descriptor === undefined || !this.wasConnected) return "";
    try {
      return buffer.toString("latin1", 0, readSync(descriptor, buffer));
    } catch {
      // Nothing has arrived, or the event loop is about to report the end of the connection.
      return "";
    }
  }

  close(): void {
    this.user = undefined;
    this.socket.destroy();
  }
}

/** A socket that fails as if no agent were listening. */
function refused(): Socket {
  const why = "its directory is missing, or another user can write to it";
  return new Socket().destroy(Object.assign(new Error(why), { code: "ENOENT" }));
}

/** The idle connections of a client. They do not keep the process alive. */
export class Pool {
  readonly #idle: Connection[] = [];

  /** Writes a request to an idle connection, and returns that, if there is one. */
  send(request: string | Buffer, now: number): Connection | undefined {
    for (let idle = this.#idle.pop(); idle; idle = this.#idle.pop()) {
      if (now < idle.expiresAt && idle.socket.writable) {
        idle.socket.write(request);
        // If the agent has closed the connection, the write has already failed, and sent nothing.
        if (!idle.socket.errored) {
          idle.socket.ref();
          return idle;
        }
      }
      idle.close();
    }
    return undefined;
  }

  keep(connection: Connection, expiresAt: number): void {
    connection.user = undefined;
    connection.expiresAt = expiresAt;
    connection.socket.unref();
    if (this.#idle.push(connection) > IDLE) this.#idle.shift()?.close();
  }

  clear(): void {
    for (const idle of this.#idle.splice(0)) idle.close();
  }
}

/** Whether the agent is running, but its listen queue is full. */
export function isQueueFull(error: NodeJS.ErrnoException | undefined): boolean {
  return error?.code === "EAGAIN";
}

/** Whether connecting failed for lack of something that other requests will free. */
export function isBusy(error: NodeJS.ErrnoException | undefined): boolean {
  const isExhausted = ["EMFILE", "ENFILE", "ENOBUFS", "ENOMEM"].includes(error?.code ?? "");
  return isExhausted || isQueueFull(error);
}

export function connectError(path: string, cause: NodeJS.ErrnoException | undefined): Error {
  const code = cause?.code ?? "";
  if (["EACCES", "EPERM"].includes(code)) return new Denied(path);
  if (["ENOENT", "ECONNREFUSED", "ENOTDIR"].includes(code)) return new NoAgent(path, { cause });
  const next = isQueueFull(cause)
    ? "check whether the agent is suspended or overloaded"
    : "check the path, and this process's limit of open files";
  return new SystemFailed(`cannot connect to ${path} (${code}): ${next}`, { cause });
}
