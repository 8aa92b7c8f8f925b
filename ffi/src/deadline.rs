//! The `timeout_ms` arguments of the C API.

use std::time::{Duration, Instant};

/// Converts milliseconds to a duration. A negative value means no limit.
pub(crate) fn timeout(timeout_ms: i64) -> Duration {
    u64::try_from(timeout_ms).map_or(Duration::MAX, Duration::from_millis)
}

/// The time at which a wait ends, which may be never.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    start: Instant,
    timeout: Duration,
}

impl Deadline {
    /// Expires after `timeout_ms`, or never if that is negative.
    pub(crate) fn after(timeout_ms: i64) -> Deadline {
        Deadline {
            start: Instant::now(),
            timeout: timeout(timeout_ms),
        }
    }

    pub(crate) fn waited(&self) -> Duration {
        self.start.elapsed()
    }

    pub(crate) fn left(&self) -> Duration {
        self.timeout.saturating_sub(self.start.elapsed())
    }
}
