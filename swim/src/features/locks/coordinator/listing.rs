//! The coordinator's responses to requests that list locks.

use std::collections::VecDeque;
use std::ops::Bound;
use std::time::Duration;

use super::Coordinator;
use super::table::{Grant, Lock, Past, Table, Waiter};
use crate::base::Time;
use crate::features::leases::LeaseContext;
use crate::features::locks::message::{ENDINGS, Listed, Response, Value, encode};
use crate::features::locks::{LockEnding, LockHolder, LostCause, PastHolder, Token};
use crate::members::Name;

/// Maximum number of locks in one response.
const PAGE_SIZE: usize = 64;

/// A lock whose last holder ended less than this long ago is just changing hands.
const CHANGING_HANDS: Duration = Duration::from_secs(1);

impl Coordinator {
    pub(crate) fn cause(&self, name: &Name, token: Token) -> Option<LostCause> {
        let table = self.table.as_ref()?;
        let past = table
            .past
            .get(name)
            .into_iter()
            .flatten()
            .find(|of| of.token == token);
        let was_released = table.is_inherited && table.tenure.is_earlier(token);
        past.map(|of| of.cause)
            .or(was_released.then_some(LostCause::Freed))
    }

    pub(crate) fn token(&self, name: &Name) -> Option<Token> {
        Some(self.table.as_ref()?.locks.get(name)?.holder.as_ref()?.token)
    }

    /// Whether a lock has a holder, or has had one a moment ago.
    pub(crate) fn is_in_use(&self, name: &Name, now: Time) -> bool {
        let table = self.table.as_ref();
        table.is_some_and(|table| {
            table.locks.get(name).is_some_and(Lock::is_held) || table.is_changing_hands(name, now)
        })
    }

    /// The locks that have waiters and no holder, with the number of those waiters.
    pub(crate) fn vacant(&self, now: Time) -> Vec<(Name, usize)> {
        let Some(table) = &self.table else {
            return Vec::new();
        };
        let vacant = table.locks.iter().filter_map(|(name, lock)| {
            if lock.is_held() || table.is_changing_hands(name, now) {
                return None;
            }
            let count = lock
                .queue()
                .filter(|of| !of.is_drained && !of.is_silent(now))
                .count();
            (count > 0).then(|| (name.clone(), count))
        });
        vacant.collect()
    }

    /// The held locks whose waiters are all ineligible, with the members of those waiters.
    pub(crate) fn without_eligible_waiter(&self, now: Time) -> Vec<(Name, Vec<Name>)> {
        let locks = self.table.iter().flat_map(|table| &table.locks);
        let found = locks
            .filter(|(_, lock)| lock.is_held())
            .filter_map(|(name, lock)| {
                let waiters = lock
                    .queue()
                    .filter(|of| !of.is_drained && !of.is_silent(now));
                let members = waiters.map(|of| {
                    of.terms
                        .ineligible
                        .as_ref()
                        .map(|_| of.requester.name.clone())
                });
                let members = members.collect::<Option<Vec<Name>>>()?;
                (!members.is_empty()).then(|| (name.clone(), members))
            });
        found.collect()
    }

    /// Returns the lock `name` with its history, or else one page of the locks that sort after
    /// `after`.
    pub(super) fn on_list(
        &mut self,
        name: Option<&Name>,
        after: Option<&Name>,
        cx: &LeaseContext<'_>,
    ) -> Response {
        let Ok(table) = self.active_table(cx) else {
            unreachable!("`on_request` checked that this member is the coordinator")
        };
        if let Some(name) = name {
            let locks = vec![table.describe(name, table.locks.get(name), cx)];
            return Response::Listed { locks, more: false };
        }
        let from = after.map_or(Bound::Unbounded, |after| Bound::Excluded(after.clone()));
        let mut rest = table.locks.range((from, Bound::Unbounded));
        let is_used = |lock: &Lock| {
            lock.holder.is_some() || lock.waiting.values().any(|of| !of.is_silent(cx.now))
        };
        let used = rest.by_ref().filter(|(_, lock)| is_used(lock));
        let locks = used.take(PAGE_SIZE).map(|(name, lock)| Listed {
            past: Vec::new(),
            ..table.describe(name, Some(lock), cx)
        });
        let locks: Vec<Listed> = locks.collect();
        let more = rest.next().is_some();
        Response::Listed { locks, more }
    }
}

impl Lock {
    fn is_held(&self) -> bool {
        self.holder.as_ref().is_some_and(|of| !of.is_offered)
    }

    fn live_queue(&self, cx: &LeaseContext<'_>) -> impl Iterator<Item = &Waiter> {
        self.queue()
            .filter(|waiter| !waiter.is_silent(cx.now))
            .filter(|waiter| cx.standing(&waiter.requester.name).is_present())
    }

    /// The waiters in order. One that has been offered the lock waits until it accepts.
    fn queue(&self) -> impl Iterator<Item = &Waiter> {
        self.offered().into_iter().chain(self.waiting.values())
    }
}

impl Table {
    fn is_changing_hands(&self, name: &Name, now: Time) -> bool {
        let last = self.past.get(name).and_then(VecDeque::front);
        last.is_some_and(|last| now.since(last.until) < CHANGING_HANDS)
    }

    fn describe(&self, name: &Name, lock: Option<&Lock>, cx: &LeaseContext<'_>) -> Listed {
        let holder = lock.and_then(|lock| lock.holder.as_ref());
        let holder = holder.filter(|holder| !holder.is_offered);
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let told = |holder: &Grant| LockHolder {
            member: holder.by.requester.name.clone(),
            instance: holder.by.requester.session,
            app: holder.by.app.clone(),
            token: holder.token,
            held_ms: ms(holder.held(cx.now)),
        };
        let past = |past: &Past| PastHolder {
            member: past.member.clone(),
            token: past.token,
            held_ms: ms(past.held),
            ended_ms: ms(cx.now.since(past.until)),
            cause: past.cause,
        };
        let waiting = lock.map_or(0, |lock| lock.live_queue(cx).count());
        let former = self.past.get(name).map(VecDeque::iter);
        Listed {
            name: name.clone(),
            holder: holder.map(told),
            value: holder.map_or(Value::default(), |holder| holder.by.value.clone()),
            waiting: u16::try_from(waiting).unwrap_or(u16::MAX),
            past: former.into_iter().flatten().map(past).collect(),
            known_ms: ms(self.tenure.age(cx.now)),
        }
    }
}

impl Table {
    pub(super) fn ending(&self, name: &Name, token: Token) -> Option<&LockEnding> {
        self.past
            .get(name)?
            .iter()
            .find(|of| of.token == token)?
            .ending
            .as_ref()
    }

    /// Adds the endings of these holders to a response, as many as the limit allows.
    pub(super) fn explain<'a>(
        &self,
        response: &Response,
        holders: impl Iterator<Item = (&'a Name, Token)>,
    ) -> Response {
        let ending = |(name, token)| Some((token, self.ending(name, token)?.clone()));
        Response::Explained {
            endings: holders.filter_map(ending).take(ENDINGS).collect(),
            response: encode(response),
        }
    }
}
