//! The delays before work is restarted, or a group is joined again.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const FIRST_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(10);

/// The delay after an attempt that has ended by itself. A long attempt resets it.
pub(super) fn next_delay(previous: Duration, lasted: Duration) -> Duration {
    match lasted < MAX_DELAY {
        true => (previous * 2).clamp(FIRST_DELAY, MAX_DELAY),
        false => FIRST_DELAY,
    }
}

/// The delay before the next work on each shard.
#[derive(Debug, Default)]
pub(super) struct Restarts(Mutex<HashMap<u32, Duration>>);

impl Restarts {
    pub(super) fn delay(&self, shard: u32) -> Duration {
        self.delays().get(&shard).copied().unwrap_or_default()
    }

    /// `ended_early` is how long the work has lasted, if it was not asked to stop.
    pub(super) fn record(&self, shard: u32, ended_early: Option<Duration>) {
        let delay = ended_early.map(|lasted| next_delay(self.delay(shard), lasted));
        self.delays().insert(shard, delay.unwrap_or_default());
    }

    fn delays(&self) -> MutexGuard<'_, HashMap<u32, Duration>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
