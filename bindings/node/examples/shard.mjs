// Joins a shard group, and prints when the work on a shard starts and stops. Press Ctrl-C to leave:
// shard.mjs GROUP COUNT [SOCKET]
import { setTimeout as sleep } from "node:timers/promises";

import { connect } from "muster-cluster";

const [group, count, socket] = process.argv.slice(2);
try {
  if (!group || !Number(count)) throw new Error("usage: shard.mjs GROUP COUNT [SOCKET]");
  const interrupted = new AbortController();
  process.once("SIGINT", () => interrupted.abort());
  const client = await connect({ socket });
  await client.runShards(group, {
    count: Number(count),
    signal: interrupted.signal,
    answers: { token: (shard) => String(shard.token) },
    async work(shard) {
      console.log(`shard ${shard.number} started with token ${shard.token}`);
      while (shard.isHeld()) {
        // Process the shard's next batch here, and pass the token with each write.
        await sleep(1000, undefined, { signal: shard.signal }).catch(() => {});
      }
      console.log(`shard ${shard.number} stopped`);
    },
  });
} catch (error) {
  console.error(`shard: ${error}`);
  process.exitCode = 1;
}
