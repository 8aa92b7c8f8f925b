//! Paused failovers (design: Locks).
//!
//! The coordinator gives each change a version from its tokens, and sends it to the voters and to
//! the members that request the lock. Every member keeps the latest version that it has seen, and
//! sends those to each new coordinator. So a pause outlives any member, as does its end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::message::{Pause, Refusal, Request, Response};
use super::{LockId, Locks, Purpose, RESPONSE_TIMEOUT, Timer, Token};
use crate::base::{Time, limits};
use crate::features::calls::CallOutcome;
use crate::features::leases::{Failure, LeaseContext, RETRY, millis};
use crate::history::Epoch;
use crate::members::Name;

/// How many waiters are notified of a change. The others learn of it with their next request.
const NOTIFIED_WAITERS: usize = 8;

/// Why a holder whose work is failing should keep its lock; see
/// [`Node::propose_failover`](crate::Node::propose_failover).
///
/// ```
/// use muster_swim::Deferral;
///
/// let is_paused = |deferral| matches!(deferral, Deferral::Paused { .. });
/// assert!(is_paused(Deferral::Paused { left_ms: 1_000 }));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Deferral {
    /// An operator has paused the lock's failover.
    Paused {
        /// The milliseconds until the pause expires.
        left_ms: u32,
    },
    /// Every candidate has failed recently.
    BackingOff {
        /// The milliseconds for which the failure must still last.
        left_ms: u32,
    },
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    version: Token,
    until: Time,
    /// When all earlier versions have expired too.
    kept_until: Time,
}

#[derive(Debug, Default)]
pub(super) struct Pauses {
    all: BTreeMap<Name, Entry>,
    /// The epoch of the coordinator to which they were sent.
    sent: Option<Epoch>,
}

impl Pauses {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// The paused locks, each with the time that is left.
    pub(super) fn active(&self, now: Time) -> impl Iterator<Item = (&Name, Duration)> {
        let all = self.all.iter().filter(move |(_, of)| now < of.until);
        all.map(move |(name, of)| (name, of.until.since(now)))
    }

    /// The lock's entry, with its times counted from `at`.
    pub(super) fn get(&self, name: &Name, at: Time) -> Option<Pause> {
        let entry = self.all.get(name).filter(|of| at < of.kept_until)?;
        Some(Pause {
            name: name.clone(),
            version: entry.version,
            left_ms: millis(entry.until.since(at)),
            kept_ms: millis(entry.kept_until.since(at)),
        })
    }

    fn list(&mut self, now: Time) -> Vec<Pause> {
        self.all.retain(|_, of| now < of.kept_until);
        let names = self.all.keys();
        names.filter_map(|name| self.get(name, now)).collect()
    }

    /// Keeps the later version. Returns whether that is this one. At the limit, the oldest pause
    /// that has ended makes room.
    fn merge(&mut self, pause: Pause, at: Time) -> bool {
        if (self.all.get(&pause.name)).is_some_and(|known| known.version >= pause.version) {
            return false;
        }
        let after = |ms: u32| at + Duration::from_millis(ms.into()).min(limits::LOCK_PAUSE);
        let entry = Entry {
            version: pause.version,
            until: after(pause.left_ms),
            kept_until: after(pause.kept_ms.max(pause.left_ms)),
        };
        self.all.insert(pause.name, entry);
        if self.all.len() > limits::PAUSED_LOCKS {
            let all = self.all.iter();
            let oldest = all.min_by_key(|(_, of)| (at < of.until, of.version));
            if let Some(name) = oldest.map(|(name, _)| name.clone()) {
                self.all.remove(&name);
            }
        }
        true
    }

    /// Adds a pause that the coordinator may not know.
    pub(super) fn restore(&mut self, pause: Pause, at: Time) {
        self.merge(pause, at);
        self.sent = None;
    }
}

/// Every member's side.
impl Locks {
    pub(crate) fn paused(&self, now: Time) -> Vec<(Name, Duration)> {
        let all = self.pauses.active(now);
        all.map(|(name, left)| (name.clone(), left)).collect()
    }

    pub(crate) fn is_paused(&self, id: LockId, now: Time) -> bool {
        let wanted = self.local.wanted.get(&id);
        let entry = wanted.and_then(|wanted| self.pauses.all.get(&wanted.name));
        entry.is_some_and(|of| now < of.until)
    }

    /// Sends the pauses to a coordinator that has not received them.
    pub(super) fn send_pauses(&mut self, cx: &mut LeaseContext<'_>) {
        let Some((to, _, epoch)) = cx.leader.clone() else {
            return;
        };
        if self.pauses.sent == Some(epoch) {
            return;
        }
        let all = self.pauses.list(cx.now);
        if !all.is_empty() {
            self.pauses.sent = Some(epoch);
            self.call_by_any_path(Purpose::Pauses(epoch), &to, &Request::Pauses(all), cx);
        }
    }

    pub(super) fn on_pauses_sent(
        &mut self,
        epoch: Epoch,
        response: Result<Response, &CallOutcome>,
        cx: &mut LeaseContext<'_>,
    ) {
        if self.pauses.sent != Some(epoch) {
            return;
        }
        match response {
            Ok(Response::Pauses(all)) => self.merge_pauses(all, cx.now),
            Ok(_) | Err(_) => {
                self.pauses.sent = None;
                self.timers.set(Timer::Retry, cx.now + RETRY);
            }
        }
    }

    pub(super) fn merge_pauses(&mut self, all: Vec<Pause>, now: Time) {
        for pause in all {
            let name = pause.name.clone();
            if self.pauses.merge(pause, now) {
                self.refresh_secrets(&name);
            }
        }
    }

    pub(super) fn on_pauses(&mut self, all: Vec<Pause>, now: Time) -> Response {
        self.merge_pauses(all, now);
        Response::Pauses(self.pauses.list(now))
    }
}

/// The coordinator's side.
impl Locks {
    /// Pauses a lock's failover for this time. Zero ends a pause.
    pub(super) fn on_pause(
        &mut self,
        name: Name,
        for_ms: u32,
        cx: &mut LeaseContext<'_>,
    ) -> Response {
        let before = self.pauses.get(&name, cx.now);
        let is_new = before.as_ref().is_none_or(|of| of.left_ms == 0);
        if is_new && for_ms > 0 && self.pauses.active(cx.now).count() >= limits::PAUSED_LOCKS {
            return Response::Refused(Refusal::Full);
        }
        let table = self.table();
        let lock = table.locks.get(&name);
        let holder = lock.and_then(|lock| Some(&lock.holder.as_ref()?.by));
        let waiters = lock.into_iter().flat_map(|lock| lock.waiting.values());
        let users = holder.into_iter().chain(waiters.take(NOTIFIED_WAITERS));
        let mut members: BTreeSet<Name> = users.map(|of| of.requester.name.clone()).collect();
        if members.is_empty() && is_new {
            return Response::Refused(match cx.now < table.settled_from {
                true => Refusal::NotLeading,
                false => Refusal::Free,
            });
        }
        let Some(version) = table.tenure.token() else {
            cx.emit(crate::agreement::Input::NewEpoch);
            return Response::Refused(Refusal::NotLeading);
        };
        let pause = Pause {
            name,
            version,
            left_ms: for_ms,
            kept_ms: before.map_or(0, |of| of.kept_ms).max(for_ms),
        };
        self.merge_pauses(vec![pause.clone()], cx.now);
        members.extend(cx.agreed.voter_names().cloned());
        for member in members {
            self.notify_of_pauses(&member, vec![pause.clone()], cx);
        }
        Response::Pauses(vec![pause])
    }

    pub(super) fn notify_of_pauses(
        &mut self,
        to: &Name,
        all: Vec<Pause>,
        cx: &mut LeaseContext<'_>,
    ) {
        if !all.is_empty() && *to != cx.me.name {
            self.call(
                Purpose::Notification,
                to,
                &Request::Pauses(all),
                RESPONSE_TIMEOUT,
                cx,
            );
        }
    }

    /// Repeated with each renewal until it is acknowledged, because a library acts on what its own
    /// member knows.
    pub(super) fn notify_holder_of_pause(&mut self, name: &Name, cx: &mut LeaseContext<'_>) {
        let Some(pause) = self.pauses.get(name, cx.now) else {
            return;
        };
        let version = pause.version;
        if let Some(holder) = self.table().holder(name)
            && holder.known_pause != Some(version)
        {
            let (to, name, token) = (holder.by.requester.name.clone(), name.clone(), holder.token);
            let purpose = Purpose::PauseNotice {
                name,
                token,
                version,
            };
            self.call_by_any_path(purpose, &to, &Request::Pauses(vec![pause]), cx);
        }
    }

    pub(super) fn on_pause_delivered(&mut self, name: &Name, token: Token, version: Token) {
        let holder = self.table.as_mut().and_then(|table| table.holder(name));
        if let Some(holder) = holder.filter(|holder| holder.token == token) {
            holder.known_pause = holder.known_pause.max(Some(version));
        }
    }

    /// Records the failure that a holder has had for `for_ms`, unless it should keep its lock.
    pub(super) fn on_failing(
        &mut self,
        (name, token): (Name, Token),
        (failure, for_ms): (Failure, u32),
        cx: &LeaseContext<'_>,
    ) -> Response {
        let paused_ms = self.pauses.get(&name, cx.now).map_or(0, |of| of.left_ms);
        let table = self.table();
        if table.holder(&name).is_none_or(|of| of.token != token) {
            return Response::Refused(match table.tenure.accepts_claims(cx.now) {
                true => Refusal::NotLeading,
                false => Refusal::Stale,
            });
        }
        match (
            paused_ms,
            millis(table.backoff(&name, cx)).saturating_sub(for_ms),
        ) {
            (0, 0) => table.fail(&name, token, failure),
            (0, left_ms) => Response::Deferred(Deferral::BackingOff { left_ms }),
            (left_ms, _) => Response::Deferred(Deferral::Paused { left_ms }),
        }
    }
}
