import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { getEventListeners } from "node:events";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";

import { directory } from "../../../tests/lib/node/process.mjs";
import { PATIENCE_MS, until } from "../../../tests/lib/node/wait.mjs";
import * as muster from "../dist/index.js";
import { parse } from "../dist/json.js";
import { startClient, startMock } from "./support.mjs";

const { client } = await startClient();
const JSON_HEAD = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n";

test("the queries about members", async () => {
  const status = await client.status();
  assert.equal(typeof status.instance, "bigint");
  assert.equal((await client.member("n1")).instance, status.instance);
  assert.equal((await client.coordinator()).epoch, status.epoch);
  await assert.rejects(client.evidence("n1"), { code: "no-evidence" });
  assert.deepEqual((await client.ring()).buddies, []);
  assert.equal((await client.members({ consistent: true, state: "alive" })).members.length, 1);
  const later = { atLeast: status.view + 100, timeoutMs: 3000 };
  await assert.rejects(client.members(later), { code: "view-not-reached" });
});

test("tags select members, and their events can be resumed", async () => {
  const named = async () => (await client.members({ tags: { "rôle": "a&b ü" } })).members.length;
  const events = await client.watch({ types: ["member-updated"] });
  await client.setTag("rôle", "a&b ü");
  assert.equal(await named(), 1);
  for await (const event of events) {
    assert.deepEqual(event.member.tags, { "rôle": "a&b ü" });
    break;
  }
  assert.equal(events.isConnected, false);
  await client.removeTag("rôle");
  assert.equal(await named(), 0);
  const resumed = await client.watch({ since: events.cursor, types: ["member-updated"] });
  assert.deepEqual((await resumed.next()).value.member.tags, {});
  resumed.close();
});

test("an agent joins, leaves, and cannot be removed if it is unknown", async () => {
  const [first, second] = await Promise.all([startClient(), startClient("n2", "--expect=2")]);
  const verdict = async () => (await first.client.members()).members[1]?.verdict;
  await second.client.join((await first.client.status()).addr);
  await until("n2 to join", async () => (await verdict()) === "up");
  await second.client.leave();
  await until("n2 to leave", async () => (await verdict()) === "left");
  await assert.rejects(first.client.remove("n9"), { code: "no-such-member", status: 404 });
});

test("a binary ledger, and raw requests", async () => {
  const body = Buffer.from(Array.from({ length: 65_536 }, (_, index) => index % 256));
  const { instance, attachment, version } = await client.writeLedger("a/b", body);
  const expected = { member: "n1", name: "a/b", instance, attachment, version, body };
  assert.deepEqual(await client.ledger("n1", "a/b", { instance }), expected);
  assert.deepEqual(await client.request("GET", "/v1/members/n1/ledgers/a%2Fb"), body);
  assert.equal((await client.request("GET", "/v1/status")).instance, instance);
  assert.match(await client.request("GET", "/metrics"), /^# /);
  assert.equal(await client.request("HEAD", "/v1/status"), "");
  await assert.rejects(client.request("GET", "/v1/nothing"), { code: "no-such-route" });
});

test("an endpoint is drained, and its app ends", async () => {
  const registration = { port: 80, tags: ["v2"], meta: { a: "b" }, check: "none" };
  const app = await client.attach("web", registration);
  const listed = async (tags) => (await client.service("web", { tags, waitMs: 20_000 })).endpoints;
  const endpoint = await until("the endpoint", async () => (await listed(["v2"]))[0]);
  assert.deepEqual(endpoint.meta, { a: "b" });
  assert.deepEqual(await listed(["v2", "v3"]), []);
  await assert.rejects(client.attach("web"), { code: "app-attached" });
  for (const owner of [app, client]) {
    const { cursor } = await client.services();
    const changed = client.services({ since: cursor, all: true });
    await owner.drain();
    assert.notEqual((await changed).cursor, cursor);
    await until("the drain", async () => (await listed()).length === 0);
    await owner.drain({ off: true });
    await until("the end of the drain", async () => (await listed()).length === 1);
  }
  app.check();
  await client.request("DELETE", "/v1/apps/web", { attachment: app.attachment });
  await assert.rejects(app.wait(), { name: "Broken", message: /has ended.*detached/ });
  assert.deepEqual([app.state, app.signal.aborted], ["detached", true]);
  await assert.rejects(app.setHealth("passing"), muster.Broken);
  assert.throws(() => app.check(), muster.Broken);
  await assert.rejects(app.drain(), muster.Broken);
  await assert.rejects(client.writeLedger("web", "job"), { code: "closed" });
  await assert.rejects(client.request("PUT", "/v1/ledgers/web", "job"), { code: "closed" });
  await app.close();
});

test("attaching again after a restart closes the old handle", async () => {
  const { agent, client } = await startClient();
  const old = await client.attach("web");
  await agent.kill();
  await agent.start();
  await agent.sees("n1", "alive");
  await client.coordinator({ waitMs: PATIENCE_MS });
  await until("the app to attach again", () => old.attachment !== undefined);
  const app = await client.attach("web");
  assert.deepEqual([old.state, app.state], ["detached", "attached"]);
  await app.close();
  assert.equal((await client.member("n1")).apps.web.ended, "detached");
});

test("identifiers are exact, and nothing else is changed", () => {
  const note = '{"token":18446744073709551615}';
  const text = `{"a":[{"token": 18446744073709551615}],"id":"7","instance":9007199254740993,
    "epoch":null,"view":3,"note":${JSON.stringify(note)}}`;
  const exact = { a: [{ token: 2n ** 64n - 1n }], instance: 2n ** 53n + 1n };
  assert.deepEqual(parse(text), { ...exact, id: "7", epoch: null, view: 3, note });
});

test("invalid arguments are rejected", async () => {
  const work = () => {};
  const attempts = [
    () => muster.connect("/a/path"),
    () => muster.connect({ socket: `/${"x".repeat(107)}` }),
    () => client.member(""),
    () => client.member("\ud800"),
    () => client.status({ timeoutMs: NaN }),
    () => client.request("GET", "/v1/status HTTP/1.1\r\n"),
    () => client.call("@all", "topic"),
    () => client.call("n1", "topic", { an: "object" }),
    () => client.call("n1", "topic", Buffer.alloc(65_537)),
    () => client.call("n1", "topic", "", { deadlineMs: 0 }),
    () => client.call("n1", "topic", "", { instance: 2 ** 62 }),
    () => client.inbox("topic"),
    () => client.inbox("topic", work, { maxConcurrent: 0 }),
    () => client.lock("a", { timeoutMs: "5" }),
    () => client.lock("a", { progressTimeoutMs: 0 }),
    () => client.runShards("group", { count: 1 }),
    () => client.joinShards("group", { count: 1, work, graceMs: -1 }),
    () => client.shard("group", {}),
  ];
  for (const attempt of attempts) await assert.rejects(attempt(), muster.UsageError, `${attempt}`);
  await assert.rejects(client.watch({ types: ["none"] }), { code: "invalid-request" });
  await assert.rejects(client.inbox("muster.own", work), { code: "invalid-request" });
});

test("wrong options are rejected before anything is done", async (context) => {
  const [lock, app] = [await client.lock("kept"), await client.attach("kept")];
  context.after(() => Promise.all([lock.release(), app.close()]));
  const attempts = [
    [() => client.drain("web"), /options are 'web': pass an object.*app, off/],
    [() => client.drain({ name: "web" }), /no option 'name'/],
    [() => app.drain(false), /options are false/],
    [() => client.revokeLock("kept", 1n), /options are 1n/],
    [() => client.revokeLock("kept", { token: null }), /token is null/],
    [() => client.dropLedger("n1", "kept", 1n), /options are 1n/],
    [() => client.attach("web", 8080), /options are 8080/],
    [() => client.lock("free", { timeout: 200 }), /no option 'timeout'.*timeoutMs/],
    [() => client.lock("free", { timeoutMs: "5" }), /timeoutMs is '5': pass a number/],
    [() => client.lock("free", new AbortController().signal), /options are .*AbortSignal/],
    [() => client.status({ signal: new AbortController() }), /pass an AbortSignal/],
    [() => client.call("n1", "topic", "", { key: null }), /key is null/],
    [() => client.shard("group", { key: null }), /key is null/],
    [() => client.runShards("group"), /options are undefined/],
    [() => muster.connect(null), /options are null/],
  ];
  for (const [attempt, message] of attempts) {
    await assert.rejects(attempt(), { name: "UsageError", message }, `${attempt}`);
  }
  assert.equal((await client.heldLock("kept")).token, lock.token);
});

test("errors name the cause", async (context) => {
  const socket = join(directory(), "none.sock");
  await assert.rejects(muster.connect({ socket, waitMs: 30 }), {
    name: "NoAgent",
    message: /none\.sock: start one/,
  });
  const problem = '{"type":"urn:muster:problem:no-such-route"}';
  const responses = [
    [muster.NotMuster, "SSH-2.0\r\n"],
    [muster.NotMuster, "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi"],
    [muster.NotMuster, "HTTP/1.1 502 Bad Gateway\r\n\r\n<html>"],
    [muster.VersionMismatch, `HTTP/1.1 404 Not Found\r\n\r\n${problem}`],
    [muster.VersionMismatch, `${JSON_HEAD}content-length: 1\r\n\r\n{`],
    [muster.Broken, `${JSON_HEAD}content-length: 9\r\n\r\n{`],
  ];
  for (const [expected, response] of responses) {
    const mock = await startMock(context, (connection) => connection.end(response));
    await assert.rejects(mock.status(), expected);
  }
  const silent = await startMock(context, () => {});
  await assert.rejects(silent.status({ timeoutMs: 20 }), muster.Silent);
  await assert.rejects(silent.watch({ timeoutMs: 20 }), muster.Silent);
});

test("only an agent that is too old is blamed for a refusal", async (context) => {
  const refusal = 'HTTP/1.1 400 No\r\n\r\n{"type":"urn:muster:problem:invalid-request"}';
  for (const version of ["0.6.1", "0.7.0", "0.10.0", "1.0.0"]) {
    const mock = await startMock(context, (connection, request) => {
      const status = `${JSON_HEAD}\r\n${JSON.stringify({ version })}`;
      connection.end(request.startsWith("GET /v1/status") ? status : refusal);
    });
    const code = version === "0.6.1" ? "version-mismatch" : "invalid-request";
    await assert.rejects(mock.call("n1", "job"), { code });
    await assert.rejects(mock.watch(), { code });
  }
});

test("a response may arrive byte by byte, after the agent was too busy", async (context) => {
  const busy = 'HTTP/1.1 503 Busy\r\n\r\n{"type":"urn:muster:problem:too-many-connections"}';
  const response = `${JSON_HEAD}transfer-encoding: chunked\r\n\r\na\r\n{"a":"ü"}\r\n0\r\n\r\n`;
  let requests = 0;
  const mock = await startMock(context, async (connection) => {
    if (requests++ === 0) return connection.end(busy);
    for (const byte of Buffer.from(response)) {
      connection.write(Buffer.of(byte));
      await new Promise(setImmediate);
    }
  });
  assert.deepEqual(await mock.status(), { a: "ü" });
});

test("a signal cancels every wait with its reason, and keeps no listener", async (context) => {
  let controller;
  const mock = await startMock(context, () => controller.abort(new Error("enough")));
  const waits = [
    (signal) => mock.members({ signal }),
    (signal) => mock.watch({ signal }),
    (signal) => mock.liveMembers({ signal }),
    (signal) => mock.liveService("web", { signal }),
    (signal) => mock.attach("web", { signal }),
    (signal) => mock.inbox("topic", () => {}, { signal }),
    (signal) => mock.lock("a", { signal }),
    (signal) => mock.joinShards("group", { count: 1, work() {}, signal }),
  ];
  for (const wait of waits) {
    controller = new AbortController();
    // First during the wait, and then before it.
    await assert.rejects(wait(controller.signal), { message: "enough" }, `${wait}`);
    await assert.rejects(wait(controller.signal), { message: "enough" }, `${wait}`);
    assert.deepEqual(getEventListeners(controller.signal, "abort"), [], `${wait}`);
  }
});

test("requests that share a signal add one listener, and are all cancelled", async (context) => {
  const mock = await startMock(context, () => {});
  const controller = new AbortController();
  const { signal } = controller;
  const waits = Array.from({ length: 20 }, () => mock.members({ signal }));
  const outcomes = Promise.allSettled(waits);
  await assert.rejects(mock.members({ signal, timeoutMs: 1 }), muster.Silent);
  assert.equal(getEventListeners(signal, "abort").length, 1);
  controller.abort("enough");
  for (const { reason } of await outcomes) assert.equal(reason, "enough");
  assert.deepEqual(getEventListeners(signal, "abort"), []);
});

test("a wrapped command sends its app's ID with a write", async (context) => {
  let sent = "";
  const wrapped = await startMock(context, (connection, request) => {
    sent += request;
    connection.write("HTTP/1.1 204 No Content\r\n\r\n");
  });
  const { env } = process;
  context.after(() => (process.env = env));
  process.env = { MUSTER_APP: "web", MUSTER_APP_ID: "7.1", MUSTER_SOCKET: wrapped.socket };
  await wrapped.request("PUT", "/v1/ledgers/web");
  assert.match(sent, /\r\nmuster-app-id: 7\.1\r\n/);
  Object.assign(process.env, { MUSTER_LOCK_APP: "db", MUSTER_LOCK_APP_ID: "lock.9" });
  await wrapped.request("PUT", "/v1/ledgers/db");
  assert.match(sent, /\r\nmuster-app-id: lock\.9\r\n/);
});

test("a child writes only the ledger of its attachment", async () => {
  const app = await client.attach("parent");
  const options = { env: app.environment(), cwd: new URL("..", import.meta.url) };
  const script = 'require("./dist").connect().then((own) => own.writeLedger("parent", "job"))';
  const write = () => promisify(execFile)(process.execPath, ["-e", script], options);
  await write();
  await app.close();
  const next = await client.attach("parent");
  await assert.rejects(write(), /that has ended/);
  await next.close();
});
