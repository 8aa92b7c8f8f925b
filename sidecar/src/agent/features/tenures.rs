//! Records why the holder of a lock or of shards has ended, if it has not simply released it. Its
//! own agent knows that best. The coordinator speaks for a holder whose agent is silent.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_swim::{
    Failure, Instance, LockChange, LockId, LockUpdate, LostCause, MemberInfo, Name, Node,
    ShardCause, ShardChange, State, Time, Token,
};

use crate::agent::handle::Handle;
use crate::agent::recorder::{own_record, own_report};
use crate::history::Record;
use crate::shapes::rfc3339;

/// A lease from before an agent's restart has expired after this time.
const RESTARTED: Duration = Duration::from_secs(30);

/// How long after the end of its lease a wrapper has closed its request.
const EXIT: Duration = Duration::from_millis(500);

/// How long a wrapper may take to pass a renewal on to its guard.
const RELAY: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct Tenures {
    local: BTreeMap<LockId, Local>,
    /// While all locks are watched, their holders.
    holders: BTreeMap<Name, Holder>,
    is_watching: bool,
}

struct Local {
    name: Name,
    /// While it is held, the token, and the deadline in the last line that the program has read.
    hold: Option<(Token, Deadline)>,
    /// The deadline in a line that it has not read yet.
    offered: Option<Deadline>,
    /// A deadline whose renewal was read too late. A wrapper has begun to stop its command by then.
    missed: Option<Deadline>,
}

#[derive(Clone, Copy)]
struct Deadline {
    /// When the program must stop.
    due: Time,
    /// The end of the lease.
    until: Time,
}

struct Holder {
    token: Token,
    member: Name,
    instance: Option<Instance>,
}

impl Tenures {
    pub(super) fn open(&mut self, id: LockId, name: Name) {
        self.local.insert(
            id,
            Local {
                name,
                hold: None,
                offered: None,
                missed: None,
            },
        );
    }

    /// An agent that was paused learns of the loss only from the program's exit.
    pub(super) fn close(&mut self, id: LockId, handle: &Handle, now: Time) {
        let Some(mut local) = self.local.remove(&id) else {
            return;
        };
        let missed = local.missed.filter(|missed| now <= missed.until + EXIT);
        if let Some((_, deadline)) = &mut local.hold {
            *deadline = missed.unwrap_or(*deadline);
            if now >= deadline.due {
                local.record_loss(LostCause::NotRenewed, handle);
            }
        }
    }

    /// The program has read its last line.
    pub(super) fn note_read(&mut self, id: LockId, now: Time) {
        if let Some(local) = self.local.get_mut(&id)
            && let Some(((_, known), offered)) = local.hold.as_mut().zip(local.offered.take())
        {
            let earlier = std::mem::replace(known, offered);
            if earlier.due < now + RELAY {
                local.missed = Some(earlier);
            }
        }
    }

    pub(super) fn follow(&mut self, update: &LockUpdate, handle: &Handle) {
        match update {
            LockUpdate::Held {
                lock,
                token,
                until,
                lease,
            } => {
                let grace = handle.read(|node| node.grace_of(*lease));
                let due = Time::ZERO + until.since(Time::ZERO).saturating_sub(grace);
                let deadline = Deadline { due, until: *until };
                match self.local.get_mut(lock) {
                    Some(local) if local.hold.is_some() => local.offered = Some(deadline),
                    Some(local) => local.hold = Some((*token, deadline)),
                    None => {}
                }
            }
            // An operator has ended the others.
            LockUpdate::Lost { lock, cause } => {
                let is_fault = !matches!(cause, LostCause::Taken | LostCause::Leaving);
                if let Some(local) = self.local.remove(lock).filter(|_| is_fault) {
                    local.record_loss(*cause, handle);
                }
            }
            LockUpdate::Changed(change) => self.on_change(change, handle),
            LockUpdate::Waits { .. } | LockUpdate::Refused { .. } => {}
        }
    }

    pub(super) fn fail(&mut self, token: Token, failure: &Failure, handle: &Handle) {
        let mut held = self.local.values();
        if let Some(local) = held.find(|of| of.hold.is_some_and(|(own, _)| own == token)) {
            let me = handle.read(|node| node.identity().name);
            let mut record = record_of(
                "lock-failed",
                (&local.name, token),
                &me,
                failure.kind.as_str(),
            );
            record.note = Some(failure.detail.clone()).filter(|note| !note.is_empty());
            handle.recorder().add(&record);
        }
    }

    /// The initial state of the watch is not reported as changes.
    pub(super) fn follow_watch(&mut self, handle: &Handle) {
        handle.read(|node| {
            let held = node.watched_locks();
            if std::mem::replace(&mut self.is_watching, held.is_some()) != self.is_watching {
                let holder = |held: LockChange| (held.name.clone(), Holder::of(&held, node));
                self.holders = held.into_iter().flatten().map(holder).collect();
            }
        });
    }

    fn on_change(&mut self, change: &LockChange, handle: &Handle) {
        let holder = handle.read(|node| Holder::of(change, node));
        let ended = match change.is_held {
            true => self.holders.insert(change.name.clone(), holder),
            false => self.holders.remove(&change.name),
        };
        if let Some(ended) = ended.filter(|of| of.has_expired(&change.name, handle)) {
            let cause = LostCause::NotRenewed.as_str();
            handle.recorder().add(&record_of(
                "lock-lost",
                (&change.name, ended.token),
                &ended.member,
                cause,
            ));
        }
    }
}

impl Local {
    fn record_loss(&self, cause: LostCause, handle: &Handle) {
        if let Some((token, Deadline { due, .. })) = self.hold {
            let me = handle.read(|node| node.identity().name);
            let mut record = record_of("lock-lost", (&self.name, token), &me, cause.as_str());
            record.time = rfc3339(handle.clock().wall(due.min(handle.clock().now())));
            handle.recorder().add(&record);
        }
    }
}

impl Holder {
    fn of(change: &LockChange, node: &Node) -> Holder {
        Holder {
            token: change.token,
            member: change.member.clone(),
            instance: node.member(change.member.as_str()).map(|of| of.instance),
        }
    }

    /// Whether this member is the coordinator, and knows that the holder has not released its lock.
    fn has_expired(&self, name: &Name, handle: &Handle) -> bool {
        handle.read(|node| match node.lock_cause(name, self.token) {
            // An operator has ended it, and its program has taken long to stop.
            _ if node.has_retired(self.member.as_str()) => false,
            Some(cause) => cause == LostCause::NotRenewed,
            // It has not reported to this coordinator. If its agent still runs, that one tells.
            None => {
                node.decides(handle.clock().now())
                    && node.member(self.member.as_str()).is_some_and(|member| {
                        matches!(member.state, State::Dead | State::Unreachable | State::Left)
                            || self
                                .instance
                                .is_some_and(|instance| instance != member.instance)
                    })
            }
        })
    }
}

fn record_of(
    kind: &'static str,
    (lock, token): (&Name, Token),
    member: &Name,
    cause: &'static str,
) -> Record {
    let mut record = own_record(kind, member);
    (record.lock, record.token, record.cause) =
        (Some(lock.to_string()), Some(token.0), Some(cause.into()));
    record
}

/// Speaks for the owner of shards whose agent has stopped or restarted. One that is only cut off
/// tells of the loss itself.
pub(super) fn record_expired_shards(change: &ShardChange, handle: &Handle) {
    let (member, now) = (&change.owner.member, handle.clock().now());
    let is_untold = handle.read(|node| {
        let is_new = |of: &MemberInfo| now.since(of.since) < RESTARTED && of.state == State::Alive;
        let is_gone = |of: MemberInfo| of.state == State::Left || is_new(&of);
        node.has_shard_expired(change)
            && !node.has_retired(member.as_str())
            && node.member(member.as_str()).is_some_and(is_gone)
    });
    if is_untold {
        let mut record = own_report("shard-lost", member);
        (record.group, record.shards) = (Some(change.group.to_string()), change.shards.clone());
        record.cause = Some(ShardCause::NotRenewed.as_str().into());
        handle.recorder().add(&record);
    }
}
