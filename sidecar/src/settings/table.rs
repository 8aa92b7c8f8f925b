//! The table that defines all settings.

use muster_swim::{App, Name, ProtocolSettings, limits};

use super::synonyms::{SYNONYMS, equivalent};
use super::{DataDir, LogFormat, Preset, Settings, values};

const NAME: &str = "1 to 128 bytes of printable characters, without leading or trailing space";

/// The maximum length of a list of users or groups.
const MAX_ACCOUNTS: usize = 1024;

/// The maximum length of `http_hosts` and of the lists of subnets.
const MAX_HOSTS: usize = 64;

/// One setting: the flag `--name`, the variable `MUSTER_NAME` and the key `name` in the file.
pub(crate) struct Setting {
    /// The key in the settings file.
    pub(crate) name: &'static str,
    /// The description for the help, without a final full stop.
    pub(crate) doc: &'static str,
    pub(super) value_name: &'static str,
    pub(super) form: Form,
    allowed: Allowed,
    take: fn(&mut Settings, &str) -> bool,
    pub(super) show: fn(&Settings) -> String,
}

/// The syntax of a value.
#[derive(Clone, Copy)]
pub(super) enum Form {
    /// A string.
    Text,
    /// Octal digits.
    Mode,
    /// An integer.
    Count,
    /// A string such as `500ms`.
    Duration,
    /// A list of strings: an array in the file, a repeated flag, or a comma-separated variable.
    List(fn(&mut Settings) -> &mut Vec<String>),
    /// `key=value` pairs: a table in the file, and otherwise a list. Each key is merged separately.
    Tags,
    /// A string or an integer.
    Choice,
    /// A boolean. The flag needs no value; elsewhere it is `true` or `false`.
    Switch,
}

/// The source of the description of the valid values.
enum Allowed {
    /// This text, for a per-agent setting.
    Words(&'static str),
    /// The range that `muster_swim` checks, for a protocol setting.
    Core,
    /// This text, for a protocol setting whose values are not a range.
    CoreWords(&'static str),
}

/// Defines a protocol setting that is a duration.
macro_rules! duration {
    ($field:ident, $doc:literal) => {
        Setting {
            name: stringify!($field),
            doc: $doc,
            value_name: "DURATION",
            form: Form::Duration,
            allowed: Allowed::Core,
            take: |s, text| put(&mut s.swim.$field, humantime::parse_duration(text).ok()),
            show: |s| values::human(s.swim.$field),
        }
    };
}

/// Defines a protocol setting that is an integer.
macro_rules! count {
    ($field:ident, $doc:literal) => {
        Setting {
            name: stringify!($field),
            doc: $doc,
            value_name: "N",
            form: Form::Count,
            allowed: Allowed::Core,
            take: |s, text| put(&mut s.swim.$field, text.parse().ok()),
            show: |s| s.swim.$field.to_string(),
        }
    };
}

/// Every setting, in the order of the help.
pub(crate) static TABLE: &[Setting] = &[
    Setting {
        name: "cluster",
        doc: "Name of the cluster; traffic from other clusters is rejected",
        value_name: "NAME",
        form: Form::Text,
        allowed: Allowed::Words(NAME),
        take: |s, text| put(&mut s.cluster, Name::new(text).ok()),
        show: |s| s.cluster.to_string(),
    },
    Setting {
        name: "name",
        doc: "Name of this member, unique in the cluster",
        value_name: "NAME",
        form: Form::Text,
        allowed: Allowed::Words(NAME),
        take: |s, text| put(&mut s.name, Name::new(text).ok()),
        show: |_| "the host name".to_owned(),
    },
    Setting {
        name: "bind",
        doc: "UDP and TCP listen address; port 0 selects a free port",
        value_name: "IP:PORT",
        form: Form::Text,
        allowed: Allowed::Words(
            "an IP address with an optional port, such as 10.0.0.5:7946, [::]:7946 or 10.0.0.5; or \
             an interface or a subnet, such as eth1 or 10.0.0.0/24:7946",
        ),
        take: Settings::take_bind,
        show: Settings::shown_bind,
    },
    Setting {
        name: "advertise",
        doc: "Address at which other members reach this one, if it differs from the bind address",
        value_name: "IP:PORT",
        form: Form::Text,
        allowed: Allowed::Words(
            "an IP address other than 0.0.0.0, [::] or link-local (fe80::), with an optional \
             non-zero port; or an interface or a subnet, as for bind",
        ),
        take: Settings::take_advertise,
        show: |_| {
            "the bind address, or else the local address on the route to the first seed, or else \
             an address of the host"
                .to_owned()
        },
    },
    Setting {
        name: "join",
        doc: "Seeds to join through; they are retried forever, and names are resolved on each \
            attempt",
        value_name: "HOST:PORT",
        form: Form::List(|s| &mut s.seeds),
        allowed: Allowed::Words(
            "hosts with an optional port (default 7946), such as db1.example:7946, 10.0.0.5 or \
             [2001:db8::5]; only the first 64 are tried",
        ),
        take: |s, text| match values::seed(text) {
            // Extra seeds cause a warning and not an error, because one working seed is enough.
            Some(_) if s.seeds.len() >= limits::SEEDS => true,
            seed => push(&mut s.seeds, limits::SEEDS, seed),
        },
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "tags",
        doc: "Tags that this member publishes",
        value_name: "KEY=VALUE",
        form: Form::Tags,
        allowed: Allowed::Words(
            "key=value without control characters, at most 64 tags and 1024 bytes in total",
        ),
        take: |s, text| {
            let tags = values::with_tag(&s.tags, text);
            put(&mut s.tags, tags)
        },
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "key_file",
        doc: "File with the cluster's keys, one per line; the first key encrypts. Without it, the \
            agent binds only to loopback and admits only agents of the same user, unless plaintext \
            is set",
        value_name: "PATH",
        form: Form::Text,
        allowed: Allowed::Words("the path of a file that other users cannot read"),
        take: |s, text| put(&mut s.key_file, values::directory(text).map(Some)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "key_grace",
        doc: "How long a removed key still decrypts, so that members that are offline can rejoin. \
              Unless this is set, the key is deleted as soon as none needs it",
        value_name: "DURATION",
        form: Form::Duration,
        allowed: Allowed::Words("0s to 30d; 0s deletes the key immediately"),
        take: |s, text| put(&mut s.key_grace, values::key_grace(text)),
        show: |s| values::human(s.key_grace),
    },
    Setting {
        name: "plaintext",
        doc: "Policy for unencrypted traffic: `send` sends plaintext and accepts both kinds, \
            `accept` encrypts and accepts both kinds, `refuse` allows only encrypted traffic",
        value_name: "POLICY",
        form: Form::Choice,
        allowed: Allowed::Words("send, accept or refuse"),
        take: |s, text| put(&mut s.plaintext, values::plaintext(text).map(Some)),
        show: |_| "unset, which acts as refuse".to_owned(),
    },
    Setting {
        name: "data_dir",
        doc: "Directory in which this member stores its cluster's identity and its votes. An \
            agent on loopback has none by default. Without one, it counts as a new voter after each \
            start",
        value_name: "DIR",
        form: Form::Text,
        allowed: Allowed::Words("a path, which is created if it does not exist, or none"),
        take: |s, text| put(&mut s.data_dir, DataDir::parse(text)),
        show: |_| {
            "data/ under $STATE_DIRECTORY, /var/lib/muster or ~/.local/state/muster".to_owned()
        },
    },
    Setting {
        name: "non_voting",
        doc: "Never become a voter. The member receives all events, but cannot form a cluster and \
            must join one",
        value_name: "true|false",
        form: Form::Switch,
        allowed: Allowed::Words("true or false"),
        take: |s, text| put(&mut s.non_voting, text.parse().ok()),
        show: |s| s.non_voting.to_string(),
    },
    Setting {
        name: "require",
        doc: "App that this member depends on: the member joins once the app is attached, and \
            leaves when the app ends",
        value_name: "APP",
        form: Form::Text,
        allowed: Allowed::Words(
            "an app name of 1 to 128 bytes of printable characters other than =",
        ),
        take: |s, text| {
            let name = App::check_name(text).ok().map(|()| text.to_owned());
            put(&mut s.require, name.map(Some))
        },
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "socket",
        doc: "Path of the local socket",
        value_name: "PATH",
        form: Form::Text,
        allowed: Allowed::Words("a path of 1 to 107 bytes"),
        take: |s, text| put(&mut s.socket, values::socket(text).map(Some)),
        show: |_| "muster.sock in $XDG_RUNTIME_DIR, /run/muster or /tmp/muster-UID".to_owned(),
    },
    Setting {
        name: "socket_mode",
        doc: "Permissions of the local socket",
        value_name: "MODE",
        form: Form::Mode,
        allowed: Allowed::Words(
            "an octal mode from 0 to 0777, written as \"0660\" or 0o660 in the file",
        ),
        take: |s, text| put(&mut s.access.mode, values::mode(text)),
        show: |s| format!("{:04o}", s.access.mode),
    },
    Setting {
        name: "socket_group",
        doc: "Group that owns the local socket",
        value_name: "GROUP",
        form: Form::Text,
        allowed: Allowed::Words("the id or the name of an existing group"),
        take: |s, text| put(&mut s.access.group, values::group(text).map(Some)),
        show: |_| "the group of the process".to_owned(),
    },
    Setting {
        name: "read_users",
        doc: "Users with read access to the API, in addition to those with more. If this \
            and read_groups are empty, everyone who can open the socket has read access",
        value_name: "USER",
        form: Form::List(|s| &mut s.access.read_users),
        allowed: Allowed::Words("ids or names of existing users"),
        take: |s, text| push(&mut s.access.read_users, MAX_ACCOUNTS, values::user(text)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "read_groups",
        doc: "Groups with read access to the API",
        value_name: "GROUP",
        form: Form::List(|s| &mut s.access.read_groups),
        allowed: Allowed::Words("ids or names of existing groups"),
        take: |s, text| push(&mut s.access.read_groups, MAX_ACCOUNTS, values::group(text)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "app_users",
        doc: "Users that may use locks, shards, apps, services, calls and ledgers, but not \
            administer the agent or the cluster",
        value_name: "USER",
        form: Form::List(|s| &mut s.app_users),
        allowed: Allowed::Words("ids or names of existing users"),
        take: |s, text| push(&mut s.app_users, MAX_ACCOUNTS, values::user(text)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "app_groups",
        doc: "Groups with the same access as app_users",
        value_name: "GROUP",
        form: Form::List(|s| &mut s.app_groups),
        allowed: Allowed::Words("ids or names of existing groups"),
        take: |s, text| push(&mut s.app_groups, MAX_ACCOUNTS, values::group(text)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "app_rights",
        doc: "The names that the clients in app_users and app_groups may use. If this is empty, \
            they may use all names, but set no tags",
        value_name: "ENTRY",
        form: Form::List(|s| &mut s.app_rights),
        allowed: Allowed::Words(
            "a user, an @group or consul-http, followed by rights such as lock:db service:web-*",
        ),
        take: |s, text| push(&mut s.app_rights, MAX_ACCOUNTS, Some(text.to_owned())),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "allow_users",
        doc: "Users with full access to the API, including keys and the removal of members, in \
            addition to root and the agent's user",
        value_name: "USER",
        form: Form::List(|s| &mut s.access.allow_users),
        allowed: Allowed::Words("ids or names of existing users"),
        take: |s, text| push(&mut s.access.allow_users, MAX_ACCOUNTS, values::user(text)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "allow_groups",
        doc: "Groups with full access to the API",
        value_name: "GROUP",
        form: Form::List(|s| &mut s.access.allow_groups),
        allowed: Allowed::Words("ids or names of existing groups"),
        take: |s, text| {
            push(
                &mut s.access.allow_groups,
                MAX_ACCOUNTS,
                values::group(text),
            )
        },
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "http",
        doc: "TCP address that serves the web page, the read-only API routes, /metrics, /healthz \
            and /readyz, without authentication",
        value_name: "IP:PORT",
        form: Form::Text,
        allowed: Allowed::Words(
            "an IP address with an optional port, such as 127.0.0.1:7980 or 127.0.0.1",
        ),
        take: |s, text| put(&mut s.http, values::listener(text, 7980).map(Some)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "monitoring_http",
        doc: "TCP address that serves only /metrics, /healthz and /readyz, without authentication",
        value_name: "IP:PORT",
        form: Form::Text,
        allowed: Allowed::Words(
            "an IP address with an optional port, such as 10.0.0.1:7980 or 10.0.0.1",
        ),
        take: |s, text| {
            put(
                &mut s.monitoring_http,
                values::listener(text, 7980).map(Some),
            )
        },
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "http_hosts",
        doc: "Names allowed in the Host header on the http, monitoring_http and consul_http \
              addresses, besides IP addresses and localhost",
        value_name: "NAME",
        form: Form::List(|s| &mut s.http_hosts),
        allowed: Allowed::Words("up to 64 host names without a port"),
        take: |s, text| push(&mut s.http_hosts, MAX_HOSTS, values::host(text)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "service_dir",
        doc: "Directory of this member's service files, in TOML or in Consul's JSON or HCL",
        value_name: "DIR",
        form: Form::Text,
        allowed: Allowed::Words("the path of a directory"),
        take: |s, text| put(&mut s.service_dir, values::directory(text).map(Some)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "dns",
        doc: "UDP and TCP address that answers DNS queries for services and members, without \
              authentication",
        value_name: "IP:PORT",
        form: Form::Text,
        allowed: Allowed::Words(
            "an IP address with an optional port, such as 127.0.0.1:8600 or 127.0.0.1",
        ),
        take: |s, text| put(&mut s.dns, values::listener(text, 8600).map(Some)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "dns_domain",
        doc: "DNS zone of the services and members; `consul` makes Consul's names work",
        value_name: "DOMAIN",
        form: Form::Text,
        allowed: Allowed::Words("a domain name of up to 128 letters, digits, hyphens and dots"),
        take: |s, text| put(&mut s.dns_domain, values::domain(text)),
        show: |s| s.dns_domain.clone(),
    },
    Setting {
        name: "dns_ttl",
        doc: "How long DNS answers may be cached",
        value_name: "DURATION",
        form: Form::Choice,
        allowed: Allowed::Words("whole seconds from 0s to 1h"),
        take: |s, text| put(&mut s.dns_ttl, values::ttl(text)),
        show: |s| values::human(s.dns_ttl),
    },
    Setting {
        name: "dns_only_passing",
        doc: "Leave endpoints whose check warns out of DNS answers",
        value_name: "true|false",
        form: Form::Switch,
        allowed: Allowed::Words("true or false"),
        take: |s, text| put(&mut s.dns_only_passing, text.parse().ok()),
        show: |s| s.dns_only_passing.to_string(),
    },
    Setting {
        name: "consul_http",
        doc: "TCP address that serves the services through Consul's API, without authentication",
        value_name: "IP:PORT",
        form: Form::Text,
        allowed: Allowed::Words(
            "an IP address with an optional port, such as 127.0.0.1:8500 or 127.0.0.1",
        ),
        take: |s, text| put(&mut s.consul_http, values::listener(text, 8500).map(Some)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "consul_write_from",
        doc: "Subnets whose hosts may register services through Consul's API, without \
              authentication",
        value_name: "SUBNET",
        form: Form::List(|s| &mut s.consul_write_from),
        allowed: Allowed::Words("up to 64 subnets or IP addresses, such as 127.0.0.0/8"),
        take: |s, text| push(&mut s.consul_write_from, MAX_HOSTS, values::subnet(text)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "check_subnets",
        doc: "Subnets that the checks of registered services may connect to, besides the host that \
              has registered them",
        value_name: "SUBNET",
        form: Form::List(|s| &mut s.check_subnets),
        allowed: Allowed::Words("up to 64 subnets or IP addresses, such as 172.17.0.0/16"),
        take: |s, text| push(&mut s.check_subnets, MAX_HOSTS, values::subnet(text)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "restart_grace",
        doc: "How long this member's endpoints stay listed after its agent stops or is killed, and \
              how long the ledgers of attached apps are withheld from takeover after a graceful stop",
        value_name: "DURATION",
        form: Form::Duration,
        allowed: Allowed::Words("0s to 1h; with 0s, takeover starts immediately"),
        take: |s, text| put(&mut s.restart_grace, values::restart_grace(text)),
        show: |s| values::human(s.restart_grace),
    },
    Setting {
        name: "leave_on_terminate",
        doc: "On TERM and INT, leave permanently as with `muster leave`: hand over the vote before \
              stopping. `ephemeral` implies this",
        value_name: "true|false",
        form: Form::Switch,
        allowed: Allowed::Words("true or false"),
        take: |s, text| put(&mut s.leave_on_terminate, text.parse().ok()),
        show: |s| s.leave_on_terminate.to_string(),
    },
    Setting {
        name: "ephemeral",
        doc: "This member never returns under its name, like a spot host or a pod of a Deployment. \
              It leaves permanently on TERM and INT, and its death leaves no open problem",
        value_name: "true|false",
        form: Form::Switch,
        allowed: Allowed::Words("true or false"),
        take: |s, text| put(&mut s.ephemeral, text.parse().ok()),
        show: |s| s.ephemeral.to_string(),
    },
    Setting {
        name: "restart_policy",
        doc: "When the agent's supervisor restarts it. With `on-failure`, only `muster leave` makes \
              the agent exit with status 0, and any other graceful stop with 75. With `always`, \
              `muster leave` is refused",
        value_name: "POLICY",
        form: Form::Text,
        allowed: Allowed::Words("on-failure or always"),
        take: |s, text| put(&mut s.restart_policy, text.parse().ok().map(Some)),
        show: |_| "none".to_owned(),
    },
    Setting {
        name: "event_buffer",
        doc: "Number of events kept for clients that reconnect",
        value_name: "N",
        form: Form::Count,
        allowed: Allowed::Words("16 to 1048576"),
        take: |s, text| put(&mut s.event_buffer, values::count(text, 16..=1_048_576)),
        show: |s| s.event_buffer.to_string(),
    },
    Setting {
        name: "history_size",
        doc: "Maximum size of the stored history",
        value_name: "SIZE",
        form: Form::Choice,
        allowed: Allowed::Words("64KiB to 64MiB"),
        take: |s, text| put(&mut s.history.bytes, values::history_size(text)),
        show: |s| values::human_size(s.history.bytes),
    },
    Setting {
        name: "history_age",
        doc: "How long the history is kept",
        value_name: "DURATION",
        form: Form::Duration,
        allowed: Allowed::Words("1m to 3650days"),
        take: |s, text| put(&mut s.history.age, values::history_age(text)),
        show: |s| values::human(s.history.age),
    },
    Setting {
        name: "log_level",
        doc: "Minimum level of log lines",
        value_name: "LEVEL",
        form: Form::Text,
        allowed: Allowed::Words("error, warn, info, debug, trace or off"),
        take: |s, text| put(&mut s.log_level, values::log_level(text)),
        show: |s| s.log_level.to_string(),
    },
    Setting {
        name: "log_format",
        doc: "Format of log lines",
        value_name: "FORMAT",
        form: Form::Text,
        allowed: Allowed::Words("text or json"),
        take: |s, text| put(&mut s.log_format, text.parse::<LogFormat>().ok()),
        show: |s| s.log_format.as_str().to_owned(),
    },
    Setting {
        name: "preset",
        doc: "Base values for the protocol settings",
        value_name: "PRESET",
        form: Form::Text,
        allowed: Allowed::Words(
            "lan, wan, local or fast; `muster simulate` also accepts the protocols of the papers: \
             swim, lha-probe, lha-suspicion, buddy-system, lifeguard or lifeguard-tuned",
        ),
        // The preset was applied before all other settings, so this only validates the name.
        take: |s, text| Preset::named(text, s.simulated).is_some(),
        show: |s| s.preset.as_str().to_owned(),
    },
    Setting {
        name: "outage_tolerance",
        doc: "The longest silence of a host that has no lasting effect: no verdict, and no lost \
              lock or shard. The cluster uses the highest value among its members",
        value_name: "DURATION",
        form: Form::Duration,
        allowed: Allowed::Core,
        take: |s, text| {
            put(
                &mut s.tolerance.outage,
                humantime::parse_duration(text).ok().map(Some),
            )
        },
        show: |s| values::human(s.protocol().outage_tolerance),
    },
    Setting {
        name: "termination_grace",
        doc: "How long before its lease expires the holder of a lock or shard is asked to stop; a \
              command gets TERM then, and KILL shortly before the end. The cluster uses the \
              highest value among its members",
        value_name: "DURATION",
        form: Form::Duration,
        allowed: Allowed::Core,
        take: |s, text| {
            put(
                &mut s.tolerance.grace,
                humantime::parse_duration(text).ok().map(Some),
            )
        },
        show: |s| values::human(s.protocol().termination_grace),
    },
    duration!(
        period,
        "Probe interval: how often a member pings the next member on each ring, and one random \
         member"
    ),
    count!(
        rings,
        "Number of rings; each ring gives every member two more buddies"
    ),
    duration!(probe_timeout_min, "Minimum time to wait for an ack"),
    duration!(
        probe_timeout_max,
        "Maximum time to wait for an ack, unless the member is known to be slower"
    ),
    count!(
        indirect_probes,
        "Number of relays for an indirect probe, after an ack is missed"
    ),
    duration!(
        suspicion,
        "How long a member may take to refute a fully confirmed suspicion; longer in clusters of \
         more than 10 members"
    ),
    count!(
        suspicion_max_factor,
        "Multiplier for the suspicion timeout while no other member has confirmed the suspicion"
    ),
    count!(
        confirmations,
        "Number of confirmations that reduce the suspicion timeout to its minimum"
    ),
    duration!(gossip_interval, "Interval between rounds of gossip"),
    count!(
        gossip_fanout,
        "Number of random members that receive each round of gossip, in addition to the next \
         member on each ring"
    ),
    count!(
        gossip_multiplier,
        "Retransmission factor: each update is sent N * log2(cluster size) times"
    ),
    duration!(
        reconnect_interval,
        "Interval between attempts to contact lost members and seeds"
    ),
    duration!(
        leave_timeout,
        "How long a leaving member waits for its buddies to receive its leave message. It waits \
         less if leases depend on it"
    ),
    duration!(
        forget_after,
        "How long a dead or unreachable member is remembered and contacted"
    ),
    count!(
        expect,
        "Number of members that must find each other to form a new cluster. With 1, a majority of \
         the seeds forms it, and a member without seeds starts alone"
    ),
    Setting {
        name: "voters",
        doc: "Number of voters; auto chooses it from the cluster size",
        value_name: "N",
        form: Form::Choice,
        allowed: Allowed::CoreWords("auto, 1, 3, 5 or 7"),
        take: |s, text| put(&mut s.swim.voters, values::voters(text)),
        show: |s| match s.swim.voters {
            0 => "auto".to_owned(),
            voters => voters.to_string(),
        },
    },
    duration!(
        lease,
        "Maximum length of the coordinator's lease, during which no other coordinator is elected. \
         Below 500ms, the leases of locks and shards are shortened too, and outage_tolerance \
         defaults to 100ms"
    ),
    duration!(
        stall_timeout,
        "How long a process may be unresponsive, while its host responds, before it is declared \
         dead"
    ),
    duration!(
        readmission,
        "How long a removed member must be reachable before it is readmitted; repeated removals \
         lengthen the wait"
    ),
    count!(
        protocol,
        "Keeps the cluster version from rising above this, but never lowers it; a value below the \
         lowest version of this release counts as that, with a warning"
    ),
];

impl Setting {
    /// The flag without its dashes.
    pub(crate) fn flag(&self) -> String {
        match self.form {
            Form::Tags => "tag".to_owned(),
            Form::Text
            | Form::Mode
            | Form::Count
            | Form::Duration
            | Form::List(_)
            | Form::Choice
            | Form::Switch => self.name.replace('_', "-"),
        }
    }

    /// The environment variable.
    pub(crate) fn variable(&self) -> String {
        format!("MUSTER_{}", self.name.to_uppercase())
    }

    /// A description of the valid values.
    pub(crate) fn allowed(&self) -> String {
        match self.allowed {
            Allowed::Words(words) | Allowed::CoreWords(words) => words.to_owned(),
            Allowed::Core => self.range_from_core(),
        }
    }

    /// The default value, or a description of it.
    pub(crate) fn default_value(&self) -> String {
        (self.show)(&Settings::of_preset(
            Preset::DEFAULT,
            super::Layers::default(),
        ))
    }

    /// Whether this is a field of [`ProtocolSettings`], or the preset.
    pub(crate) fn is_protocol(&self) -> bool {
        match self.allowed {
            Allowed::Core | Allowed::CoreWords(_) => true,
            Allowed::Words(_) => self.name == "preset",
        }
    }

    pub(super) fn help(&self) -> String {
        format!("{} [{}]", self.help_without_variable(), self.variable())
    }

    pub(super) fn help_without_variable(&self) -> String {
        let (allowed, default) = (self.allowed(), self.default_value());
        format!("{}. Values: {allowed} [default: {default}]", self.doc)
    }

    pub(super) fn heading(&self) -> &'static str {
        match self.allowed {
            Allowed::Words(_) => "Settings",
            Allowed::Core | Allowed::CoreWords(_) => "Settings of the protocol",
        }
    }

    /// Prepares for the values of one source. Its list replaces the lists of lower sources.
    pub(super) fn begin(&self, settings: &mut Settings, gives_values: bool) {
        if let (Form::List(list), true) = (self.form, gives_values) {
            list(settings).clear();
        }
    }

    /// Parses and applies one value. Returns false, and changes nothing, if it is invalid.
    pub(super) fn take(&self, settings: &mut Settings, text: &str) -> bool {
        (self.take)(settings, text)
    }

    /// [`Setting::allowed`] with a hint about the syntax, for error messages.
    pub(super) fn allowed_with_form(&self) -> String {
        let allowed = self.allowed();
        match self.form {
            Form::Duration => format!("{allowed}, with a unit as in \"500ms\" or \"1m 30s\""),
            Form::List(_) => format!("a list of {allowed}"),
            Form::Text | Form::Mode | Form::Count | Form::Tags | Form::Choice | Form::Switch => {
                allowed
            }
        }
    }

    /// Finds the valid range by applying a huge value and reading the error from `muster_swim`.
    fn range_from_core(&self) -> String {
        let mut settings = Settings::of_preset(Preset::DEFAULT, super::Layers::default());
        let huge = match self.form {
            Form::Duration => "1000years",
            Form::Text
            | Form::Mode
            | Form::Count
            | Form::List(_)
            | Form::Tags
            | Form::Choice
            | Form::Switch => "4294967295",
        };
        self.take(&mut settings, huge);
        let errors = settings.protocol().check();
        let range = errors.iter().find(|error| error.setting == self.name);
        range
            .map(|error| values::tidy_range(&error.allowed))
            .unwrap_or_default()
    }
}

/// The protocol settings in `config`, in the order of the table and formatted as in the file.
pub(crate) fn of_protocol(config: &ProtocolSettings) -> Vec<(&'static str, String)> {
    let mut settings = Settings::of_preset(Preset::DEFAULT, super::Layers::default());
    settings.swim = config.config.clone();
    settings.tolerance.outage = Some(config.outage_tolerance);
    settings.tolerance.grace = Some(config.termination_grace);
    let protocol = TABLE
        .iter()
        .filter(|setting| matches!(setting.allowed, Allowed::Core | Allowed::CoreWords(_)));
    protocol
        .map(|setting| (setting.name, (setting.show)(&settings)))
        .collect()
}

pub(super) fn find(name: &str) -> Option<&'static Setting> {
    TABLE.iter().find(|setting| setting.name == name)
}

/// The `known` setting whose name is most similar to `key`, if any is close.
pub(super) fn nearest(key: &str, known: impl Fn(&Setting) -> bool) -> Option<&'static str> {
    let settings = TABLE.iter().filter(|setting| known(setting));
    let key = equivalent(key).unwrap_or(key);
    nearest_of(key, settings.map(|setting| setting.name))
}

/// The one of `names` that is most similar to `key`. The names that other programs use for a
/// setting, such as `seeds` for `join`, also match.
pub(super) fn nearest_of<'a>(key: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let names: Vec<&str> = names.collect();
    let meant = SYNONYMS.iter().filter(|(_, name)| names.contains(name));
    let words = names
        .iter()
        .copied()
        .chain(meant.clone().map(|(word, _)| *word));
    let word = values::nearest(key, words, '_')?;
    let of = meant.clone().find(|(other, _)| *other == word);
    let name = of.map_or(word, |(_, name)| *name);
    names.into_iter().find(|known| *known == name)
}

fn put<T>(place: &mut T, value: Option<T>) -> bool {
    value.map(|value| *place = value).is_some()
}

fn push(list: &mut Vec<String>, most: usize, value: Option<String>) -> bool {
    let value = value.filter(|_| list.len() < most);
    value.map(|value| list.push(value)).is_some()
}
