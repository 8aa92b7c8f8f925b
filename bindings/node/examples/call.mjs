// Calls members and prints the outcomes: call.mjs TARGET TOPIC BODY [SOCKET]
import { connect } from "muster-cluster";

const [target, topic, body, socket] = process.argv.slice(2);
try {
  if (!target || !topic || body === undefined) {
    throw new Error("usage: call.mjs TARGET TOPIC BODY [SOCKET]");
  }
  const client = await connect({ socket });
  for await (const called of await client.callAll(target, topic, body, { deadlineMs: 5000 })) {
    console.log(`${called.member} ${called.outcome} ${called.reason ?? called.answer}`);
  }
} catch (error) {
  console.error(`call: ${error}`);
  process.exitCode = 1;
}
