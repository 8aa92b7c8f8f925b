//! Bursts of loss on one link, modelled as a two-state Markov chain (Gilbert 1960, Elliott 1963).

use super::faults::Burst;
use crate::base::Time;
use crate::sim::dice::Dice;

/// When a link was last sampled, and whether it was in a burst then. Only packets sample it, so an
/// idle link costs nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BurstState {
    last_sample: Option<(Time, bool)>,
}

impl BurstState {
    /// Draws whether the link is in a burst at `now`, given the previous sample.
    ///
    /// The influence of the previous sample decays at the rate `1/lasts + 1/gap`.
    pub(super) fn sample(&mut self, burst: &Burst, now: Time, dice: &mut Dice) -> bool {
        let gap = burst.every.saturating_sub(burst.lasts).as_secs_f64();
        let lasts = burst.lasts.as_secs_f64();
        let often = lasts / (lasts + gap);
        let probability = match self.last_sample {
            None => often,
            Some((before, in_burst)) => {
                let passed = now.since(before).as_secs_f64();
                let remembers = e_to_minus(passed * (1.0 / lasts + 1.0 / gap));
                let was = if in_burst { 1.0 } else { 0.0 };
                often + (was - often) * remembers
            }
        };
        let in_burst = dice.chance(probability);
        let at = self.last_sample.map_or(now, |(before, _)| before.max(now));
        self.last_sample = Some((at, in_burst));
        in_burst
    }
}

/// Computes `exp(-x)` with basic arithmetic only, so that the result is the same on every machine.
fn e_to_minus(x: f64) -> f64 {
    if x > 40.0 {
        return 0.0;
    }
    // (1 + x/2^16 + (x/2^16)^2/2) to the power of -2^16.
    let small = x / 65_536.0;
    let mut power = 1.0 / (1.0 + small + small * small / 2.0);
    for _ in 0..16 {
        power = power * power;
    }
    power
}

#[cfg(test)]
mod tests;
