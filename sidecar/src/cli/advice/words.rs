//! The words of Serf and Consul, and what to use instead. The agent's flags that merely have
//! another name are in `settings/synonyms.rs`.

/// For each scope, the advice for some words, which are separated by spaces.
pub(super) type Table = &'static [(&'static str, &'static [(&'static str, &'static str)])];

/// The scope of the flags that many commands have.
pub(super) const ANY: &str = "*";

pub(super) fn find(table: Table, scope: &str, word: &str) -> Option<String> {
    let (_, rows) = table.iter().find(|(known, _)| *known == scope)?;
    let (_, tip) = rows
        .iter()
        .find(|(words, _)| words.split(' ').any(|known| known == word))?;
    Some((*tip).to_owned())
}

const ACCESS: &str = "the agent grants access by local user and group, as with `--allow-users`";
const ANSWER: &str = "use `muster answer TOPIC -- CMD` for user events and queries";
const DEREGISTER: &str = "stop the app, or delete its service file and run `muster reload`";
const FEDERATION: &str = "Muster has one cluster, without federation or namespaces";
const INSTALL: &str = "use `muster keys add FILE`, or `muster keys rotate` for all steps";
const KEY: &str = "one key encrypts all traffic; use `muster keys generate`";
const LOG: &str = "omit it; the agent writes its log to standard output";
const MESH: &str = "Muster has no service mesh";
const NO_EQUIVALENT: &str = "omit it; Muster has no such option";
const REGISTER: &str = "use `muster attach --port 8080 -- CMD`, or a file in `--service-dir`";
const SERVICE: &str = "use `muster services NAME --exec CMD`";

/// Commands, by the command that they follow.
pub(super) const COMMANDS: Table = &[
    (
        "muster",
        &[
            ("leader", "use `muster coordinator`"),
            ("info stats peers raft", "use `muster status`"),
            (
                "operator",
                "`muster status` shows the voters, and `muster remove NAME` removes one",
            ),
            ("force-leave", "use `muster remove NAME`"),
            (
                "monitor events",
                "use `muster watch`; the agent writes its log to standard output",
            ),
            ("event", "use `muster call @all TOPIC --no-reply`"),
            ("query", "use `muster call @all TOPIC`"),
            (
                "exec",
                "run `muster answer TOPIC -- CMD` on each host, and `muster call @all TOPIC`",
            ),
            (
                "tags",
                "use `muster tag set K=V`, `muster tag remove K` or `muster tag list`",
            ),
            ("keygen", "use `muster keys generate`"),
            (
                "keyring",
                "use `muster keys list`, or `muster keys rotate` to replace the key",
            ),
            ("reachability", "use `muster doctor` or `muster rtt`"),
            (
                "debug troubleshoot",
                "use `muster doctor` and `muster history`",
            ),
            ("validate configtest", "use `muster settings --config FILE`"),
            (
                "config",
                "Muster has no configuration entries; `muster settings` shows its settings",
            ),
            ("catalog", "use `muster services` or `muster members`"),
            ("node nodes", "use `muster members`"),
            (
                "health checks",
                "use `muster services NAME` or `muster problems`",
            ),
            (
                "maint maintenance",
                "use `muster drain`, and `muster drain --off` to end it",
            ),
            ("register", REGISTER),
            ("deregister", DEREGISTER),
            ("kv", "Muster has no key-value store"),
            (
                "session",
                "Muster has no sessions; use `muster lock NAME -- CMD`",
            ),
            (
                "snapshot",
                "Muster has no snapshots; a member gets its state from the others",
            ),
            ("acl login logout", ACCESS),
            ("tls", KEY),
            ("connect intention resource", MESH),
            ("peering", FEDERATION),
        ],
    ),
    (
        "services",
        &[("register", REGISTER), ("deregister", DEREGISTER)],
    ),
    ("keys", &[("install", INSTALL)]),
    ("tag", &[("delete unset", "use `muster tag remove K`")]),
];

/// Flags without their dashes, by command.
pub(super) const FLAGS: Table = &[
    (
        ANY,
        &[
            (
                "rpc-addr http-addr",
                "commands connect to the local agent; use `--socket PATH`",
            ),
            ("rpc-auth token token-file", ACCESS),
            (
                "ca-file ca-path client-cert client-key tls-server-name",
                ACCESS,
            ),
            (
                "wan datacenter segment partition namespace peer",
                FEDERATION,
            ),
            (
                "stale",
                "omit it; the local agent answers from its own state by default",
            ),
        ],
    ),
    ("muster", &[("v", "use `muster version`")]),
    (
        "agent",
        &[
            (
                "config-file config-format hcl",
                "use `--config FILE`, with a file in TOML",
            ),
            (
                "config-dir",
                "use `--service-dir DIR` for services, and `--config FILE` for settings",
            ),
            (
                "dev",
                "omit it to run one member on loopback, or use `muster dev`",
            ),
            (
                "server",
                "omit it; Muster selects the voters among the members without `--non-voting`",
            ),
            ("server-port", "members use only one port, that of `--bind`"),
            (
                "event-handler",
                "run `muster watch --catch-up --initial --exec CMD` next to the agent",
            ),
            ("node-meta role tags-file", "use `--tag KEY=VALUE`"),
            ("log-json", "use `--log-format json`"),
            ("log-file syslog", LOG),
            (
                "log-rotate-bytes log-rotate-duration log-rotate-max-files",
                LOG,
            ),
            (
                "rejoin retry-max",
                "omit it; the seeds of `--join` are retried forever",
            ),
            (
                "discover",
                "Muster has no mDNS; give `--join` addresses or a DNS name",
            ),
            (
                "node-id disable-host-node-id",
                "omit it; `--name` identifies a member",
            ),
            ("raft-protocol", "omit it; the members agree on a version"),
            ("pid-file", "omit it; the agent stays in the foreground"),
            (
                "recursor",
                "Muster forwards no queries; have your resolver forward `--dns-domain` to it",
            ),
            (
                "enable-script-checks enable-local-script-checks",
                "omit it; only files can define checks that run commands",
            ),
            (
                "https-port",
                "the listeners of `--http` and `--consul-http` have no TLS",
            ),
            (
                "ui-dir ui-content-path",
                "the web page is built in; use `--http ADDR`",
            ),
            ("grpc-port grpc-tls-port", MESH),
            (
                "join-wan retry-join-wan retry-interval-wan retry-max-wan",
                FEDERATION,
            ),
            ("advertise-wan serf-wan-bind serf-wan-port", FEDERATION),
            (
                "replay disable-keyring-file disable-compression broadcast-timeout",
                NO_EQUIVALENT,
            ),
            (
                "default-query-time max-query-time check_output_max_size",
                NO_EQUIVALENT,
            ),
        ],
    ),
    (
        "members",
        &[
            ("status", "use `--state`; a failed member is `dead`"),
            ("role node-meta filter", "use `--tag KEY=VALUE`"),
            ("node", "use `--name`"),
            ("service", "use `muster services NAME`"),
        ],
    ),
    (
        "watch",
        &[
            (
                "type",
                "use `--types` for events, or `muster services NAME --exec CMD` for a service",
            ),
            ("service passingonly tag state", SERVICE),
            ("key prefix", "Muster has no key-value store"),
            ("name", ANSWER),
            (
                "shell",
                "use `--exec CMD`, which runs the command with `sh -c`",
            ),
            (
                "log-level",
                "`--log-level` is a setting of the agent; select events with `--types`",
            ),
        ],
    ),
    (
        "services",
        &[
            ("passing passingonly", "use `--listed`"),
            ("tags", "tags are always shown; `--tag TAG` filters by one"),
            (
                "service node",
                "use `muster services NAME`, which shows each endpoint's member",
            ),
        ],
    ),
    (
        "drain",
        &[
            ("enable reason", "omit it, as in `muster drain`"),
            ("disable", "use `muster drain --off`"),
            ("service", "use `muster drain --app NAME`"),
        ],
    ),
    (
        "keys",
        &[
            ("install", INSTALL),
            ("use", "use `muster keys use ID`"),
            ("remove", "use `muster keys remove ID`"),
            ("list", "use `muster keys list`"),
        ],
    ),
    (
        "tag",
        &[
            ("set", "use `muster tag set K=V`"),
            ("delete", "use `muster tag remove K`"),
        ],
    ),
    (
        "call",
        &[
            ("timeout", "use `--deadline`"),
            (
                "node tag",
                "the first argument selects the members: a name, `@all.KEY=VALUE` or `@all`",
            ),
            ("coalesce no-ack relay-factor", NO_EQUIVALENT),
        ],
    ),
    (
        "lock",
        &[
            (
                "n",
                "a lock has one holder; `muster shard NAME --count 3 -- CMD` runs three copies",
            ),
            ("try", "use `--timeout`"),
            ("name", "use `--value` to describe the holder"),
            (
                "child-exit-code",
                "omit it; the command's exit status is always returned",
            ),
            ("shell", "use `muster lock NAME -- sh -c CMD`"),
            ("monitor-retry pass-stdin verbose", NO_EQUIVALENT),
        ],
    ),
    (
        "remove",
        &[(
            "prune",
            "omit it; a removed member is forgotten automatically",
        )],
    ),
    ("join", &[("replay", NO_EQUIVALENT)]),
];

/// Values, by flag.
pub(super) const VALUES: Table = &[
    (
        "--types",
        &[
            (
                "member-join",
                "use `member-up`, and `--initial` to include the present members",
            ),
            (
                "member-failed",
                "use `member-dead`, or `member-unreachable` for the earlier hint",
            ),
            ("member-leave", "use `member-left`"),
            ("member-update", "use `member-updated`"),
            (
                "member-reap",
                "a member is forgotten without an event; use `member-dead,member-left`",
            ),
            ("nodes", "use `member-up,member-dead,member-left`"),
            ("leader", "use `coordinator-changed`"),
            ("user query event", ANSWER),
            ("service", SERVICE),
            ("services checks", "use `app-up,app-down,app-health`"),
            ("key keyprefix", "Muster has no key-value store"),
            ("*", "omit `--types`"),
        ],
    ),
    (
        "--state",
        &[
            ("failed critical", "use `dead`"),
            ("leaving", "use `left`"),
            ("passing", "use `alive`"),
        ],
    ),
    ("--output", &[("text pretty", "use `table`")]),
];
