//! Warns about `MUSTER_*` variables that are not settings.

use std::ffi::OsString;

use super::problem::{Place, Problem, SettingsError};
use super::{KEY_VARIABLES, Settings, TABLE, table};

const PREFIX: &str = "MUSTER_";

/// Known variables that are not settings: the path of the settings file, and those that `muster
/// attach`, `lock`, `shard` and `watch --exec` pass to their command, which may be an agent.
const OF_COMMANDS: [&str; 17] = [
    "MUSTER_CONFIG",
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
    let mut names: Vec<String> = set
        .filter_map(|(name, _)| name.into_string().ok())
        .filter(|name| name.starts_with(PREFIX) && !is_known(name))
        .collect();
    names.sort();
    let problems = names.into_iter().map(|name| Problem::Unknown {
        nearest: nearest(&name),
        place: Place::Variable(name.clone()),
        what: "variable",
        key: name,
    });
    problems.collect()
}

/// Adds the unknown variables to the result of loading. They are only warnings. If loading failed,
/// those that resemble a setting are listed with the errors, because they may be the cause.
pub(super) fn noted(
    loaded: Result<Settings, SettingsError>,
    unread: Vec<Problem>,
) -> Result<Settings, SettingsError> {
    match loaded {
        Ok(settings) => Ok(Settings { unread, ..settings }),
        Err(SettingsError(mut problems)) => {
            let has_nearest = |problem: &Problem| {
                matches!(
                    problem,
                    Problem::Unknown {
                        nearest: Some(_),
                        ..
                    }
                )
            };
            problems.extend(unread.into_iter().filter(has_nearest));
            Err(SettingsError(problems))
        }
    }
}

fn is_known(name: &str) -> bool {
    TABLE.iter().any(|setting| setting.variable() == name)
        || OF_COMMANDS.contains(&name)
        || KEY_VARIABLES.contains(&name)
        || is_of_kubernetes(name)
}

/// Whether Kubernetes may have set the variable to describe a service in the namespace. A service
/// named `muster` causes `MUSTER_SERVICE_HOST`, `MUSTER_SERVICE_PORT_HTTP`, `MUSTER_PORT`,
/// `MUSTER_PORT_7946_TCP_ADDR` and so on, and `muster-nodes` causes `MUSTER_NODES_SERVICE_HOST`.
pub(super) fn is_of_kubernetes(name: &str) -> bool {
    let mut ports = name.split("_PORT_").skip(1);
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || name.ends_with("_PORT")
        || ports.any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}

/// The variable that was probably meant.
fn nearest(name: &str) -> Option<String> {
    let word = name.strip_prefix(PREFIX)?;
    let settings = TABLE.iter().map(|setting| setting.name);
    let nearest = table::nearest_of(word, settings.chain(["config"]))?;
    Some(format!("{PREFIX}{}", nearest.to_uppercase()))
}
