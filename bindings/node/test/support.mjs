import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { connect } from "../dist/index.js";

/** Only a failing test waits this long. */
const TIMEOUT_MS = 30_000;

/** A temporary directory, which is removed when the process exits. */
export function directory() {
  const path = mkdtempSync(join(tmpdir(), "muster-node-"));
  process.on("exit", () => rmSync(path, { recursive: true, force: true }));
  return path;
}

const sockets = directory();
const children = [];
let count = 0;

process.setMaxListeners(0);
process.on("exit", () => children.forEach((child) => child.kill("SIGKILL")));

/** Starts an agent that lives as long as this process, and a client whose log is in `logged`. */
export async function startAgent(name = "n1", ...flags) {
  if (!process.env.MUSTER_BIN) throw new Error("set MUSTER_BIN to the path of `muster`");
  const socket = join(sockets, `${count++}.sock`);
  const agent = {
    socket,
    logged: [],
    async start() {
      const fixed = ["--cluster=test", "--preset=local", "--bind=127.0.0.1:0"];
      const own = [`--name=${name}`, `--socket=${socket}`, "--exit-with-parent", ...flags];
      agent.process = spawn(process.env.MUSTER_BIN, ["agent", ...fixed, ...own], {
        stdio: "ignore",
      });
      agent.process.unref();
      children.push(agent.process);
      const log = (message) => agent.logged.push(message);
      const client = await connect({ socket, waitMs: TIMEOUT_MS, log });
      if (flags.length === 0) await client.coordinator({ waitMs: TIMEOUT_MS });
      agent.client ??= client;
    },
    async kill() {
      agent.process.ref();
      agent.process.kill("SIGKILL");
      await once(agent.process, "exit");
    },
  };
  await agent.start();
  return agent;
}

/** A server that calls `respond(connection, request)` for each request, and a client for it. */
export async function startMock(context, respond) {
  const socket = join(sockets, `${count++}.sock`);
  const connections = [];
  const server = createServer((connection) => {
    connections.push(connection);
    connection.on("data", (data) => respond(connection, String(data))).on("error", () => {});
  });
  await once(server.listen(socket), "listening");
  context.after(() => {
    connections.forEach((connection) => connection.destroy());
    server.close();
  });
  return connect({ socket, log: () => {} });
}

export const STREAM = "HTTP/1.1 200 OK\r\ncontent-type: application/x-ndjson\r\n" +
  "transfer-encoding: chunked\r\n";

export function chunk(line) {
  const text = `${JSON.stringify(line)}\n`;
  return `${Buffer.byteLength(text).toString(16)}\r\n${text}\r\n`;
}

/** Polls until `condition` returns something true, and returns that. */
export async function eventually(condition) {
  for (const end = performance.now() + TIMEOUT_MS; performance.now() < end; await sleep(10)) {
    const result = await condition();
    if (result) return result;
  }
  throw new Error(`this never became true: ${condition}`);
}

export function aborted(signal) {
  return signal.aborted ? Promise.resolve() : once(signal, "abort");
}

/** A promise that resolves when its `open` is called. */
export function gate() {
  let open;
  return Object.assign(new Promise((resolve) => (open = resolve)), { open });
}
