//! The agent's settings, merged from flags, `MUSTER_*` variables and a TOML file, and validated.
//!
//! [`TABLE`] defines each setting's name, description, valid values and parser. The flags,
//! variables, file keys and help are generated from it.

#[cfg(feature = "cli")]
mod arguments;
mod document;
mod effective;
mod file;
mod flags;
mod interface;
mod layer;
pub(crate) mod literal;
mod lookalikes;
mod misplaced;
mod preset;
mod problem;
mod protocol;
mod reload;
mod restart_policy;
mod services;
mod socket;
mod state;
mod synonyms;
mod table;
#[cfg(test)]
mod tests;
mod tolerance;
mod unread;
mod values;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use muster_swim::{Config, Name, Plaintext, Tags, limits};
use strum::{EnumString, IntoStaticStr};
use tracing::level_filters::LevelFilter;

use crate::access::{Access, CONSUL_HTTP, Grant, Lists, Rights, Rules};
use crate::history::Limits;
use crate::service::ServiceSpec;

pub(crate) use flags::{Flags, Parent};
pub use preset::Preset;
pub(crate) use problem::{Place, Problem, SettingsError};
pub(crate) use socket::{PATH_BYTES, default_socket, prepare_directory};
pub(crate) use state::usual_data_directories;
pub(crate) use table::of_protocol;
pub(crate) use table::{Setting, TABLE};

pub(crate) use document::{Document, read_text};
pub(crate) use effective::Effective;
pub(crate) use file::{Scope, from_table};
pub(crate) use flags::ProtocolFlags;
pub(crate) use interface::Selector;
pub(crate) use layer::Layer;
pub(crate) use protocol::{merge_protocol, protocol_of_file, protocol_of_flags};
pub(crate) use restart_policy::RestartPolicy;
pub(crate) use services::ServiceFiles;
pub(crate) use socket::temporary_root;
pub(crate) use state::DataDir;
pub(crate) use synonyms::equivalent;
pub(crate) use tolerance::undercut;
pub(crate) use values::{human, is_secret, key_grace, nearest, seed, tidy_range};

use layer::Given;
use tolerance::Tolerance;

/// The default UDP and TCP port.
pub(crate) const DEFAULT_PORT: u16 = 7946;

/// The validated settings of an agent.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The cluster name. Traffic from other clusters is rejected.
    pub(crate) cluster: Name,
    /// The member name, unique in the cluster. It defaults to the host name.
    pub(crate) name: Name,
    /// The UDP and TCP listen address. Port 0 selects a free port.
    pub(crate) bind: SocketAddr,
    /// The address at which other members reach this one, if it differs from `bind`.
    pub(crate) advertise: Option<Advertise>,
    /// Set if `bind` or `advertise` names an interface or a subnet. The agent then fills in the
    /// address when it starts.
    pub(crate) bind_selector: Option<Selector>,
    pub(crate) advertise_selector: Option<Selector>,
    /// The seeds to join through, each as `host:port` with the default port filled in.
    pub(crate) seeds: Vec<String>,
    /// The file with the cluster's keys. `None` disables encryption.
    pub(crate) key_file: Option<PathBuf>,
    /// How long a removed key is still accepted for decryption.
    pub(crate) key_grace: Duration,
    /// The policy for unencrypted traffic, or `None` if it is not set.
    pub(crate) plaintext: Option<Plaintext>,
    /// The tags that this member starts with.
    pub(crate) tags: Tags,
    /// The directory for this member's persistent state.
    pub(crate) data_dir: DataDir,
    /// Whether this member never votes.
    pub(crate) non_voting: bool,
    /// An app that must be attached for this member to be in the cluster.
    pub(crate) require: Option<String>,
    /// How long the ledgers and endpoints of apps outlive a stopped agent.
    pub(crate) restart_grace: Duration,
    /// Whether a signal makes this member leave permanently, instead of stopping for a restart.
    pub(crate) leave_on_terminate: bool,
    /// Whether this member never returns under its name. That implies `leave_on_terminate`.
    pub(crate) ephemeral: bool,
    /// When the agent's supervisor restarts it, if that is known.
    pub(crate) restart_policy: Option<RestartPolicy>,
    /// The path of the local socket. `None` means [`default_socket`].
    pub(crate) socket: Option<PathBuf>,
    /// The access rules of the local socket.
    pub(crate) access: Access,
    /// The users that may use locks, shards, apps, calls and ledgers, but administer nothing.
    pub(crate) app_users: Vec<String>,
    /// The groups with the same access.
    pub(crate) app_groups: Vec<String>,
    /// The entries of `app_rights` as they were written, and what they grant.
    app_rights: Vec<String>,
    pub(crate) rights: Rights,
    /// The TCP address of the read-only API, if it is enabled.
    pub(crate) http: Option<SocketAddr>,
    /// The TCP address of the health checks and the metrics alone, if it is enabled.
    pub(crate) monitoring_http: Option<SocketAddr>,
    /// The host names that the read-only API accepts in `Host`, in lower case.
    pub(crate) http_hosts: Vec<String>,
    /// The directory with one file for each service, if there is one.
    pub(crate) service_dir: Option<PathBuf>,
    /// The services of the settings file and of that directory.
    pub(crate) services: Vec<ServiceSpec>,
    /// Warnings about the files of that directory.
    service_warnings: Vec<Problem>,
    /// The address of the DNS listener, if it is enabled.
    pub(crate) dns: Option<SocketAddr>,
    /// The DNS zone, in lower case and without a final dot.
    pub(crate) dns_domain: String,
    /// How long DNS answers may be cached, in whole seconds.
    pub(crate) dns_ttl: Duration,
    /// Whether DNS leaves out the endpoints that warn.
    pub(crate) dns_only_passing: bool,
    /// The address of the listener for Consul's API, if it is enabled.
    pub(crate) consul_http: Option<SocketAddr>,
    /// The subnets whose hosts may write through Consul's API.
    pub(crate) consul_write_from: Vec<String>,
    /// The subnets that the checks of clients may connect to.
    pub(crate) check_subnets: Vec<String>,
    /// The number of events kept for clients that reconnect.
    pub(crate) event_buffer: usize,
    pub(crate) history: Limits,
    /// The log level.
    pub(crate) log_level: LevelFilter,
    /// The log format.
    pub(crate) log_format: LogFormat,
    /// The preset on which the protocol settings are based.
    pub(crate) preset: Preset,
    /// The protocol settings, apart from those that only [`Settings::protocol`] has.
    pub(crate) swim: Config,
    /// The parent process whose exit terminates the agent.
    pub(crate) parent: Option<Parent>,
    /// Warnings about `MUSTER_*` variables that resemble no setting.
    unread: Vec<Problem>,
    /// Whether the settings are for the simulator, which also allows the presets of the papers.
    simulated: bool,
    given: Layers,
    tolerance: Tolerance,
}

/// The address that a member gives to other members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Advertise {
    /// The IP address, which is never a wildcard.
    pub(crate) ip: IpAddr,
    /// The port, which is never 0. `None` means the port of `bind`.
    pub(crate) port: Option<u16>,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum LogFormat {
    /// `TIME LEVEL type key=value ...`
    Text,
    /// One JSON object per line.
    Json,
}

/// The raw values from each source. They are kept so that the file can be reloaded.
#[derive(Clone, Debug, Default)]
struct Layers {
    config: Option<PathBuf>,
    file: Layer,
    variables: Layer,
    flags: Layer,
}

impl Layers {
    /// The warning about seeds beyond the limit.
    fn extra_seeds(&self) -> Option<String> {
        let highest_first = [&self.flags, &self.variables, &self.file];
        let counts = highest_first.map(|layer| layer.values("join").len());
        let (most, seeds) = (limits::SEEDS, counts.into_iter().find(|count| *count > 0)?);
        (seeds > most)
            .then(|| format!("join lists {seeds} seeds, but only the first {most} are tried"))
    }
}

/// Whether a seed appears to be on another host, judging by its address alone.
fn is_elsewhere(seed: &str) -> bool {
    let host = host_of(seed);
    let address = host.parse::<IpAddr>();
    address.map_or(host != "localhost", |address| !address.is_loopback())
}

fn host_of(seed: &str) -> &str {
    let host = seed.rsplit_once(':').map_or(seed, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

impl LogFormat {
    /// The format's name.
    pub(crate) fn as_str(self) -> &'static str {
        self.into()
    }
}

impl Settings {
    /// Merges the flags, the process's environment, and the file that either of them specifies.
    pub(crate) fn load(flags: Flags) -> Result<Settings, SettingsError> {
        let loaded = Settings::load_with(flags, |name| std::env::var_os(name));
        unread::noted(loaded, unread::unread(std::env::vars_os()))
    }

    /// Like [`Settings::load`], but looks up variables with `variable`.
    pub(crate) fn load_with(
        flags: Flags,
        variable: impl Fn(&str) -> Option<OsString>,
    ) -> Result<Settings, SettingsError> {
        let mut problems = Vec::new();
        let variables = layer::from_variables(&variable, &mut problems);
        let config = flags.config.clone().or_else(|| {
            variable("MUSTER_CONFIG")
                .filter(|path| !path.is_empty())
                .map(PathBuf::from)
        });
        let file = match &config {
            Some(path) => file::read(path, Scope::Agent, &mut problems),
            None => Layer::default(),
        };
        let layers = Layers {
            config,
            file,
            variables,
            flags: layer::from_flags(&flags.values),
        };
        let mut settings = merge(layers, &mut problems);
        settings.parent = flags.parent;
        let is_set = |name: &&str| variable(name).is_some_and(|value| !value.is_empty());
        let with_keys = KEY_VARIABLES.into_iter().filter(is_set);
        problems.extend(with_keys.map(|name| Problem::Other {
            place: Place::Variable(name.to_owned()),
            text: KEY_IN_VARIABLE.to_owned(),
        }));
        problem::into_result(problems).map(|()| settings)
    }

    /// Parses the text of a settings file, ignoring flags and variables. Error messages use `name`
    /// as the file name.
    pub(crate) fn of_text(name: &Path, text: &str) -> Result<Settings, SettingsError> {
        let mut problems = Vec::new();
        let layers = Layers {
            file: file::of_text(name, text, Scope::Agent, &mut problems),
            ..Layers::default()
        };
        let settings = merge(layers, &mut problems);
        problem::into_result(problems).map(|()| settings)
    }

    /// Parses pairs of a setting's name and a value in the form of its flag, ignoring variables.
    pub(crate) fn of_pairs(pairs: &[(String, OsString)]) -> Result<Settings, SettingsError> {
        let mut problems = Vec::new();
        let layers = Layers {
            flags: layer::from_pairs(pairs, &mut problems),
            ..Layers::default()
        };
        let settings = merge(layers, &mut problems);
        problem::into_result(problems).map(|()| settings)
    }

    /// Resolves the names in the access lists. Blocks.
    pub(crate) fn rules(&self) -> Rules {
        let subnets = self.consul_write_from.iter();
        Rules::new(Lists {
            access: self.access.clone(),
            app_users: self.app_users.clone(),
            app_groups: self.app_groups.clone(),
            rights: self.rights.clone(),
            http_hosts: self.http_hosts.clone(),
            consul_write_from: subnets.filter_map(|text| text.parse().ok()).collect(),
        })
    }

    /// The path of the settings file, if there is one.
    pub(crate) fn config(&self) -> Option<&Path> {
        self.given.config.as_deref()
    }

    /// Warnings about settings that are valid but probably not what the user meant.
    pub(crate) fn doubts(&self) -> Vec<String> {
        let known = [
            (
                self.non_voting && self.seeds.is_empty(),
                "non_voting without join: a non-voting member never forms a cluster, so nothing \
                 is decided until it joins one that has a voter",
            ),
            (
                self.non_voting && self.swim.expect > 1,
                "non_voting with expect: expect has no effect, because it counts only voting \
                 members and a non-voting member never forms a cluster",
            ),
            (
                self.bind.ip().is_loopback()
                    && self.advertise.is_none()
                    && self.seeds.iter().any(|seed| is_elsewhere(seed)),
                "join lists other hosts, but bind is a loopback address that they cannot reach; \
                 start the agent with --bind 0.0.0.0",
            ),
        ];
        let held = known.into_iter().filter(|(holds, _)| *holds);
        let mut doubts: Vec<String> = held.map(|(_, words)| words.to_owned()).collect();
        doubts.extend(self.unread.iter().map(Problem::to_string));
        doubts.extend(self.given.extra_seeds());
        doubts.extend(self.tolerance_doubts());
        let (protocol, oldest) = (self.swim.protocol, muster_swim::limits::OLDEST_PROTOCOL);
        if protocol < oldest.into() {
            doubts.push(format!(
                "protocol: {protocol} counts as {oldest}, the lowest cluster version of this \
                 release; remove the setting, so that the cluster version can rise"
            ));
        }
        if self.consul_http.is_none() && !self.consul_write_from.is_empty() {
            doubts.push("consul_write_from has no effect without consul_http".to_owned());
        }
        doubts.extend(self.rights_doubts().map(str::to_owned));
        doubts.extend(self.service_warnings.iter().map(Problem::to_string));
        doubts.extend(self.services.iter().filter_map(ServiceSpec::dns_warning));
        doubts
    }

    fn rights_doubts(&self) -> impl Iterator<Item = &'static str> {
        let subjects = self.rights.by_subject();
        let has_consul = subjects.contains_key(CONSUL_HTTP);
        let has_class = !(self.app_users.is_empty() && self.app_groups.is_empty());
        let known = [
            (
                subjects.len() > usize::from(has_consul) && !has_class,
                "app_rights restricts the clients in app_users and app_groups, but both are \
                 empty; add its users or groups there",
            ),
            (
                self.rights.is_set() && !has_consul && !self.consul_write_from.is_empty(),
                "app_rights has no entry for consul-http, so all writes through Consul's API are \
                 refused; add one, such as \"consul-http service:*\"",
            ),
        ];
        known
            .into_iter()
            .filter_map(|(holds, words)| holds.then_some(words))
    }

    fn of_preset(preset: Preset, given: Layers) -> Settings {
        let known = |text| Name::new(text).expect("the literal is a valid name");
        Settings {
            cluster: known("muster"),
            name: known("unnamed"),
            bind: SocketAddr::from((Ipv4Addr::LOCALHOST, DEFAULT_PORT)),
            advertise: None,
            bind_selector: None,
            advertise_selector: None,
            seeds: Vec::new(),
            key_file: None,
            key_grace: Duration::from_secs(24 * 3600),
            restart_grace: Duration::from_secs(10),
            leave_on_terminate: false,
            restart_policy: None,
            ephemeral: false,
            plaintext: None,
            tags: Tags::default(),
            data_dir: DataDir::Default,
            non_voting: false,
            require: None,
            socket: None,
            access: Access::default(),
            app_users: Vec::new(),
            app_groups: Vec::new(),
            app_rights: Vec::new(),
            rights: Rights::default(),
            http: None,
            monitoring_http: None,
            http_hosts: Vec::new(),
            service_dir: None,
            services: Vec::new(),
            service_warnings: Vec::new(),
            dns: None,
            dns_domain: "muster".to_owned(),
            dns_ttl: Duration::ZERO,
            consul_http: None,
            consul_write_from: Vec::new(),
            check_subnets: Vec::new(),
            dns_only_passing: false,
            event_buffer: 65_536,
            history: Limits::DEFAULT,
            log_level: LevelFilter::INFO,
            log_format: LogFormat::Text,
            preset,
            swim: preset.config(),
            tolerance: Tolerance::default(),
            parent: None,
            unread: Vec::new(),
            simulated: false,
            given,
        }
    }
}

/// Applies the file, the variables and the flags, in this order, to the preset that they select.
fn merge(layers: Layers, problems: &mut Vec<Problem>) -> Settings {
    let lowest_first = [&layers.file, &layers.variables, &layers.flags].map(Clone::clone);
    let lowest_first: Vec<&Layer> = lowest_first.iter().collect();
    let mut settings = Settings::of_preset(Preset::of_layers(&lowest_first, false), layers);
    let origins = apply(&lowest_first, TABLE.iter(), &mut settings, problems);
    if !origins.contains_key("name") {
        let host = rustix::system::uname();
        match Name::new(&host.nodename().to_string_lossy()) {
            Ok(name) => settings.name = name,
            Err(error) => problems.push(Problem::HostName(error)),
        }
    }
    let open = settings.key_file.is_none() && settings.plaintext.is_none();
    if let (true, Some(given)) = (open, origins.get("bind"))
        && !settings.bind.ip().is_loopback()
    {
        problems.push(Problem::Other {
            place: given.place.clone(),
            text: format!(
                "bind is {}, which other hosts can reach, but there is no key, so anyone could \
                 join. Give all members the same --key-file (create one with `muster keys \
                 generate`), or pass --plaintext send if you trust everyone who can reach the port",
                settings.shown_bind()
            ),
        });
    }
    // A host name may still lead to loopback, so that only causes a warning.
    let is_remote = |seed: &&String| is_elsewhere(seed) && host_of(seed).parse::<IpAddr>().is_ok();
    if !origins.contains_key("bind")
        && !origins.contains_key("advertise")
        && let Some(given) = origins.get("join")
        && let Some(seed) = settings.seeds.iter().find(is_remote)
    {
        problems.push(Problem::Other {
            place: given.place.clone(),
            text: format!(
                "join lists {seed}, but without bind the agent listens only on loopback, which \
                 other hosts cannot reach; pass --bind 0.0.0.0"
            ),
        });
    }
    if let (true, None, Some(given)) = (
        settings.plaintext == Some(Plaintext::Accept),
        &settings.key_file,
        origins.get("plaintext"),
    ) {
        problems.push(Problem::Other {
            place: given.place.clone(),
            text: "plaintext is accept, which needs a key; specify one with --key-file".to_owned(),
        });
    }
    let grants = settings
        .app_rights
        .iter()
        .filter_map(|entry| entry.parse().ok());
    settings.rights = Rights::new(grants.collect());
    let defined = settings.given.file.services.clone();
    let files = ServiceFiles::read(defined, settings.service_dir.as_deref());
    problems.extend(files.problems);
    let unmet = files.demands.iter();
    problems.extend(unmet.filter_map(|demand| demand.unmet_by(&settings)));
    settings.service_warnings = files.warnings;
    settings.services = files.services.into_iter().map(|(spec, _)| spec).collect();
    settings
}

/// The socket path in a settings file, even if the file has other errors.
pub(crate) fn socket_of_file(path: &Path) -> Option<PathBuf> {
    let layer = file::read(path, Scope::Agent, &mut Vec::new());
    layer.texts("socket").last().and_then(values::socket)
}

/// The error for a key given in place of a path. It must not repeat the key.
const KEY_INSTEAD_OF_PATH: &str = "key_file must be a path, but the value is a secret key. Other users can \
    see the arguments and environment of a process, so discard this key. Run `muster keys \
    generate FILE` to write a new one to a file with mode 0600, and use that path";

/// The error for one of the [`KEY_VARIABLES`]. It must not repeat the value.
const KEY_IN_VARIABLE: &str = "the agent reads keys only from key_file, so this variable would \
    encrypt nothing; unset it. If it contains a key, other users may have seen that: run `muster \
    keys generate FILE`, and set MUSTER_KEY_FILE to that path";

/// Variables that a user might put a key into.
const KEY_VARIABLES: [&str; 5] = [
    "MUSTER_ENCRYPT_KEY",
    "MUSTER_KEY",
    "MUSTER_KEYS",
    "MUSTER_SECRET",
    "MUSTER_ENCRYPT",
];

/// The error for an IPv6 address with a zone, which is meaningful only on this host.
pub(crate) const ZONED: &str = "addresses with a zone (%) are not supported; use an address that \
    is not link-local, such as 10.0.0.5 or [fd00::5]";

/// The error for a seed in the form of Consul's cloud auto-join, `provider=aws tag_key=…`.
pub(crate) const CLOUD_DISCOVERY: &str = "a seed is a host, and no cloud provider can be asked for \
    hosts; use a DNS name with an address record for each of a few members, such as \
    muster.example.internal";

/// A specific error for values that need more explanation than the list of valid values.
fn refusal(setting: &Setting, text: &str) -> Option<String> {
    // A key with quotes or spaces around it is still a secret.
    let bare = text.trim_matches(['"', '\'', ' ', '\r']);
    match setting.name {
        "key_file" if values::is_secret(bare) => Some(KEY_INSTEAD_OF_PATH.to_owned()),
        "join" if text.contains('=') => Some(CLOUD_DISCOVERY.to_owned()),
        "bind" | "advertise" | "join" | "http" | "monitoring_http" | "dns" | "consul_http"
            if text.contains('%') =>
        {
            Some(ZONED.to_owned())
        }
        "app_rights" => {
            let fault = text.parse::<Grant>().err()?;
            Some(format!(
                "the entry {text:?} of app_rights is invalid: {fault}"
            ))
        }
        _ => None,
    }
}

/// Applies the layers to `settings`, lowest first, and checks the ranges. Returns the origin of
/// each setting that some layer sets.
fn apply<'a>(
    lowest_first: &[&Layer],
    table: impl Iterator<Item = &'a Setting>,
    settings: &mut Settings,
    problems: &mut Vec<Problem>,
) -> BTreeMap<&'static str, Given> {
    let mut origins: BTreeMap<&'static str, Given> = BTreeMap::new();
    for (setting, layer) in table.flat_map(|s| lowest_first.iter().map(move |l| (s, l))) {
        let values = layer.values(setting.name);
        setting.begin(settings, !values.is_empty());
        for given in values {
            if let Some(text) = refusal(setting, &given.text) {
                problems.push(Problem::Other {
                    place: given.place.clone(),
                    text,
                });
                problems.dedup();
            } else if !setting.take(settings, &given.text) {
                problems.push(Problem::value(given, setting));
            } else {
                problems.extend(literal::check(setting, given));
            }
            origins.insert(setting.name, given.clone());
        }
    }
    settings.leave_on_terminate |= settings.ephemeral;
    settings.follow_tolerance(|name| origins.contains_key(name));
    check_ranges(settings, &origins, problems);
    origins
}

/// Checks the protocol settings against the ranges that `muster_swim` defines.
fn check_ranges(
    settings: &Settings,
    origins: &BTreeMap<&'static str, Given>,
    problems: &mut Vec<Problem>,
) {
    let is_derived = |name: &str| name == "termination_grace" && !origins.contains_key(name);
    let errors = settings.protocol().check().into_iter();
    for error in errors.filter(|error| !is_derived(error.setting)) {
        let (place, given) = match origins.get(error.setting) {
            Some(given) => (given.place.clone(), given.shown.clone()),
            None => (Place::Preset(settings.preset.as_str()), error.given),
        };
        let allowed = values::tidy_range(&error.allowed);
        problems.push(Problem::Value {
            place,
            name: error.setting.to_owned(),
            given,
            allowed,
        });
    }
}
