//! The pause before a request is repeated.

use std::panic::AssertUnwindSafe;
use std::time::{Duration, Instant};

use crate::error::Error;
use crate::transport::waiting::Readiness;

const FIRST_DELAY: Duration = Duration::from_millis(5);
const MAX_DELAY: Duration = Duration::from_millis(100);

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
        self.delay = (self.delay * 2).clamp(FIRST_DELAY, MAX_DELAY);
        self.at = Some(Instant::now() + self.delay);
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
