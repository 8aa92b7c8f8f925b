//! The coordinator's choice of a lock's next holder, and planned moves. None of this has a part in
//! safety: a lock passes on only after its release, or when its lease has expired.

use std::time::Duration;

use super::message::{Refusal, Response};
use super::table::{Holder, Table, Waiter};
use super::{LockEnding, Token};
use crate::base::Time;
use crate::features::leases::Failure;
use crate::members::Name;

/// For this long after a holder has failed, the waiters on its member yield to all others.
const FAILURE_REMEMBERED: Duration = Duration::from_secs(600);

/// How long a holder on a drained member may take to stop.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

impl Table {
    /// The queue position of the waiter that gets the lock next.
    pub(super) fn next_waiter(&self, name: &Name, now: Time) -> Option<u64> {
        let lock = self.locks.get(name)?;
        let is_ready = |place: &u64| lock.waiting.get(place).is_some_and(|of| !of.is_drained);
        let chosen = lock.successor.filter(is_ready);
        chosen.or_else(|| self.best_waiter(name, now, |_| true))
    }

    /// The first waiter whose member has not failed lately, or else the one whose member failed
    /// longest ago.
    fn best_waiter(&self, name: &Name, now: Time, may: impl Fn(&Name) -> bool) -> Option<u64> {
        let failed_at = |waiter: &Waiter| {
            let mut past = self.past.get(name)?.iter();
            let last = past.find(|past| past.member == waiter.requester.name)?;
            let is_recent = now.since(last.until) < FAILURE_REMEMBERED;
            (is_recent && matches!(last.ending, Some(LockEnding::Failed(_)))).then_some(last.until)
        };
        let waiters = self.locks.get(name)?.waiting.iter();
        let waiters = waiters.filter(|(_, of)| !of.is_drained && may(&of.requester.name));
        let healthy = waiters.clone().find(|(_, of)| failed_at(of).is_none());
        let best = healthy.or_else(|| waiters.min_by_key(|(_, of)| failed_at(of)));
        best.map(|(place, _)| *place)
    }

    /// Records why the holder is about to give up its lock.
    pub(super) fn fail(&mut self, name: &Name, token: Token, failure: Failure) -> Response {
        match self.holder(name).filter(|holder| holder.token == token) {
            Some(holder) => {
                holder.ending = Some(LockEnding::Failed(failure));
                Response::Done
            }
            None => Response::Refused(Refusal::Stale),
        }
    }

    /// Asks the holder to release its lock for a waiter on `to`, or preferably on another member.
    pub(super) fn move_lock(
        &mut self,
        (name, token): (&Name, Token),
        to: Option<&Name>,
        timeout: Duration,
        now: Time,
    ) -> Response {
        if let Some(lock) = self.locks.get_mut(name) {
            lock.forget_silent(now);
        }
        let holder = self.holder(name).filter(|holder| holder.token == token);
        let Some(from) = holder.map(|holder| holder.by.requester.name.clone()) else {
            return Response::Refused(Refusal::Stale);
        };
        let successor = match to {
            Some(to) => self.best_waiter(name, now, |member| member == to),
            None => self
                .best_waiter(name, now, |member| *member != from)
                .or_else(|| self.best_waiter(name, now, |_| true)),
        };
        match successor {
            Some(successor) => {
                self.begin_move(name, successor, now + timeout);
                Response::Done
            }
            None => Response::Refused(Refusal::Stale),
        }
    }

    /// Moves a lock that is held on a drained member, if another member waits for it.
    pub(super) fn move_if_drained(&mut self, name: &Name, now: Time) {
        let is_due = |holder: &mut Holder| holder.by.is_drained && holder.release_by.is_none();
        if self.holder(name).is_some_and(is_due) {
            self.locks
                .entry(name.clone())
                .or_default()
                .forget_silent(now);
            if let Some(successor) = self.best_waiter(name, now, |_| true) {
                self.begin_move(name, successor, now + DRAIN_TIMEOUT);
            }
        }
    }

    fn begin_move(&mut self, name: &Name, successor: u64, release_by: Time) {
        self.locks.entry(name.clone()).or_default().successor = Some(successor);
        if let Some(holder) = self.holder(name) {
            holder.release_by = Some(release_by);
            holder.ending.get_or_insert(LockEnding::Moved);
        }
    }

    fn holder(&mut self, name: &Name) -> Option<&mut Holder> {
        let holder = self.locks.get_mut(name)?.holder.as_mut();
        holder.filter(|holder| !holder.is_offered)
    }
}
