//! A voter's bound: the lock lease that it assumes to be outstanding after a restart, or when it is
//! new (design: Agreed timing).
//!
//! It is on the disk before the voter grants a longer time. It
//! falls only when no lease that the voter has recorded lasts longer.

use std::time::Duration;

use super::message::Facts;
use super::storage::LogState;
use super::{Consensus, ConsensusSettings, LeaseLength, Survey};
use crate::base::Time;

impl ConsensusSettings {
    pub(super) fn bound(&self, facts: Facts) -> Duration {
        match (facts.voters, facts.configuration) {
            // There has never been another voter.
            (1, 1) => self.locks.longest_nearby().max(self.locks.longest_alone()),
            _ => self.locks.longest().max(self.agreed_bound),
        }
    }

    /// The bound of a voter that starts with this log. A restarted voter has the roster with which
    /// its configuration began, and the log may have lowered the agreed bound since.
    pub(super) fn initial_bound(mut self, facts: Facts, log: &LogState) -> Duration {
        if log.has_bound_of_configuration() {
            self.agreed_bound = Duration::ZERO;
        }
        self.bound(facts).max(log.lock_bound())
    }
}

impl Consensus {
    /// Applies changed settings. As the leader, this voter grants no lock lease above `ceiling`.
    pub(crate) fn follow(&mut self, settings: ConsensusSettings, ceiling: Duration, now: Time) {
        if self.is_over() {
            return;
        }
        if std::mem::replace(&mut self.settings, settings).lease != settings.lease {
            self.lease_length = LeaseLength::new(settings.lease);
            self.leases.set_grant_length(settings.lease);
            self.survey = Survey::new(settings.lease);
            self.pace.set_lease(settings.lease);
            if self.paxos.is_some() {
                self.log.lock().allow_lease(settings.lease);
                self.save_changes();
            }
        }
        self.set_lock_lengths(settings.locks, ceiling, now);
        let bound = settings.bound(self.facts);
        if self.until_locks_within(bound, now).is_zero() {
            self.store_bound(bound);
            if self.log.lock().lease() > settings.lease
                && self.leases.bound_for(now) <= settings.lease
            {
                self.log.lock().limit_lease(settings.lease);
                self.save_changes();
            }
        }
    }

    pub(crate) fn lock_bound(&self) -> Duration {
        self.leases.lock_leases.bound
    }

    pub(super) fn store_bound(&mut self, bound: Duration) {
        if bound != self.lock_bound() {
            let durable = self.durable_bound().min(bound);
            self.leases.lock_leases.bound = bound;
            self.log.lock().set_lock_bound(bound);
            self.save_changes();
            self.bound_save = (self.disk.last, durable);
        }
    }

    pub(super) fn durable_bound(&self) -> Duration {
        let (ticket, before) = self.bound_save;
        if self.disk.saved >= ticket {
            self.lock_bound()
        } else {
            before
        }
    }
}
