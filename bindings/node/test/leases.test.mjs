import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { PATIENCE_MS, until } from "../../../tests/lib/node/wait.mjs";
import { Lost, NotDone, Refused, UsageError, shardOf } from "../dist/index.js";
import { system } from "../dist/transport/clock.js";
import { aborted, gate, startClient } from "./support.mjs";

const { client, logged } = await startClient();
const untilStopped = (shard) => aborted(shard.signal);

test("a lock publishes its value, and is revoked", async () => {
  const lock = await client.lock("a b", { value: "one" });
  assert.deepEqual((await client.locks()).map((it) => [it.name, it.value]), [["a b", "one"]]);
  await client.publishLock("a b", lock.token, "two");
  const { token, value } = await client.heldLock("a b");
  assert.deepEqual([token, value], [lock.token, "two"]);
  await assert.rejects(client.lock("a b", { timeoutMs: 50 }), { code: "lock-held", status: 409 });
  await assert.rejects(client.revokeLock("a b", { token: token - 1n }), { code: "stale-token" });
  await client.revokeLock("a b", { token });
  await aborted(lock.signal);
  assert.ok(lock.signal.reason instanceof Lost);
  await lock[Symbol.asyncDispose]();
  assert.equal(lock.reason, "taken-away");
});

test("a lock's ledger is binary, and an aborted wait in its block is no failure", async () => {
  const bytes = Buffer.from([0xff, 0]);
  const cancelled = client.withLock("master", async (lock) => {
    await lock.writeLedger(bytes, { copies: 1 });
    await sleep(1, undefined, { signal: AbortSignal.abort() });
  });
  await assert.rejects(cancelled, { name: "AbortError" });
  assert.deepEqual(await client.withLock("master", (lock) => lock.readLedger()), bytes);
  assert.equal((await client.heldLock("master")).past.at(-1).reason, "freed");
  await assert.rejects(client.withLock("master", {}), UsageError);
});

test("only a call to a free lock is both refused and not done", async () => {
  const kinds = (error) => [error.code, error instanceof Refused, error instanceof NotDone];
  assert.deepEqual(await client.call("@lock.no", "x").catch(kinds), ["lock-free", true, true]);
  assert.deepEqual(await client.callAll("@lock.no", "x").catch(kinds), ["lock-free", true, true]);
  assert.deepEqual(await client.revokeLock("no").catch(kinds), ["lock-free", true, false]);
});

const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

/** Blocks the event loop, so that nothing but the condition can notice that time passes. */
function blockUntil(condition) {
  const end = system.uptime() + PATIENCE_MS / 1000;
  for (; !condition(); block(10)) assert.ok(system.uptime() < end, `${condition}`);
}

/** A lock and a shard, each with a lease of its own. */
async function holdBoth(context, client, name) {
  const worker = await client.joinShards(name, { count: 1, work: untilStopped });
  context.after(() => worker.close());
  const lock = await client.lock(name);
  context.after(() => lock.release());
  return [lock, await until("a shard", () => worker.shards[0])];
}

test("every check notices a loss while the event loop is blocked", async (context) => {
  const { agent, client } = await startClient("n1", "--outage-tolerance=2s");
  const checks = {
    isHeld: (_, held) => !held.isHeld(),
    aborted: (signal) => signal.aborted,
    reason: (signal) => signal.reason,
    throwIfAborted(signal) {
      try {
        return signal.throwIfAborted();
      } catch (error) {
        return error instanceof Lost;
      }
    },
  };
  const cases = [];
  for (const [name, check] of Object.entries(checks)) {
    for (const held of await holdBoth(context, client, name)) {
      const { signal } = held;
      cases.push({ isLost: () => check(signal, held), derived: AbortSignal.any([signal]) });
    }
  }
  assert.ok(!cases.some(({ isLost }) => isLost()));
  agent.pause();
  for (const { isLost, derived } of cases) {
    blockUntil(isLost);
    assert.equal(derived.reason.reason, "not-renewed");
  }
});

test("checks renew a lock and a shard while the event loop is blocked", async (context) => {
  const { client } = await startClient("n1", "--outage-tolerance=3s");
  const [lock, shard] = await holdBoth(context, client, "batches");
  // The pauses are the subject here. Together they are longer than the lease.
  for (const end = system.uptime() + lock.expiresInMs / 1000; system.uptime() < end; ) {
    block(1500);
    assert.deepEqual([lock.isHeld(), shard.isHeld()], [true, true]);
  }
});

test("checks do not keep a lock whose work has stalled", async (context) => {
  const lock = await client.lock("spinning", { progressTimeoutMs: 50 });
  context.after(() => lock.release());
  blockUntil(() => !lock.isHeld());
  assert.equal(lock.reason, "stalled");
});

test("a call to a moving shard has a signal that lasts until the release", async () => {
  const [started, flushed] = [gate(), gate()];
  let signal;
  const answers = { aborted: (shard) => String((signal = shard.signal).aborted) };
  const work = () => (started.open(), flushed);
  const worker = await client.joinShards("moving", { count: 1, work, answers });
  await started;
  const closed = worker.close();
  const { answer } = await client.call("@shard.moving.0", "aborted").finally(flushed.open);
  await closed;
  assert.deepEqual([String(answer), signal.aborted], ["false", true]);
});

test("shardOf agrees with the agent, and calls reach the shard of a key", async (context) => {
  const answers = { number: (shard) => String(shard.number) };
  const worker = await client.joinShards("keys", { count: 7, work: untilStopped, answers });
  context.after(() => worker.close());
  await until("all shards", () => worker.shards.length === 7);
  for (const key of ["customer-7", "ü & €", "x"]) {
    const { shard, token } = await client.shard("keys", { key });
    assert.deepEqual([shard, token], [shardOf(key, 7), worker.shards[shard].token]);
    const { answer } = await client.call("@shard.keys", "number", "", { shardKey: key });
    assert.equal(Number(answer), shard);
  }
  assert.equal((await client.shard("keys", 0)).worker, worker.name);
  assert.equal((await client.shards("keys")).shards.length, 7);
  assert.equal((await client.shardGroups()).find((it) => it.name === "keys").owned, 7);
  const other = client.runShards("keys", { count: 8, work: untilStopped });
  await assert.rejects(other, { code: "shard-count" });
  assert.throws(() => shardOf("x", 0), UsageError);
});

test("work that throws is reported, and runs again with a delay and a new token", async () => {
  const runs = [];
  let timers = 0;
  const work = async (shard) => {
    // Timers fire in order, and this one is shorter than the second delay.
    if (runs.length === 1) setTimeout(() => timers++, 150);
    if (runs.push({ token: shard.token, timers }) < 3) throw new Error("no \ud800");
    await sleep(60_000, undefined, { signal: shard.signal });
  };
  const worker = await client.joinShards("failing", { count: 1, work });
  await until("three runs", () => runs.length === 3);
  const { failing } = await client.shards("failing");
  await worker.close();
  assert.deepEqual([failing[0].reason, failing[0].detail], ["error", "Error: no \ufffd"]);
  assert.ok(runs[2].token > runs[1].token);
  assert.equal(runs[2].timers, 1);
  const reports = logged.filter((message) => message.includes("failing/0"));
  assert.deepEqual(reports.map((it) => it.split("delayed by ")[1]), ["100 ms", "200 ms"]);
});

test("a shard is not released while one of its handlers runs", async () => {
  const [started, finish] = [gate(), gate()];
  const answers = { slow: (shard) => (shard.number === 0 ? (started.open(), finish) : "") };
  const worker = await client.joinShards("busy", { count: 2, work: untilStopped, answers });
  const call = client.call("@shard.busy.0", "slow");
  await started;
  await until("both shards", () => worker.shards.length === 2);
  const closed = worker.close();
  await until("the release of shard 1", async () => (await client.shard("busy", 1)).token === null);
  assert.notEqual((await client.shard("busy", 0)).token, null);
  finish.open("done");
  await closed;
  assert.equal(String((await call).answer), "done");
});

test("an invalid topic ends the worker with that error", async () => {
  const options = { count: 1, work: untilStopped, answers: { "muster.own": () => "" } };
  await assert.rejects(client.runShards("topics", options), { code: "invalid-request" });
});

test("a lock reports the time until its lease expires", async () => {
  const lock = await (await startClient()).client.lock("expiry");
  await lock.release();
  const first = lock.expiresInMs;
  assert.ok(first > 0 && first < 60_000, `${first}`);
  await until("the lease to run down", () => lock.expiresInMs < first);
});
