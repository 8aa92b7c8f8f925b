//! Commands that change the cluster's keys.

use std::time::Duration;

use muster_swim::{Key, KeyChange, KeyId};

/// An operation on the cluster's keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyCommand {
    /// List each member's keys.
    Look,
    /// Install a key on all members, for decryption only.
    Add(Key),
    /// Install a key that this member already has on all members.
    Spread(KeyId),
    /// Make all members encrypt with this key.
    Use(KeyId),
    /// Remove a key from all members.
    Remove {
        /// The key.
        id: KeyId,
        /// How long it is still accepted for decryption; `None` for the `key_grace` setting.
        grace: Option<Duration>,
        /// Remove it even if a member may still need it.
        force: bool,
    },
}

impl KeyCommand {
    /// Converts the command for the core. `default_grace` is the default grace period.
    pub(crate) fn with_grace(self, default_grace: Duration) -> KeyChange {
        match self {
            KeyCommand::Look => KeyChange::Look,
            KeyCommand::Add(key) => KeyChange::Add(key),
            KeyCommand::Spread(id) => KeyChange::Spread(id),
            KeyCommand::Use(id) => KeyChange::Use(id),
            KeyCommand::Remove { id, grace, force } => KeyChange::Remove {
                id,
                grace: grace.unwrap_or(default_grace),
                force,
            },
        }
    }
}
