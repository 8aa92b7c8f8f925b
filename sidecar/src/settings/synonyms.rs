//! The names that other programs, such as Serf and Consul, use for Muster's settings.

/// These are also recognized when they are misspelled.
pub(super) const SYNONYMS: [(&str, &str); 6] = [
    ("seed", "join"),
    ("seeds", "join"),
    ("peers", "join"),
    ("retry_join", "join"),
    ("bootstrap_expect", "expect"),
    ("node_name", "name"),
];

/// These must match exactly.
const EXACT: &[(&str, &str)] = &[
    ("node", "name"),
    ("start_join servers hosts nodes members", "join"),
    ("bootstrap", "expect"),
    ("datacenter dc", "cluster"),
    (
        "bind_addr iface interface serf_lan serf_lan_bind serf_lan_port",
        "bind",
    ),
    ("advertise_addr", "advertise"),
    ("encrypt encrypt_key keyring_file", "key_file"),
    (
        "encrypt_verify_incoming encrypt_verify_outgoing",
        "plaintext",
    ),
    ("node_meta role tags_file", "tags"),
    ("profile", "preset"),
    ("snapshot snapshot_path", "data_dir"),
    ("rpc_addr", "socket"),
    ("client client_addr http_port", "consul_http"),
    ("allow_write_http_from", "consul_write_from"),
    ("ui ui_config", "http"),
    ("dns_port", "dns"),
    ("domain alt_domain", "dns_domain"),
    ("only_passing", "dns_only_passing"),
    ("log_json", "log_format"),
    ("non_voting_server read_replica", "non_voting"),
    ("retry_interval", "reconnect_interval"),
    ("reconnect_timeout", "forget_after"),
];

/// The setting that does the job of another program's.
pub(crate) fn equivalent(word: &str) -> Option<&'static str> {
    let mut all = SYNONYMS.iter().chain(EXACT);
    let (_, name) = all.find(|(words, _)| words.split(' ').any(|known| known == word))?;
    Some(name)
}
