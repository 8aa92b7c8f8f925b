"""The intended differences between Muster's responses and Consul's."""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class Rule:
    # `missing` from Muster's response, `extra` in it, or of another `value` but the same type.
    kind: str
    # Searched in a path such as `health/service/web .body[h1,web].Service.Port`.
    pattern: str
    what: str
    why: str

    def allows(self, kind: str, path: str) -> bool:
        return kind == self.kind and re.search(self.pattern, path) is not None


INTENDED = [
    Rule(
        "value",
        r"\.(CreateIndex|ModifyIndex|x-consul-index)$",
        "The values of indexes",
        "They are local to each agent, not positions in a Raft log.",
    ),
    Rule(
        "value",
        r"(\.Node\.ID|\.NodeID|^catalog/(nodes|service/)\S* \.body\[[^]]*\]\.ID)$",
        "The values of node IDs",
        "Muster derives the ID from the member's name.",
    ),
    Rule("value", r"\.Output$", "The text of a check's `Output`", "It has the endpoint's address and Muster's reason."),
    Rule(
        "value",
        r"^agent/self \.body\.(Config\.(Revision|Version)|Member\.Port)$|^status/leader \.body$",
        "The version, the revision and the cluster's ports",
        "They describe Muster.",
    ),
    Rule(
        "missing",
        r"^agent/self \.body\.(Coord|DebugConfig|Stats|Member\.(Delegate|Protocol|Tags\.)\w+)$",
        "`agent/self` has no `Coord`, `DebugConfig`, `Stats`, or Serf versions and tags",
        "They are internals of Consul.",
    ),
    Rule(
        "extra",
        r"^agent/self \.body\.Member\.Tags\.rack$",
        "`Member.Tags` has the member's tags",
        "Muster has one set of tags.",
    ),
    Rule(
        "missing",
        r"Meta\.consul-network-segment$",
        "No `consul-network-segment` in node metadata",
        "Muster has no network segments.",
    ),
    Rule(
        "missing", r"^catalog/\S+ \.body(\.Services)?\.consul$", "No service `consul`", "There are no Consul servers."
    ),
    Rule(
        "missing",
        r"^health/state/\w+ \.body\[\w+,serfHealth\]$",
        "No `serfHealth` checks in `health/state`",
        "It has one check per endpoint, which includes the health of its member.",
    ),
    Rule(
        "value",
        r"service:[\w-]+\]\.Type$",
        "A check's `Type` is empty",
        "The definition of a check stays on its agent.",
    ),
    Rule(
        "missing",
        r"\.(Service\.?|Services\.db\.)TaggedAddresses$",
        "No tagged addresses of a service",
        "An endpoint has one address. Consul repeats it here, and omits the field for services without their own.",
    ),
    Rule(
        "missing",
        r"\.headers\.(x-consul-effective-consistency|x-cache)$",
        "No `X-Consul-Effective-Consistency` or `X-Cache` header",
        "Every response comes from the agent's local copy.",
    ),
]
