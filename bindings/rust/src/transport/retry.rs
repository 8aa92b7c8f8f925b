//! The pause before a request is repeated.

use std::hash::{BuildHasher, RandomState};
use std::panic::AssertUnwindSafe;
use std::time::{Duration, Instant};

use crate::error::Error;
use crate::transport::waiting::Readiness;

const FIRST_DELAY: Duration = Duration::from_millis(5);
const MAX_DELAY: Duration = Duration::from_millis(100);

/// The same for the requests of a burst, whose retries would otherwise use up the CPU.
const MAX_BURST_DELAY: Duration = Duration::from_millis(400);

/// An exponential backoff. The first attempt is due immediately.
#[derive(Debug, Default)]
pub(crate) struct Retry {
    delay: Duration,
    at: Option<Instant>,
    cause: AssertUnwindSafe<Option<Error>>,
}

impl Retry {
    /// Records a failed attempt. A full listen queue has no error.
    pub(crate) fn schedule(&mut self, cause: Option<Error>) {
        self.back_off(MAX_DELAY, cause);
    }

    /// The same for a request that may be one of thousands.
    pub(crate) fn schedule_in_burst(&mut self, cause: Option<Error>) {
        self.back_off(MAX_BURST_DELAY, cause);
    }

    fn back_off(&mut self, limit: Duration, cause: Option<Error>) {
        self.delay = (self.delay * 2).clamp(FIRST_DELAY, limit);
        // Requests that were refused together must not return together.
        let jitter = (RandomState::new().hash_one(()) % 512) as f64 / 1024.0;
        self.at = Some(Instant::now() + self.delay.mul_f64(1.0 - jitter));
        *self.cause = cause;
    }

    pub(crate) fn delay(&self) -> Duration {
        self.delay
    }

    pub(crate) fn is_due(&self) -> bool {
        self.at.is_none_or(|at| at <= Instant::now())
    }

    pub(crate) fn awaits(&self) -> Readiness<'static> {
        Readiness::until(self.at.unwrap_or_else(Instant::now), None)
    }

    /// Why the last attempt failed.
    pub(crate) fn take_cause(&mut self) -> Option<Error> {
        self.cause.take()
    }
}
