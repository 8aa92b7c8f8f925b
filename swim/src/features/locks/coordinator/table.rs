//! The coordinator's lock table: the holder and the waiters of each lock.
//!
//! A lock passes to the next waiter when the holder closes its request, or when the full lease has
//! expired. A new coordinator starts with an empty table. Until the leases of earlier coordinators
//! have expired, it accepts the claims of holders, and grants no lock whose state it does not know.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use hashbrown::HashMap;

use super::change_log::ChangeLog;
use super::entries::Entries;
use crate::agreed_state::Epoch;
use crate::base::Time;
use crate::features::leases::{Leading, PendingPolls, Requester, Tenure};
use crate::features::locks::message::{Change, PAST, REMIND, Terms, Value, Want};
use crate::features::locks::{LockEnding, LostCause, Token};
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
    /// The locks by the tokens of their holders.
    tokens: HashMap<Token, Name>,
    pub(super) past: BTreeMap<Name, VecDeque<Past>>,
    /// The keys of `past`, by the end of their last holders.
    past_order: BTreeSet<(Time, Name)>,
    /// Whether the table is known to contain all held locks.
    pub(super) is_complete: bool,
    /// Whether the previous coordinator has handed over all locks that were held.
    pub(super) is_inherited: bool,
    pub(super) changes: ChangeLog,
    pub(super) entries: Entries,
    pub(super) watchers: PendingPolls,
}

#[derive(Debug, Default)]
pub(super) struct Lock {
    pub(super) holder: Option<Grant>,
    /// The waiters by queue position, which is their order of arrival.
    pub(super) waiting: BTreeMap<u64, Waiter>,
    /// Whether this coordinator has known a holder of the lock. If so, no earlier lease can be
    /// outstanding.
    pub(super) is_known: bool,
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
pub(super) struct Grant {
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
    pub(super) ending: Option<LockEnding>,
    /// The last version of the lock's pause that its member has acknowledged.
    pub(super) known_pause: Option<Token>,
}

impl Grant {
    pub(super) fn new(by: Waiter, token: Token, expires: Time, now: Time) -> Grant {
        Grant {
            by,
            token,
            since: now,
            before: Duration::ZERO,
            expires,
            is_offered: false,
            is_taken: false,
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
            tokens: HashMap::new(),
            past: BTreeMap::new(),
            past_order: BTreeSet::new(),
            is_complete: known_from == since,
            is_inherited: false,
            changes: ChangeLog::default(),
            entries: Entries::default(),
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

    /// Replaces the holder of a lock.
    pub(super) fn set_holder(&mut self, name: &Name, holder: Grant) {
        self.take_holder(name);
        self.tokens.insert(holder.token, name.clone());
        let lock = self.locks.entry(name.clone()).or_default();
        (lock.holder, lock.is_known) = (Some(holder), true);
    }

    pub(super) fn take_holder(&mut self, name: &Name) -> Option<Grant> {
        let holder = self.locks.get_mut(name)?.holder.take()?;
        self.tokens.remove(&holder.token);
        Some(holder)
    }

    /// The lock that is held or offered with this token.
    pub(super) fn with_token(&mut self, token: Token) -> Option<(&Name, &mut Grant)> {
        let name = self.tokens.get(&token)?;
        Some((name, self.locks.get_mut(name)?.holder.as_mut()?))
    }

    /// Removes the holder of a lock, and records it in the lock's history.
    pub(super) fn end(&mut self, name: &Name, cause: LostCause, now: Time) {
        let Some(holder) = self.take_holder(name).filter(|of| !of.is_offered) else {
            return;
        };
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
        if let Some(last) = past.front() {
            self.past_order.remove(&(last.until, name.clone()));
        }
        self.past_order.insert((until, name.clone()));
        past.reserve_exact(1);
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
        if self.past.len() > PAST_LOCKS
            && let Some((_, oldest)) = self.past_order.pop_first()
        {
            self.past.remove(&oldest);
        }
    }

    /// Whether a member renews these tokens because it does not know of this term yet. That happens
    /// when the same member is the coordinator again.
    pub(super) fn awaits_claims(&self, tokens: &[Token], now: Time) -> bool {
        self.tenure.accepts_claims(now)
            && tokens.iter().all(|token| self.tenure.is_earlier(*token))
            && !tokens.iter().any(|token| self.tokens.contains_key(token))
    }

    /// The earliest time at which a free lock may be granted.
    pub(super) fn free_from(&self, lock: &Lock) -> Time {
        lock.gathers_until.max(match lock.is_known {
            true => self.settled_from,
            false => self.tenure.known_from,
        })
    }
}
