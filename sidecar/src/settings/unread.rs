//! `MUSTER_*` variables that are not settings. One that resembles a setting is an error. Any other
//! may belong to another program, such as `MUSTER_VERSION` in an image, and causes a warning.

use std::ffi::OsString;

use super::problem::{Place, Problem, SettingsError};
use super::synonyms::{SYNONYMS, equivalent};
use super::{KEY_VARIABLES, Settings, TABLE, table};

const PREFIX: &str = "MUSTER_";

/// Known variables that are not settings: the paths of the settings file and of the program, and
/// those that the wrappers and handlers pass to their command, which may be an agent.
const OF_COMMANDS: [&str; 23] = [
    "MUSTER_CONFIG",
    "MUSTER_BIN",
    "MUSTER_CALL_FROM",
    "MUSTER_CALL_TOPIC",
    "MUSTER_CAUSE",
    "MUSTER_SERVICE",
    "MUSTER_LOCK_TOKEN",
    "MUSTER_APP",
    "MUSTER_APP_ID",
    "MUSTER_LOCK",
    "MUSTER_LOCK_APP",
    "MUSTER_LOCK_APP_ID",
    "MUSTER_SHARD",
    "MUSTER_SHARD_GROUP",
    "MUSTER_SHARD_COUNT",
    "MUSTER_SHARD_SESSION",
    "MUSTER_TOKEN",
    "MUSTER_EVENT_TYPE",
    "MUSTER_CURSOR",
    "MUSTER_VIEW",
    "MUSTER_EPOCH",
    "MUSTER_MEMBER_NAME",
    "MUSTER_MEMBER_ADDR",
];

/// Returns a problem for each unknown `MUSTER_*` variable.
pub(super) fn unread(variables: impl Iterator<Item = (OsString, OsString)>) -> Vec<Problem> {
    let set = variables.filter(|(_, value)| !value.is_empty());
    let unknown = set.filter_map(|(name, value)| {
        let name = name.into_string().ok()?;
        let is_expected = is_known(&name) || is_of_kubernetes(&name, &value.to_string_lossy());
        (name.starts_with(PREFIX) && !is_expected).then_some(name)
    });
    let mut names: Vec<String> = unknown.collect();
    names.sort();
    let problems = names.into_iter().map(|name| Problem::Unknown {
        nearest: nearest(&name),
        place: Place::Variable(name.clone()),
        what: "variable",
        key: name,
    });
    problems.collect()
}

/// Adds the unknown variables to the result of loading, as errors or as warnings.
pub(super) fn noted(
    loaded: Result<Settings, SettingsError>,
    unread: Vec<Problem>,
) -> Result<Settings, SettingsError> {
    let resembles_setting = |problem: &Problem| {
        matches!(
            problem,
            Problem::Unknown {
                nearest: Some(_),
                ..
            }
        )
    };
    let (mistaken, unread): (Vec<_>, Vec<_>) = unread.into_iter().partition(resembles_setting);
    match loaded {
        Ok(settings) if mistaken.is_empty() => Ok(Settings { unread, ..settings }),
        Ok(_) => Err(SettingsError(mistaken)),
        Err(SettingsError(problems)) => Err(SettingsError([problems, mistaken].concat())),
    }
}

fn is_known(name: &str) -> bool {
    TABLE.iter().any(|setting| setting.variable() == name)
        || OF_COMMANDS.contains(&name)
        || KEY_VARIABLES.contains(&name)
}

/// Whether Kubernetes may have set the variable to describe a service in the namespace. A service
/// named `muster` causes `MUSTER_SERVICE_HOST`, `MUSTER_SERVICE_PORT_HTTP`, `MUSTER_PORT`,
/// `MUSTER_PORT_7946_TCP_ADDR` and so on, and `muster-nodes` causes `MUSTER_NODES_SERVICE_HOST`.
pub(super) fn is_of_kubernetes(name: &str, value: &str) -> bool {
    let mut ports = name.split("_PORT_").skip(1);
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || name.ends_with("_PORT") && value.contains("://")
        || ports.any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}

/// The variable that was probably meant.
fn nearest(name: &str) -> Option<String> {
    let word = name.strip_prefix(PREFIX)?.to_lowercase();
    let settings = || TABLE.iter().map(|setting| setting.name).chain(["config"]);
    // Such as MUSTER_CLUSTER_NAME and MUSTER_SEED_NODES.
    let extended = || {
        let stems = settings().map(|name| (name, name)).chain(SYNONYMS);
        let stems = stems.filter(|(stem, _)| word.starts_with(&format!("{stem}_")));
        Some(stems.max_by_key(|(stem, _)| stem.len())?.1)
    };
    let nearest = equivalent(&word)
        .or_else(|| table::nearest_of(&word, settings()))
        .or_else(extended)?;
    Some(format!("{PREFIX}{}", nearest.to_uppercase()))
}
