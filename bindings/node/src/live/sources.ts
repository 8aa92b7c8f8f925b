import type { Endpoint, Member, Service } from "../api.js";
import { Events } from "../events.js";
import type { Agent } from "../transport/agent.js";
import type { Source } from "./list.js";

export function memberSource(agent: Agent, tags: Record<string, string>): Source<Member> {
  const wanted = Object.entries(tags);
  const hasTags = (member: Member) => wanted.every(([key, value]) => member.tags[key] === value);
  return async function* (signal) {
    const options = { initial: true, timeoutMs: Infinity, signal };
    // It is not filtered, so that a late event about an earlier instance is recognized.
    let items: Member[] | undefined;
    for await (const event of await Events.open(agent, options, { reconnects: false })) {
      if (event.type === "reset") items = event.members.filter(isPresent);
      else if (items && "member" in event) items = withMember(items, event.member);
      if (items) yield { items: items.filter(hasTags), isStale: false };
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
