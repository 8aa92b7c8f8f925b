//! The transfer of the held locks from a coordinator that resigns to its successor, which then need
//! not wait for the leases to expire.

use std::time::Duration;

use super::Coordinator;
use super::table::{Grant, Lock, Table, Waiter};
use crate::agreed_state::Epoch;
use crate::base::{Time, limits};
use crate::features::leases::{DRIFT_DIVISOR, LeaseContext, Room, millis};
use crate::features::locks::message::{Held, ITEMS, Request, Terms, Value};
use crate::members::Name;

/// The bytes of a part other than its locks.
const HEAD: usize = 64 + limits::FIELDS_BYTES;

/// The locks that were held when the previous coordinator resigned.
#[derive(Debug)]
pub(super) struct Inherited {
    epoch: Epoch,
    locks: Part,
    /// From this time, all other locks are free too.
    known_from: Time,
    /// How many parts have arrived, and how many there are.
    parts: (u32, u32),
    /// When the first part arrived.
    arrived: Time,
}

/// Locks that are held, and those that are known to be free.
#[derive(Debug, Default)]
pub(super) struct Part {
    pub(super) held: Vec<Held>,
    pub(super) free: Vec<Name>,
}

impl Inherited {
    /// Whether it is the whole table of this epoch.
    pub(super) fn is_of(&self, epoch: Epoch, family: Option<u64>) -> bool {
        self.parts.0 == self.parts.1
            && self.epoch == epoch
            && (self.locks.held.iter()).all(|held| Some(held.by.family) == family)
    }
}

impl Coordinator {
    /// Sends the held locks to the next coordinator, and answers no more lock requests.
    pub(crate) fn resign(&mut self, successor: &Name, cx: &mut LeaseContext<'_>) {
        let Some(table) = &mut self.table else {
            return;
        };
        table.tenure.is_handed_over = true;
        let (epoch, wait) = (table.epoch(), table.tenure.known_from.since(cx.now));
        let wait_ms = if wait.is_zero() {
            0
        } else {
            millis(wait).saturating_add(1)
        };
        let parts = table.parts(wait_ms > 0, cx);
        let count = u32::try_from(parts.len()).unwrap_or(u32::MAX);
        for (index, Part { mut held, free }) in (0..).zip(parts) {
            // Only the first have room for the rest of their lease. It matters for those that are
            // no longer renewed.
            held.sort_by_key(|of| of.left_ms);
            let request = Request::HandOver {
                epoch,
                index,
                count,
                held,
                free,
                wait_ms,
            };
            cx.hand_over(successor, request.encode());
        }
    }

    /// The parts count only if all arrive in order.
    pub(super) fn on_handover(
        &mut self,
        epoch: Epoch,
        (index, count): (u32, u32),
        (part, wait_ms): (Part, u32),
        now: Time,
    ) {
        let is_next = |of: &Inherited| {
            let size = of.locks.held.len() + of.locks.free.len();
            (of.epoch, of.parts) == (epoch, (index, count)) && size <= 4 * limits::LOCKS
        };
        let wait = Duration::from_millis(wait_ms.into());
        let first = (index == 0).then(|| Inherited {
            epoch,
            locks: Part::default(),
            known_from: now + wait + wait / DRIFT_DIVISOR,
            parts: (0, count),
            arrived: now,
        });
        self.inherited = first.or(self.inherited.take().filter(is_next));
        if let Some(inherited) = &mut self.inherited {
            inherited.locks.held.extend(part.held);
            inherited.locks.free.extend(part.free);
            inherited.parts.0 += 1;
        }
    }
}

impl Table {
    /// Adds the locks that the previous coordinator handed over. No other lock can then be held.
    /// Returns when their leases expire.
    pub(super) fn inherit(&mut self, last: Inherited, now: Time) -> Vec<(Name, Time)> {
        for name in last.locks.free {
            self.locks.entry(name).or_default().is_known = true;
        }
        self.is_inherited = last.known_from <= now;
        let mut expiries = Vec::new();
        for held in last.locks.held {
            // If the holder has already reported, its own information is more accurate.
            if self
                .locks
                .get(&held.name)
                .is_some_and(|lock| lock.holder.is_some())
            {
                continue;
            }
            let by = Waiter {
                requester: held.by,
                request: held.request,
                app: None,
                value: Value::default(),
                heard: now,
                is_drained: false,
                terms: Terms::default(),
            };
            let latest = self.tenure.known_from;
            let left = held.left_ms.map(|left| Duration::from_millis(left.into()));
            let end_of = |left: Duration| last.arrived + left + left / DRIFT_DIVISOR;
            let expires = left.map_or(latest, end_of).min(latest);
            self.set_holder(&held.name, Grant::new(by, held.token, expires, now));
            expiries.push((held.name, expires));
        }
        self.tenure.known_from = last
            .known_from
            .min(self.tenure.known_from)
            .max(self.settled_from);
        expiries
    }

    /// What the next coordinator needs of the table, in parts that each fit into a call.
    fn parts(&self, includes_free: bool, cx: &LeaseContext<'_>) -> Vec<Part> {
        let (mut parts, mut part, mut room) = (Vec::new(), Part::default(), Room::after(HEAD));
        for (
            name,
            Lock {
                holder, is_known, ..
            },
        ) in &self.locks
        {
            let held = holder
                .as_ref()
                .filter(|of| !of.is_offered)
                .map(|holder| Held {
                    name: name.clone(),
                    by: holder.by.requester.clone(),
                    request: holder.by.request,
                    token: holder.token,
                    left_ms: Some(millis(holder.expires.since(cx.now)).saturating_add(1)),
                });
            if held.is_none() && !(includes_free && *is_known) {
                continue;
            }
            let item = held.as_ref().ok_or(name);
            if part.held.len() + part.free.len() == ITEMS || !room.fits(&item) {
                parts.push(std::mem::take(&mut part));
                room = Room::after(HEAD);
                room.fits(&item);
            }
            match held {
                Some(held) => part.held.push(held),
                None => part.free.push(name.clone()),
            }
        }
        parts.push(part);
        parts
    }
}
