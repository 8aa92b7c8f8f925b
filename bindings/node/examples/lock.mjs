// Acquires a lock, prints its fencing token, and holds it until it is lost: lock.mjs NAME [SOCKET]
import { once } from "node:events";

import { connect } from "muster-cluster";

const [name, socket] = process.argv.slice(2);
try {
  if (name === undefined) throw new Error("usage: lock.mjs NAME [SOCKET]");
  const client = await connect({ socket });
  const lock = await client.lock(name); // waits until the lock is acquired
  console.log(`held with token ${lock.token}`);
  if (lock.isHeld()) await once(lock.signal, "abort");
  console.log(`lost: ${lock.reason}`);
  await lock.release();
} catch (error) {
  console.error(`lock: ${error}`);
  process.exitCode = 1;
}
