//! Local health: how far this node can trust its own observations (Lifeguard section IV-A).

use std::time::Duration;

use crate::base::limits;

/// The local health score, from 0 (healthy) to [`limits::HEALTH`]. It lengthens this node's
/// timeouts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Health(u8);

impl Health {
    pub(crate) fn score(self) -> u8 {
        self.0
    }

    /// Records a sign of local trouble: a missing nack, a refuted suspicion or a late timer.
    pub(crate) fn worsen(&mut self, by: u8) {
        self.0 = self.0.saturating_add(by).min(limits::HEALTH);
    }

    /// Records an answered probe.
    pub(crate) fn improve(&mut self) {
        self.0 = self.0.saturating_sub(1);
    }

    /// Multiplies a timeout by (score + 1).
    pub(crate) fn stretch(self, timeout: Duration) -> Duration {
        timeout * (u32::from(self.0) + 1)
    }
}
