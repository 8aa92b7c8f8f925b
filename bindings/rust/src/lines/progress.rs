//! A deadline for the next sign of progress.

use std::time::Duration;

use crate::operations::written;
use crate::shapes::Failure;
use crate::transport::clock;

/// The deadline is checked at each renewal. A longer gap than this, in seconds, means that the
/// process or its host was paused, which must not count against the work.
const LONGEST_GAP: f64 = 0.5;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    limit: Duration,
    waited: f64,
    checked_at: f64,
}

impl Progress {
    pub(crate) fn within(limit: Duration) -> Progress {
        let (waited, checked_at) = (0.0, clock::now());
        Progress {
            limit,
            waited,
            checked_at,
        }
    }

    /// Starts the deadline again.
    pub(crate) fn restart(&mut self) {
        *self = Progress::within(self.limit);
    }

    /// The failure to report, once the deadline has passed.
    pub(crate) fn check(&mut self, now: f64) -> Option<Failure> {
        self.waited += (now - self.checked_at).clamp(0.0, LONGEST_GAP);
        self.checked_at = self.checked_at.max(now);
        let detail = || format!("no progress for {}", written(self.limit));
        (self.waited >= self.limit.as_secs_f64()).then(|| Failure::stalled(detail()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_of_the_process_does_not_use_up_the_deadline() {
        let mut progress = Progress::within(Duration::from_secs(1));
        let start = progress.checked_at;
        assert_eq!(progress.check(start + 0.25), None);
        assert_eq!(progress.check(start + 60.0), None);
        let failure = progress.check(start + 60.3);
        assert_eq!(failure, Some(Failure::stalled("no progress for 1s")));
    }
}
