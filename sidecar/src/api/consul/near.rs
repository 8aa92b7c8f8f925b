//! The order of results for the parameter `near`.

use std::time::Duration;

use muster_swim::{Name, Tags};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::catalog::{RoundTrips, Snapshot};

/// The member from which distances are measured.
pub(super) struct Origin<'a> {
    name: &'a Name,
    zone: Option<&'a str>,
    /// Known only for this member.
    round_trips: Option<&'a RoundTrips>,
}

impl<'a> Origin<'a> {
    /// `None` if `near` names no member.
    pub(super) fn find(
        near: &str,
        (me, round_trips): (&Name, &'a RoundTrips),
        snapshot: &'a Snapshot,
    ) -> Option<Origin<'a>> {
        let wanted = if near == "_agent" { me.as_str() } else { near };
        let mut members = snapshot.members.iter();
        let (name, entry) = members.find(|(name, _)| name.as_str().eq_ignore_ascii_case(wanted))?;
        Some(Origin {
            name,
            zone: entry.tags.value("zone"),
            round_trips: (name == me).then_some(round_trips),
        })
    }

    /// The origin comes first, then its zone, and then the shortest round trip. Each origin breaks
    /// ties in its own way, so that the clients of different members spread out.
    pub(super) fn distance(&self, name: &Name, tags: &Tags) -> (bool, bool, Duration, u64) {
        let round_trip = self.round_trips.and_then(|known| known.get(name));
        (
            name != self.name,
            self.zone.is_some() && tags.value("zone") != self.zone,
            round_trip.copied().unwrap_or(Duration::MAX),
            xxh3_64_with_seed(
                name.as_str().as_bytes(),
                xxh3_64(self.name.as_str().as_bytes()),
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_origin_is_first_and_its_zone_counts_more_than_a_round_trip() {
        let members = [
            ("far", "b", 1),
            ("new", "a", 0),
            ("slow", "a", 9),
            ("fast", "a", 2),
            ("me", "a", 0),
        ];
        let mut members = members.map(|(name, zone, millis)| {
            let tags = Tags::new([("zone", zone)]).unwrap();
            (
                Name::new(name).unwrap(),
                tags,
                Duration::from_millis(millis),
            )
        });
        let measured = members.iter().filter(|(.., time)| !time.is_zero());
        let round_trips = measured
            .map(|(name, _, time)| (name.clone(), *time))
            .collect();
        let name = Name::new("me").unwrap();
        let origin = Origin {
            name: &name,
            zone: Some("a"),
            round_trips: Some(&round_trips),
        };
        members.sort_by_key(|(name, tags, _)| origin.distance(name, tags));
        assert_eq!(
            members.map(|(name, ..)| name.to_string()),
            ["me", "fast", "slow", "new", "far"]
        );
    }
}
