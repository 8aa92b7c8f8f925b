import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { test } from "node:test";

import { start, terminate } from "../../../tests/lib/node/process.mjs";
import { until, within } from "../../../tests/lib/node/wait.mjs";
import { startClient } from "./support.mjs";

/** Returns the next event, or the next of this type. */
async function next(events, type) {
  const { value } = await within("an event", events.next());
  return type === undefined || value.type === type ? value : next(events, type);
}

async function attach(context, client, name, service) {
  const app = await client.attach(name, { service });
  context.after(() => app.close());
  return app;
}

test("a stream has the endpoints of its services", async (context) => {
  const { agent, client } = await startClient();
  const events = await client.watchServices(["worker", "web"]);
  context.after(events.close);
  const line = ({ type, service, endpoint }) => `${type} ${service} ${endpoint.app}`;
  await attach(context, client, "other", "other");
  const app = await attach(context, client, "w1", "worker");
  assert.equal(line(await next(events)), "endpoint-listed worker w1");
  await app.drain();
  assert.equal(line(await next(events)), "endpoint-unlisted worker w1");

  const ends = { "exit 3": ["exited", 3], "kill -KILL $$": ["signalled", "SIGKILL"] };
  for (const [script, wanted] of Object.entries(ends)) {
    const crash = await agent.serveUntilCrash("web", 80, script);
    await crash();
    const { cause, status, signal } = await next(events, "endpoint-ended");
    assert.deepEqual([cause, status ?? signal], wanted);
  }
  for (const names of [[], "", undefined, [1]]) {
    await assert.rejects(client.watchServices(names), { code: "usage" });
  }
});

test("a reset has the endpoints, at first and after a restart", async (context) => {
  const { agent, client } = await startClient();
  await attach(context, client, "other", "other");
  await attach(context, client, "w1", "worker");
  const events = await client.watchServices("worker", { initial: true });
  context.after(events.close);
  const { type, cursor, endpoints } = await next(events);
  assert.deepEqual([type, ...endpoints.map(({ endpoint }) => endpoint.app)], ["reset", "w1"]);
  const resumed = await client.watchServices("worker", { initial: true, since: cursor });
  context.after(resumed.close);
  assert.equal(resumed.cursor, cursor);
  await agent.kill();
  await agent.start();
  assert.ok(Array.isArray((await next(events, "reset")).endpoints));
});

test("the README's first program prints which peer has ended", async (context) => {
  const { agent, client } = await startClient();
  const peer = await attach(context, client, "peer", "worker");
  const readme = readFileSync(new URL("../README.md", import.meta.url), "utf8");
  const library = new URL("../dist/index.js", import.meta.url).href;
  const script = /```js\n(.*?)```/s.exec(readme)[1].replace("muster-cluster", library);
  const node = [process.execPath, "--input-type=module", "-e", script];
  const program = start(["env", `MUSTER_SOCKET=${agent.socket}`, ...node], "pipe");
  context.after(() => terminate(program));
  const lines = [];
  createInterface(program.stdout).on("line", (line) => lines.push(line));
  await until("the running peers", () => lines.includes("running n1"));
  await peer.close();
  await until("the peer's end", () => lines.includes("endpoint-ended n1 detached"));
});
