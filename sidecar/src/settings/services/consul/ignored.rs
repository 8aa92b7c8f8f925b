//! The settings of Consul's agent that change what its clients get, and what to do about each.

use serde_json::Value;

use super::tree::{Content, Entries, Node};

const NO_ACLS: &str = "Muster has no ACLs; writes depend on consul_write_from";
const NO_TLS: &str = "Muster serves Consul's API without TLS";

/// The keys, and the advice. A key within a block follows that after a dot.
#[rustfmt::skip]
const KEYS: [(&str, &str); 17] = [
    ("dns_config.only_passing", "dns_only_passing decides that instead"),
    ("dns_config.service_ttl dns_config.node_ttl dns_config.soa", "set dns_ttl"),
    ("dns_config.a_record_limit dns_config.udp_answer_limit", "an answer has all records that fit"),
    ("domain", "set dns_domain"),
    ("alt_domain", "Muster answers for one dns_domain"),
    ("recursors recursor", "Muster answers only for its domain; put a forwarder in front of it"),
    ("datacenter", "set cluster"),
    ("node_name", "set name"),
    ("node_meta", "set tags"),
    ("advertise_addr advertise_addr_ipv4 advertise_addr_ipv6", "set advertise"),
    ("translate_wan_addrs", "Muster never translates addresses"),
    ("watches", "run each as a `consul watch` command"),
    ("acl acl_default_policy acl_datacenter", NO_ACLS),
    ("http_config.allow_write_http_from", "set consul_write_from"),
    ("http_config.block_endpoints http_config.response_headers", "use a proxy for that"),
    ("ports.https tls.https verify_incoming verify_incoming_https", NO_TLS),
    ("connect", "Muster has no service mesh"),
];

/// Such as `domain (set dns_domain)`, in the order of the file.
pub(super) fn with_consequences(settings: &Entries) -> Vec<String> {
    let mut found = Vec::new();
    for (key, node) in settings.iter().filter(is_on) {
        let inner = node.block_entries().into_iter().filter(is_on);
        let inner = inner.map(|(inner, _)| format!("{key}.{inner}"));
        for path in [key.clone()].into_iter().chain(inner) {
            let path = path.to_ascii_lowercase();
            let known = KEYS
                .iter()
                .find(|(keys, _)| keys.split(' ').any(|known| known == path));
            let text = known.map(|(_, advice)| format!("{path} ({advice})"));
            found.extend(text.filter(|text| !found.contains(text)));
        }
    }
    found
}

/// All of the switches above are off by default.
fn is_on((_, node): &&(String, Node)) -> bool {
    !matches!(
        node.content,
        Content::Scalar(Value::Bool(false) | Value::Null)
    )
}
