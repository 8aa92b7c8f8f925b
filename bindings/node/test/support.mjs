// Clients of real agents and of mock servers.

import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import { after } from "node:test";

import { Cluster } from "../../../tests/lib/node/cluster.mjs";
import { directory } from "../../../tests/lib/node/process.mjs";
import { PATIENCE_MS } from "../../../tests/lib/node/wait.mjs";
import { connect } from "../dist/index.js";

after(() => Cluster.stopAll());

/** Returns an `agent` in a cluster of its own, and a `client` whose log is in `logged`. */
export async function startClient(name = "n1", ...flags) {
  const agent = await new Cluster(["--preset=local"]).start(name, ...flags);
  const logged = [];
  const log = (message) => logged.push(message);
  const client = await connect({ socket: agent.socket, waitMs: PATIENCE_MS, log });
  if (flags.length === 0) await client.coordinator({ waitMs: PATIENCE_MS });
  return { agent, client, logged };
}

/** A server that calls `respond(connection, request)` for each request, and a client for it. */
export async function startMock(context, respond) {
  const socket = join(directory(), "mock.sock");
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

export function aborted(signal) {
  return signal.aborted ? Promise.resolve() : once(signal, "abort");
}

/** A promise that resolves when its `open` is called. */
export function gate() {
  let open;
  return Object.assign(new Promise((resolve) => (open = resolve)), { open });
}
