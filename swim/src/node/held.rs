//! Models a prober thread that blocks in a send, as memberlist's does.
//!
//! Only the simulator uses this, to reproduce the measurements of the papers. While the prober is
//! held, the first probe that is due blocks in its send, and the prober does nothing more until it
//! is released. All other timers keep running.

use super::{Node, Timer};
use crate::detector::Stage;
use crate::time::Time;

/// The state of the prober thread.
#[derive(Clone, Debug, Default)]
pub(super) struct Prober {
    held: bool,
    /// It is blocked in a send.
    stuck: bool,
    /// The timers that expired while it was blocked, in order.
    due: Vec<Timer>,
}

impl Prober {
    /// Whether this timer has expired and is waiting for the prober.
    pub(super) fn holds(&self, timer: &Timer) -> bool {
        self.due.contains(timer)
    }
}

impl Node {
    /// Makes the prober block in its next send.
    pub fn hold_prober(&mut self) {
        self.prober.held = true;
    }

    /// Unblocks the prober. A round that has timed out in the meantime sends to its relays, and
    /// fails without waiting for them.
    pub fn release_prober(&mut self, now: Time) {
        self.enter(now);
        let Prober { due, .. } = std::mem::take(&mut self.prober);
        for timer in due {
            if let Timer::Round(seq) = timer {
                self.on_held_round(seq, now);
            } else {
                self.on_timer(timer, now);
            }
        }
    }

    fn on_held_round(&mut self, seq: u32, now: Time) {
        let Some(round) = self.probes.get(seq) else {
            return;
        };
        let over = now.since(round.sent) >= self.health.stretch(self.config.period);
        let widens = round.stage == Stage::Direct;
        if widens {
            self.widen_round(seq, now);
        }
        // Relays that were asked before the block have already timed out.
        if over || !widens {
            self.on_round_failed(seq, None, now);
        }
    }

    /// Whether the timer has to wait for the prober.
    pub(super) fn prober_waits(&mut self, timer: &Timer) -> bool {
        let (Timer::Tick | Timer::Beat(_) | Timer::Round(_)) = timer else {
            return false;
        };
        if self.prober.stuck {
            self.prober.due.push(timer.clone());
            return true;
        }
        let only_judges = |seq: &u32| {
            let round = self.probes.get(*seq);
            round.is_none_or(|round| round.stage == Stage::Indirect)
        };
        let sends = !matches!(timer, Timer::Round(seq) if only_judges(seq));
        self.prober.stuck = self.prober.held && sends;
        false
    }
}
