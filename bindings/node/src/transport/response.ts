// Decodes HTTP/1.1 responses. Bytes are held in latin1 strings, with one character for each, which
// V8 searches and slices much faster than buffers.

import { NotMuster } from "../errors.js";

const HEAD_BYTES = 64 * 1024;
export const RESPONSE_BYTES = 256 * 1024 * 1024;

const NOT_ASCII = /[\x80-\xff]/;

export function utf8(bytes: string): string {
  return NOT_ASCII.test(bytes) ? Buffer.from(bytes, "latin1").toString() : bytes;
}

export class Head {
  readonly status: number;
  readonly #text: string;

  constructor(text: string) {
    this.status = Number(text.slice(9, 12));
    this.#text = text.toLowerCase();
  }

  /** The value of a header, in lower case. */
  header(name: string): string | undefined {
    const start = this.#text.indexOf(`\n${name}:`);
    if (start < 0) return undefined;
    return this.#text.slice(start + name.length + 2, this.#text.indexOf("\r", start)).trim();
  }

  hasType(mediaType: string): boolean {
    return this.header("content-type")?.startsWith(mediaType) ?? false;
  }
}

export interface Receiver {
  onHead(head: Head): void;
  /** Receives only whole chunks, as the rule for `begin_by` requires. */
  onData(bytes: string): void;
}

type State = "head" | "size" | "chunk" | "trailer" | "body" | "until-close" | "done";

/** The decoder of one response. */
export class Decoder {
  state: State = "head";
  #unread = "";
  #length = 0;

  constructor(
    private readonly socket: string,
    private readonly method: string,
    private readonly receiver: Receiver,
  ) {}

  push(bytes: string): void {
    this.#unread += bytes;
    while (this.#unread !== "" && this.#step());
  }

  /** Returns false if it needs more bytes. */
  #step(): boolean {
    switch (this.state) {
      case "head": {
        if (!"HTTP/1.".startsWith(this.#unread.slice(0, 7))) this.#fail("it does not speak HTTP");
        const text = this.#takeThrough("\r\n\r\n");
        if (text !== undefined) this.#onHead(new Head(text));
        return text !== undefined;
      }
      case "size": {
        const line = this.#takeThrough("\r\n");
        if (line !== undefined) this.#expect(parseInt(line, 16), "chunk", "trailer");
        return line !== undefined;
      }
      case "trailer": {
        const line = this.#takeThrough("\r\n");
        if (line === "\r\n") this.state = "done";
        return line !== undefined;
      }
      case "chunk":
        return this.#deliver(this.#length, 2, "size");
      case "body":
        return this.#deliver(this.#length, 0, "done");
      case "until-close":
        return this.#deliver(this.#unread.length, 0, "until-close");
      case "done":
        return false;
    }
  }

  #onHead(head: Head): void {
    if (this.method === "HEAD" || head.status === 204) {
      this.state = "done";
    } else if (head.header("transfer-encoding") === "chunked") {
      this.state = "size";
    } else {
      const length = head.header("content-length");
      if (length === undefined) this.state = "until-close";
      else this.#expect(Number(length), "body", "done");
    }
    this.receiver.onHead(head);
  }

  #expect(length: number, state: State, stateIfEmpty: State): void {
    if (!(length >= 0 && length <= RESPONSE_BYTES)) this.#fail("it sent an invalid length");
    this.#length = length;
    this.state = length > 0 ? state : stateIfEmpty;
  }

  #deliver(length: number, padding: number, next: State): boolean {
    if (this.#unread.length < length + padding) return false;
    const bytes = this.#unread.slice(0, length);
    this.#unread = this.#unread.slice(length + padding);
    this.state = next;
    this.receiver.onData(bytes);
    return true;
  }

  #takeThrough(delimiter: string): string | undefined {
    const start = this.#unread.indexOf(delimiter);
    if (start < 0) {
      if (this.#unread.length > HEAD_BYTES) this.#fail("a line of its response is too long");
      return undefined;
    }
    const text = this.#unread.slice(0, start + delimiter.length);
    this.#unread = this.#unread.slice(text.length);
    return text;
  }

  #fail(why: string): never {
    throw new NotMuster(this.socket, why);
  }
}
