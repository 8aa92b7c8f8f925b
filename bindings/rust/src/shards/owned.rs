//! Shards for the duration of their work.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use event_listener::{Event, Listener};

use super::membership::Membership;
use crate::lines::loss::{LossReason, run_until};
use crate::shapes::{Failure, ShardToken};

/// A shard that this worker owns. Dropping it releases the shard, once its calls in progress have
/// ended too. See the examples of [`Client::run_shards`](crate::Client::run_shards) and
/// [`Worker`](crate::Worker).
#[derive(Debug)]
#[must_use = "the shard is released when this is dropped"]
pub struct OwnedShard {
    grant: Arc<Grant>,
    /// When the work started. `None` if this belongs to a call.
    started: Option<Instant>,
}

/// One grant of a shard, which its work and its calls share.
#[derive(Debug)]
pub(super) struct Grant {
    pub(super) shard: ShardToken,
    membership: Arc<Membership>,
    reason: OnceLock<LossReason>,
    stopped: Event,
    failure: OnceLock<Failure>,
    has_work_ended: AtomicBool,
}

impl OwnedShard {
    /// `None` if the work would have to stop immediately.
    pub(super) fn for_work(grant: Arc<Grant>) -> Option<OwnedShard> {
        let started = Some(Instant::now());
        let shard = OwnedShard { grant, started };
        shard.progress();
        (!shard.should_stop()).then_some(shard)
    }

    /// `None` if no call may start anymore.
    pub(super) fn for_call(grant: Arc<Grant>) -> Option<OwnedShard> {
        let (started, has_lease) = (None, grant.membership.handle.has_lease());
        (has_lease && !grant.has_work_ended()).then(|| OwnedShard { grant, started })
    }

    /// The shard's number, from 0.
    pub fn number(&self) -> u32 {
        self.grant.shard.shard
    }

    /// The fencing token, which is larger than that of any earlier owner of this shard.
    pub fn token(&self) -> u64 {
        self.grant.shard.token
    }

    /// Whether the work must stop: the shard was revoked, the worker is leaving, or only the
    /// grace period is left. It checks the clock, so it is correct even immediately after a pause
    /// of the process. Once true, it stays true.
    pub fn should_stop(&self) -> bool {
        self.reason().is_some()
    }

    /// Why the work [must stop](OwnedShard::should_stop), if it must.
    pub fn reason(&self) -> Option<LossReason> {
        let handle = &self.grant.membership.handle;
        if handle.is_inherited() {
            return Some(LossReason::NotRenewed);
        }
        if !self.grant.is_stopped() && !handle.has_lease() {
            self.grant.stop(LossReason::NotRenewed);
        }
        self.grant.reason.get().cloned()
    }

    /// Waits until the work must stop, for up to `timeout`. Returns
    /// [`should_stop`](OwnedShard::should_stop).
    pub fn wait_for_stop(&self, timeout: Duration) -> bool {
        if !self.should_stop() {
            let stopped = self.grant.stopped.listen();
            if !self.grant.is_stopped() {
                stopped.wait_timeout(timeout);
            }
        }
        self.should_stop()
    }

    /// Completes when the work must stop. It works on any runtime, and is safe to cancel.
    /// Each poll checks the clock, as [`should_stop`](OwnedShard::should_stop) does.
    pub async fn stopped(&self) -> LossReason {
        let mut stopped = self.grant.stopped.listen();
        let reason = poll_fn(|context| {
            loop {
                if let Some(reason) = self.reason() {
                    return Poll::Ready(reason);
                }
                ready!(Pin::new(&mut stopped).poll(context));
            }
        });
        reason.await
    }

    /// Runs `work` until it completes, or drops it when it must stop. The lease is checked before
    /// each poll of `work`, whereas a `select!` may poll the work first.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> Result<T, LossReason> {
        run_until(self.stopped(), work).await
    }

    /// Records why the work is about to return. A shard that keeps failing goes to another worker.
    /// A panic counts as a failure too.
    pub fn fail(&self, error: impl fmt::Display) {
        let _ = self.grant.failure.set(Failure::error(error.to_string()));
    }

    /// Reports that the work is making progress. See
    /// [`WantedShards::with_progress_timeout`](crate::WantedShards::with_progress_timeout).
    pub fn progress(&self) {
        if let Some(limit) = self.grant.membership.progress_timeout {
            self.expect_progress(limit);
        }
    }

    /// Sets the deadline for the next call. See
    /// [`ShardHandle::expect_progress`](crate::ShardHandle::expect_progress).
    pub fn expect_progress(&self, limit: Duration) {
        (self.grant.membership.handle).expect_progress(self.grant.shard, limit);
    }
}

impl Drop for OwnedShard {
    fn drop(&mut self) {
        let membership = &self.grant.membership;
        let Some(started) = self.started.filter(|_| !membership.handle.is_inherited()) else {
            return;
        };
        let ended_early = (!self.should_stop()).then(|| started.elapsed());
        if ended_early.is_some() && std::thread::panicking() {
            self.fail("panic");
        }
        membership
            .restarts
            .record(self.number(), ended_early, Instant::now());
        self.grant.has_work_ended.store(true, Ordering::Release);
        self.grant.stop(LossReason::Released);
    }
}

impl Grant {
    pub(super) fn new(shard: ShardToken, membership: &Arc<Membership>) -> Arc<Grant> {
        Arc::new(Grant {
            shard,
            membership: Arc::clone(membership),
            reason: OnceLock::new(),
            stopped: Event::new(),
            failure: OnceLock::new(),
            has_work_ended: AtomicBool::new(false),
        })
    }

    pub(super) fn stop(&self, reason: LossReason) {
        let _ = self.reason.set(reason);
        self.stopped.notify(usize::MAX);
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.reason.get().is_some()
    }

    pub(super) fn has_work_ended(&self) -> bool {
        self.has_work_ended.load(Ordering::Acquire)
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        match self.failure.take() {
            Some(failure) => self.membership.handle.fail(self.shard, failure),
            None => self.membership.handle.release(&[self.shard]),
        }
    }
}
