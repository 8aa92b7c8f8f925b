//! The time at which the holder of a lease must begin to stop.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use event_listener::{Event, Listener};

use crate::transport::clock;

/// How long a check waits for the reader. It waits in steps, because another pause of the process
/// would use up a single timeout.
const CATCH_UP_STEP: Duration = Duration::from_millis(50);
const CATCH_UP_STEPS: usize = 10;

/// Any thread may check it. It has no mutex, so a check in a tight loop cannot delay the reader.
#[derive(Debug, Default)]
pub(crate) struct Deadline {
    /// The bits of a time of `CLOCK_BOOTTIME`. The reader clears it once it has passed.
    stop_at: AtomicU64,
    has_reader: AtomicBool,
    changed: Event,
}

/// Exists while a thread reads the renewals as they arrive.
pub(crate) struct Reading(Arc<Deadline>);

impl Deadline {
    pub(crate) fn get(&self) -> Option<f64> {
        Some(f64::from_bits(self.stop_at.load(Ordering::Acquire))).filter(|at| *at > 0.0)
    }

    pub(crate) fn set(&self, stop_at: Option<f64>) {
        let bits = stop_at.unwrap_or_default().to_bits();
        self.stop_at.store(bits, Ordering::Release);
        self.changed.notify(usize::MAX);
    }

    pub(crate) fn start_reading(self: &Arc<Deadline>) -> Reading {
        self.has_reader.store(true, Ordering::Release);
        Reading(Arc::clone(self))
    }

    /// The time until the holder must begin to stop. After a pause of the process, a renewal
    /// usually waits unread, so the reader gets a moment before this returns zero.
    pub(crate) fn left(&self) -> Duration {
        for _ in 0..CATCH_UP_STEPS {
            if let Some(left) = self.known_left() {
                return left;
            }
            let changed = self.changed.listen();
            if self.known_left().is_none() {
                changed.wait_timeout(CATCH_UP_STEP);
            }
        }
        self.known_left().unwrap_or_default()
    }

    /// `None` if the time has passed, and the reader has yet to look for a renewal.
    pub(crate) fn known_left(&self) -> Option<Duration> {
        let left = self.get().map_or(0.0, |at| at - clock::now());
        let is_final = !self.has_reader.load(Ordering::Acquire);
        (Duration::try_from_secs_f64(left).ok()).or(is_final.then_some(Duration::ZERO))
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        self.0.has_reader.store(false, Ordering::Release);
        self.0.changed.notify(usize::MAX);
    }
}
