//! Records why the holder of a lock has ended, if it has not simply released it. Its own agent
//! knows that best. The coordinator speaks for a holder whose agent is silent.

use std::collections::BTreeMap;

use muster_swim::{
    Failure, Instance, LockChange, LockId, LockUpdate, LostCause, Name, State, Time, Token,
};

use crate::agent::handle::Handle;
use crate::agent::recorder::own_record;
use crate::history::Record;
use crate::shapes::rfc3339;

#[derive(Default)]
pub(super) struct Tenures {
    local: BTreeMap<LockId, Local>,
    /// On a voter, the holders that it has seen acquire their locks.
    holders: BTreeMap<Name, Holder>,
}

struct Local {
    name: Name,
    /// While it is held, the token, and when the program must stop unless it is renewed.
    hold: Option<(Token, Time)>,
}

struct Holder {
    token: Token,
    member: Name,
    instance: Option<Instance>,
}

impl Tenures {
    pub(super) fn open(&mut self, id: LockId, name: Name) {
        self.local.insert(id, Local { name, hold: None });
    }

    /// An agent that was paused learns of the loss only from the program's exit.
    pub(super) fn close(&mut self, id: LockId, handle: &Handle, now: Time) {
        if let Some(local) = self
            .local
            .remove(&id)
            .filter(|of| of.hold.is_some_and(|(_, due)| now >= due))
        {
            local.record_loss(LostCause::NotRenewed, handle);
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
                let left = until
                    .since(Time::ZERO)
                    .saturating_sub(handle.read(|node| node.grace_of(*lease)));
                self.local
                    .entry(*lock)
                    .and_modify(|of| of.hold = Some((*token, Time::ZERO + left)));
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

    pub(super) fn is_held(&self, name: &str) -> bool {
        Name::new(name).is_ok_and(|name| self.holders.contains_key(&name))
    }

    fn on_change(&mut self, change: &LockChange, handle: &Handle) {
        let holder = |instance| Holder {
            token: change.token,
            member: change.member.clone(),
            instance,
        };
        let ended = match change.is_held {
            true => {
                let instance = handle
                    .read(|node| node.member(change.member.as_str()))
                    .map(|of| of.instance);
                self.holders.insert(change.name.clone(), holder(instance))
            }
            false => Some(
                self.holders
                    .remove(&change.name)
                    .filter(|of| of.token == change.token)
                    .unwrap_or(holder(None)),
            ),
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
        if let Some((token, due)) = self.hold {
            let me = handle.read(|node| node.identity().name);
            let mut record = record_of("lock-lost", (&self.name, token), &me, cause.as_str());
            record.time = rfc3339(handle.clock().wall(due.min(handle.clock().now())));
            handle.recorder().add(&record);
        }
    }
}

impl Holder {
    /// Whether this member is the coordinator, and knows that the holder has not released its lock.
    fn has_expired(&self, name: &Name, handle: &Handle) -> bool {
        handle.read(|node| match node.lock_cause(name, self.token) {
            // An operator has ended it, and its program has taken long to stop.
            _ if node.has_retired(self.member.as_str()) => false,
            Some(cause) => cause == LostCause::NotRenewed,
            // It has not reported to this coordinator. If its agent still runs, that one tells.
            None => {
                node.agreement(handle.clock().now()).lease_left.is_some()
                    && node.member(self.member.as_str()).is_some_and(|member| {
                        matches!(member.state, State::Dead | State::Unreachable)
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
