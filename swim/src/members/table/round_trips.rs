//! Round-trip times to members.

use super::Table;
use crate::base::Config;
use crate::members::RoundTrip;

impl Table {
    /// The round-trip estimate for a member. If it has never been measured, returns that of the
    /// slowest ring successor.
    pub(crate) fn round_trip_of(&self, name: &str, config: &Config) -> RoundTrip {
        let measured = |name: &str| {
            let measured = self.get(name).map(|member| member.round_trip);
            measured.filter(|round_trip| round_trip.estimate().is_some())
        };
        let rings = self.rings();
        let successors = (0..rings.ring_count()).filter_map(|ring| rings.successor(ring));
        measured(name)
            .or_else(|| {
                let known = successors.filter_map(|name| measured(name.as_str()));
                known.max_by_key(|round_trip| round_trip.timeout(config))
            })
            .unwrap_or_default()
    }
}
