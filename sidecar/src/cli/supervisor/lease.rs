//! The deadlines that follow from a lease. All times are readings of `CLOCK_BOOTTIME`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::since_boot;
use crate::shapes::LockLine;

/// How long a lock or a worker's shards are held without a renewal. The default has expired.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(in crate::cli) struct Lease {
    until: Duration,
    length: Duration,
}

impl Lease {
    /// The lease in a `held` line.
    pub(in crate::cli) fn of(line: &LockLine) -> Lease {
        Lease::new(line.until, line.lease_ms)
    }

    /// The lease with these fields of a line.
    pub(in crate::cli) fn new(until: Option<f64>, lease_ms: Option<u64>) -> Lease {
        let seconds = Duration::try_from_secs_f64(until.unwrap_or_default());
        Lease {
            until: seconds.unwrap_or_default(),
            length: Duration::from_millis(lease_ms.unwrap_or_default()),
        }
    }

    /// Whether the command should have been asked to stop by now.
    pub(in crate::cli) fn is_nearly_over(&self) -> bool {
        since_boot() >= self.term_at()
    }

    /// When the command gets TERM.
    pub(super) fn term_at(&self) -> Duration {
        self.until.saturating_sub(self.length / 3)
    }

    /// When it gets KILL.
    pub(super) fn kill_at(&self) -> Duration {
        self.until.saturating_sub(self.length / 16)
    }

    /// When the wrapper stops relying on the guard.
    pub(super) fn last_resort_at(&self) -> Duration {
        self.until.saturating_sub(self.length / 48)
    }

    /// When another process may hold the lock or the shards.
    pub(super) fn until(&self) -> Duration {
        self.until
    }
}
