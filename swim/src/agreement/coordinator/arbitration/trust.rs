//! Tracks the observers that are trusted less, and limits the work that their reports can cause.

use std::collections::BTreeMap;
use std::time::Duration;

use super::weights::REFUTED_FOR;
use crate::base::{Time, limits};
use crate::members::Name;

/// The minimum interval between the coordinator's probes on behalf of one untrusted accuser.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, Default)]
pub(super) struct Trust {
    /// When each observer's accusation last proved wrong. At most [`limits::REFUTED`].
    refuted: BTreeMap<Name, Time>,
    /// When the coordinator last probed on each observer's report alone. At most
    /// [`limits::REFUTED`].
    probed: BTreeMap<Name, Time>,
}

impl Trust {
    /// Records that a member that `name` accused turned out to be reachable.
    pub(super) fn refute(&mut self, name: &Name, now: Time) {
        remember(&mut self.refuted, name, now);
    }

    /// How long ago the observer was refuted, if that still lowers its weight.
    pub(super) fn refuted(&self, name: &Name, now: Time) -> Option<Duration> {
        let ago = now.since(*self.refuted.get(name)?);
        (ago < REFUTED_FOR).then_some(ago)
    }

    /// Whether the coordinator may probe for this untrusted accuser now. If so, records the probe.
    pub(super) fn may_probe(&mut self, name: &Name, now: Time) -> bool {
        let last = self.probed.get(name);
        if last.is_some_and(|last| now.since(*last) < PROBE_INTERVAL) {
            return false;
        }
        remember(&mut self.probed, name, now);
        true
    }

    pub(super) fn expire(&mut self, now: Time) {
        self.refuted.retain(|_, at| now.since(*at) < REFUTED_FOR);
        self.probed.retain(|_, at| now.since(*at) < PROBE_INTERVAL);
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.refuted.len() <= limits::REFUTED);
        assert!(self.probed.len() <= limits::REFUTED);
    }
}

/// Records a time for a name, and evicts the oldest entry if there are too many.
fn remember(times: &mut BTreeMap<Name, Time>, name: &Name, now: Time) {
    times.insert(name.clone(), now);
    if times.len() > limits::REFUTED {
        let oldest = times.iter().min_by_key(|(_, at)| **at);
        let oldest = oldest.map(|(name, _)| name.clone());
        oldest.and_then(|name| times.remove(&name));
    }
}
