//! The coordinator's choice of a lock's next holder, by the rules of [`order`]. It has no part in
//! safety: a lock passes on only after its release, or when its lease has expired.

use std::time::Duration;

use super::moves::Order;
use super::table::{Grant, Lock, Past, Table, Waiter};
use crate::agreement::Standing;
use crate::base::{Time, limits};
use crate::features::leases::{Failure, LeaseContext};
use crate::features::locks::entry::Kind;
use crate::features::locks::message::{Queued, Refusal, Response};
use crate::features::locks::order::{self, Candidate, FAILURE_REMEMBERED};
use crate::features::locks::{LockEnding, LockWaiter, Token};
use crate::members::Name;

impl Past {
    fn failed_ago(&self, now: Time) -> Option<Duration> {
        matches!(self.ending, Some(LockEnding::Failed(_))).then(|| now.since(self.until))
    }
}

impl Table {
    /// The waiters of a lock. Where this coordinator has no record of a failure or a move, it uses
    /// what they remember from an earlier one.
    fn candidates<'a>(
        &'a self,
        name: &Name,
        cx: &'a LeaseContext<'_>,
    ) -> impl Iterator<Item = (&'a Waiter, Candidate<'a>)> {
        let (lock, past) = (self.locks.get(name), self.past.get(name));
        let holder = lock.and_then(|lock| lock.holder.as_ref());
        let latest = holder.map(|of| of.token);
        let latest = latest.or(past.and_then(|past| Some(past.front()?.token)));
        // The holder and the coordinator may both have failed at the end of the move.
        let moved = self
            .entries
            .get(Kind::Move, name)
            .filter(|of| match latest {
                Some(latest) => latest == of.entry.token,
                None => cx.table_clock().saturating_sub(of.until) < cx.timing().longest() * 2,
            });
        let successor = moved.and_then(|of| Some((of.open_move?.place, of.target()?)));
        let waiting = lock.into_iter().flat_map(|lock| &lock.waiting);
        waiting.map(move |(place, waiter)| {
            let (member, terms) = (&waiter.requester.name, &waiter.terms);
            let last = past.into_iter().flatten().find(|of| of.member == *member);
            let reported = |ms: u32| Duration::from_millis(ms.into()) + cx.now.since(waiter.heard);
            let standing = cx.standing(member);
            let candidate = Candidate {
                place: *place,
                priority: terms.priority,
                ineligible: terms.ineligible.as_ref().map(|why| why.0.as_str()),
                is_drained: waiter.is_drained,
                is_unavailable: !standing.is_present(),
                network: standing.network,
                is_chosen: match successor {
                    Some((chosen, _))
                        if lock.is_some_and(|of| of.waiting.contains_key(&chosen)) =>
                    {
                        chosen == *place
                    }
                    // Its agent has restarted.
                    Some((_, to)) => to == member,
                    None => false,
                },
                failed_ago: match last {
                    Some(last) => last.failed_ago(cx.now),
                    None => terms.failed_ms.map(reported),
                },
            };
            (waiter, candidate)
        })
    }

    /// The queue position of the waiter that gets the lock next.
    pub(super) fn next_waiter(&self, name: &Name, cx: &LeaseContext<'_>) -> Option<u64> {
        self.best_waiter(name, cx, |_| true)
    }

    /// Whether the next waiter is on a member with a better standing than this one.
    pub(super) fn has_better_waiter(
        &self,
        name: &Name,
        than: Standing,
        cx: &LeaseContext<'_>,
    ) -> bool {
        let next = self.next_waiter(name, cx);
        let waiter = next.map(|place| &self.locks[name].waiting[&place]);
        waiter.is_some_and(|waiter| cx.standing(&waiter.requester.name) < than)
    }

    fn best_waiter(
        &self,
        name: &Name,
        cx: &LeaseContext<'_>,
        may: impl Fn(&Name) -> bool,
    ) -> Option<u64> {
        let all = self.candidates(name, cx);
        order::next_holder(all.filter_map(|(of, it)| may(&of.requester.name).then_some(it)))
    }

    /// The first waiters of a lock, in the order in which they would get it. One that has been
    /// offered the lock waits until it accepts.
    pub(super) fn queue(&mut self, name: &Name, cx: &LeaseContext<'_>) -> Vec<Queued> {
        if let Some(lock) = self.locks.get_mut(name) {
            lock.forget_silent(cx.now);
        }
        let mut all: Vec<_> = self.candidates(name, cx).collect();
        all.sort_by_key(|(_, candidate)| candidate.rank());
        let all = all.into_iter().map(|(waiter, it)| (waiter, it.standing()));
        let offered = self.locks.get(name).and_then(Lock::offered);
        let offered = offered.map(|waiter| (waiter, order::WaiterStanding::Chosen));
        let first = offered.into_iter().chain(all).take(limits::LISTED_WAITERS);
        let queued = |(waiter, standing): (&Waiter, _)| Queued {
            member: waiter.requester.name.clone(),
            app: waiter.app.clone(),
            priority: waiter.terms.priority,
            standing,
        };
        first.map(queued).collect()
    }

    /// How long a failure of the lock's holder must last; see [`order::backoff`].
    pub(super) fn backoff(&self, name: &Name, cx: &LeaseContext<'_>) -> Duration {
        let is_recent =
            |past: &&Past| (past.failed_ago(cx.now)).is_some_and(|ago| ago < FAILURE_REMEMBERED);
        let past = self.past.get(name).into_iter().flatten();
        let live = self.candidates(name, cx);
        let live = live.filter_map(|(of, it)| (!of.is_silent(cx.now)).then_some(it));
        order::backoff(live, past.take_while(is_recent).count())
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

    pub(super) fn holder(&mut self, name: &Name) -> Option<&mut Grant> {
        let holder = self.locks.get_mut(name)?.holder.as_mut();
        holder.filter(|holder| !holder.is_offered)
    }
}

impl From<Queued> for LockWaiter {
    fn from(queued: Queued) -> LockWaiter {
        LockWaiter {
            member: queued.member,
            app: queued.app,
            priority: queued.priority,
            standing: queued.standing,
        }
    }
}
