// Reads the members, and prints the endpoints of `web` from each kind of list: read.mjs SOCKET
import { connect } from "../../../bindings/node/dist/index.js";

const client = await connect({ socket: process.argv[2] });
await client.members();
const members = await client.liveMembers();
const web = await client.liveService("web");
for (const one of [
  ...(await client.service("web")).endpoints,
  ...web.current,
  ...(await client.services({ all: true })).services[0].endpoints,
]) {
  console.log(one.app, one.address, one.port);
}
for (const one of [members, web, client]) one.close();
