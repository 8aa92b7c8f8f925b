import assert from "node:assert/strict";
import { test } from "node:test";

import { until } from "../../../tests/lib/node/wait.mjs";
import { system } from "../dist/transport/clock.js";
import { STREAM, chunk, gate, startClient, startMock } from "./support.mjs";

const { client, logged } = await startClient();

async function serve(context, ...parameters) {
  const inbox = await client.inbox(...parameters);
  context.after(() => inbox.close());
  return inbox;
}

test("bodies of all kinds and sizes return unchanged", async (context) => {
  await serve(context, "echo", (call) => call.body);
  for (const body of ["", "ü\n€", Uint8Array.of(0, 255, 10), Buffer.alloc(65_536, 1)]) {
    assert.deepEqual((await client.call("n1", "echo", body)).answer, Buffer.from(body));
  }
});

test("a handler that fails, or returns no valid answer, gives the status 1", async (context) => {
  const handlers = [
    [() => Promise.reject(new Error("no database")), /no database/],
    [() => Buffer.alloc(65_537), /at most 65536/],
    [() => ({ status: 256 }), /0 to 255/],
    [() => ({ result: 7 }), /invalid/],
    [() => 7, /a string or a Uint8Array/],
  ];
  await serve(context, "fail", (call) => handlers[Number(call.body)][0]());
  for (const [index, [, expected]] of handlers.entries()) {
    const { status, answer } = await client.call("n1", "fail", String(index));
    assert.equal(status, 1);
    assert.match(String(answer), expected);
  }
  assert.ok(logged.includes('the handler of "fail" failed'));
});

test("an inbox serves calls concurrently, up to its limit", async (context) => {
  const finish = gate();
  let started = 0;
  await serve(context, "slow", () => (started++, finish), { maxConcurrent: 3 });
  const calls = Array.from({ length: 5 }, () => client.call("n1", "slow"));
  await until("three calls to start", () => started >= 3);
  const late = client.call("n1", "slow", "", { deadlineMs: 200 });
  await assert.rejects(late, { name: "NotDone", reason: "expired" });
  assert.equal(started, 3);
  finish.open();
  await Promise.all(calls);
  assert.equal(started, 5);
});

test("closing an inbox answers the call in progress, and takes no other", async () => {
  const [started, finish] = [gate(), gate()];
  const inbox = await client.inbox("last", () => (started.open(), finish), { maxConcurrent: 1 });
  const first = client.call("n1", "last");
  await started;
  const queued = await client.callAll("n1", "last");
  const closed = inbox.close();
  finish.open("done");
  assert.equal(String((await first).answer), "done");
  await closed;
  assert.equal((await queued.next()).value.outcome, "not-done");
});

test("a call with a key is executed once, and callAll yields outcomes", async (context) => {
  let runs = 0;
  await serve(context, "count", () => String(++runs));
  const options = { instance: (await client.status()).instance, key: "k" };
  await client.call("n1", "count", "", options);
  const outcomes = [];
  for await (const called of await client.callAll("n1", "count", "", options)) {
    outcomes.push(`${called.member} ${called.outcome} ${called.answer}`);
  }
  assert.deepEqual(outcomes, ["n1 answered 1"]);
  await assert.rejects(client.callAll("@all.no=tag", "count"), { code: "no-such-member" });
});

test("a cancelled call is unknown only if it was sent", async (context) => {
  const controller = new AbortController();
  const { signal } = controller;
  const mock = await startMock(context, () => controller.abort());
  const unknown = { name: "OutcomeUnknown", reason: "cancelled" };
  await assert.rejects(mock.call("n1", "topic", "", { signal }), unknown);
  await assert.rejects(mock.call("n1", "topic", "", { signal }), { name: "AbortError" });
});

test("a call is repeated on a new connection only if writing it failed", async (context) => {
  const connections = [];
  const mock = await startMock(context, (connection, request) => {
    connections.push(connection);
    if (request.endsWith("drop")) return connection.destroy();
    const line = chunk({ member: "n1", outcome: "answered" });
    connection.write(`${STREAM}muster-reuse: 30\r\n\r\n${line}0\r\n\r\n`);
  });
  await mock.call("n1", "topic");
  // The client has no turn of the event loop in which to notice this.
  connections[0].destroy();
  await mock.call("n1", "topic");
  await assert.rejects(mock.call("n1", "topic", "drop"), { code: "unknown", reason: "agent-gone" });
  assert.deepEqual(connections.map((it) => connections.indexOf(it)), [0, 1, 1]);
});

test("a call starts without `begin` only before `begin_by`, and never late", async (context) => {
  const offer = (id, seconds, left_ms = 60_000) =>
    chunk({ id, topic: "t", body: `${id}`, left_ms, begin_by: system.uptime() + seconds });
  const problem = '{"type":"urn:muster:problem:no-such-call"}';
  const [begun, started, reopened] = [[], [], gate()];
  const mock = await startMock(context, (connection, request) => {
    const id = /^POST \/v1\/inbox\/(\d)\/begin/.exec(request)?.[1];
    if (id) {
      begun.push(id);
      connection.end(id === "2" ? `HTTP/1.1 404 No\r\n\r\n${problem}` : "HTTP/1.1 204 OK\r\n\r\n");
    } else if (request.startsWith("POST") && begun.length === 0) {
      const offers = [offer(1, 60), offer(2, 0), offer(3, 0), offer(4, 0, -99)];
      connection.write(`${STREAM}\r\n${offers.join("")}`);
    } else if (request.startsWith("POST")) {
      reopened.open();
    }
  });
  const handler = (call) => void started.push(String(call.body));
  const inbox = await mock.inbox("t", handler, { maxConcurrent: 1 });
  await reopened;
  await inbox.close();
  assert.deepEqual({ begun, started }, { begun: ["2", "3", "4"], started: ["1", "3"] });
});
