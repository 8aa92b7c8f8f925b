//! Adapts the length of election rounds to slow links.

use std::time::Duration;

/// An election counts only answers to the current round, so nobody is ever elected if answers take
/// longer than a round. In that case the rounds are lengthened until someone holds the lease.
#[derive(Debug)]
pub(super) struct Pace {
    /// The number of the current round, as it appears in heartbeats.
    round: u32,
    /// The number of answers to it.
    answers: u64,
    /// Whether an answer to an earlier round arrived during it.
    is_late: bool,
    /// The length that the answers have been found to need, and its limit.
    needed: Duration,
    longest: Duration,
}

impl Pace {
    /// With a round trip of more than half the `lease` setting, no lease could be kept.
    pub(super) fn new(lease: Duration) -> Pace {
        Pace {
            round: 1,
            answers: 0,
            is_late: false,
            needed: Duration::ZERO,
            longest: lease / 5 * 3,
        }
    }

    pub(super) fn set_lease(&mut self, lease: Duration) {
        self.longest = Pace::new(lease).longest;
    }

    /// The minimum length of a round.
    pub(super) fn needed(&self) -> Duration {
        self.needed.min(self.longest)
    }

    /// Sets the length for a measured round trip to a majority.
    pub(super) fn allow_for(&mut self, round_trip: Duration) {
        self.needed = round_trip / 4 * 5;
    }

    pub(super) fn on_answer(&mut self, round: u32) {
        if round == self.round {
            self.answers += 1;
        } else {
            self.is_late = true;
        }
    }

    /// Resets the round length, because someone holds the lease.
    pub(super) fn on_lease(&mut self) {
        self.needed = Duration::ZERO;
    }

    /// Ends a round of this length in a configuration of this many voters.
    pub(super) fn next_round(&mut self, length: Duration, voters: u64) {
        let is_majority = (self.answers + 1) * 2 > voters;
        if self.is_late && !is_majority {
            self.needed = length * 2;
        }
        self.round = self.round.wrapping_add(1);
        self.answers = 0;
        self.is_late = false;
    }
}
