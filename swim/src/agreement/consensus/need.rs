//! Adapts the length of the leases that a voter grants to the delays that it observes.
//!
//! A lease must survive a late timer at its holder, a lost packet and a round trip. All of these
//! show in the arrival times of renewals. A voter starts with the maximum length, and shortens it
//! while renewals arrive on time. A late renewal lengthens it immediately and for several minutes,
//! because a process or link that stalls once usually stalls again.

use std::time::Duration;

use omnipaxos::ballot_leader_election::Ballot;

use super::RENEWALS;
use crate::time::Time;

/// The minimum lease, unless the `lease` setting is even shorter.
pub(crate) const SHORTEST: Duration = Duration::from_millis(800);

/// The number of round trips that a lease allows for, on top of the minimum.
const ROUND_TRIPS: u32 = 4;

/// A lease allows for this multiple of the longest observed delay.
const DELAYS: u32 = 3;

/// Each punctual renewal shortens the lease by its excess divided by this.
const CALM: u32 = 4;

/// Lateness up to this is jitter, and is not remembered as a delay.
const JITTER: Duration = Duration::from_millis(20);

/// How long a lease stays lengthened after a delay.
const REMEMBERED: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug)]
pub(super) struct Need {
    longest: Duration,
    lasts: Duration,
    /// The ballot and arrival time of the last request.
    heard: Option<(Ballot, Time)>,
    /// When the lease may be shortened again.
    stays_until: Option<Time>,
}

impl Need {
    /// `longest` is the maximum lease.
    pub(super) fn new(longest: Duration) -> Need {
        Need {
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

    /// Adapts the length to a lease request. `way` is the round-trip time to the leader, if known.
    pub(super) fn on_ask(&mut self, ballot: Ballot, way: Option<Duration>, now: Time) {
        let before = self.heard.replace((ballot, now));
        let Some((_, at)) = before.filter(|(of, _)| *of == ballot) else {
            return;
        };
        let late = now.since(at).saturating_sub(self.lasts / RENEWALS);
        let round_trips = way.map_or(self.longest, |way| way * ROUND_TRIPS);
        let needs = (SHORTEST + round_trips + late * DELAYS).min(self.longest);
        if needs > self.lasts {
            self.lasts = needs;
            if late > JITTER {
                self.stays_until = Some(now + REMEMBERED);
            }
        } else if self.stays_until.is_none_or(|until| until <= now) {
            self.lasts -= (self.lasts - needs) / CALM;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONGEST: Duration = Duration::from_millis(2400);

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// Sends `times` requests, each after half of the granted lease plus `delay`.
    fn asked(need: &mut Need, times: u32, way: Duration, delay: Duration) -> Duration {
        let mut now = need.heard.map_or(Time::ZERO, |(_, at)| at);
        for _ in 0..times {
            now = now + need.lasts() / RENEWALS + delay;
            need.on_ask(Ballot::default(), Some(way), now);
        }
        need.lasts()
    }

    #[test]
    fn the_lease_adapts_to_round_trips_and_delays() {
        let mut need = Need::new(LONGEST);
        let calm = asked(&mut need, 60, ms(1), ms(0));
        assert!(calm < ms(830), "{calm:?}");
        let late = asked(&mut need, 1, ms(1), ms(300));
        assert!(late > ms(1_600), "{late:?}");
        assert_eq!(
            asked(&mut need, 60, ms(1), ms(0)),
            late,
            "a delay is remembered"
        );
        asked(&mut need, 400, ms(1), ms(0));
        let calm = asked(&mut need, 60, ms(1), ms(0));
        assert!(calm < ms(830), "{calm:?}");
        let far = asked(&mut need, 60, ms(150), ms(0));
        assert!((ms(1_400)..ms(1_430)).contains(&far), "{far:?}");
        assert_eq!(asked(&mut need, 1, ms(1_000), ms(0)), LONGEST);
    }

    #[test]
    fn an_unmeasured_link_gets_the_longest_lease() {
        let mut need = Need::new(LONGEST);
        for second in 0..20 {
            need.on_ask(Ballot::default(), None, Time::ZERO + ms(1_000) * second);
        }
        assert_eq!(need.lasts(), LONGEST);
        let mut short = Need::new(ms(500));
        assert_eq!(
            asked(&mut short, 60, ms(1), ms(0)),
            ms(500),
            "the setting caps the lease"
        );
    }
}
