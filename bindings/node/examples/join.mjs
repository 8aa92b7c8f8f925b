// Makes the agent join a cluster: join.mjs HOST:PORT [SOCKET]
import { connect } from "muster-cluster";

const [seed, socket] = process.argv.slice(2);
try {
  if (seed === undefined) throw new Error("usage: join.mjs HOST:PORT [SOCKET]");
  const client = await connect({ socket });
  await client.join(seed);
} catch (error) {
  console.error(`join: ${error}`);
  process.exitCode = 1;
}
