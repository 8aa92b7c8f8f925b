//! The scheduling delays of a process that is starved of CPU.

use std::ops::Range;
use std::time::Duration;

use super::dice::Dice;
use crate::base::Time;

/// The ranges from which wakeup and input delays are drawn. `0..0` means no delay.
#[derive(Clone, Debug, Default)]
pub(super) struct Lateness {
    wakes: Range<Duration>,
    inputs: Range<Duration>,
    /// The delay drawn for the current deadline. Drawing again could make the wakeup earlier.
    drawn: Option<(Time, Duration)>,
    /// When the process will handle its queued input, or `None` if there is none.
    turn: Option<Time>,
}

impl Lateness {
    pub(super) fn new(wakes: Range<Duration>, inputs: Range<Duration>) -> Lateness {
        Lateness {
            wakes,
            inputs,
            drawn: None,
            turn: None,
        }
    }

    /// Whether inputs are handled without delay.
    pub(super) fn has_no_input_delay(&self) -> bool {
        is_zero(&self.inputs)
    }

    /// Whether neither wakeups nor inputs are delayed.
    pub(super) fn has_no_delay(&self) -> bool {
        is_zero(&self.wakes) && is_zero(&self.inputs)
    }

    /// The delay of the wakeup for a deadline.
    pub(super) fn wake_delay(&mut self, deadline: Time, dice: &mut Dice) -> Duration {
        if is_zero(&self.wakes) {
            return Duration::ZERO;
        }
        match self.drawn {
            Some((at, late)) if at == deadline => late,
            Some(_) | None => {
                let late = dice.duration(&self.wakes);
                self.drawn = Some((deadline, late));
                late
            }
        }
    }

    /// Schedules a turn to handle a new input. Returns `None` if a turn is already scheduled, in
    /// which case the input is handled then.
    pub(super) fn next_turn(&mut self, now: Time, dice: &mut Dice) -> Option<Time> {
        if self.turn.is_some() {
            return None;
        }
        self.turn = Some(now + dice.duration(&self.inputs));
        self.turn
    }

    pub(super) fn is_turn(&self, now: Time) -> bool {
        self.turn == Some(now)
    }

    /// Records that the process has handled all its queued input.
    pub(super) fn end_turn(&mut self) {
        self.turn = None;
    }
}

fn is_zero(range: &Range<Duration>) -> bool {
    range.start.is_zero() && range.end.is_zero()
}

#[cfg(test)]
mod tests;
