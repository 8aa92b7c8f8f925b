import type { Endpoint, Member, Service } from "../api.js";
import { Events } from "../events.js";
import type { Agent } from "../transport/agent.js";
import type { Source } from "./list.js";

/** No agent has issued this cursor, so the stream begins with a `reset`. */
const UNKNOWN_CURSOR = "0.0";

export function memberSource(agent: Agent): Source<Member> {
  return async function* (signal) {
    const options = { since: UNKNOWN_CURSOR, timeoutMs: Infinity, signal };
    let items: Member[] | undefined;
    for await (const event of await Events.open(agent, options, { reconnects: false })) {
      if (event.type === "reset") items = event.members.filter(isPresent);
      else if (items && "member" in event) items = withMember(items, event.member);
      if (items) yield { items, isStale: false };
    }
  };
}

export function endpointSource(
  poll: (since: string | undefined, signal: AbortSignal) => Promise<Service>,
): Source<Endpoint> {
  return async function* (signal) {
    for (let since: string | undefined; ; ) {
      const { endpoints, stale, cursor } = await poll(since, signal);
      since = cursor;
      yield { items: endpoints, isStale: stale };
    }
  };
}

function withMember(members: Member[], member: Member): Member[] {
  // The agent is stopping, so the list is about to be stale.
  if (member.self && member.state === "left") return members;
  const known = members.find(({ name }) => name === member.name);
  if (known && member.instance < known.instance) return members;
  if (!isPresent(member)) return members.filter((other) => other !== known);
  if (known) return members.with(members.indexOf(known), member);
  // The agent sorts by bytes, and JavaScript by UTF-16 code units.
  return [...members, member].sort((a, b) => Buffer.from(a.name).compare(Buffer.from(b.name)));
}

function isPresent({ self, state, verdict }: Member): boolean {
  if (self) return true;
  // One that was never admitted gets no verdict, and is forgotten without an event.
  if (state === "unreachable" && !verdict) return false;
  return state !== "dead" && state !== "left";
}
