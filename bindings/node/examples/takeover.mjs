// Prints the orphaned ledgers of dead members, then deletes them: takeover.mjs [SOCKET]
import { connect } from "muster-cluster";

const [socket] = process.argv.slice(2);
try {
  const client = await connect({ socket });
  for (const { member, name, instance, attachment, copies } of await client.leftLedgers()) {
    if (copies === 0) continue;
    const ledger = await client.ledger(member, name, { instance, attachment });
    console.log(`${member} ${name}: ${ledger.body}`);
    await client.dropLedger(member, name, { instance, attachment });
  }
} catch (error) {
  console.error(`takeover: ${error}`);
  process.exitCode = 1;
}
