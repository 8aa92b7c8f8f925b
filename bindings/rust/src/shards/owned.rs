//! Shards for the duration of their work.

use std::collections::HashMap;
use std::fmt;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use super::ShardHandle;
use crate::shapes::{Failure, ShardToken};
use crate::transport::waiting::Wakeup;

/// A shard that this worker owns. [`Client::run_shards`](crate::Client::run_shards) passes it to
/// the work function, and releases it after that has returned.
#[derive(Debug)]
pub struct OwnedShard {
    shard: ShardToken,
    handle: ShardHandle,
    is_stopped: AtomicBool,
    /// Orders a stop before or after the start of a wait.
    waiting: Mutex<()>,
    stopped: Condvar,
    failure: OnceLock<Failure>,
}

impl OwnedShard {
    pub(super) fn new(shard: ShardToken, handle: ShardHandle) -> OwnedShard {
        OwnedShard {
            shard,
            handle,
            is_stopped: AtomicBool::new(false),
            waiting: Mutex::default(),
            stopped: Condvar::new(),
            failure: OnceLock::new(),
        }
    }

    /// The shard's number, from 0.
    pub fn number(&self) -> u32 {
        self.shard.shard
    }

    /// The fencing token, which is larger than that of any earlier owner of this shard.
    pub fn token(&self) -> u64 {
        self.shard.token
    }

    /// Whether the work must stop: the shard was revoked, the worker is leaving, or only the
    /// grace period is left. It checks the clock, so it is correct even immediately after a pause
    /// of the process. Once true, it stays true.
    pub fn should_stop(&self) -> bool {
        if !self.is_stopped.load(Ordering::Acquire) && !self.handle.has_lease() {
            self.stop();
        }
        self.is_stopped.load(Ordering::Acquire)
    }

    /// Waits until the work must stop, for up to `timeout`. Returns
    /// [`should_stop`](OwnedShard::should_stop).
    pub fn wait_for_stop(&self, timeout: Duration) -> bool {
        let waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let is_running = |(): &mut ()| !self.is_stopped.load(Ordering::Acquire);
        drop(
            self.stopped
                .wait_timeout_while(waiting, timeout, is_running),
        );
        self.should_stop()
    }

    /// Records why the work is about to return. A shard that keeps failing goes to another worker.
    /// A panic counts as a failure too.
    pub fn fail(&self, error: impl fmt::Display) {
        let _ = self.failure.set(Failure::error(error.to_string()));
    }

    /// Sets the deadline for the next call. See [`ShardHandle::expect_progress`].
    pub fn expect_progress(&self, limit: Duration) {
        self.handle.expect_progress(self.shard, limit);
    }

    pub(super) fn has_lease(&self) -> bool {
        self.handle.has_lease()
    }

    pub(super) fn stop(&self) {
        let _waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        self.is_stopped.store(true, Ordering::Release);
        self.stopped.notify_all();
    }
}

impl Drop for OwnedShard {
    /// The work function and the running call handlers share this value, so they have all ended.
    fn drop(&mut self) {
        match self.failure.take() {
            Some(failure) => self.handle.fail(self.shard, failure),
            None => self.handle.release(&[self.shard]),
        }
    }
}

/// The shards of one membership whose work has not ended. It does not delay their release.
#[derive(Debug)]
pub(super) struct WorkingShards {
    shards: Mutex<HashMap<u32, Weak<OwnedShard>>>,
    is_closed: AtomicBool,
    closed: Wakeup,
}

impl WorkingShards {
    pub(super) fn new() -> io::Result<WorkingShards> {
        Ok(WorkingShards {
            shards: Mutex::default(),
            is_closed: AtomicBool::new(false),
            closed: Wakeup::new()?,
        })
    }

    pub(super) fn insert(&self, shard: &Arc<OwnedShard>) {
        self.shards().insert(shard.number(), Arc::downgrade(shard));
    }

    pub(super) fn get(&self, number: u32) -> Option<Arc<OwnedShard>> {
        self.shards().get(&number)?.upgrade()
    }

    /// Records that a shard's work has ended. No more calls start, and running ones should stop.
    pub(super) fn remove(&self, shard: &OwnedShard) {
        let mut shards = self.shards();
        // Work that has stalled may end after the shard has come back.
        if shards
            .get(&shard.number())
            .is_some_and(|known| std::ptr::eq(known.as_ptr(), shard))
        {
            shards.remove(&shard.number());
        }
        drop(shards);
        shard.stop();
    }

    pub(super) fn stop_all(&self) {
        let shards: Vec<_> = self.shards().values().filter_map(Weak::upgrade).collect();
        shards.iter().for_each(|shard| shard.stop());
    }

    /// Ends the membership: stops all work and all consumers.
    pub(super) fn close(&self) {
        self.stop_all();
        self.is_closed.store(true, Ordering::Release);
        self.closed.set();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    /// A descriptor that is readable once the membership has ended.
    pub(super) fn closed(&self) -> BorrowedFd<'_> {
        self.closed.as_fd()
    }

    fn shards(&self) -> MutexGuard<'_, HashMap<u32, Weak<OwnedShard>>> {
        self.shards.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
