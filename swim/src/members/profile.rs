//! What a member publishes about its own release and settings, in a hidden tag of its record.

use std::sync::Arc;
use std::time::Duration;

use crate::base::{Epoch, LockTiming, ProtocolSettings};

/// A member's protocol version, and the settings that other members must know. Members of releases
/// before 0.4 publish none, and neither does one whose tags leave no room.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Profile {
    protocol: u8,
    outage_tolerance_ms: u32,
    longest_lock_lease_ms: u32,
    abandoned_epoch: Option<u64>,
    /// The numbers, separated by commas. A later release may append more.
    text: Box<str>,
}

impl Profile {
    /// The first protocol version whose members publish a profile.
    pub(crate) const SINCE: u8 = 6;

    /// The profile of a member with these settings, which have been checked.
    pub(crate) fn of(
        settings: &ProtocolSettings,
        abandoned: Option<Epoch>,
    ) -> Option<Arc<Profile>> {
        let protocol = settings.protocol;
        let tolerance = settings.outage_tolerance.as_millis();
        let lock_lease = LockTiming::of(settings).longest().as_millis();
        let epoch = abandoned.map_or_else(String::new, |epoch| format!(",{epoch}"));
        let profile = Profile::parse(&format!("{protocol},{tolerance},{lock_lease}{epoch}"))?;
        (profile.protocol >= Profile::SINCE && settings.parts.verdicts).then(|| Arc::new(profile))
    }

    pub(super) fn parse(text: &str) -> Option<Profile> {
        let mut numbers = text.split(',');
        Some(Profile {
            protocol: numbers.next()?.parse().ok()?,
            outage_tolerance_ms: numbers.next()?.parse().ok()?,
            longest_lock_lease_ms: numbers.next()?.parse().ok()?,
            abandoned_epoch: numbers.next().and_then(|epoch| epoch.parse().ok()),
            text: text.into(),
        })
    }

    pub(super) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn outage_tolerance(&self) -> Duration {
        Duration::from_millis(self.outage_tolerance_ms.into())
    }

    /// The epoch of a history that the member has left. Its present one must pass that.
    pub(crate) fn abandoned_epoch(&self) -> Option<Epoch> {
        self.abandoned_epoch.map(Epoch)
    }

    /// The lease that the member, as a voter, assumes to be outstanding when it knows no better.
    pub(crate) fn longest_lock_lease(&self) -> Duration {
        Duration::from_millis(self.longest_lock_lease_ms.into())
    }
}
