//! The settings as command-line flags.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::table::{Setting, TABLE};

/// The raw values given for each setting.
pub(super) type Values = BTreeMap<&'static str, Vec<String>>;

/// The settings given on the command line. Include it in a clap command with `#[command(flatten)]`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Flags {
    pub(super) values: Values,
    pub(super) config: Option<PathBuf>,
    pub(super) parent: Option<Parent>,
}

/// The parent process whose exit terminates the agent, even if the parent is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Parent {
    /// Its pid. `None` means the parent at the time the agent starts.
    pub(crate) pid: Option<u32>,
}

impl Flags {
    /// Flags that specify only a settings file.
    pub(crate) fn of_file(config: PathBuf) -> Flags {
        Flags {
            config: Some(config),
            ..Flags::default()
        }
    }
}

/// The protocol settings as flags, for a command that runs the protocol without an agent.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProtocolFlags {
    pub(super) values: Values,
}

impl ProtocolFlags {
    /// Whether no flag was given.
    pub(crate) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// The given flags as command-line arguments.
    pub(crate) fn arguments(&self) -> Vec<String> {
        let given = protocol().flat_map(|setting| {
            let values = self.values.get(setting.name).into_iter().flatten();
            values.map(|value| format!("--{}={value}", setting.flag()))
        });
        given.collect()
    }
}

pub(super) fn protocol() -> impl Iterator<Item = &'static Setting> {
    TABLE.iter().filter(|setting| setting.is_protocol())
}
