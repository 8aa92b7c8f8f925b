//! What a member publishes about its own release and settings, in a field of its record.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::config::Timing;
use crate::base::{Epoch, ProtocolSettings, limits};

/// A member's protocol version, and the settings that other members must know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Profile {
    /// The highest version that its release supports.
    pub(crate) protocol: u8,
    /// The highest version to which its settings let the cluster rise.
    pub(crate) version_limit: u8,
    /// Whether it has stored the downgrade that is in effect.
    pub(crate) is_prepared: bool,
    pub(crate) timing: Timing,
    pub(super) longest_lock_lease_ms: u32,
    /// The epoch of a history that the member has left. Its present one must pass that.
    pub(crate) abandoned_epoch: Option<Epoch>,
    pub(crate) intent: Intent,
    /// Its `voters` setting.
    pub(crate) voters: u8,
}

/// The part that a member means to play, which its voter id alone does not show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Intent {
    /// It votes whenever its disk works.
    Votes,
    NeverVotes,
    /// It is leaving permanently.
    Retires,
}

impl Profile {
    /// The profile of a member with these settings, which have been checked.
    pub(crate) fn of(settings: &ProtocolSettings, intent: Intent) -> Option<Profile> {
        let timing = settings.own_timing();
        settings.parts.verdicts.then(|| Profile {
            protocol: settings.release,
            version_limit: (settings.protocol as u8)
                .clamp(limits::OLDEST_PROTOCOL, settings.release),
            is_prepared: false,
            voters: settings.voters as u8,
            timing,
            longest_lock_lease_ms: timing.longest_lease().as_millis() as u32,
            abandoned_epoch: None,
            intent,
        })
    }

    /// The lease that the member, as a voter, assumes to be outstanding when it knows no better.
    pub(crate) fn longest_lock_lease(&self) -> Duration {
        Duration::from_millis(self.longest_lock_lease_ms.into())
    }
}
