// Competes for the lock `node` through the TypeScript client, and records a write for each check
// that finds it held: lock.mjs HISTORY HOST SOCKET PORT
import { existsSync, openSync, writeSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { MusterError, connect } from "../../../../bindings/node/dist/index.js";

const [history, host, socket, port] = process.argv.slice(2);
const file = openSync(history, "a", 0o644);
const hangs = join(dirname(history), `${host}.hangs`);
let holders = 0;

/** CLOCK_MONOTONIC, in seconds. */
const monotonic = () => Number(process.hrtime.bigint()) / 1e9;

function record(op, fields) {
  // A token goes through a string, so that it stays exact.
  const entry = JSON.stringify({ op, host, t: monotonic(), ...fields });
  writeSync(file, `${entry.replace(/"token":"(\d+)"/, '"token":$1')}\n`);
}

/** Each write has the time before its check, so a pause cannot move it out of the lease. */
async function writeWhileHeld(lock, seconds) {
  const [end, holder] = [monotonic() + seconds, `node.${port}.${holders++}`];
  for (let t = monotonic(); t < end && lock.isHeld(); t = monotonic()) {
    record("write", { t, resource: "node lock", token: String(lock.token), holder });
    lock.progress();
    do await sleep(100);
    while (existsSync(hangs));
  }
}

async function lead(client) {
  const lock = await client.lock("node", { progressTimeoutMs: 3000 });
  try {
    await writeWhileHeld(lock, [0.3, 1, 6][Math.floor(Math.random() * 3)]);
  } finally {
    await lock.release();
  }
}

// This also receives what is thrown outside of the loop, as in a callback of the library.
process.on("uncaughtException", (error) => {
  record("crash", { trace: error?.stack ?? String(error) });
  process.exit(1);
});

for (let client; ; await sleep(100)) {
  try {
    client ??= await connect({ socket });
    await lead(client);
  } catch (error) {
    if (!(error instanceof MusterError)) throw error;
    await sleep(200);
  }
}
