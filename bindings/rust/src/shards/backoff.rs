//! The delays before work is restarted, or a group is joined again.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const FIRST_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(10);

/// The delay after an attempt that has ended by itself. A long attempt resets it.
pub(super) fn next_delay(previous: Duration, lasted: Duration) -> Duration {
    match lasted < MAX_DELAY {
        true => (previous * 2).clamp(FIRST_DELAY, MAX_DELAY),
        false => FIRST_DELAY,
    }
}

/// For each shard whose work has ended early: the delay, and when it is over. It does not begin
/// again with each grant, or a shard that keeps moving would never run.
#[derive(Debug, Default)]
pub(super) struct Restarts(Mutex<HashMap<u32, (Duration, Instant)>>);

impl Restarts {
    /// When the next work on a shard may start, if that is delayed.
    pub(super) fn start_of(&self, shard: u32) -> Option<Instant> {
        self.delays().get(&shard).map(|(_, start)| *start)
    }

    /// `ended_early` is how long the work has lasted, if it was not asked to stop.
    pub(super) fn record(&self, shard: u32, ended_early: Option<Duration>, now: Instant) {
        let mut delays = self.delays();
        let previous = delays.remove(&shard).map(|(delay, _)| delay);
        if let Some(lasted) = ended_early {
            let delay = next_delay(previous.unwrap_or_default(), lasted);
            delays.insert(shard, (delay, now + delay));
        }
    }

    fn delays(&self) -> MutexGuard<'_, HashMap<u32, (Duration, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_early_end_doubles_the_delay_of_its_shard_until_a_long_or_stopped_run() {
        let (restarts, now) = (Restarts::default(), Instant::now());
        let runs = [Some(0), Some(9), Some(0), Some(10), Some(0), None];
        let delays = runs.map(|seconds| {
            restarts.record(1, seconds.map(Duration::from_secs), now);
            assert_eq!(restarts.start_of(2), None);
            (restarts.start_of(1).unwrap_or(now) - now).as_millis()
        });
        assert_eq!(delays, [100, 200, 400, 100, 200, 0]);
        assert_eq!(next_delay(MAX_DELAY, Duration::ZERO), MAX_DELAY);
    }
}
