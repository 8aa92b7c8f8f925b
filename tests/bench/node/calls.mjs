// The Node.js callers and consumers of examples/calls.rs.
//
//   calls.mjs CLIENT answer ADDRESS         answers calls until it is killed
//   calls.mjs CLIENT call ADDRESS TIMES     prints the time of each call, in nanoseconds
//
// CLIENT is `muster` with the path of an agent's socket, or `nats` with a port.
import { setTimeout as sleep } from "node:timers/promises";

const TOPIC = "bench";
const [REQUEST, ANSWER] = [Buffer.from("4711"), Buffer.from("done")];

/** How long the consumer may take to become ready. */
const TIMEOUT_MS = 30_000;

/** Calls that are not timed, while V8 compiles the client. */
const WARM_UP = 2000;

const clients = {
  async muster(socket) {
    const { connect } = await import("../../../bindings/node/dist/index.js");
    const client = await connect({ socket });
    return {
      call: () => client.call("n1", TOPIC, REQUEST),
      answer: () => client.inbox(TOPIC, () => ANSWER),
      close: () => client.close(),
    };
  },

  async nats(port) {
    const { connect } = await import("nats");
    // By default, it records a stack trace for each request.
    const client = await connect({ servers: `127.0.0.1:${port}`, noAsyncTraces: true });
    return {
      call: () => client.request(TOPIC, REQUEST, { timeout: 10_000 }),
      answer: () => client.subscribe(TOPIC, { callback: (_, message) => message.respond(ANSWER) }),
      close: () => client.close(),
    };
  },
};

/** Waits until a call succeeds, and then times further ones. */
async function measure(call, times) {
  for (const end = performance.now() + TIMEOUT_MS; ; await sleep(20)) {
    try {
      await call();
      break;
    } catch (error) {
      if (performance.now() > end) throw error;
    }
  }
  for (let count = 0; count < Math.min(WARM_UP, times); count++) await call();
  const taken = [];
  while (taken.length < times) {
    const begun = process.hrtime.bigint();
    await call();
    taken.push(process.hrtime.bigint() - begun);
  }
  console.log(taken.join(" "));
}

const [kind, role, address, times] = process.argv.slice(2);
const client = await clients[kind](address);
if (role === "call") {
  await measure(client.call, Number(times));
  await client.close();
} else {
  await client.answer();
}
