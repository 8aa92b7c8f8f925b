//! Adapts the length of the leases that a voter grants to the delays that it observes.
//!
//! A lease must survive a late timer at its holder, a lost packet and a round trip. All of these
//! show in the arrival times of renewals. A voter starts with the maximum length, and shortens it
//! while renewals arrive on time. A late renewal lengthens it immediately and for several minutes,
//! because a process or link that stalls once usually stalls again.

use std::time::Duration;

use omnipaxos::ballot_leader_election::Ballot;

use super::RENEWALS;
use crate::base::Time;
use crate::base::config::shortest_lease;

/// The number of round trips that a lease allows for, on top of the minimum.
const ROUND_TRIPS: u32 = 4;

/// A lease allows for this multiple of the longest observed delay.
const DELAYS: u32 = 3;

/// Each punctual renewal shortens the lease by its excess divided by this.
const DECAY: u32 = 4;

/// Lateness up to this is jitter, and is not remembered as a delay.
const JITTER: Duration = Duration::from_millis(20);

/// How long a lease stays lengthened after a delay.
const REMEMBERED: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug)]
pub(super) struct LeaseLength {
    longest: Duration,
    lasts: Duration,
    /// The ballot and arrival time of the last request.
    heard: Option<(Ballot, Time)>,
    /// When the lease may be shortened again.
    stays_until: Option<Time>,
}

impl LeaseLength {
    /// `longest` is the maximum lease.
    pub(super) fn new(longest: Duration) -> LeaseLength {
        LeaseLength {
            longest,
            lasts: longest,
            heard: None,
            stays_until: None,
        }
    }

    /// The length to grant now.
    pub(super) fn lasts(&self) -> Duration {
        self.lasts
    }

    /// Call this before a request of a leader that holds its lease. A voter that joins it grants
    /// only what it needs: the leases of locks do not yet cover an election after a longer grant.
    pub(super) fn join_holder(&mut self) {
        if self.heard.is_none() {
            self.lasts = shortest_lease(self.longest);
        }
    }

    /// Adapts the length to a lease request. `round_trip` is the round-trip time to the leader, if
    /// known.
    pub(super) fn on_ask(&mut self, ballot: Ballot, round_trip: Option<Duration>, now: Time) {
        let before = self.heard.replace((ballot, now));
        let gap = before
            .filter(|(of, _)| *of == ballot)
            .map(|(_, at)| now.since(at));
        let late = gap
            .unwrap_or_default()
            .saturating_sub(self.lasts / RENEWALS);
        let round_trips = round_trip.map_or(self.longest, |round_trip| round_trip * ROUND_TRIPS);
        let shortest = shortest_lease(self.longest);
        let needs = (shortest + round_trips + late * DELAYS).min(self.longest);
        if needs > self.lasts {
            self.lasts = needs;
            if late > JITTER {
                self.stays_until = Some(now + REMEMBERED);
            }
        } else if gap.is_some() && self.stays_until.is_none_or(|until| until <= now) {
            self.lasts -= (self.lasts - needs) / DECAY;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Config;

    const LONGEST: Duration = Duration::from_millis(2400);

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// Sends `times` requests, each after half of the granted lease plus `delay`.
    fn asked(
        lease_length: &mut LeaseLength,
        times: u32,
        round_trip: Duration,
        delay: Duration,
    ) -> Duration {
        let mut now = lease_length.heard.map_or(Time::ZERO, |(_, at)| at);
        for _ in 0..times {
            now = now + lease_length.lasts() / RENEWALS + delay;
            lease_length.on_ask(Ballot::default(), Some(round_trip), now);
        }
        lease_length.lasts()
    }

    #[test]
    fn the_lease_adapts_to_round_trips_and_delays() {
        let mut lease_length = LeaseLength::new(LONGEST);
        let calm = asked(&mut lease_length, 60, ms(1), ms(0));
        assert!(calm < ms(830), "{calm:?}");
        let late = asked(&mut lease_length, 1, ms(1), ms(300));
        assert!(late > ms(1_600), "{late:?}");
        assert_eq!(
            asked(&mut lease_length, 60, ms(1), ms(0)),
            late,
            "a delay is remembered"
        );
        asked(&mut lease_length, 400, ms(1), ms(0));
        let calm = asked(&mut lease_length, 60, ms(1), ms(0));
        assert!(calm < ms(830), "{calm:?}");
        let far = asked(&mut lease_length, 60, ms(150), ms(0));
        assert!((ms(1_400)..ms(1_430)).contains(&far), "{far:?}");
        assert_eq!(asked(&mut lease_length, 1, ms(1_000), ms(0)), LONGEST);
    }

    #[test]
    fn an_unmeasured_link_gets_the_longest_lease() {
        let mut lease_length = LeaseLength::new(LONGEST);
        for second in 0..20 {
            lease_length.on_ask(Ballot::default(), None, Time::ZERO + ms(1_000) * second);
        }
        assert_eq!(lease_length.lasts(), LONGEST);
        let mut short = LeaseLength::new(ms(500));
        assert_eq!(
            asked(&mut short, 60, ms(1), ms(0)),
            ms(500),
            "the setting caps the lease"
        );
    }

    #[test]
    fn a_short_lease_adapts_too() {
        let mut lease_length = LeaseLength::new(Config::fast().lease);
        let calm = asked(&mut lease_length, 60, ms(1), ms(0));
        assert!((ms(250)..ms(260)).contains(&calm), "{calm:?}");
        assert_eq!(asked(&mut lease_length, 1, ms(1), ms(100)), ms(450));
    }
}
