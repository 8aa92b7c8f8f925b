//! Tracks whether this node receives any traffic. An isolated node cannot judge others, so it does
//! not report its failed probes (design: Accuracy).

use super::Node;
use crate::agreement::Replica;
use crate::detector::{Round, Stage};
use crate::event::Silence;
use crate::time::Time;

#[derive(Debug, Default)]
pub(super) struct Isolation {
    /// When anything was last received.
    last: Time,
    /// A round failed, and nothing has been received since it began.
    isolated: bool,
    /// When the last isolation ended.
    resumed: Time,
}

impl Isolation {
    pub(super) fn is_isolated(&self) -> bool {
        self.isolated
    }
}

impl Node {
    /// Records incoming traffic of any kind, which ends an isolation.
    pub(super) fn hear_somebody(&mut self, now: Time) {
        self.isolation.last = now;
        if std::mem::take(&mut self.isolation.isolated) {
            self.isolation.resumed = now;
            self.recheck_suspects(now);
            self.agree(Replica::resume_reports);
        }
    }

    /// Whether a round began before the last isolation ended, and so must be repeated.
    pub(super) fn is_out_of_isolation(&self, round: &Round) -> bool {
        !self.isolation.isolated && round.sent < self.isolation.resumed
    }

    /// Checks for isolation after a failed round. If the relays did not answer either, and nothing
    /// else has arrived for a while, the fault is more likely here than at the target. This needs
    /// relays, and is disabled without verdicts, because SWIM and Lifeguard have no such rule.
    pub(super) fn listen_after(&mut self, round: &Round, silence: Silence, now: Time) {
        if !self.config.parts.verdicts {
            return;
        }
        match silence {
            Silence::CutOff | Silence::Stalled => {
                let relayed = round.stage == Stage::Indirect && round.silent_relays() > 0;
                let quiet = now.since(self.isolation.last) >= self.config.probe_timeout_max * 2;
                self.isolation.isolated |= relayed && quiet && self.isolation.last <= round.sent;
            }
            // The target's host responded.
            Silence::Refused | Silence::Replaced => self.hear_somebody(now),
        }
    }

    /// Whether this node receives no traffic at all.
    pub(super) fn is_isolated(&self) -> bool {
        self.isolation.is_isolated()
    }
}
