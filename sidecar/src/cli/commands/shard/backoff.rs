//! Exponential back-off for something that is restarted whenever it ends.

use std::time::Duration;

const FIRST_DELAY: Duration = Duration::from_millis(100);

/// A run of this length resets the delay.
const STABLE_RUN: Duration = Duration::from_secs(10);

pub(super) struct Backoff {
    next: Duration,
    max: Duration,
}

impl Backoff {
    pub(super) fn up_to(max: Duration) -> Backoff {
        let next = FIRST_DELAY;
        Backoff { next, max }
    }

    /// Returns the delay before the next start.
    pub(super) fn after_run_of(&mut self, length: Duration) -> Duration {
        if length >= STABLE_RUN {
            self.next = FIRST_DELAY;
        }
        let delay = self.next;
        self.next = self.max.min(delay * 2);
        delay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_its_limit_and_a_stable_run_resets_it() {
        let mut backoff = Backoff::up_to(Duration::from_millis(500));
        let runs = [0, 0, 9, 0, 0, 10, 0].map(Duration::from_secs);
        let delays = runs.map(|run| backoff.after_run_of(run).as_millis());
        assert_eq!(delays, [100, 200, 400, 500, 500, 100, 200]);
    }
}
