//! Storage metrics.

use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

/// A save that takes longer is reported as slow.
const SLOW: Duration = Duration::from_millis(400);

/// How long the last save counts. An idle member may not save again for days.
const RECENT: Duration = Duration::from_secs(60);

/// The write latency and the file size. Clones share the same measurements.
#[derive(Clone, Debug)]
pub(crate) struct StoreMetrics {
    file: PathBuf,
    /// The seconds that each commit took to reach the disk.
    pub(crate) saves: Histogram,
    latest: Arc<Mutex<Latest>>,
}

#[derive(Debug, Default)]
struct Latest {
    pending_since: Option<Instant>,
    /// When the last save ended, and how long it took.
    finished: Option<(Instant, Duration)>,
}

impl StoreMetrics {
    pub(super) fn of(file: PathBuf) -> StoreMetrics {
        // From 0.5 ms for a fast disk to 8 s for a hung one.
        let saves = Histogram::new(exponential_buckets(0.0005, 4.0, 8));
        StoreMetrics {
            file,
            saves,
            latest: Arc::default(),
        }
    }

    pub(super) fn begin_save(&self, now: Instant) {
        self.latest().pending_since = Some(now);
    }

    pub(super) fn end_save(&self, now: Instant) {
        let mut latest = self.latest();
        let took = now - latest.pending_since.take().unwrap_or(now);
        latest.finished = Some((now, took));
        self.saves.observe(took.as_secs_f64());
    }

    /// The duration of the pending or the last save, whichever is longer, if that is slow.
    pub(crate) fn slow_save(&self, now: Instant) -> Option<Duration> {
        let latest = self.latest();
        let pending = latest.pending_since.map(|since| now - since);
        let recent = latest.finished.filter(|(end, _)| now - *end < RECENT);
        let longest = pending.max(recent.map(|(_, took)| took));
        longest.filter(|took| *took > SLOW)
    }

    fn latest(&self) -> MutexGuard<'_, Latest> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The file size in bytes; 0 if it cannot be determined.
    pub(crate) fn bytes(&self) -> u64 {
        fs::metadata(&self.file).map_or(0, |found| found.len())
    }
}
