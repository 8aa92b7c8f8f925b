//! Whether this node hears anybody at all. One that does not knows nothing about others, and keeps
//! its findings to itself (design: Accuracy).

use super::probes::{Round, Stage};
use crate::base::{Config, Time};

#[derive(Debug, Default)]
pub(super) struct Isolation {
    last_heard: Time,
    is_isolated: bool,
    last_ended: Time,
    /// A round got no answer even from its relays, and no round has been answered since.
    is_unanswered: bool,
}

impl Isolation {
    pub(super) fn is_isolated(&self) -> bool {
        self.is_isolated
    }

    /// Somebody was heard. Returns whether that ends an isolation.
    pub(super) fn end(&mut self, now: Time) -> bool {
        self.last_heard = now;
        if self.is_isolated {
            self.last_ended = now;
        }
        std::mem::take(&mut self.is_isolated)
    }

    /// A round was answered. Returns whether it is the first since this node may have been unable
    /// to send. Hearing from others does not show that it can.
    pub(super) fn note_answer(&mut self) -> bool {
        std::mem::take(&mut self.is_unanswered)
    }

    /// Whether a round began during an isolation that is over, so that it must be repeated.
    pub(super) fn ended_during(&self, round: &Round) -> bool {
        !self.is_isolated && round.sent < self.last_ended
    }

    /// A round got no answer. If neither its relays nor anybody else was heard, that says more
    /// about this node than about the target.
    pub(super) fn note_silence(&mut self, round: &Round, config: &Config, now: Time) {
        let had_relays = round.stage == Stage::Indirect && round.silent_relays().count() > 0;
        let is_quiet = now.since(self.last_heard) >= config.probe_timeout_max * 2;
        self.is_isolated |= had_relays && is_quiet && self.last_heard <= round.sent;
        self.is_unanswered |= had_relays && !round.was_nacked();
    }
}
