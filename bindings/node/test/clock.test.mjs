import assert from "node:assert/strict";
import { test } from "node:test";

import { Client, SystemFailed } from "../dist/index.js";
import { Agent } from "../dist/transport/agent.js";
import { Clock, system } from "../dist/transport/clock.js";
import { STREAM, aborted, chunk, startClient, startMock } from "./support.mjs";

/** A host whose agent's time is `boot`, in a container that started at `containerStart`. */
function simulate(containerStart) {
  const host = { boot: 5000.0037, suspended: 40 };
  host.clock = new Clock({
    monotonic: () => host.boot - host.suspended,
    uptime: () => Math.floor((host.boot - containerStart) * 100) / 100,
    isNative: () => containerStart === 0,
    namespaceOffset: () => 0n,
  });
  host.exchange = (requestSeconds, responseSeconds) => {
    const sent = host.clock.read();
    const agentTime = (host.boot += requestSeconds);
    host.boot += responseSeconds;
    host.clock.observe(sent, agentTime);
  };
  return host;
}

/** A client of a real agent, with parts of the system's time source replaced. */
async function clientWith(source) {
  const { agent } = await startClient();
  return new Client(new Agent(agent.socket, () => {}, new Clock({ ...system, ...source })));
}

for (const [name, containerStart] of [["the kernel", 0], ["lxcfs", 1234.5678]]) {
  test(`the bounds contain the true time across suspends, with the uptime of ${name}`, () => {
    const host = simulate(containerStart);
    host.exchange(0.001, 0.001);
    for (let step = 1; step < 20_000; step++) {
      host.boot += (step % 17) * 0.00037;
      if (step % 997 === 0) {
        const seconds = [0.011, 0.5, 3600][step % 3];
        host.boot += seconds;
        host.suspended += seconds;
      }
      if (step % 101 === 0) host.exchange(step % 3, step % 5);
      const [{ min, max }, latest] = [host.clock.read(), host.clock.latest()];
      assert.ok(min <= host.boot && host.boot <= max, `${min} ${host.boot} ${max}`);
      assert.ok(host.boot <= latest && latest < host.boot + 0.025, `${host.boot} ${latest}`);
    }
  });
}

test("the bounds become much narrower than a step of the uptime", () => {
  const host = simulate(0);
  for (let step = 0; step < 100; step++, host.boot += 0.0013) host.clock.read();
  const { min, max } = host.clock.read();
  assert.ok(max - min < 0.001);
});

test("a slow measurement is not used, and a response that is read late is safe", () => {
  const host = simulate(1000);
  assert.equal(host.clock.latest(), Infinity);
  host.exchange(0.001, 5);
  assert.ok(!host.clock.isCalibrated && host.clock.latest() >= host.boot);
  host.exchange(0.001, 0.001);
  assert.ok(host.clock.isCalibrated);
});

test("a lock is refused if the agent has another clock", async (context) => {
  for (const skew of [-5, 5]) {
    const client = await startMock(context, (connection) => {
      const now = system.uptime() + skew;
      const held = { state: "held", token: 1, until: now + 60, grace_ms: 20_000 };
      connection.write(`${STREAM}muster-clock: ${now}\r\n\r\n${chunk(held)}`);
    });
    await assert.rejects(client.lock("a"), SystemFailed);
  }
});

test("a suspend that the monotonic clock misses loses a lock, permanently", async () => {
  let suspended = 0;
  const client = await clientWith({ uptime: () => system.uptime() + suspended });
  const [checked, unchecked] = [await client.lock("a"), await client.lock("b")];
  const signalled = aborted(unchecked.signal);
  assert.ok(checked.isHeld());
  suspended = 60;
  assert.equal(checked.isHeld(), false);
  await signalled;
  suspended = 0;
  assert.deepEqual([checked.reason, unchecked.reason], ["not-renewed", "not-renewed"]);
  await Promise.all([checked.release(), unchecked.release()]);
});

test("locks and calls work if the uptime counts from the start of a container", async () => {
  let ahead = -system.uptime();
  const client = await clientWith({ uptime: () => system.uptime() + ahead, isNative: () => false });
  await assert.rejects(client.call("n1", "none"), { reason: "no-consumer" });
  const inbox = await client.inbox("echo", (call) => call.body);
  assert.equal(String((await client.call("n1", "echo", "x")).answer), "x");
  await inbox.close();
  const lock = await client.lock("a");
  assert.ok(lock.isHeld());
  ahead += 60;
  assert.equal(lock.isHeld(), false);
  await lock.release();
});

test("the offset of a time namespace is sent to the agent", async () => {
  const uptime = () => system.uptime() + 1000;
  const namespaceOffset = () => system.namespaceOffset() + 1000n * 1_000_000_000n;
  const lock = await (await clientWith({ uptime, namespaceOffset })).lock("a");
  assert.ok(lock.isHeld());
  await lock.release();
});
