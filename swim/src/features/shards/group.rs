//! The coordinator's record of one group: its workers, and who has each shard.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::crash_loops::CrashLoops;
use super::failing_work::{Probation, Trouble};
use super::message::{Owned, Report, Reservation, Spec, Status, Version};
use super::planner::Quota;
use super::{ShardCause, ShardOwner, WaitReason, WorkerId};
use crate::agreement::Standing;
use crate::base::{Time, Token};
use crate::features::leases::{Failure, Requester, millis};
use crate::members::{Instance, Name};

/// The number of earlier owners that are remembered per shard.
const PAST: usize = 4;

/// Numbers the sessions of a group in the order in which they joined.
pub(super) type Serial = u64;

#[derive(Debug)]
pub(super) struct Group {
    pub(super) slots: Vec<Slot>,
    pub(super) sessions: BTreeMap<Serial, Session>,
    pub(super) crash_loops: CrashLoops,
    /// When the last worker stopped.
    pub(super) idle_since: Time,
    /// Whether a shard has changed its owner since the watchers were last notified.
    pub(super) has_changes: bool,
    /// Whether a worker has crashed since one last stopped gracefully or was drained.
    has_crashed: bool,
    last_serial: Serial,
}

#[derive(Clone, Debug)]
pub(super) struct Slot {
    pub(super) holder: Holder,
    pub(super) since: Time,
    /// How long its owner had had it at `since`, under earlier coordinators.
    pub(super) before: Duration,
    /// The sequence number of its last change of owner. `None` until the table has assigned one.
    pub(super) change: Option<u64>,
    /// Most recent first.
    pub(super) past: Vec<Past>,
    pub(super) trouble: Option<Box<Trouble>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    /// An earlier coordinator may have granted it.
    Unknown,
    Free,
    Reserved {
        worker: Name,
        until: Time,
    },
    Owned {
        serial: Serial,
        token: Token,
        /// Why it was revoked. A revocation is never withdrawn.
        revoked: Option<ShardCause>,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Past {
    pub(super) identity: Arc<Identity>,
    pub(super) token: Token,
    pub(super) held: Duration,
    pub(super) until: Time,
    pub(super) cause: ShardCause,
}

#[derive(Debug)]
pub(super) struct Identity {
    pub(super) worker: Name,
    pub(super) member: Name,
}

/// A worker and its lease.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) id: WorkerId,
    pub(super) identity: Arc<Identity>,
    /// The process of its member that last reported it.
    pub(super) process: Instance,
    pub(super) is_named: bool,
    pub(super) grace: Duration,
    pub(super) version: Version,
    pub(super) expires: Time,
    pub(super) heard: Time,
    /// `None` if it joined under an earlier coordinator.
    pub(super) joined: Option<Time>,
    /// Until then it takes no shards from other workers.
    pub(super) held_back_until: Time,
    pub(super) probation: Option<Probation>,
    /// Its part of the last plan.
    pub(super) quota: Option<Quota>,
    pub(super) is_leaving: bool,
    pub(super) is_drained: bool,
    /// That of its member, as of the last plan.
    pub(super) standing: Standing,
    /// Why it is not eligible, as of the last plan.
    pub(super) waiting: Option<WaitReason>,
    pub(super) shards: BTreeSet<u32>,
}

impl Identity {
    pub(super) fn with(&self, token: Token) -> ShardOwner {
        ShardOwner {
            worker: self.worker.clone(),
            member: self.member.clone(),
            token,
        }
    }
}

impl Session {
    /// Extends the lease. Its length can shrink, but a lease that was granted must not.
    pub(super) fn extend(&mut self, expires: Time, now: Time) {
        (self.expires, self.heard) = (self.expires.max(expires), now);
    }

    /// What a series of crashes is attributed to: the worker's name, or else its member.
    fn crash_key(&self) -> (bool, Name) {
        match self.is_named {
            true => (true, self.identity.worker.clone()),
            false => (false, self.identity.member.clone()),
        }
    }
}

impl Holder {
    pub(super) fn owner(&self) -> Option<(Serial, Token)> {
        match self {
            Holder::Owned { serial, token, .. } => Some((*serial, *token)),
            Holder::Unknown | Holder::Free | Holder::Reserved { .. } => None,
        }
    }
}

impl Slot {
    /// Whether the watchers have yet to learn of its owner, or that it has none.
    pub(super) fn is_unnumbered(&self) -> bool {
        self.change.is_none() && self.holder != Holder::Unknown
    }

    fn set(&mut self, holder: Holder, now: Time) {
        (self.holder, self.since, self.before, self.change) = (holder, now, Duration::ZERO, None);
    }
}

impl Group {
    /// A group whose shards may all have owners from an earlier coordinator.
    pub(super) fn new(count: u32, now: Time) -> Group {
        let slot = Slot {
            holder: Holder::Unknown,
            since: now,
            before: Duration::ZERO,
            change: None,
            past: Vec::new(),
            trouble: None,
        };
        Group {
            slots: vec![slot; count as usize],
            sessions: BTreeMap::new(),
            crash_loops: CrashLoops::default(),
            idle_since: now,
            has_changes: false,
            has_crashed: false,
            last_serial: 0,
        }
    }

    pub(super) fn count(&self) -> u32 {
        self.slots.len() as u32
    }

    /// Whether it has no working worker, because the last one stopped gracefully or was drained.
    pub(super) fn is_stopped(&self) -> bool {
        let mut sessions = self.sessions.values();
        !self.has_crashed && sessions.all(|of| of.is_leaving || of.is_drained)
    }

    /// Whether an earlier coordinator may have granted some shard that nobody has claimed.
    pub(super) fn has_unknown(&self) -> bool {
        self.slots.iter().any(|slot| slot.holder == Holder::Unknown)
    }

    pub(super) fn has_owners(&self) -> bool {
        self.slots.iter().any(|slot| slot.holder.owner().is_some())
    }

    /// Records that all leases of earlier coordinators have expired.
    pub(super) fn free_unknown(&mut self) {
        let slots = self.slots.iter_mut();
        for slot in slots.filter(|slot| slot.holder == Holder::Unknown) {
            (slot.holder, self.has_changes) = (Holder::Free, true);
        }
    }

    /// Whether nobody else has claimed these shards.
    pub(super) fn can_claim(&self, shards: &[Owned]) -> bool {
        shards.iter().all(|owned| {
            let slot = self.slots.get(owned.shard as usize);
            slot.is_some_and(|slot| slot.holder == Holder::Unknown)
        })
    }

    /// Adds a worker with the shards that it claims. Its lease has yet to be extended.
    pub(super) fn join(&mut self, from: &Requester, report: &Report, now: Time) -> Serial {
        let Spec { name, is_named, .. } = &report.spec;
        self.last_serial += 1;
        let serial = self.last_serial;
        let mut session = Session {
            id: report.id,
            identity: Arc::new(Identity {
                worker: name.clone(),
                member: from.name.clone(),
            }),
            process: from.session,
            is_named: *is_named,
            grace: Duration::from_millis(report.spec.grace_ms.into()),
            version: report.version,
            expires: now,
            heard: now,
            joined: report.shards.is_empty().then_some(now),
            held_back_until: now,
            probation: None,
            quota: None,
            is_leaving: false,
            is_drained: false,
            standing: Standing::default(),
            waiting: None,
            shards: BTreeSet::new(),
        };
        session.held_back_until = now + self.crash_loops.delay(&session.crash_key(), now);
        self.sessions.insert(serial, session);
        for owned in &report.shards {
            self.grant(owned.shard, serial, owned.token, now);
            let age = Duration::from_secs(owned.age_seconds.into());
            self.slots[owned.shard as usize].before = age;
        }
        serial
    }

    /// Whether the worker owns every shard that it lists, with the same token.
    pub(super) fn confirms(&self, owner: Serial, shards: &[Owned]) -> bool {
        shards.iter().all(|owned| {
            let holder = self.slots.get(owned.shard as usize).map(|of| &of.holder);
            matches!(holder, Some(Holder::Owned { serial, token, .. })
                if *serial == owner && *token == owned.token)
        })
    }

    /// Applies a report that has been [confirmed](Group::confirms). True if the plan may change.
    pub(super) fn update(&mut self, serial: Serial, report: &Report, now: Time) -> bool {
        let state = |of: &Session| (of.is_leaving, of.is_drained, of.shards.len());
        let session = self.session_mut(serial);
        let before = state(session);
        let is_newly_drained = report.is_drained && !session.is_drained;
        session.is_leaving |= report.is_leaving;
        session.is_drained = report.is_drained;
        let (is_leaving, mut unlisted) = (session.is_leaving, session.shards.clone());
        self.has_crashed &= !is_newly_drained;
        let cause = |other| if is_leaving { ShardCause::Left } else { other };
        for owned in &report.shards {
            unlisted.remove(&owned.shard);
            if owned.is_revoked {
                self.revoke(owned.shard, cause(ShardCause::Rebalanced));
            }
        }
        for shard in unlisted {
            // A later grant is missing from the report only because the worker has not seen it.
            if let Holder::Owned { token, revoked, .. } = self.slots[shard as usize].holder
                && token <= report.version
            {
                let cause = revoked.unwrap_or(cause(ShardCause::Released));
                self.release(shard, cause, is_leaving, now);
            }
        }
        state(&self.sessions[&serial]) != before
    }

    /// Takes back the shards whose work has failed, unless that was done already.
    pub(super) fn fail(&mut self, serial: Serial, failed: Vec<(u32, Token, Failure)>, now: Time) {
        let mut last_detail = String::new();
        for (shard, token, mut failure) in failed {
            // The failures beyond the first few of a report have no detail of their own.
            match failure.detail.is_empty() {
                true => failure.detail.clone_from(&last_detail),
                false => last_detail.clone_from(&failure.detail),
            }
            let slot = self.slots.get_mut(shard as usize);
            let Some(slot) = slot.filter(|of| of.holder.owner() == Some((serial, token))) else {
                continue;
            };
            let session = &self.sessions[&serial];
            let (worker, run) = (
                (serial, Arc::clone(&session.identity)),
                now.since(slot.since),
            );
            Trouble::record(&mut slot.trouble, worker, (failure, run), now);
            self.release(shard, ShardCause::Released, session.is_leaving, now);
        }
    }

    /// Removes a worker that has stopped, or whose lease has expired.
    pub(super) fn remove(&mut self, serial: Serial, cause: ShardCause, now: Time) {
        let is_drained = self.sessions[&serial].is_drained;
        for shard in self.sessions[&serial].shards.clone() {
            self.release(shard, cause, !is_drained, now);
        }
        let session = self.sessions.remove(&serial);
        let session = session.expect("the caller has looked the session up");
        // The grace period counts from now, also for shards that it released while it was leaving.
        for slot in &mut self.slots {
            if let Holder::Reserved { worker, until } = &mut slot.holder
                && *worker == session.identity.worker
            {
                *until = (*until).max(now + session.grace);
            }
        }
        let is_crash = !matches!(cause, ShardCause::Left | ShardCause::Leaving)
            && session.waiting != Some(WaitReason::NameInUse);
        if let Some(joined) = session.joined.filter(|_| is_crash) {
            self.crash_loops.record(session.crash_key(), joined, now);
        }
        if !is_drained {
            self.has_crashed = is_crash && !session.is_leaving;
        }
        self.idle_since = now;
    }

    pub(super) fn session_mut(&mut self, serial: Serial) -> &mut Session {
        let session = self.sessions.get_mut(&serial);
        session.expect("the index and the slots name only existing sessions")
    }

    pub(super) fn grant(&mut self, shard: u32, serial: Serial, token: Token, now: Time) {
        let holder = Holder::Owned {
            serial,
            token,
            revoked: None,
        };
        self.slots[shard as usize].set(holder, now);
        self.session_mut(serial).shards.insert(shard);
        self.has_changes = true;
    }

    pub(super) fn revoke(&mut self, shard: u32, cause: ShardCause) {
        let slot = &mut self.slots[shard as usize];
        if let Holder::Owned { revoked, .. } = &mut slot.holder {
            revoked.get_or_insert(cause);
            if let Some(trouble) = &mut slot.trouble {
                trouble.is_revoked = true;
            }
        }
    }

    /// Takes a shard from its owner, and records that in the shard's history.
    fn release(&mut self, shard: u32, cause: ShardCause, may_reserve: bool, now: Time) {
        let Holder::Owned { serial, token, .. } = self.slots[shard as usize].holder else {
            return;
        };
        let session = self.session_mut(serial);
        session.shards.remove(&shard);
        let (identity, grace) = (Arc::clone(&session.identity), session.grace);
        let until = match cause == ShardCause::NotRenewed {
            true => session.heard,
            false => now,
        };
        let holder = match may_reserve && !grace.is_zero() {
            true => Holder::Reserved {
                worker: identity.worker.clone(),
                until: now + grace,
            },
            false => Holder::Free,
        };
        let slot = &mut self.slots[shard as usize];
        let past = Past {
            identity,
            token,
            held: slot.before + until.since(slot.since),
            until: until.max(slot.since),
            cause,
        };
        slot.past.truncate(PAST - 1);
        slot.past.insert(0, past);
        slot.set(holder, now);
        self.has_changes = true;
    }

    /// A worker's whole assignment.
    pub(super) fn assignment(&self, serial: Serial) -> Status {
        let session = &self.sessions[&serial];
        let owned = |shard: &u32| match self.slots[*shard as usize].holder {
            Holder::Owned { token, revoked, .. } => Some(Owned {
                shard: *shard,
                token,
                is_revoked: revoked.is_some(),
                age_seconds: 0,
            }),
            Holder::Unknown | Holder::Free | Holder::Reserved { .. } => None,
        };
        let is_recovering = session.shards.is_empty() && self.has_unknown();
        let recovering = is_recovering.then_some(WaitReason::Recovering);
        Status::Assigned {
            version: session.version,
            waiting: session.waiting.or(recovering),
            shards: session.shards.iter().filter_map(owned).collect(),
        }
    }

    /// The shards that are in a grace period, for the next coordinator.
    pub(super) fn reservations(&self, name: &Name, now: Time) -> Vec<Reservation> {
        let mut found: BTreeMap<(&Name, Time), Vec<u32>> = BTreeMap::new();
        for (shard, slot) in (0..).zip(&self.slots) {
            if let Holder::Reserved { worker, until } = &slot.holder {
                found.entry((worker, *until)).or_default().push(shard);
            }
        }
        let reservation = |((worker, until), shards): ((&Name, Time), _)| Reservation {
            group: name.clone(),
            count: self.count(),
            worker: worker.clone(),
            left_ms: millis(until.since(now)),
            shards,
        };
        found.into_iter().map(reservation).collect()
    }

    /// Continues a grace period that began under the previous coordinator. Only shards that are
    /// known to be free are reserved, so this has no part in safety.
    pub(super) fn reserve(&mut self, reservation: &Reservation, received: Time) {
        if reservation.count != self.count() {
            return;
        }
        let until = received + Duration::from_millis(reservation.left_ms.into());
        for shard in &reservation.shards {
            let slot = self.slots.get_mut(*shard as usize);
            if let Some(slot) = slot.filter(|slot| slot.holder == Holder::Free) {
                let worker = reservation.worker.clone();
                slot.holder = Holder::Reserved { worker, until };
            }
        }
    }
}
