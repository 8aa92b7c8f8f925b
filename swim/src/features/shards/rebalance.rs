//! Applies the [`planner`] to a group: who is eligible, and which shards move.

use std::collections::{BTreeMap, BTreeSet};

use super::group::{Group, Holder, Serial};
use super::message::Version;
use super::planner::Quota;
use super::spread::Extras;
use super::{ShardCause, WaitReason, planner};
use crate::base::{Time, Token};
use crate::members::Name;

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
    /// The shards that were reserved for its name, or that it tries again.
    returning: Vec<u32>,
    /// The number of shards that a leaving worker of the same name has yet to release.
    inherited: usize,
    /// The number of shards that were displaced from it. They count as its own, so that their
    /// moves cause no others.
    displaced: usize,
    /// Whether it is on probation, and already has its trial.
    is_on_trial: bool,
}

/// The input to the planner.
#[derive(Default)]
struct Census {
    loads: BTreeMap<Serial, Load>,
    free: Vec<u32>,
    moving: usize,
    /// The displaced shards that are due for their next worker.
    displaced: Vec<u32>,
}

impl Group {
    /// What should change now. `extras` are those of the other groups.
    pub(super) fn next_orders(&mut self, extras: &Extras, now: Time) -> Orders {
        let waiting = self.ineligible(now);
        let mut orders = Orders::new();
        if !self.has_unknown() {
            let census = self.census(&waiting, &mut orders, now);
            self.place_displaced(&census, &mut orders);
            let quotas = self.plan_moves(census, extras, &mut orders, now);
            for (serial, session) in &mut self.sessions {
                session.quota = quotas.get(serial).copied();
            }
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
        let times = reserved.chain(held_back).chain(self.review_times());
        times.filter(|at| *at > now).min()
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
            (now < session.held_back_until || session.probation.is_some_and(|of| now < of.until))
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

    /// Counts the shards of the eligible workers with the best standing, and revokes those that
    /// other workers must give up.
    fn census(
        &self,
        waiting: &BTreeMap<Serial, WaitReason>,
        orders: &mut Orders,
        now: Time,
    ) -> Census {
        let eligible = self.sessions.iter();
        let eligible = eligible.filter(|(serial, _)| !waiting.contains_key(serial));
        let best = eligible.clone().map(|(_, session)| session.standing).min();
        let mut loads: BTreeMap<Serial, Load> = BTreeMap::new();
        let mut by_name: BTreeMap<&Name, Serial> = BTreeMap::new();
        // Those that keep their shards, but get no others.
        let mut frozen = BTreeSet::new();
        for (serial, session) in eligible {
            if Some(session.standing) == best {
                loads.insert(*serial, Load::default());
                by_name.insert(&session.identity.worker, *serial);
            } else if !session.standing.yields_shards() {
                frozen.insert(*serial);
            }
        }
        let (mut free, mut moving, mut due) = (Vec::new(), 0, Vec::new());
        for (shard, slot) in (0..).zip(&self.slots) {
            let displaced = slot.trouble.as_ref().filter(|of| of.is_displaced());
            let owner = slot.holder.owner().map(|(serial, _)| serial);
            if let Some(serial) = displaced.map(|trouble| trouble.home).or(owner)
                && let Some(load) = loads.get_mut(&serial)
            {
                load.displaced += usize::from(displaced.is_some());
                let probation = self.sessions[&serial].probation;
                load.is_on_trial |= probation.is_some_and(|of| of.is_trial(slot));
            }
            match (&slot.holder, displaced) {
                (
                    Holder::Owned {
                        serial,
                        revoked: None,
                        ..
                    },
                    _,
                ) if frozen.contains(serial) => {}
                (Holder::Reserved { worker, until }, _) if now < *until => {
                    if let Some(load) = by_name.get(worker).and_then(|of| loads.get_mut(of)) {
                        match displaced {
                            Some(_) => due.push(shard),
                            None => load.returning.push(shard),
                        }
                    }
                }
                (Holder::Free | Holder::Reserved { .. }, Some(trouble)) => {
                    due.extend((trouble.retry_at <= now).then_some(shard));
                }
                (Holder::Free | Holder::Reserved { .. }, None) => {
                    let again = slot.trouble.as_ref().and_then(|of| of.stays_with());
                    match again.and_then(|serial| loads.get_mut(&serial)) {
                        Some(load) => load.returning.push(shard),
                        None => free.push(shard),
                    }
                }
                (
                    Holder::Owned {
                        serial, revoked, ..
                    },
                    Some(_),
                ) => {
                    if revoked.is_none() && !loads.contains_key(serial) {
                        orders.entry(*serial).or_default().revoke.push(shard);
                    }
                }
                (
                    Holder::Owned {
                        serial,
                        token,
                        revoked,
                    },
                    None,
                ) => {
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
                (Holder::Unknown, _) => {}
            }
        }
        Census {
            loads,
            free,
            moving,
            displaced: due,
        }
    }

    /// Grants each displaced shard to the worker on which it is most likely to work.
    fn place_displaced(&self, census: &Census, orders: &mut Orders) {
        let mut placed: BTreeMap<Serial, usize> = BTreeMap::new();
        for shard in &census.displaced {
            let Some(trouble) = &self.slots[*shard as usize].trouble else {
                continue;
            };
            let rank = |(serial, load): &(&Serial, &Load)| {
                let session = &self.sessions[*serial];
                let has_only_failures = load.displaced > 0 && load.kept.is_empty();
                (
                    trouble.stays_with() != Some(**serial),
                    trouble.rounds_on(**serial),
                    session.probation.is_some() || has_only_failures,
                    session.shards.len() + placed.get(*serial).unwrap_or(&0),
                )
            };
            if let Some((serial, _)) = census.loads.iter().min_by_key(rank) {
                *placed.entry(*serial).or_default() += 1;
                orders.entry(*serial).or_default().grant.push(*shard);
            }
        }
    }

    /// Evens out the loads, and returns the workers' quotas.
    fn plan_moves(
        &self,
        census: Census,
        extras: &Extras,
        orders: &mut Orders,
        now: Time,
    ) -> BTreeMap<Serial, Quota> {
        let worker = |(serial, of): (&Serial, &Load)| {
            let session = &self.sessions[serial];
            let load = of.kept.len() + of.returning.len() + of.inherited + of.displaced;
            let is_trying = of.is_on_trial || !of.returning.is_empty();
            let trial = |until: Time| usize::from(until <= now && !is_trying);
            planner::Worker {
                load,
                limit: session.probation.map(|of| load + trial(of.until)),
                quota: session.quota,
                extras: extras.on(&session.identity.member),
            }
        };
        let workers: Vec<planner::Worker> = census.loads.iter().map(worker).collect();
        let steps = planner::plan(&workers, census.free.len(), census.moving);
        let (mut free, mut quotas) = (census.free.into_iter(), BTreeMap::new());
        for ((serial, mut load), step) in census.loads.into_iter().zip(steps) {
            quotas.extend(step.quota.map(|quota| (serial, quota)));
            load.returning.extend(free.by_ref().take(step.grant));
            // The newest go first. In a rolling deploy, a restarted worker thus gets its shards
            // back, and they are not passed from one worker that is about to stop to the next.
            if step.revoke > 0 {
                load.kept.sort_unstable_by(|one, other| other.cmp(one));
            }
            load.kept.truncate(step.revoke);
            if !load.returning.is_empty() || !load.kept.is_empty() {
                let order = orders.entry(serial).or_default();
                order.grant.append(&mut load.returning);
                order.revoke = load.kept.into_iter().map(|(_, shard)| shard).collect();
            }
        }
        quotas
    }
}
