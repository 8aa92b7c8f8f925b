//! Tracks when lock leases expire. They last longer than the lease of the coordinator that granted
//! them.
//!
//! A new coordinator does not know the existing locks, so it waits until all their leases have
//! expired. It learns that time from the voters. Each lease request states how long after it all
//! lock leases granted under it expire, and the coordinator keeps to that. A majority therefore
//! knows the time. One of them is in the majority that grants the next lease, and includes the time
//! in its grant. This holds however the previous lease ended. A voter that started recently, or is
//! new in this configuration, may have missed a request, so it reports the longest possible time.
//!
//! The first request of a ballot allows no lock leases. Its answers report those of earlier
//! coordinators.

use std::time::Duration;

use super::Consensus;
use super::lease_length::{is_short, nominal_lease};
use crate::config::Config;
use crate::time::Time;

/// The minimum length of a lock lease.
const SHORTEST: Duration = Duration::from_secs(3);

/// The interval at which lock leases are renewed.
const RENEWAL: Duration = Duration::from_millis(250);

/// With short leases: the minimum length of a lock lease, its multiple of the coordinator's lease,
/// and the interval at which it is renewed.
const SHORTEST_SHORT: Duration = Duration::from_secs(1);
const SHORT_FACTOR: u32 = 3;
const RENEWAL_SHORT: Duration = Duration::from_millis(100);

/// Two clocks can drift apart by one part in this many.
const DRIFT: u32 = 50;

/// The interval at which a member renews its leases of locks and shards.
pub(crate) fn lock_renewal(config: &Config) -> Duration {
    match is_short(config.lease) {
        true => RENEWAL_SHORT,
        false => RENEWAL,
    }
}

/// The maximum length of a lock lease, for this `lease` setting.
pub(crate) fn longest_lock_lease(setting: Duration) -> Duration {
    lock_lease(nominal_lease(setting))
}

/// The length of lock leases for a coordinator lease of this length, counted from its request.
///
/// A lock holder shuts down when a third of its lease is left. The other two thirds must outlast a
/// failover, which takes slightly more than the coordinator lease, plus the time since the last
/// renewal.
fn lock_lease(lease: Duration) -> Duration {
    let gap = lease / 10 * 11 + RENEWAL + Duration::from_millis(50);
    (gap / 2 * 3).max(SHORTEST)
}

/// What a voter knows about outstanding lock leases.
#[derive(Clone, Debug)]
pub(super) struct LockLeases {
    /// The maximum length of a lock lease.
    longest: Duration,
    /// Whether the `lease` setting selects short leases.
    is_short: bool,
    /// When the lock leases of all coordinators have expired.
    lock_expiry: Time,
    /// When the lock leases from before this voter got its own lease have expired.
    former: Time,
    /// As the leader, the time by which the lock leases that it grants now must expire.
    ends: Option<Time>,
}

impl LockLeases {
    /// The state of a voter that has just started, and so assumes the longest outstanding lease.
    /// `earlier` is the `lease` setting before a restart, or zero.
    pub(super) fn new(setting: Duration, earlier: Duration, now: Time) -> LockLeases {
        let mut lock_leases = LockLeases {
            longest: lock_lease(nominal_lease(setting).max(earlier)),
            is_short: is_short(setting),
            lock_expiry: now,
            former: now,
            ends: None,
        };
        lock_leases.record(None, now);
        lock_leases.former = lock_leases.lock_expiry;
        lock_leases
    }

    /// The length of lock leases for a coordinator lease of this length. An operator who raises the
    /// `lease` setting wants locks to survive longer outages, however calm the network is now.
    pub(super) fn length_for(&self, lease: Duration) -> Duration {
        if self.is_short {
            return (lease.min(self.longest) * SHORT_FACTOR).clamp(SHORTEST_SHORT, self.longest);
        }
        if self.longest > lock_lease(Config::lan().lease) {
            return self.longest;
        }
        lock_lease(lease.min(self.longest)).min(self.longest)
    }

    /// Records that all lock leases expire within `lock_expiry`. An earlier release sends no value,
    /// which counts as the maximum.
    pub(super) fn record(&mut self, lock_expiry: Option<Duration>, now: Time) {
        let lock_expiry = lock_expiry.unwrap_or(self.longest);
        self.lock_expiry = self
            .lock_expiry
            .max(now + lock_expiry + lock_expiry / DRIFT);
    }

    /// The time until all lock leases have expired.
    pub(super) fn left(&self, now: Time) -> Duration {
        self.lock_expiry.since(now)
    }

    /// Records that this voter has acquired the coordinator lease.
    pub(super) fn begin(&mut self) {
        self.former = self.lock_expiry;
    }

    /// Records that a majority knows that this leader's lock leases may last until `at`.
    pub(super) fn extend_deadline(&mut self, at: Time) {
        self.ends = self.ends.max(Some(at));
    }

    /// Stops this voter from granting locks, because it no longer leads or has a new ballot.
    pub(super) fn forget_own(&mut self) {
        self.ends = None;
    }

    /// The time by which lock leases granted now must expire, or `None` if none may be granted.
    pub(super) fn ends(&self) -> Option<Time> {
        self.ends
    }

    /// When the lock leases of earlier coordinators have expired.
    pub(super) fn former(&self) -> Time {
        self.former
    }
}

impl Consensus {
    /// The time by which lock leases granted now must expire. A sole voter has no successor to
    /// inform, so it can always grant the full length.
    pub(crate) fn lock_deadline(&self, now: Time) -> Option<Time> {
        match self.paxos {
            Some(_) => self.leases.lock_leases.ends(),
            None => Some(now + self.leases.lock_leases.length_for(Duration::ZERO)),
        }
    }

    /// When the lock leases of earlier coordinators have expired.
    pub(crate) fn earlier_locks_end(&self) -> Time {
        self.leases.lock_leases.former()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two thirds of a lock lease outlast the longest time without a coordinator.
    #[test]
    fn a_lock_lease_outlasts_a_failover() {
        let ms = Duration::from_millis;
        for coordinators in [0, 500, 800, 1_600, 2_400, 8_000, 60_000] {
            let lock_lease = lock_lease(ms(coordinators));
            let patience = lock_lease / 3 * 2 - RENEWAL;
            assert!(
                patience >= ms(coordinators) / 100 * 105,
                "{coordinators} ms: {lock_lease:?}"
            );
            assert!(
                coordinators > 1_500 || lock_lease == ms(3_000),
                "{coordinators} ms: {lock_lease:?}"
            );
        }
    }
}
