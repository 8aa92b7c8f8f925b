//! The order in which the waiters of a lock get it, and when a failover should wait. These are pure
//! functions, and have no part in safety.

use std::cmp::Reverse;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::agreement::NetworkHealth;

/// For this long after a holder has failed, the waiters on its member yield to all others.
pub(super) const FAILURE_REMEMBERED: Duration = Duration::from_secs(600);

/// The first and the longest time for which a failure must last when all candidates have failed.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(120));

/// What decides a waiter's turn, before its priority and its time of arrival.
///
/// ```
/// assert!(!muster_swim::WaiterStanding::Drained.can_take_over());
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum WaiterStanding {
    /// The lock is being moved to it, or has been offered to it.
    Chosen,
    /// Nothing speaks for or against it.
    #[default]
    Ready,
    /// The last holder on its member has failed this many milliseconds ago.
    Failed(u32),
    /// It has reported this reason why it must not hold the lock.
    Ineligible(String),
    /// Its member's locks are drained.
    Drained,
    /// Its member is unreachable, or dead and not yet readmitted.
    Unavailable,
}

impl WaiterStanding {
    /// Whether the waiter gets the lock if there is no other.
    pub fn can_take_over(&self) -> bool {
        matches!(self, Self::Chosen | Self::Ready | Self::Failed(_))
    }
}

/// What the coordinator knows of a waiter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Candidate<'a> {
    /// Its position in the order of arrival.
    pub(super) place: u64,
    pub(super) priority: i16,
    pub(super) ineligible: Option<&'a str>,
    pub(super) is_drained: bool,
    pub(super) is_unavailable: bool,
    pub(super) network: NetworkHealth,
    pub(super) is_chosen: bool,
    pub(super) failed_ago: Option<Duration>,
}

impl Candidate<'_> {
    pub(super) fn can_take_over(&self) -> bool {
        self.ineligible.is_none() && !self.is_drained && !self.is_unavailable
    }

    fn recent_failure(&self) -> Option<Duration> {
        self.failed_ago.filter(|ago| *ago < FAILURE_REMEMBERED)
    }

    /// The lowest rank is next.
    pub(super) fn rank(&self) -> impl Ord + use<> {
        (
            !self.can_take_over(),
            !self.is_chosen,
            self.network,
            self.recent_failure().map(Reverse),
            Reverse(self.priority),
            self.place,
        )
    }

    pub(super) fn standing(&self) -> WaiterStanding {
        match (self.ineligible, self.recent_failure()) {
            _ if self.is_unavailable => WaiterStanding::Unavailable,
            _ if self.is_drained => WaiterStanding::Drained,
            (Some(why), _) => WaiterStanding::Ineligible(why.to_owned()),
            _ if self.is_chosen => WaiterStanding::Chosen,
            (None, Some(ago)) => WaiterStanding::Failed(crate::features::leases::millis(ago)),
            (None, None) => WaiterStanding::Ready,
        }
    }
}

/// The place of the waiter that gets the lock next.
pub(super) fn next_holder<'a>(candidates: impl Iterator<Item = Candidate<'a>>) -> Option<u64> {
    let best = candidates.min_by_key(Candidate::rank);
    best.filter(Candidate::can_take_over).map(|of| of.place)
}

/// How long a holder's failure must last before it gives up the lock. `failures` is the number of
/// holders before it that have failed recently, in a row.
///
/// While some candidate has not failed, the next one may do better. Otherwise the cause is probably
/// common to all, and the time doubles with each further failover.
pub(super) fn backoff<'a>(
    candidates: impl Iterator<Item = Candidate<'a>>,
    failures: usize,
) -> Duration {
    let mut failed = 0;
    for candidate in candidates.filter(Candidate::can_take_over) {
        // A degraded one would not get the lock before the holder got it back.
        if candidate.recent_failure().is_none() && candidate.network == NetworkHealth::Sound {
            return Duration::ZERO;
        }
        failed += 1;
    }
    if failed + failures == 0 {
        return Duration::ZERO;
    }
    let doublings = failures.saturating_sub(failed.max(1)).min(8);
    (BACKOFF.0 * (1 << doublings)).min(BACKOFF.1)
}
