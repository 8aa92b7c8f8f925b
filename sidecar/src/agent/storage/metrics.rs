//! Storage metrics.

use std::fs;
use std::path::PathBuf;

use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

/// The write latency and the file size. Clones share the same histogram.
#[derive(Clone, Debug)]
pub(crate) struct StoreMetrics {
    file: PathBuf,
    /// The seconds that each commit took to reach the disk.
    pub(crate) saves: Histogram,
}

impl StoreMetrics {
    pub(super) fn of(file: PathBuf) -> StoreMetrics {
        // From 0.5 ms for a fast disk to 8 s for a hung one.
        let saves = Histogram::new(exponential_buckets(0.0005, 4.0, 8));
        StoreMetrics { file, saves }
    }

    /// The file size in bytes; 0 if it cannot be determined.
    pub(crate) fn bytes(&self) -> u64 {
        fs::metadata(&self.file).map_or(0, |found| found.len())
    }
}
