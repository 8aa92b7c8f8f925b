//! The coordinator's lock table: the holder and the waiters of each lock.
//!
//! A lock passes to the next waiter when the holder closes its request, or when the full lease has
//! expired. A new coordinator starts with an empty table. Until the leases of earlier coordinators
//! have expired, it accepts the claims of holders, and grants no lock whose state it does not know.
//! A coordinator that resigns gracefully sends its held locks to its successor.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::change_log::ChangeLog;
use super::local::REMIND;
use super::message::{Change, Held, PAST, Request, Terms, Value, Want};
use super::{LockEnding, LostCause, Token};
use crate::base::Time;
use crate::features::leases::PendingPolls;
use crate::features::leases::{Leading, Requester, Tenure, millis};
use crate::history::Epoch;
use crate::members::Name;

/// A new coordinator gives the waiters this long to report, so that none loses its turn.
const SETTLE_TIME: Duration = Duration::from_millis(500);

/// When the first waiter of an earlier coordinator has reported, the others get this long.
pub(super) const REPORT_TIME: Duration = Duration::from_millis(250);

/// Maximum number of locks whose earlier holders are remembered.
const PAST_LOCKS: usize = 1024;

#[derive(Debug)]
pub(super) struct Table {
    pub(super) tenure: Tenure,
    /// By this time, the waiters have reported.
    pub(super) settled_from: Time,
    places: u64,
    pub(super) locks: BTreeMap<Name, Lock>,
    pub(super) past: BTreeMap<Name, VecDeque<Past>>,
    /// Whether the table is known to contain all held locks.
    pub(super) is_complete: bool,
    pub(super) changes: ChangeLog,
    /// Each poll says whether it has asked for the endings.
    pub(super) watchers: PendingPolls<bool>,
}

#[derive(Debug, Default)]
pub(super) struct Lock {
    pub(super) holder: Option<Holder>,
    /// The waiters by queue position, which is their order of arrival.
    pub(super) waiting: BTreeMap<u64, Waiter>,
    /// Whether this coordinator has known a holder of the lock. If so, no earlier lease can be
    /// outstanding.
    pub(super) is_known: bool,
    /// The queue position of the waiter to which it is being moved.
    pub(super) successor: Option<u64>,
    /// Until when its waiters are still reporting to this coordinator.
    pub(super) gathers_until: Time,
}

impl Lock {
    /// The waiter that has been offered the lock.
    pub(super) fn offered(&self) -> Option<&Waiter> {
        let offered = self.holder.as_ref().filter(|holder| holder.is_offered);
        offered.map(|holder| &holder.by)
    }

    /// Drops the waiters that have stopped repeating their requests.
    pub(super) fn forget_silent(&mut self, now: Time) {
        self.waiting.retain(|_, waits| !waits.is_silent(now));
    }
}

#[derive(Debug)]
pub(super) struct Holder {
    pub(super) by: Waiter,
    pub(super) token: Token,
    pub(super) since: Time,
    /// How long it had held the lock at `since`, under earlier coordinators. This is a duration
    /// because the acquisition may predate the origin of this member's clock.
    pub(super) before: Duration,
    pub(super) expires: Time,
    /// It has been offered the lock, and has not yet confirmed with a renewal.
    pub(super) is_offered: bool,
    pub(super) is_taken: bool,
    /// When it is revoked, if it is being moved.
    pub(super) release_by: Option<Time>,
    /// The timeout of that move, until its member has acknowledged the notice.
    pub(super) undelivered: Option<Duration>,
    pub(super) ending: Option<LockEnding>,
    /// The last version of the lock's pause that its member has acknowledged.
    pub(super) known_pause: Option<Token>,
}

impl Holder {
    pub(super) fn new(by: Waiter, token: Token, expires: Time, now: Time) -> Holder {
        Holder {
            by,
            token,
            since: now,
            before: Duration::ZERO,
            expires,
            is_offered: false,
            is_taken: false,
            release_by: None,
            undelivered: None,
            ending: None,
            known_pause: None,
        }
    }

    /// How long it has held the lock.
    pub(super) fn held(&self, now: Time) -> Duration {
        self.before + now.since(self.since)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Waiter {
    pub(super) requester: Requester,
    pub(super) request: u64,
    pub(super) app: Option<Name>,
    pub(super) value: Value,
    pub(super) heard: Time,
    /// Whether its member's locks are drained.
    pub(super) is_drained: bool,
    pub(super) terms: Terms,
}

#[derive(Debug)]
pub(super) struct Past {
    pub(super) member: Name,
    pub(super) token: Token,
    pub(super) held: Duration,
    pub(super) until: Time,
    pub(super) cause: LostCause,
    pub(super) ending: Option<LockEnding>,
}

/// The locks that were held when the previous coordinator resigned.
#[derive(Debug)]
pub(super) struct Inherited {
    pub(super) epoch: Epoch,
    pub(super) held: Vec<Held>,
    pub(super) free: Vec<Name>,
    /// From this time, all other locks are free too.
    pub(super) known_from: Time,
}

/// The member that sent a request, and whether its locks are drained.
pub(super) type Sender<'a> = (&'a Requester, bool);

impl Waiter {
    pub(super) fn new(
        (requester, is_drained): Sender<'_>,
        (want, terms): (Want, Terms),
        now: Time,
    ) -> Waiter {
        Waiter {
            requester: requester.clone(),
            request: want.request,
            app: want.app,
            value: want.value,
            heard: now,
            is_drained,
            terms,
        }
    }

    /// Whether it has stopped repeating its request.
    pub(super) fn is_silent(&self, now: Time) -> bool {
        now.since(self.heard) >= REMIND * 3
    }

    pub(super) fn is(&self, requester: &Requester, request: u64) -> bool {
        self.request == request && self.requester == *requester
    }
}

impl Table {
    pub(super) fn new(leading: &Leading) -> Table {
        let tenure = Tenure::new(leading);
        let (since, known_from) = (tenure.since, tenure.known_from);
        Table {
            tenure,
            settled_from: known_from.min(since + SETTLE_TIME),
            places: 0,
            locks: BTreeMap::new(),
            past: BTreeMap::new(),
            is_complete: known_from == since,
            changes: ChangeLog::default(),
            watchers: PendingPolls::default(),
        }
    }

    pub(super) fn epoch(&self) -> Epoch {
        self.tenure.epoch
    }

    pub(super) fn next_place(&mut self) -> u64 {
        self.places += 1;
        (self.tenure.epoch.0 << 24).saturating_add(self.places)
    }

    /// Whether an earlier coordinator has assigned this place.
    pub(super) fn is_earlier_place(&self, place: u64) -> bool {
        place >> 24 < self.tenure.first_epoch.0
    }

    pub(super) fn note(&mut self, name: &Name, token: Token, member: &Name, is_held: bool) {
        self.changes.push(Change {
            name: name.clone(),
            token,
            member: member.clone(),
            is_held,
        });
    }

    /// All held locks, in the form of changes.
    pub(super) fn all_held(&self) -> Vec<Change> {
        let held = self.locks.iter().filter_map(|(name, lock)| {
            let holder = lock.holder.as_ref().filter(|holder| !holder.is_offered)?;
            Some(Change {
                name: name.clone(),
                token: holder.token,
                member: holder.by.requester.name.clone(),
                is_held: true,
            })
        });
        held.collect()
    }

    /// Removes the holder of a lock, and records it in the lock's history.
    pub(super) fn end(&mut self, name: &Name, cause: LostCause, now: Time) {
        let lock = self.locks.get_mut(name);
        let Some(holder) = lock.and_then(|lock| lock.holder.take()) else {
            return;
        };
        if holder.is_offered {
            return;
        }
        // A holder that stopped renewing is recorded as holding the lock until its last renewal.
        let until = if cause == LostCause::NotRenewed {
            holder.by.heard
        } else {
            now
        };
        let held = holder.held(until);
        let member = holder.by.requester.name;
        self.note(name, holder.token, &member, false);
        let past = self.past.entry(name.clone()).or_default();
        past.push_front(Past {
            member,
            token: holder.token,
            held,
            until,
            cause: if holder.is_taken {
                LostCause::Taken
            } else {
                cause
            },
            ending: holder.ending,
        });
        past.truncate(PAST);
        if self.past.len() > PAST_LOCKS {
            let ended = |past: &VecDeque<Past>| past.front().map(|last| last.until);
            let oldest = self.past.iter().min_by_key(|(_, past)| ended(past));
            if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
                self.past.remove(&oldest);
            }
        }
    }

    /// Adds the locks that the previous coordinator handed over. No other lock can then be held.
    pub(super) fn inherit(&mut self, last: Inherited, now: Time) -> Vec<Name> {
        let names = last.held.iter().map(|held| held.name.clone()).collect();
        for name in last.free {
            self.locks.entry(name).or_default().is_known = true;
        }
        for held in last.held {
            let lock = self.locks.entry(held.name.clone()).or_default();
            lock.is_known = true;
            // If the holder has already reported, its own information is more accurate.
            let by = Waiter {
                requester: held.by,
                request: held.request,
                app: None,
                value: Value::default(),
                heard: now,
                is_drained: false,
                terms: Terms::default(),
            };
            let holder = Holder::new(by, held.token, self.tenure.known_from, now);
            lock.holder.get_or_insert(holder);
        }
        self.tenure.known_from = last
            .known_from
            .min(self.tenure.known_from)
            .max(self.settled_from);
        names
    }

    /// Freezes the table, and returns what the next coordinator needs of it.
    pub(super) fn hand_over(&mut self, now: Time) -> Request {
        self.tenure.is_handed_over = true;
        let held = self.locks.iter().filter_map(|(name, lock)| {
            let holder = lock.holder.as_ref().filter(|holder| !holder.is_offered)?;
            Some(Held {
                name: name.clone(),
                by: holder.by.requester.clone(),
                request: holder.by.request,
                token: holder.token,
            })
        });
        let (epoch, held) = (self.tenure.epoch, held.collect());
        if now >= self.tenure.known_from {
            return Request::HandOver { epoch, held };
        }
        let is_free =
            |lock: &Lock| lock.is_known && lock.holder.as_ref().is_none_or(|of| of.is_offered);
        let free = self.locks.iter().filter(|(_, lock)| is_free(lock));
        Request::HandOverEarly {
            epoch,
            held,
            free: free.map(|(name, _)| name.clone()).collect(),
            wait_ms: millis(self.tenure.known_from.since(now)).saturating_add(1),
        }
    }

    /// Whether a member renews these tokens because it does not know of this term yet. That happens
    /// when the same member is the coordinator again.
    pub(super) fn awaits_claims(&self, tokens: &[Token], now: Time) -> bool {
        let mut held = self.locks.values().filter_map(|lock| lock.holder.as_ref());
        self.tenure.accepts_claims(now)
            && tokens.iter().all(|token| self.tenure.is_earlier(*token))
            && !held.any(|holder| tokens.contains(&holder.token))
    }

    /// The earliest time at which a free lock may be granted.
    pub(super) fn free_from(&self, lock: &Lock) -> Time {
        lock.gathers_until.max(match lock.is_known {
            true => self.settled_from,
            false => self.tenure.known_from,
        })
    }
}
