//! A member's exchange with the coordinator: reports when something has changed, and renewals.

use super::message::{Failed, RENEWAL_LIMIT, Report, Request, Response, Room, Status, Version};
use super::{Purpose, ShardCause, ShardError, Shards, Timer, WorkerId};
use crate::base::{Fields, Time, Token, limits};
use crate::features::calls::CallOutcome;
use crate::features::feature::encode;
use crate::features::leases::{Lease, LeaseContext, RENEW_AGAIN, RETRY};
use crate::runtime::Urgency;

/// A report in flight.
#[derive(Debug)]
pub(super) struct SentReport {
    workers: Vec<WorkerId>,
    closed: Vec<WorkerId>,
    at: Time,
}

impl Shards {
    /// Sends the coordinator the workers that it does not know, or that have changed.
    pub(super) fn send_reports(&mut self, cx: &mut LeaseContext<'_>) {
        if self.local.is_idle() {
            return;
        }
        self.follow_coordinator(cx);
        if !self.timers.is_set(&Timer::Renew) {
            self.timers
                .set(Timer::Renew, cx.now + cx.timing().renewal());
        }
        let Some((to, _, epoch)) = cx.leader.clone().filter(|_| !self.local.is_reporting) else {
            return;
        };
        let closed = self.local.closed.iter().take(limits::MEMBER_WORKERS);
        let closed: Vec<_> = closed.map(|(id, (cause, _))| (*id, *cause)).collect();
        let mut room = Room::after(256);
        room.fits(&closed);
        let (reports, failures) = self.take_reports(room, cx.now);
        if reports.is_empty() && closed.is_empty() {
            return;
        }
        let sent = SentReport {
            workers: reports.iter().map(|report| report.id).collect(),
            closed: closed.iter().map(|(id, _)| *id).collect(),
            at: cx.now,
        };
        let from = cx.requester(&mut self.session);
        let request = match failures.is_empty() {
            true => Request::Report {
                from,
                epoch,
                closed,
                reports,
            },
            false => Request::ReportFailures {
                from,
                epoch,
                closed,
                reports,
                failures,
            },
        };
        self.local.is_reporting = true;
        let timeout = cx.lease_timeout();
        let ticket = cx.request_urgently(&to, (encode(&request), Urgency::Change), timeout);
        self.pending_calls.insert(ticket, Purpose::Report(sent));
    }

    /// As many reports as fit, those with the least time left first.
    fn take_reports(&mut self, mut room: Room, now: Time) -> (Vec<Report>, Vec<Failed>) {
        let workers = self.local.workers.iter_mut();
        let mut stale: Vec<_> = workers
            .filter(|(_, worker)| worker.link.is_stale && worker.is_alive())
            // An expired lease must not be claimed, even if its timer has not fired yet.
            .filter(|(_, worker)| worker.until.is_none_or(|until| now < until))
            .collect();
        stale.sort_by_key(|(_, worker)| (worker.until.is_none(), worker.until));
        let (mut reports, mut failures) = (Vec::new(), Vec::new());
        for (id, worker) in stale {
            let report = worker.report(*id, self.local.is_drained, now);
            let failed = worker.failed(*id);
            if !room.fits(&(&report, &failed)) {
                break;
            }
            (worker.link.is_sent, worker.link.is_stale) = (true, false);
            reports.push(report);
            failures.extend(failed);
        }
        (reports, failures)
    }

    /// Starts over if there is a new coordinator, or this member has merged into another cluster.
    fn follow_coordinator(&mut self, cx: &LeaseContext<'_>) {
        let before = std::mem::replace(&mut self.local.family, cx.family);
        let is_merged = before.is_some_and(|before| cx.family != Some(before));
        let is_foreign = |family: u64| cx.family.is_some_and(|ours| ours != family);
        let workers = self.local.workers.iter_mut();
        let mut lost = Vec::new();
        for (id, worker) in workers {
            if is_merged || worker.resumes_in.is_some_and(is_foreign) {
                worker.version = Token(0);
                lost.extend(worker.until.map(|_| *id));
            }
        }
        for id in lost {
            self.lose(id, ShardCause::Unknown);
        }
        if is_merged || self.local.coordinator != cx.leader {
            // The new coordinator would not know of a shard that a late response grants.
            self.pending_calls.retain(|_, purpose| !purpose.is_local());
            self.local.coordinator = cx.leader.clone();
            self.local.is_reporting = false;
            self.timers.cancel(&Timer::Retry);
            for worker in self.local.workers.values_mut() {
                (worker.link.is_known, worker.link.is_stale) = (false, true);
            }
        }
    }

    /// Renews the leases of all local workers, with one request.
    pub(super) fn renew(&mut self, cx: &mut LeaseContext<'_>) {
        // After this long, the coordinator has dropped a closed worker anyway.
        let longest = cx.timing().longest();
        let closed = &mut self.local.closed;
        closed.retain(|_, (_, at)| cx.now.since(*at) <= longest);
        self.send_reports(cx);
        let workers = self.local.workers.iter();
        let workers = workers.filter(|(_, worker)| worker.link.is_known && worker.is_alive());
        let until = workers.clone().filter_map(|(_, worker)| worker.until).max();
        let workers: Vec<_> = workers.map(|(id, worker)| (*id, worker.version)).collect();
        if let Some((to, ..)) = cx.leader.clone().filter(|_| !workers.is_empty()) {
            let unanswered = *self.local.unanswered.get_or_insert(cx.now);
            let limit_ms = cx.renewal_limit_ms(unanswered, until);
            let fields = Fields::default().with(RENEWAL_LIMIT, limit_ms.as_ref());
            let purpose = Purpose::Renewal(workers.clone(), cx.now);
            let from = cx.requester(&mut self.session);
            let timeout = cx.lease_timeout();
            let renew = [encode(&Request::Renew { from, workers }), fields.trailer()].concat();
            let ticket = cx.request_urgently(&to, (renew, Urgency::Renewal), timeout);
            self.pending_calls.insert(ticket, purpose);
        }
    }

    pub(super) fn on_renewed(
        &mut self,
        (workers, asked): (Vec<(WorkerId, Version)>, Time),
        response: Result<Response, &CallOutcome>,
        cx: &mut LeaseContext<'_>,
    ) {
        if let Ok(Response::NotLeading) = response {
            return self.timers.advance(Timer::Renew, cx.now + RENEW_AGAIN);
        }
        // Otherwise the next renewal is already scheduled.
        let Ok(Response::Renewed { lease_ms, stale }) = response else {
            return;
        };
        self.local.unanswered = None;
        let lease = Lease::new(asked, lease_ms);
        for (id, version) in workers {
            let worker = self.local.workers.get_mut(&id);
            let worker = worker.filter(|worker| !worker.is_over() && worker.link.is_known);
            let Some(worker) = worker.filter(|worker| worker.version == version) else {
                continue;
            };
            if stale.contains(&id) {
                worker.link.is_stale = true;
            } else if cx.now < lease.warn_at() {
                self.extend(id, Vec::new(), lease, cx);
            }
        }
        self.send_reports(cx);
    }

    /// The coordinator has new assignments for these workers.
    pub(super) fn on_changed(&mut self, workers: &[WorkerId], cx: &mut LeaseContext<'_>) {
        workers.iter().for_each(|id| self.mark_stale(*id));
        self.send_reports(cx);
    }

    pub(super) fn on_reported(
        &mut self,
        sent: SentReport,
        response: Result<Response, &CallOutcome>,
        cx: &mut LeaseContext<'_>,
    ) {
        let (mut workers, mut must_pause) = (sent.workers.into_iter(), false);
        if let Ok(Response::Reported { lease_ms, statuses }) = response {
            self.local.closed.retain(|id, _| !sent.closed.contains(id));
            self.local.unanswered = None;
            let lease = Lease::new(sent.at, lease_ms);
            for (status, id) in statuses.into_iter().zip(workers.by_ref()) {
                if !self.on_status(id, status, lease, cx) {
                    self.mark_stale(id);
                    must_pause = true;
                }
            }
        } else {
            must_pause = true;
        }
        workers.for_each(|id| self.mark_stale(id));
        if must_pause {
            return self.timers.set(Timer::Retry, cx.now + RETRY);
        }
        self.local.is_reporting = false;
        self.send_reports(cx);
    }

    /// False if the worker must report again.
    fn on_status(
        &mut self,
        id: WorkerId,
        status: Status,
        lease: Lease,
        cx: &LeaseContext<'_>,
    ) -> bool {
        let worker = self.local.workers.get(&id);
        let Some(worker) = worker.filter(|worker| !worker.is_over()) else {
            return true;
        };
        match status {
            Status::Assigned { .. } if lease.warn_at() <= cx.now => return false,
            Status::Assigned {
                version,
                waiting,
                shards,
            } => {
                self.assign(id, (version, &shards), lease, cx);
                self.set_waiting(id, waiting);
            }
            Status::Retry => return false,
            Status::Lost => self.lose(id, ShardCause::Unknown),
            Status::OtherCount(count) => {
                let group = worker.spec.group.clone();
                self.refuse(id, ShardError::OtherCount { group, count });
            }
            Status::Full(limit) => self.refuse(id, ShardError::Full(limit)),
            Status::TooOld(voter) => self.refuse(id, ShardError::TooOld(voter)),
        }
        true
    }

    fn mark_stale(&mut self, id: WorkerId) {
        if let Some(worker) = self.local.workers.get_mut(&id) {
            worker.link.is_stale = true;
        }
    }
}
