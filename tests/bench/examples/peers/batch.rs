//! Coordinates clusters that run at the same time, each on its own thread and in its own namespace.
//!
//! Starting and stopping a cluster takes much CPU time, and an idle cluster takes little. So the
//! clusters start one after the other, measure once all have started, and stop once all have
//! measured.

use std::panic::{self, AssertUnwindSafe};
use std::sync::{Barrier, Mutex, MutexGuard, PoisonError};

/// Each thread must call [`Batch::start`] and then [`Batch::finish`].
pub(crate) struct Batch {
    barrier: Barrier,
    turn: Mutex<()>,
}

impl Batch {
    pub(crate) fn new(clusters: usize) -> Batch {
        Batch {
            barrier: Barrier::new(clusters),
            turn: Mutex::new(()),
        }
    }

    /// Runs `start` while no other cluster starts, and waits until all have started. Returns `None`
    /// if it panics.
    pub(crate) fn start<T>(&self, start: impl FnOnce() -> T) -> Option<T> {
        self.finish(|| {
            let _turn = self.turn();
            start()
        })
    }

    /// Runs `measure`, and waits until all clusters have measured. Returns `None` if it panics.
    pub(crate) fn finish<T>(&self, measure: impl FnOnce() -> T) -> Option<T> {
        // A thread that unwound past the barrier would block the others forever.
        let result = panic::catch_unwind(AssertUnwindSafe(measure));
        self.barrier.wait();
        result.ok()
    }

    /// Excludes other callers until the guard is dropped.
    pub(crate) fn turn(&self) -> MutexGuard<'_, ()> {
        self.turn.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
