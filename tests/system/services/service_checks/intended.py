"""The intended differences between Muster's responses and Consul's."""

from .differences import Match, Rule

# A member in `agent/self` or `agent/members`.
MEMBER = r"^agent/(self \.body\.Member|members .*\.body\[\w+\])\."

HTTP = [
    Rule(
        "The values of indexes and hashes",
        "They are local to each agent, not positions in a Raft log.",
        Match("value", r"\.(ContentHash|X-Consul-Contenthash|CreateIndex|ModifyIndex|X-Consul-Index)$"),
    ),
    Rule(
        "The values of node IDs",
        "Muster derives the ID from the member's name.",
        Match("value", r"(\.Node\.ID|\.NodeID|^catalog/(nodes|service/).* \.body\[[^]]*\]\.ID)$"),
    ),
    Rule(
        "The text of a check's `Output`",
        "It has the endpoint's address and Muster's reason.",
        Match("value", r"\.Output$"),
    ),
    Rule(
        "The text of an error",
        "It explains the error in Muster's terms.",
        Match("value", r"^(agent/service/unknown|health/service/web\?(consistent&stale|dc=unknown)) \.body$"),
    ),
    Rule(
        "The version, the revision and the cluster's ports",
        "They describe Muster.",
        Match("value", r"^agent/self \.body\.Config\.(Revision|Version)$|^status/leader \.body$"),
        Match("value", MEMBER + r"(Port|Tags\.build)$"),
    ),
    Rule(
        "Every voter is a peer, and has the role `consul`",
        "Muster chooses its voters. The Consul cluster of this test has one server.",
        Match("value", r"^status/peers \.body$", r'^\[("10\.77\.0\.[123]:7946"(, )?){3}\]$'),
        Match("value", MEMBER + r"Tags\.role$", '^"consul"$'),
    ),
    Rule(
        "No `Coord`, `DebugConfig` or `Stats` in `agent/self`, and no Serf versions or internal tags of a member",
        "They are internals of Consul.",
        Match("missing", r"^agent/self \.body\.(Coord|DebugConfig|Stats)$"),
        Match("missing", MEMBER + r"(Delegate|Protocol)(Cur|Min|Max)$"),
        Match("missing", MEMBER + r"Tags\.(acls|bootstrap|id|port|raft_vsn|segment|vsn_min|vsn_max|wan_join_port)$"),
    ),
    Rule("A member's `Tags` has its own tags", "Muster has one set of tags.", Match("extra", MEMBER + r"Tags\.rack$")),
    Rule(
        "No `consul-network-segment` in node metadata",
        "Muster has no network segments.",
        Match("missing", r"Meta\.consul-network-segment$"),
    ),
    Rule(
        "No service `consul`",
        "There are no Consul servers.",
        Match("missing", r"^catalog/.* \.body(\.Services)?\.consul$"),
    ),
    Rule(
        "A check's `Type` and `Definition` are empty",
        "The definition of a check stays on its agent.",
        Match("value", r"service:[\w-]+\]?\.Type$", '^""$'),
        Match("missing", r"^agent/health/service/.*\.Definition\.\w+$"),
    ),
    Rule(
        "A service has only the tagged addresses that it registers",
        "Consul repeats its IP address there.",
        Match("missing", r"(\.Service\.?|\.db\.|\.Services\[db\]\.|^agent/service/db \.body\.)TaggedAddresses$"),
    ),
    Rule(
        "The checks of a dead member's endpoints are `critical`, like its `serfHealth`",
        "Consul keeps their last result, although nothing runs them.",
        Match("value", r"\(h3 is dead\) .*\[h3,\w+,service:\w+\]\.Status$", '^"critical"$'),
        Match("extra", r"^health/state/critical \(h3 is dead\) \.body\[h3,\w+,service:\w+\]$"),
    ),
    Rule(
        "Another datacenter gets status 400 without `X-Consul` headers, not 500",
        "There is only one datacenter, so a retry cannot succeed.",
        Match("value", r"\?dc=unknown \.status$", "^400$"),
        Match("missing", r"\?dc=unknown \.headers\.X-Consul-(Index|Knownleader|Lastcontact)$"),
    ),
    Rule(
        "Without `consistent`, `X-Consul-Effective-Consistency` is `stale`, and there is no `X-Cache`",
        "The response comes from the agent's local copy.",
        Match("value", r"^(?!\S*consistent).* \.headers\.X-Consul-Effective-Consistency$", '^"stale"$'),
        Match("missing", r"\?cached \.headers\.X-Cache$"),
    ),
    Rule("No `Vary` header", "Muster does not compress responses.", Match("missing", r" \.headers\.Vary$")),
    Rule(
        "The headers `Cross-Origin-Resource-Policy` and `X-Content-Type-Options`",
        "They keep web pages from reading a response through a browser.",
        Match("extra", r" \.headers\.(Cross-Origin-Resource-Policy|X-Content-Type-Options)$"),
    ),
]

WRITES = [
    Rule("The values of indexes", "They are local to each agent.", Match("value", r"\.(Create|Modify)Index$")),
    Rule(
        "The text of an error, except that of a heartbeat",
        "It names the field and the next step. Clients match the error of a heartbeat.",
        Match("value", r"^(invalid/\d+|unknown/[26]) \.text$"),
    ),
    Rule(
        "A check of an unknown service gets status 404, not 500",
        "A retry cannot succeed.",
        Match("value", r"^unknown/6 \.status$", "^404$"),
    ),
    Rule(
        "A port may be a string",
        "Requests and files have one format.",
        Match("value", r"^quoted-port/2 \.(status|text)$", '^(200|"")$'),
    ),
    Rule(
        "A service has only the tagged addresses that it registers",
        "Consul repeats its IP address there.",
        Match("missing", r"^address/\d \.services\.web\.TaggedAddresses$"),
    ),
    Rule(
        "A check has the current tags of its service",
        "Consul keeps those from the registration of the check.",
        Match("value", r"^separate/5 .*\.ServiceTags$", r'^\["active"\]$'),
    ),
]

FILTERS = [
    Rule(
        "`matches` is refused",
        "Muster has no regular expressions.",
        Match("value", r" matches .* \.status$", "^400$"),
        Match("missing", r" matches .* \.selected$"),
    ),
    # If Muster refused a valid expression, `selected` would be missing too.
    Rule(
        "An invalid expression gets status 400, not 500",
        "A retry cannot succeed.",
        Match("value", r" \.status$", "^400$"),
    ),
    Rule(
        "`catalog/services` applies the filter",
        "Consul 1.7 ignores it.",
        Match("value", r"^catalog/services\?.* \.selected$", '^"web"$'),
    ),
]

NOERROR, NXDOMAIN = '^"NOERROR"$', '^"NXDOMAIN"$'
# Queries for the records of the zone, at a name below it.
BELOW_APEX = r"^\S+\.DOMAIN (SOA|NS) "
# Queries for which Consul returns an address of a type that was not asked for.
OTHER_TYPE = r"^(\S+\.service\.DOMAIN TXT|\w{8}\.addr\.DOMAIN (AAAA|SRV|TXT|PTR)|\w{32}\.addr\.DOMAIN A) "
# Queries that only Muster has records for.
ONLY_MUSTER = r"^(_web\._(tcp|blue)\.(dc1\.)?DOMAIN A|_web\._udp\.service\.DOMAIN (A|SRV)) "
UNSUPPORTED = r"^web\.(service\.unknown|query)\.DOMAIN (A|SRV) "

DNS = [
    Rule(
        "The target of an SRV record is `ID.endpoint.DOMAIN`",
        "Each endpoint has its own target. It resolves to the same address as Consul's.",
        Match("value", r" SRV( \+tcp)? \.targets$", r'^\[("[0-9a-f]{12}\.endpoint\.DOMAIN\."(, )?)+\]$'),
    ),
    Rule(
        "The only name server is `ns.DOMAIN`, the agent that answers, and the SOA record comes without it",
        "Consul lists its servers, but in Muster any agent may be the only one that serves DNS.",
        Match("value", r"^DOMAIN NS \.targets$", r'^\["ns\.DOMAIN\."\]$'),
        Match("value", r"^DOMAIN NS \.(answer\.NS|additional\.A)$", r'^\["\S+ 0 10\.77\.0\.2"\]$'),
        Match("missing", r"^DOMAIN SOA \.(authority\.NS|additional\.A|targets)$"),
    ),
    Rule(
        "SOA and NS records exist only at the domain itself, where ANY returns them too",
        "Consul returns them for every name, even an unknown one, which looks like a zone cut to a resolver.",
        Match("missing", BELOW_APEX + r"\.(answer\.(SOA|NS)|authority\.NS|additional\.A|targets)$"),
        Match("extra", BELOW_APEX + r"\.authority\.SOA$"),
        Match("value", r"^unknown\.service\.DOMAIN (SOA|NS) \.status$", NXDOMAIN),
        Match("extra", r"^DOMAIN ANY \.(answer\.(SOA|NS)|additional\.A|targets)$"),
        Match("missing", r"^DOMAIN ANY \.authority\.SOA$"),
    ),
    Rule(
        "A name that only has names below it gets NOERROR, not NXDOMAIN",
        "NXDOMAIN denies all names below (RFC 8020), which breaks QNAME minimisation.",
        Match("value", r"^(DOMAIN \w+|(service|node|_tcp\.service|dc1)\.DOMAIN A) \.status$", NOERROR),
    ),
    Rule(
        "A known service without a listed or matching endpoint gets NOERROR, not NXDOMAIN",
        "The service exists.",
        Match("value", r"^(failing|unknown\.web)\.service\.DOMAIN (A|SRV) \.status$", NOERROR),
    ),
    Rule(
        "An answer has only the requested type, and an empty one always has the SOA record",
        "Consul returns addresses for other types. Resolvers need the SOA record for negative caching (RFC 2308).",
        Match("missing", OTHER_TYPE + r"\.answer\.(A|AAAA)$"),
        Match("extra", OTHER_TYPE + r"\.authority\.SOA$"),
        Match("extra", r"^h1\.node\.DOMAIN (AAAA|SRV|PTR) \.authority\.SOA$"),
    ),
    Rule(
        "A member's tags are only in the answer to TXT or ANY, and have no `consul-network-segment`",
        "Consul also adds them to other replies, where they take the room of endpoints.",
        Match("missing", r" (A|AAAA|SRV)( \+tcp)? \.additional\.TXT$"),
        Match("value", r"^h1\.node\.DOMAIN (TXT|ANY) \.answer\.TXT$", r'^\["h1\.node\.DOMAIN\. 0 \\"rack=h1\\""\]$'),
    ),
    Rule(
        "`_udp` is the same as `_tcp`, and `_NAME._TAG.DOMAIN` has address records too",
        "Consul takes `_udp` for a tag, and knows the short form only in SRV queries.",
        Match("value", ONLY_MUSTER + r"\.status$", NOERROR),
        Match("extra", ONLY_MUSTER + r"\.(answer\.(A|SRV)|additional\.A|targets)$"),
        Match("missing", ONLY_MUSTER + r"\.authority\.SOA$"),
    ),
    Rule(
        "Another datacenter, a prepared query and an invalid `addr` name get NXDOMAIN",
        "They cannot exist. Consul returns SERVFAIL, or an empty answer for `addr`.",
        Match("value", UNSUPPORTED + r"\.status$", NXDOMAIN),
        Match("extra", UNSUPPORTED + r"\.authority\.SOA$"),
        Match("value", r"^unknown\.addr\.DOMAIN A \.status$", NXDOMAIN),
        Match("extra", r"^unknown\.addr\.DOMAIN A \.authority\.SOA$"),
    ),
    Rule(
        "Other zones and unknown reverse names get REFUSED, not SERVFAIL",
        "Muster does not recurse.",
        Match("value", r"^(example\.com A|-x 192\.0\.2\.200) \.status$", '^"REFUSED"$'),
        Match("value", r"^example\.com A \.edns$", "^true$"),
        Match("value", r"^-x 192\.0\.2\.200 \.flags$", '^"qr rd"$'),
    ),
    Rule(
        "The name in a PTR record has no datacenter label",
        "A cluster's name need not be a valid label.",
        Match("value", r"^-x \S+ \.answer\.PTR$", r'^\["\S+ 0 (h1\.node|(db|six)\.service)\.DOMAIN\."\]$'),
    ),
    Rule(
        "An unknown version of EDNS gets BADVERS",
        "RFC 6891 requires it. Consul ignores the version.",
        Match("value", r"\+edns=1 \S+ \.(status|flags)$", '^"(BADVERS|qr rd)"$'),
        Match("missing", r"\+edns=1 \S+ \.answer\.A$"),
    ),
    Rule(
        "A reply that does not fit into a datagram has as many records as fit, and the TC flag",
        "By default, Consul sets no TC flag, and sends three records in 512 bytes.",
        Match("value", r"^large\.\S+ (\w+ \+(noedns|bufsize=512)|SRV \+bufsize=1232) \.records$"),
        Match("value", r"^large\.\S+ (\w+ \+(noedns|bufsize=512)|SRV \+bufsize=1232) \.flags$", '^"qr aa tc rd"$'),
    ),
]
