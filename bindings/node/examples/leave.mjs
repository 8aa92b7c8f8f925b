// Makes the agent leave the cluster and stop: leave.mjs [SOCKET]
import { connect } from "muster-cluster";

const [socket] = process.argv.slice(2);
try {
  const client = await connect({ socket });
  await client.leave(); // waits until it has left
} catch (error) {
  console.error(`leave: ${error}`);
  process.exitCode = 1;
}
