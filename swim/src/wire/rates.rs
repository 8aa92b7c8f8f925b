//! Rate limits for requests that cost more to answer than to send.
//!
//! Each peer has a token bucket, stored as the time at which it is full again (the generic cell
//! rate algorithm). A full bucket needs no entry.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use crate::base::{Time, limits};
use crate::wire::stats::Stats;

/// Identifies a token bucket: a kind of request and its sender. A name is combined with the address
/// that uses it, so that nobody else can exhaust a member's allowance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RateKey {
    /// All stream requests from an address: join, pull and catch-up.
    Requests(IpAddr),
    /// Pulls of the member table, by a hash of the sender's name.
    Pulls(IpAddr, u64),
    /// Requests to the coordinator, by a hash of the sender's name.
    Calls(IpAddr, u64),
    /// This node's fetches of the views that an address advertises.
    Views(IpAddr),
}

impl RateKey {
    pub(crate) fn pulls(of: &str, at: IpAddr) -> RateKey {
        RateKey::Pulls(at, xxh3_64(of.as_bytes()))
    }

    pub(crate) fn calls(of: &str, at: IpAddr) -> RateKey {
        RateKey::Calls(at, xxh3_64(of.as_bytes()))
    }

    /// The burst size and the rate per second.
    fn burst_and_rate(self) -> (u32, u32) {
        match self {
            RateKey::Requests(_) => limits::REQUESTS,
            RateKey::Pulls(..) => limits::PULLS,
            RateKey::Calls(..) => limits::CALLS,
            RateKey::Views(_) => limits::SHOWN_VIEWS,
        }
    }
}

/// The buckets that are not full, at most [`limits::SHARES`].
#[derive(Debug, Default)]
pub(crate) struct RateLimiter {
    full_at: BTreeMap<RateKey, Time>,
    /// The number of buckets above which the full ones are removed.
    prune_at: usize,
}

impl RateLimiter {
    /// Takes a token. Returns false if there is none.
    fn take(&mut self, key: RateKey, now: Time) -> bool {
        let (burst, per_second) = key.burst_and_rate();
        let token = Duration::from_secs(1) / per_second;
        let full_at = self.full_at.get(&key).map_or(now, |at| (*at).max(now));
        if full_at.since(now) > token * (burst - 1) {
            return false;
        }
        if self.full_at.insert(key, full_at + token).is_none() {
            self.prune(now);
        }
        true
    }

    /// Takes a token. If there is none, counts a dropped request and returns false.
    pub(crate) fn allow(&mut self, key: RateKey, now: Time, stats: &mut Stats) -> bool {
        let may = self.take(key, now);
        stats.dropped.rate += u64::from(!may);
        may
    }

    fn prune(&mut self, now: Time) {
        if self.full_at.len() <= self.prune_at.max(PRUNE_MIN) {
            return;
        }
        self.full_at.retain(|_, at| *at > now);
        while self.full_at.len() > limits::SHARES {
            // Evict the bucket that is closest to full, because the least information is lost.
            let first = self.full_at.iter().min_by_key(|(_, at)| **at);
            let Some(key) = first.map(|(key, _)| *key) else {
                return;
            };
            self.full_at.remove(&key);
        }
        self.prune_at = (2 * self.full_at.len()).min(limits::SHARES);
    }

    pub(crate) fn check_invariants(&self) {
        assert!(self.full_at.len() <= limits::SHARES);
        assert!(
            self.prune_at <= limits::SHARES,
            "pruning starts before the limit"
        );
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.full_at.len()
    }
}

/// Full buckets are not removed while there are at most this many.
const PRUNE_MIN: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    fn address(number: u32) -> IpAddr {
        std::net::Ipv4Addr::from_bits(number).into()
    }

    /// Returns how many of `tries` requests are allowed.
    fn taken(rates: &mut RateLimiter, key: RateKey, tries: u32, now: Time) -> u32 {
        (0..tries).map(|_| u32::from(rates.take(key, now))).sum()
    }

    #[test]
    fn a_burst_is_allowed_and_then_the_steady_rate() {
        for key in [
            RateKey::Requests(address(1)),
            RateKey::pulls("a", address(1)),
            RateKey::calls("a", address(1)),
            RateKey::Views(address(1)),
        ] {
            let (burst, per_second) = key.burst_and_rate();
            let mut rates = RateLimiter::default();
            assert_eq!(taken(&mut rates, key, 2 * burst, at(0)), burst);
            let later = taken(&mut rates, key, 2 * burst, at(1000));
            assert_eq!(later, per_second.min(burst), "{key:?}");
            assert_eq!(taken(&mut rates, key, 1, at(1000)), 0);
            assert_eq!(taken(&mut rates, key, 1, at(3_600_000)), 1);
        }
    }

    #[test]
    fn one_peer_cannot_exhaust_the_bucket_of_another() {
        let mut rates = RateLimiter::default();
        let spent = RateKey::pulls("a", address(1));
        taken(&mut rates, spent, 10_000, at(0));
        assert!(!rates.take(spent, at(0)));
        for other in [
            RateKey::pulls("b", address(1)),
            RateKey::pulls("a", address(2)),
            RateKey::calls("a", address(1)),
            RateKey::Requests(address(1)),
        ] {
            assert!(rates.take(other, at(0)), "{other:?}");
        }
    }

    #[test]
    fn buckets_are_bounded_and_full_ones_are_dropped() {
        let mut rates = RateLimiter::default();
        let spent = RateKey::Requests(address(0));
        taken(&mut rates, spent, 10_000, at(0));
        for number in 1..=limits::SHARES as u32 + 200 {
            assert!(rates.take(RateKey::Requests(address(number)), at(0)));
            assert!(rates.len() <= limits::SHARES, "{number}");
        }
        assert!(!rates.take(spent, at(0)), "the one that asked most is kept");
        for number in 0..100 {
            rates.take(RateKey::Views(address(number)), at(3_600_000));
        }
        assert!(rates.len() <= 100, "those that are full are forgotten");
    }
}
