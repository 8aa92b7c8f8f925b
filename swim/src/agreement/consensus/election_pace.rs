//! Adapts the length of election rounds to slow links.

/// The maximum factor by which a round is lengthened.
const STRETCH_MAX: u32 = 10;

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
    stretch: u32,
}

impl Pace {
    pub(super) fn new() -> Pace {
        Pace {
            round: 1,
            answers: 0,
            is_late: false,
            stretch: 1,
        }
    }

    /// The factor by which rounds are currently lengthened.
    pub(super) fn stretch(&self) -> u32 {
        self.stretch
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
        self.stretch = 1;
    }

    /// Ends a round in a configuration of this many voters.
    pub(super) fn next_round(&mut self, voters: u64) {
        let is_majority = (self.answers + 1) * 2 > voters;
        if self.is_late && !is_majority {
            self.stretch = (self.stretch * 2).min(STRETCH_MAX);
        }
        self.round = self.round.wrapping_add(1);
        self.answers = 0;
        self.is_late = false;
    }
}
