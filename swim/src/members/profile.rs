//! What a member publishes about its own release and settings, in a hidden tag of its record.

use std::sync::Arc;
use std::time::Duration;

use crate::base::config::Timing;
use crate::base::{Epoch, ProtocolSettings, limits};

/// A member's protocol version, and the settings that other members must know. Members of releases
/// before 0.4 publish none. One whose tags leave no room sends it to the coordinator instead.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Profile {
    protocol: u8,
    timing: Timing,
    longest_lock_lease_ms: u32,
    abandoned_epoch: Option<u64>,
    intent: Option<Intent>,
    /// The numbers, separated by commas. A later release may append more.
    text: Box<str>,
}

/// The part that a member means to play, which its voter id alone does not show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Intent {
    /// It votes whenever its disk works.
    Votes,
    NeverVotes,
    /// It is leaving permanently.
    Retires,
}

impl Profile {
    /// The protocol version of release 0.5, which is the oldest that may be a member.
    const OLDEST: u8 = 7;

    /// Its text is never longer.
    pub(crate) const BYTES: usize = 48;

    /// The profile of a member with these settings, which have been checked.
    pub(crate) fn of(
        settings: &ProtocolSettings,
        abandoned: Option<Epoch>,
        intent: Intent,
    ) -> Option<Arc<Profile>> {
        let (protocol, timing) = (limits::PROTOCOL, settings.own_timing());
        let ([tolerance, grace, lease], bound) =
            (timing.millis(), timing.longest_lease().as_millis());
        let epoch = abandoned.map_or_else(String::new, |epoch| epoch.to_string());
        let intent = intent as u8;
        let text = format!("{protocol},{tolerance},{bound},{epoch},{grace},{lease},{intent}");
        Profile::parse(&text)
            .filter(|_| settings.parts.verdicts)
            .map(Arc::new)
    }

    pub(crate) fn parse(text: &str) -> Option<Profile> {
        let mut numbers = text.split(',').map(|word| word.parse::<u64>().ok());
        let mut next = || numbers.next().flatten();
        let (protocol, tolerance) = (next()?.try_into().ok()?, u32::try_from(next()?).ok()?);
        let intents = [Intent::Votes, Intent::NeverVotes, Intent::Retires];
        Some(Profile {
            protocol,
            longest_lock_lease_ms: next()?.try_into().ok()?,
            abandoned_epoch: next(),
            timing: Timing::from_millis([
                tolerance.into(),
                next().unwrap_or(0),
                next().unwrap_or(0),
            ]),
            intent: next().and_then(|number| intents.into_iter().find(|of| *of as u64 == number)),
            text: text.into(),
        })
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn protocol(&self) -> u8 {
        self.protocol
    }

    /// Whether the member runs release 0.5 or later.
    pub(super) fn is_supported(&self) -> bool {
        self.protocol >= Profile::OLDEST
    }

    pub(crate) fn timing(&self) -> Timing {
        self.timing
    }

    pub(crate) fn outage_tolerance(&self) -> Duration {
        let [tolerance, ..] = self.timing.values;
        tolerance
    }

    /// Release 0.4 publishes none.
    pub(crate) fn intent(&self) -> Option<Intent> {
        self.intent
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
