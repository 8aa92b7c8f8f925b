//! Applies the [`planner`] to a group: who is eligible, and which shards move.

use std::collections::BTreeMap;

use super::group::{Group, Holder, Serial};
use super::message::Version;
use super::{ShardCause, WaitReason, planner};
use crate::members::Name;
use crate::time::Time;
use crate::token::Token;

/// The changes to the assignments of some workers.
pub(super) type Orders = BTreeMap<Serial, Order>;

#[derive(Debug, Default)]
pub(super) struct Order {
    waiting: Option<WaitReason>,
    grant: Vec<u32>,
    revoke: Vec<u32>,
}

/// An eligible worker's input to the planner.
#[derive(Default)]
struct Load {
    /// The shards that it keeps so far, with their tokens.
    kept: Vec<(Token, u32)>,
    /// The shards that were reserved for its name.
    returning: Vec<u32>,
    /// The number of shards that a leaving worker of the same name has yet to release.
    inherited: usize,
}

impl Group {
    /// What should change now.
    pub(super) fn next_orders(&self, now: Time) -> Orders {
        let waiting = self.ineligible(now);
        let mut orders = Orders::new();
        if !self.has_unknown() {
            self.plan_moves(&waiting, &mut orders, now);
        }
        for (serial, session) in &self.sessions {
            let waiting = waiting.get(serial).copied();
            if waiting != session.waiting || orders.contains_key(serial) {
                orders.entry(*serial).or_default().waiting = waiting;
            }
        }
        orders
    }

    /// Carries out the orders. `version` is also the token of the granted shards.
    pub(super) fn apply(&mut self, orders: Orders, version: Version, now: Time) {
        for (serial, order) in orders {
            let session = self.session_mut(serial);
            (session.version, session.waiting) = (version, order.waiting);
            let cause = match (session.is_leaving, session.is_drained) {
                (true, _) => ShardCause::Left,
                (false, true) => ShardCause::Drained,
                (false, false) => ShardCause::Rebalanced,
            };
            if !order.grant.is_empty() {
                session.held_back_until = now;
            }
            for shard in order.revoke {
                self.revoke(shard, cause);
            }
            for shard in order.grant {
                self.grant(shard, serial, version, now);
            }
        }
    }

    /// Frees the shards whose grace period is over.
    pub(super) fn expire_reservations(&mut self, now: Time) {
        for slot in &mut self.slots {
            if matches!(slot.holder, Holder::Reserved { until, .. } if until <= now) {
                slot.holder = Holder::Free;
            }
        }
    }

    /// The next time at which the plan may change by itself.
    pub(super) fn next_deadline(&self, now: Time) -> Option<Time> {
        let reserved = self.slots.iter().filter_map(|slot| match slot.holder {
            Holder::Reserved { until, .. } => Some(until),
            Holder::Unknown | Holder::Free | Holder::Owned { .. } => None,
        });
        let held_back = self.sessions.values().map(|of| of.held_back_until);
        reserved.chain(held_back).filter(|at| *at > now).min()
    }

    /// The workers that must not own shards.
    fn ineligible(&self, now: Time) -> BTreeMap<Serial, WaitReason> {
        let mut waiting = BTreeMap::new();
        let mut by_name: BTreeMap<&Name, Serial> = BTreeMap::new();
        // Of two workers with one name, the one that has shards stays, or else the older.
        let sessions = self.sessions.iter();
        let owners = sessions.clone().filter(|(_, of)| !of.shards.is_empty());
        for (serial, session) in owners.chain(sessions.filter(|(_, of)| of.shards.is_empty())) {
            if session.is_leaving {
                waiting.insert(*serial, WaitReason::Leaving);
            } else if session.is_drained {
                waiting.insert(*serial, WaitReason::Drained);
            } else if *by_name.entry(&session.identity.worker).or_insert(*serial) != *serial {
                waiting.insert(*serial, WaitReason::NameInUse);
            }
        }
        let is_held_back = |serial: &Serial| {
            let session = &self.sessions[serial];
            let is_expected = |holder: &Holder| {
                matches!(holder, Holder::Reserved { worker, .. }
                    if *worker == session.identity.worker)
            };
            now < session.held_back_until
                && session.shards.is_empty()
                && !self.slots.iter().any(|slot| is_expected(&slot.holder))
        };
        let held_back: Vec<Serial> = by_name.values().copied().filter(is_held_back).collect();
        // A worker that may crash is better than none.
        if held_back.len() < by_name.len() {
            waiting.extend(held_back.into_iter().map(|of| (of, WaitReason::CrashLoop)));
        }
        waiting
    }

    fn plan_moves(&self, waiting: &BTreeMap<Serial, WaitReason>, orders: &mut Orders, now: Time) {
        let eligible = self.sessions.iter();
        let eligible = eligible.filter(|(serial, _)| !waiting.contains_key(serial));
        let mut loads: BTreeMap<Serial, Load> = BTreeMap::new();
        let mut by_name: BTreeMap<&Name, Serial> = BTreeMap::new();
        for (serial, session) in eligible {
            loads.insert(*serial, Load::default());
            by_name.insert(&session.identity.worker, *serial);
        }
        let (mut free, mut moving) = (Vec::new(), 0);
        for (shard, slot) in (0..).zip(&self.slots) {
            match &slot.holder {
                Holder::Reserved { worker, until } if now < *until => {
                    if let Some(load) = by_name.get(worker).and_then(|of| loads.get_mut(of)) {
                        load.returning.push(shard);
                    }
                }
                Holder::Free | Holder::Reserved { .. } => free.push(shard),
                Holder::Owned {
                    serial,
                    token,
                    revoked,
                } => {
                    if let Some(load) = loads.get_mut(serial).filter(|_| revoked.is_none()) {
                        load.kept.push((*token, shard));
                        continue;
                    }
                    if revoked.is_none() {
                        orders.entry(*serial).or_default().revoke.push(shard);
                    }
                    let owner = &self.sessions[serial];
                    let successor = by_name.get(&owner.identity.worker);
                    if !owner.is_leaving || owner.grace.is_zero() {
                        moving += 1;
                    } else if let Some(load) = successor.and_then(|of| loads.get_mut(of)) {
                        load.inherited += 1;
                    }
                }
                Holder::Unknown => {}
            }
        }
        let size = |load: &Load| load.kept.len() + load.returning.len() + load.inherited;
        let sizes: Vec<usize> = loads.values().map(size).collect();
        let steps = planner::plan(&sizes, free.len(), moving);
        let mut free = free.into_iter();
        for ((serial, mut load), step) in loads.into_iter().zip(steps) {
            load.returning.extend(free.by_ref().take(step.grant));
            // The newest go first. In a rolling deploy, a restarted worker thus gets its shards
            // back, and they are not passed from one worker that is about to stop to the next.
            if step.revoke > 0 {
                load.kept.sort_unstable_by(|one, other| other.cmp(one));
            }
            load.kept.truncate(step.revoke);
            if !load.returning.is_empty() || !load.kept.is_empty() {
                let order = orders.entry(serial).or_default();
                order.grant = load.returning;
                order.revoke = load.kept.into_iter().map(|(_, shard)| shard).collect();
            }
        }
    }
}
