//! Round-trip times to members.

use std::time::Duration;

use super::Table;
use crate::base::{ProtocolSettings, Time};
use crate::members::RoundTrip;

/// An outdated round trip above this is taken for a queue that may have drained since.
const FARTHEST: Duration = Duration::from_millis(250);

impl Table {
    /// The round-trip estimate for a member.
    ///
    /// Without a current one, this is an old one or that of the slowest ring successor, provided
    /// that it is well within `probe_timeout_max`. If all successors are slower than that, the slow
    /// link is this host's own, and applies to every member.
    pub(crate) fn round_trip_of(
        &self,
        name: &str,
        config: &ProtocolSettings,
        now: Time,
    ) -> RoundTrip {
        let measured = |name: &str| {
            let measured = self.get(name).map(|member| member.round_trip);
            measured.filter(|round_trip| !round_trip.expected().is_zero())
        };
        let own = measured(name);
        if let Some(own) = own.filter(|own| own.is_current(config, now)) {
            return own;
        }
        let rings = self.rings();
        let successors = (0..rings.ring_count()).filter_map(|ring| rings.successor(ring));
        let successors = successors.filter_map(|name| measured(name.as_str()));
        let timeout = |round_trip: &RoundTrip| round_trip.timeout(config);
        let is_usual = |of: &RoundTrip| of.expected() < config.probe_timeout_max / 2;
        let slowest = || successors.clone().filter(is_usual).max_by_key(timeout);
        let is_distance = |of: &RoundTrip| is_usual(of) && of.expected() < FARTHEST;
        let guess = own.filter(is_distance).or_else(slowest);
        let guess = guess.unwrap_or_default();
        let fastest = successors.min_by_key(timeout);
        fastest
            .filter(|of| timeout(of) > timeout(&guess))
            .unwrap_or(guess)
    }
}
