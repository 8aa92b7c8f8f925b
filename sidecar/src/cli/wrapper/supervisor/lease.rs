//! The deadlines that follow from a lease. All times are readings of `CLOCK_BOOTTIME`.

use std::time::Duration;

use muster_client::shapes::{LockLine, ShardLine};
use muster_client::{LockLines, ShardLines};
use serde::{Deserialize, Serialize};

use crate::clock::since_boot;

/// The longest time before the end of a lease at which a command gets KILL.
const KILL_MARGIN: Duration = Duration::from_millis(200);

/// How long a lock or a worker's shards are held without a renewal. The default has expired.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Lease {
    until: Duration,
    stop_at: Duration,
}

impl Lease {
    /// The lease in the last of these lines, which is a `held` line.
    pub(crate) fn of_lock(line: &LockLine, lines: &LockLines) -> Lease {
        Lease::new(line.until.unwrap_or_default(), lines.stop_at())
    }

    /// The same for an `acquired` or `renewed` line.
    pub(crate) fn of_shards(line: &ShardLine, lines: &ShardLines) -> Lease {
        Lease::new(line.until.unwrap_or_default(), lines.stop_at())
    }

    fn new(until: f64, stop_at: f64) -> Lease {
        let time = |seconds| Duration::try_from_secs_f64(seconds).unwrap_or_default();
        Lease {
            until: time(until),
            stop_at: time(stop_at),
        }
    }

    /// The time that a command gets to stop.
    pub(super) fn grace(&self) -> Duration {
        self.until.saturating_sub(self.stop_at)
    }

    fn kill_margin(&self) -> Duration {
        (self.grace() / 16 * 3).min(KILL_MARGIN)
    }

    /// Whether the command should have been asked to stop by now.
    pub(crate) fn is_nearly_over(&self) -> bool {
        since_boot() >= self.term_at()
    }

    /// When the command gets TERM.
    pub(super) fn term_at(&self) -> Duration {
        self.stop_at
    }

    /// When it gets KILL.
    pub(super) fn kill_at(&self) -> Duration {
        self.until.saturating_sub(self.kill_margin())
    }

    /// When the wrapper stops relying on the guard.
    pub(super) fn last_resort_at(&self) -> Duration {
        self.until.saturating_sub(self.kill_margin() / 3)
    }

    /// When another process may hold the lock or the shards.
    pub(crate) fn until(&self) -> Duration {
        self.until
    }
}
