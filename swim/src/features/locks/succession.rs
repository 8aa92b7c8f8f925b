//! The coordinator's choice of a lock's next holder. It has no part in safety: a lock passes on
//! only after its release, or when its lease has expired.

use std::time::Duration;

use super::message::{Refusal, Response};
use super::moves::Order;
use super::table::{Holder, Table, Waiter};
use super::{LockEnding, Token};
use crate::features::leases::{Failure, LeaseContext};
use crate::members::Name;

/// For this long after a holder has failed, the waiters on its member yield to all others.
const FAILURE_REMEMBERED: Duration = Duration::from_secs(600);

impl Waiter {
    fn can_take_over(&self, cx: &LeaseContext<'_>) -> bool {
        !self.is_drained && cx.can_serve(&self.requester.name)
    }
}

impl Table {
    /// The queue position of the waiter that gets the lock next.
    pub(super) fn next_waiter(&self, name: &Name, cx: &LeaseContext<'_>) -> Option<u64> {
        let lock = self.locks.get(name)?;
        let is_ready = |place: &u64| {
            lock.waiting
                .get(place)
                .is_some_and(|of| of.can_take_over(cx))
        };
        let chosen = lock.successor.filter(is_ready);
        chosen.or_else(|| self.best_waiter(name, cx, |_| true))
    }

    /// The first waiter whose member has not failed lately, or else the one whose member failed
    /// longest ago.
    fn best_waiter(
        &self,
        name: &Name,
        cx: &LeaseContext<'_>,
        may: impl Fn(&Name) -> bool,
    ) -> Option<u64> {
        let failed_at = |waiter: &Waiter| {
            let mut past = self.past.get(name)?.iter();
            let last = past.find(|past| past.member == waiter.requester.name)?;
            let is_recent = cx.now.since(last.until) < FAILURE_REMEMBERED;
            (is_recent && matches!(last.ending, Some(LockEnding::Failed(_)))).then_some(last.until)
        };
        let waiters = self.locks.get(name)?.waiting.iter();
        let waiters = waiters.filter(|(_, of)| of.can_take_over(cx) && may(&of.requester.name));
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

    /// The waiter to which a lock would move: on the named member, or preferably on another one
    /// than the holder's. `None` also if the holder has changed.
    pub(super) fn successor_for(
        &mut self,
        Order {
            name, token, to, ..
        }: &Order,
        cx: &LeaseContext<'_>,
    ) -> Option<u64> {
        self.locks.get_mut(name)?.forget_silent(cx.now);
        let holder = self.holder(name).filter(|holder| holder.token == *token)?;
        let (from, is_drained) = (holder.by.requester.name.clone(), holder.by.is_drained);
        match to {
            Some(to) => self.best_waiter(name, cx, |member| member == to),
            None => self
                .best_waiter(name, cx, |member| *member != from)
                .or_else(|| self.best_waiter(name, cx, |_| !is_drained)),
        }
    }

    pub(super) fn holder(&mut self, name: &Name) -> Option<&mut Holder> {
        let holder = self.locks.get_mut(name)?.holder.as_mut();
        holder.filter(|holder| !holder.is_offered)
    }
}
