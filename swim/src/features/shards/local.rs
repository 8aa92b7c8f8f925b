//! The requests of local workers, and the notifications that they get.

use std::collections::BTreeMap;

use super::message::Owned;
use super::worker::{Stage, Worker};
use super::{
    NewWorker, ShardCause, ShardError, ShardLimit, Shards, Timer, WaitReason, WorkerId,
    WorkerSecret, WorkerUpdate,
};
use crate::agreed_state::Epoch;
use crate::base::{Time, Token, limits};
use crate::features::leases::{Failure, FailureKind, Lease, LeaseContext, RESPONSE_TIMEOUT};
use crate::members::{Instance, Name};

#[derive(Debug, Default)]
pub(super) struct Local {
    /// When the first renewal since the coordinator's last answer was sent.
    pub(super) unanswered: Option<Time>,
    pub(super) workers: BTreeMap<WorkerId, Worker>,
    /// The workers that have stopped, until the coordinator has acknowledged that.
    pub(super) closed: BTreeMap<WorkerId, (ShardCause, Time)>,
    /// The coordinator to which the reports go.
    pub(super) coordinator: Option<(Name, Instance, Epoch)>,
    pub(super) family: Option<u64>,
    /// Whether a report is in flight, or has just failed. Assignments thus arrive in order.
    pub(super) is_reporting: bool,
    pub(super) is_drained: bool,
    /// Whether this member is about to leave. A new worker would take its shards with it.
    pub(super) is_stopping: bool,
}

impl Local {
    pub(super) fn is_idle(&self) -> bool {
        self.workers.is_empty() && self.closed.is_empty()
    }

    pub(super) fn keeps_any(&self) -> bool {
        self.workers.values().any(Worker::is_kept)
    }

    /// Whether the only remaining workers are those that resume after this member restarts.
    pub(super) fn is_ready_to_stop(&self) -> bool {
        self.workers.values().all(Worker::is_kept) && self.closed.is_empty()
    }

    pub(super) fn ids(&self) -> Vec<WorkerId> {
        self.workers.keys().copied().collect()
    }
}

impl Shards {
    /// Adds a local worker.
    pub(crate) fn join(
        &mut self,
        new: NewWorker,
        id: WorkerId,
        cx: &mut LeaseContext<'_>,
    ) -> Result<WorkerId, ShardError> {
        self.check_new(&new, id, cx)?;
        self.local.workers.insert(id, Worker::new(new, id));
        // A coordinator may be elected in a moment.
        self.timers.set(Timer::Lost(id), cx.now + RESPONSE_TIMEOUT);
        self.send_reports(cx);
        Ok(id)
    }

    pub(super) fn check_new(
        &self,
        new: &NewWorker,
        id: WorkerId,
        cx: &LeaseContext<'_>,
    ) -> Result<(), ShardError> {
        new.check()?;
        if !cx.local.lifecycle.stays() || self.local.is_stopping {
            return Err(ShardError::Stopped);
        }
        if self.local.workers.len() >= limits::MEMBER_WORKERS {
            return Err(ShardError::Full(ShardLimit::Workers));
        }
        if self.local.workers.contains_key(&id) || self.local.closed.contains_key(&id) {
            return Err(ShardError::CannotResume);
        }
        Ok(())
    }

    /// The group and the name of a local worker.
    pub(crate) fn names(&self, id: WorkerId) -> Option<(&Name, &Name)> {
        let spec = &self.local.workers.get(&id)?.spec;
        Some((&spec.group, &spec.name))
    }

    /// Records that the program has read its notifications, which allows the next renewal.
    pub(crate) fn note_read(&mut self, id: WorkerId, cx: &mut LeaseContext<'_>) {
        if let Some(worker) = self.local.workers.get_mut(&id) {
            worker.is_read = true;
            if worker.link.is_stale {
                self.send_reports(cx);
            }
        }
    }

    pub(crate) fn release(
        &mut self,
        id: WorkerId,
        shards: &[(u32, Token)],
        cx: &mut LeaseContext<'_>,
    ) -> Result<(), ShardError> {
        let worker = self.local.workers.get_mut(&id);
        worker.ok_or(ShardError::NoSuchWorker)?.release(shards)?;
        self.revoke(id, Vec::new(), cx.now);
        self.send_reports(cx);
        Ok(())
    }

    /// Releases shards whose work has failed.
    pub(crate) fn fail(
        &mut self,
        id: WorkerId,
        failed: Vec<(u32, Token, Failure)>,
        cx: &mut LeaseContext<'_>,
    ) -> Result<(), ShardError> {
        let worker = self.local.workers.get_mut(&id);
        let worker = worker.ok_or(ShardError::NoSuchWorker)?;
        let shards: Vec<_> = failed.iter().map(|of| (of.0, of.1)).collect();
        let owned = |of: &(u32, Token, Failure)| worker.shards.get(&of.0).map(|hold| hold.token);
        let new = failed.into_iter().filter(|of| owned(of) == Some(of.1));
        let new: Vec<_> = new.collect();
        worker.release(&shards)?;
        for (shard, token, failure) in new {
            let key = (worker.spec.group.clone(), failure.kind);
            let has_room = self.failures.len() < limits::GROUPS * FailureKind::ALL.len();
            if has_room || self.failures.contains_key(&key) {
                *self.failures.entry(key).or_default() += 1;
            }
            worker.failures.insert(shard, (token, failure));
        }
        self.release(id, &[], cx)
    }

    /// Revokes all shards of a worker. That needs no coordinator.
    pub(crate) fn leave(
        &mut self,
        id: WorkerId,
        cx: &mut LeaseContext<'_>,
    ) -> Result<(), ShardError> {
        let worker = self.local.workers.get_mut(&id);
        let worker = worker.ok_or(ShardError::NoSuchWorker)?;
        if worker.stage == Stage::Working {
            (worker.stage, worker.link.is_stale) = (Stage::Leaving, true);
            let shards = worker.shards.keys().copied().collect();
            self.revoke(id, shards, cx.now);
            self.send_reports(cx);
        }
        Ok(())
    }

    /// Gives up a worker's shards, because the program closed its request or exited.
    pub(crate) fn close(&mut self, id: WorkerId, cx: &mut LeaseContext<'_>) {
        let Some(worker) = self.local.workers.remove(&id) else {
            return;
        };
        self.cancel_timers(id);
        let cause = match worker.stage {
            Stage::Working => ShardCause::Closed,
            Stage::Leaving => ShardCause::Left,
            Stage::Over(cause) => cause,
        };
        if worker.link.is_sent {
            self.local.closed.insert(id, (cause, cx.now));
            self.send_reports(cx);
        }
    }

    pub(crate) fn set_drained(&mut self, is_drained: bool, cx: &mut LeaseContext<'_>) {
        if std::mem::replace(&mut self.local.is_drained, is_drained) != is_drained {
            let workers = self.local.workers.values_mut();
            workers.for_each(|worker| worker.link.is_stale = true);
            self.send_reports(cx);
        }
    }

    /// This member leaves. If it `may_return`, resumable workers keep their shards.
    pub(super) fn stop_local(&mut self, may_return: bool) {
        for id in self.local.ids() {
            let worker = &self.local.workers[&id];
            if may_return && worker.is_kept() {
                continue;
            }
            match worker.until {
                Some(_) => self.lose(id, ShardCause::Leaving),
                None => self.refuse(id, ShardError::Stopped),
            }
        }
    }

    /// Extends a worker's lease, and notifies it of that and of its new shards.
    pub(super) fn extend(
        &mut self,
        id: WorkerId,
        acquired: Vec<(u32, Token)>,
        lease: Lease,
        cx: &LeaseContext<'_>,
    ) {
        let Some(worker) = self.local.workers.get_mut(&id) else {
            return;
        };
        let is_resumed = worker.resumes_in.take().is_some();
        let before = worker.until.unwrap_or(Time::ZERO);
        let until = lease.until().max(before);
        if let Some(lease) = lease.following(before, worker.length) {
            self.timers.set(Timer::Lost(id), lease.warn_at());
        } else if acquired.is_empty() && !is_resumed {
            return;
        }
        (worker.until, worker.length, worker.is_read) = (Some(until), lease.length, false);
        let is_new = worker.secret_version.replace(worker.version) != Some(worker.version);
        let secret = (worker.is_resumable && is_new).then(|| WorkerSecret::of(id, worker, cx));
        self.acquired += acquired.len() as u64;
        let held = WorkerUpdate::Held {
            acquired,
            until,
            lease: lease.length,
            secret,
        };
        self.updates.push_back((id, held));
    }

    /// Applies the coordinator's assignment.
    pub(super) fn assign(
        &mut self,
        id: WorkerId,
        (version, assigned): (Token, &[Owned]),
        lease: Lease,
        cx: &LeaseContext<'_>,
    ) {
        let Some(worker) = self.local.workers.get_mut(&id) else {
            return;
        };
        let acquired = worker.acquire(assigned, cx.now);
        (worker.version, worker.link.is_known) = (version, true);
        self.extend(id, acquired, lease, cx);
        let revoked = assigned.iter().filter(|owned| owned.is_revoked);
        self.revoke(id, revoked.map(|owned| owned.shard).collect(), cx.now);
    }

    /// Revokes shards, updates the release timer, and completes a leave if no shard is left.
    fn revoke(&mut self, id: WorkerId, shards: Vec<u32>, now: Time) {
        let worker = self.local.workers.get_mut(&id);
        let Some(worker) = worker.filter(|worker| !worker.is_over()) else {
            return;
        };
        let deadline = now + worker.release_timeout;
        let shards = worker.revoke(shards, deadline);
        if !shards.is_empty() {
            let revoked = WorkerUpdate::Revoked { shards, deadline };
            self.updates.push_back((id, revoked));
        }
        match worker.deadline() {
            Some(at) => self.timers.set(Timer::Release(id), at),
            None => self.timers.cancel(&Timer::Release(id)),
        }
        if worker.stage == Stage::Leaving && worker.shards.is_empty() {
            if std::mem::take(&mut worker.link.is_sent) {
                self.local.closed.insert(id, (ShardCause::Left, now));
            }
            self.finish(id, ShardCause::Left, WorkerUpdate::Left);
        }
    }

    /// Notifies a worker when the reason for which it waits has changed.
    pub(super) fn set_waiting(&mut self, id: WorkerId, reason: Option<WaitReason>) {
        let worker = self.local.workers.get_mut(&id);
        if let Some(worker) = worker.filter(|worker| worker.stage == Stage::Working)
            && std::mem::replace(&mut worker.waiting, reason) != reason
            && let Some(reason) = reason
        {
            self.updates.push_back((id, WorkerUpdate::Waiting(reason)));
        }
    }

    /// A worker's lease was not extended in time. If it has nothing to lose, it keeps waiting.
    pub(super) fn on_lapse(&mut self, id: WorkerId) {
        let Some(worker) = self.local.workers.get_mut(&id) else {
            return;
        };
        if !worker.is_read {
            return self.lose(id, ShardCause::Unread);
        }
        if !worker.shards.is_empty() {
            return self.lose(id, ShardCause::NotRenewed);
        }
        (worker.until, worker.resumes_in) = (None, None);
        (worker.link.is_known, worker.link.is_stale) = (false, true);
        self.set_waiting(id, Some(WaitReason::NoCoordinator));
    }

    pub(super) fn lose(&mut self, id: WorkerId, cause: ShardCause) {
        let is_lost = self.finish(id, cause, WorkerUpdate::Lost(cause));
        self.workers_lost += u64::from(is_lost);
    }

    pub(super) fn refuse(&mut self, id: WorkerId, error: ShardError) {
        match self.local.workers.get(&id) {
            Some(worker) if !worker.shards.is_empty() => self.lose(id, ShardCause::Unknown),
            Some(_) | None => {
                self.finish(id, ShardCause::Leaving, WorkerUpdate::Refused(error));
            }
        }
    }

    /// Sends a worker its last notification. False if it has had one already.
    fn finish(&mut self, id: WorkerId, cause: ShardCause, last: WorkerUpdate) -> bool {
        let worker = self.local.workers.get_mut(&id);
        let Some(worker) = worker.filter(|worker| !worker.is_over()) else {
            return false;
        };
        worker.stage = Stage::Over(cause);
        self.cancel_timers(id);
        self.updates.push_back((id, last));
        true
    }

    fn cancel_timers(&mut self, id: WorkerId) {
        self.timers.cancel(&Timer::Lost(id));
        self.timers.cancel(&Timer::Release(id));
    }
}
