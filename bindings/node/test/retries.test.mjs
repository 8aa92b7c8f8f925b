import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";

import { until } from "../../../tests/lib/node/wait.mjs";
import { isTransient } from "../dist/errors.js";
import { system } from "../dist/transport/clock.js";
import { connectError } from "../dist/transport/connection.js";
import { STREAM, chunk, startClient, startMock } from "./support.mjs";

const refusal = (status, problem) =>
  `HTTP/1.1 ${status} No\r\n\r\n{"type":"urn:muster:problem:${problem}"}`;

test("every failure to connect is retried, except a denial on the first attempt", () => {
  for (const code of ["EACCES", "ENOENT", "EMFILE", "ENOBUFS", "ECONNRESET"]) {
    const error = connectError("a.sock", { code, syscall: "connect" });
    assert.deepEqual([isTransient(error), isTransient(error, true)], [true, code !== "EACCES"]);
  }
});

test("a waiter and a holder outlast 408, 503 and 504", async (context) => {
  const held = { state: "held", token: 1, until: system.uptime() + 600, grace_ms: 3, secret: "s" };
  const errors = ["HTTP/1.1 408 No\r\n\r\n", refusal(503, "stuck"), refusal(504, "unanswered")];
  const responses = [...errors, `${STREAM}\r\n${chunk(held)}`, ...errors];
  let isResumed = false;
  const mock = await startMock(context, (connection) => {
    if (responses.length > 0) connection.end(responses.shift());
    else isResumed = true;
  });
  const lock = await mock.lock("a");
  context.after(() => lock.release());
  await until("the last attempt", () => isResumed || lock.reason);
  assert.ok(lock.isHeld());
});

test("a request waits for a busy agent until its timeout, and then says why", async (context) => {
  const code = "too-many-waiting";
  let requests = 0;
  const mock = await startMock(context, (connection) => {
    requests++;
    connection.end(refusal(503, code));
  });
  const waits = [mock.status({ timeoutMs: 2000 }), mock.call("n1", "a", "", { deadlineMs: 2000 })];
  await Promise.all(waits.map((wait) => assert.rejects(wait, { code })));
  assert.ok(requests > 2);
});

test("a burst waits for free descriptors", async (context) => {
  const { agent, client } = await startClient();
  const inbox = await client.inbox("burst", () => "");
  context.after(() => inbox.close());
  const script = `
    import { connect } from "${new URL("../dist/index.js", import.meta.url)}";
    const client = await connect({ socket: "${agent.socket}" });
    const repeat = (send) => Array.from({ length: 100 }, send);
    await Promise.all([
      ...repeat(() => client.members({ timeoutMs: 60_000 })),
      ...repeat(() => client.call("n1", "burst", "", { deadlineMs: 60_000 })),
      client.lock("burst").then((lock) => lock.release()),
    ]);`;
  const command = 'ulimit -n 64 && exec node --input-type=module -e "$0"';
  await promisify(execFile)("sh", ["-c", command, script], { timeout: 120_000 });
});
