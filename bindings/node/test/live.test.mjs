import assert from "node:assert/strict";
import { test } from "node:test";

import { until } from "../../../tests/lib/node/wait.mjs";
import { startClient, startMock } from "./support.mjs";

const EVENTS = "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\n";
const member = (name, instance = 5, state = "alive") => ({ name, instance, state });
const event = (data) => `id: 1.1\ndata: ${JSON.stringify(data)}\n\n`;
const names = (members) => members.map(({ name }) => name).join(" ");

test("a live list applies events, coalesces them, and is stale until a reset", async (context) => {
  const streams = [];
  const mock = await startMock(context, (connection, request) => {
    assert.match(request, /since=0\.0 /);
    const members = [member("b"), member("c"), member("d", 5, "left")];
    connection.write(EVENTS);
    if (streams.push(connection) === 1) connection.write(event({ type: "reset", members }));
  });
  const list = await mock.liveMembers();
  context.after(() => list.close());
  const changes = list[Symbol.asyncIterator]();
  assert.equal(names((await changes.next()).value), "b c");
  const updates = [member("b", 4, "dead"), member("c", 5, "dead"), member("a")];
  streams[0].end(updates.map((member) => event({ type: "member-updated", member })).join(""));
  await until("another stream", () => streams[1]);
  assert.deepEqual([names((await changes.next()).value), list.isStale], ["a b", true]);
  streams[1].write(event({ type: "reset", members: [member("e")] }));
  assert.deepEqual([names((await changes.next()).value), list.isStale], ["e", false]);
  const last = changes.next();
  list.close();
  assert.ok((await last).done);
  await assert.rejects(mock.liveMembers({ timeoutMs: 20 }), { code: "not-synchronized" });
});

test("a live service follows an app's health, and outlasts the agent", async (context) => {
  const { agent, client } = await startClient();
  const app = await client.attach("web", { port: 80, check: "none" });
  context.after(() => app.close());
  const list = await client.liveService("web");
  context.after(() => list.close());
  await until("the endpoint", () => list.current.length === 1);
  await app.setHealth("failing", { note: "no disk" });
  await until("no endpoint", () => list.current.length === 0);
  assert.equal((await client.member("n1")).apps.web.note, "no disk");
  await app.setHealth("passing");
  await until("the endpoint", () => list.current.length === 1);
  await agent.kill();
  await until("a stale list", () => list.isStale);
  assert.equal(list.current.length, 1);
  await agent.start();
  await until("a current list", () => !list.isStale && list.current.length === 1);
  assert.equal(app.signal.aborted, false);
  await assert.rejects(app.setHealth("fine"), { code: "usage" });
  await assert.rejects(client.liveService(""), { code: "usage" });
  await Promise.all([app.close(), app.wait()]);
});

test("a heartbeat lists an endpoint without a port", async (context) => {
  const { client } = await startClient();
  const app = await client.attach("job", { port: 0, checks: [{ ttl: "1h" }] });
  context.after(() => app.close());
  await app.heartbeat("warning", { note: "late" });
  const [endpoint] = (await client.service("job", { waitMs: 20_000 })).endpoints;
  assert.deepEqual([endpoint.port, endpoint.note], [0, "late"]);
});

test("a live list has the members with all tags", async (context) => {
  const { client } = await startClient();
  await client.setTag("role", "db");
  const list = await client.liveMembers({ tags: { role: "db", spare: "" } });
  context.after(() => list.close());
  assert.equal(names(list.current), "");
  await client.setTag("spare", "");
  await until("the member", () => names(list.current) === "n1");
  await client.setTag("role", "web");
  await until("no member", () => list.current.length === 0);
  await assert.rejects(client.liveMembers({ tags: { rack: 1 } }), { code: "usage" });
});
