// Prints the members, and then each event: watch.mjs [SOCKET]
import { connect } from "muster-cluster";

const [socket] = process.argv.slice(2);
try {
  const client = await connect({ socket });
  const { members, cursor } = await client.members();
  for (const member of members) console.log(`${member.name} is ${member.state}`);
  // The stream starts with the first event after the list.
  for await (const event of await client.watch({ since: cursor })) {
    console.log(event.type, "member" in event ? event.member.name : "(full member list)");
  }
} catch (error) {
  console.error(`watch: ${error}`);
  process.exitCode = 1;
}
