//! What a coordinator lends: locks, which their holders have for longer than its own lease lasts.
//!
//! Who leads next knows nothing of them, and waits until all are back. The voters tell it when that
//! is. With each request for its lease a coordinator says how long after it all is back that it
//! lends by that lease, and keeps to it. So a majority knows that; one of them is in the majority
//! that grants the next lease, and says so with its grant. That holds however the former lease
//! ended. Whoever was started lately, or has not voted in this configuration for long, may have
//! missed such a request, and speaks of the longest time that there may be.
//!
//! The first request of a ballot says nothing: its answers tell what others lent.

use std::time::Duration;

use super::Consensus;
use crate::config::Config;
use crate::time::Time;

/// A loan lasts for so long at least.
const SHORTEST: Duration = Duration::from_secs(3);

/// Loans are renewed as often.
pub(crate) const RENEWAL: Duration = Duration::from_millis(250);

/// Of so much one clock may be ahead of another one: one in fifty.
const CLOCKS: u32 = 50;

/// For how long a coordinator lends, from when it asked for a lease of so long.
///
/// Who borrows ends when a third of that is left: so two thirds must outlast the time until the
/// next coordinator decides, which is that of the lease and a bit, and the pause since the last
/// renewal.
pub(crate) fn longest_loan(lease: Duration) -> Duration {
    let gap = lease / 10 * 11 + RENEWAL + Duration::from_millis(50);
    (gap / 2 * 3).max(SHORTEST)
}

/// What a voter knows of them.
#[derive(Clone, Debug)]
pub(super) struct Loans {
    /// How long one lasts at most.
    longest: Duration,
    /// When all are back that any coordinator gave.
    back: Time,
    /// The same, of those before this voter held its lease.
    former: Time,
    /// As who leads: when all must be back that it gives now.
    ends: Option<Time>,
}

impl Loans {
    /// Of a voter that begins to hear of loans, where leases last for so long at most.
    pub(super) fn new(lease: Duration, now: Time) -> Loans {
        let mut loans = Loans {
            longest: longest_loan(lease),
            back: now,
            former: now,
            ends: None,
        };
        loans.hear(None, now);
        loans.former = loans.back;
        loans
    }

    /// For how long a coordinator lends whose leases last so long. An operator who raises the
    /// `lease` setting wants locks to survive longer outages, however calm the network is now.
    pub(super) fn lasting(&self, lease: Duration) -> Duration {
        if self.longest > longest_loan(Config::lan().lease) {
            return self.longest;
        }
        longest_loan(lease.min(self.longest)).min(self.longest)
    }

    /// Another voter says that all are back after so long; an earlier release says nothing.
    pub(super) fn hear(&mut self, back: Option<Duration>, now: Time) {
        let back = back.unwrap_or(self.longest);
        self.back = self.back.max(now + back + back / CLOCKS);
    }

    /// After how long all are back.
    pub(super) fn left(&self, now: Time) -> Duration {
        self.back.since(now)
    }

    /// This voter begins to hold the lease.
    pub(super) fn begin(&mut self) {
        self.former = self.back;
    }

    /// A majority has heard until when this voter, who leads, lends.
    pub(super) fn lend_until(&mut self, at: Time) {
        self.ends = self.ends.max(Some(at));
    }

    /// It leads no more, or with another ballot.
    pub(super) fn forget_own(&mut self) {
        self.ends = None;
    }

    /// When all must be back that it lends now, if it may lend.
    pub(super) fn ends(&self) -> Option<Time> {
        self.ends
    }

    /// When all are back that was lent before it held the lease.
    pub(super) fn former(&self) -> Time {
        self.former
    }
}

impl Consensus {
    /// When all must be back that this voter, who leads, lends now; a voter alone has no successor.
    pub(crate) fn loans_end(&self, now: Time) -> Option<Time> {
        match self.paxos {
            Some(_) => self.leases.loans.ends(),
            None => Some(now + self.leases.loans.lasting(Duration::ZERO)),
        }
    }

    /// When all are back that others lent before this voter held the lease.
    pub(crate) fn former_loans_end(&self) -> Time {
        self.leases.loans.former()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two thirds of a loan outlast the longest time without a coordinator.
    #[test]
    fn a_loan_outlasts_a_change_of_coordinator() {
        let ms = Duration::from_millis;
        for coordinators in [0, 500, 800, 1_600, 2_400, 8_000, 60_000] {
            let loan = longest_loan(ms(coordinators));
            let patience = loan / 3 * 2 - RENEWAL;
            assert!(
                patience >= ms(coordinators) / 100 * 105,
                "{coordinators} ms: {loan:?}"
            );
            assert!(
                coordinators > 1_500 || loan == ms(3_000),
                "{coordinators} ms: {loan:?}"
            );
        }
    }
}
