//! Records why the holder of a lock or of shards has ended, if it has not simply released it. Its
//! own agent knows that best, or that agent's next instance. The coordinator speaks for a holder
//! whose agent is silent.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use muster_swim::{
    Failure, Instance, LockChange, LockId, LockUpdate, LostCause, MemberInfo, Name, Node,
    ShardChange, State, Time, Token,
};

use crate::agent::handle::Handle;
use crate::agent::recorder::{Recorder, own_record, own_report};
use crate::clock::Clock;
use crate::history::{Cause, Kind, Lease, Millis, Record};

pub(super) struct Tenures {
    handle: Handle,
    recorder: Rc<RefCell<Recorder>>,
    local: BTreeMap<LockId, Local>,
    /// While all locks are watched, their holders.
    holders: BTreeMap<Name, Holder>,
    is_watching: bool,
}

struct Local {
    name: Name,
    /// While it is held, the token and the deadlines.
    hold: Option<(Token, Deadlines)>,
    /// When it was granted, counted from the boot.
    since: Option<Millis>,
}

/// What a program knows of its lease.
#[derive(Clone, Copy)]
pub(super) struct Deadlines {
    /// The deadline in the last line that it has read.
    pub(super) known: Deadline,
    /// The deadline in a line that it has not read yet.
    pub(super) offered: Option<Deadline>,
}

impl Deadlines {
    pub(super) fn new(known: Deadline) -> Deadlines {
        Deadlines {
            known,
            offered: None,
        }
    }

    /// The program has read its last line.
    pub(super) fn note_read(&mut self) {
        self.known = self.offered.take().unwrap_or(self.known);
    }

    /// Whether the program must have stopped its work.
    pub(super) fn has_run_out(self, now: Time) -> bool {
        now >= self.known.due
    }
}

#[derive(Clone, Copy)]
pub(super) struct Deadline {
    /// When the program must stop.
    due: Time,
    /// The end of the lease.
    until: Time,
}

impl Deadline {
    fn new(until: Time, grace: Duration) -> Deadline {
        let due = Time::ZERO + until.since(Time::ZERO).saturating_sub(grace);
        Deadline { due, until }
    }

    /// That of a grant or a renewal.
    pub(super) fn renewed(
        until: Time,
        lease: Duration,
        handle: &Handle,
        recorder: &RefCell<Recorder>,
    ) -> Deadline {
        recorder.borrow_mut().leases.note_renewal();
        Deadline::new(until, handle.read(|node| node.grace_of(lease)))
    }

    pub(super) fn resumed(until: Time, earlier: &Lease) -> Deadline {
        let grace = earlier.until.saturating_sub(earlier.due);
        Deadline::new(until, Duration::from_millis(grace))
    }

    /// The lease of a lock with this deadline.
    pub(super) fn lease(self, name: &str, tokens: Vec<u64>, clock: &Clock) -> Lease {
        Lease {
            name: name.to_owned(),
            worker: None,
            shards: Vec::new(),
            tokens,
            since: None,
            due: uptime(self.due, clock),
            until: uptime(self.until, clock),
        }
    }
}

fn uptime(time: Time, clock: &Clock) -> Millis {
    Millis::try_from(clock.boot_time(time).as_millis()).unwrap_or(Millis::MAX)
}

struct Holder {
    token: Token,
    member: Name,
    instance: Option<Instance>,
}

impl Tenures {
    pub(super) fn new(handle: Handle, recorder: Rc<RefCell<Recorder>>) -> Tenures {
        Tenures {
            handle,
            recorder,
            local: BTreeMap::new(),
            holders: BTreeMap::new(),
            is_watching: false,
        }
    }

    /// How long a lock from before this agent's restart has been held, or zero if that is unknown.
    pub(super) fn inherited_age(&self, name: &Name, now: Time) -> Duration {
        let since = self.recorder.borrow_mut().leases.granted(name.as_str());
        let age = since.map(|since| uptime(now, self.handle.clock()).saturating_sub(since));
        Duration::from_millis(age.unwrap_or(0))
    }

    pub(super) fn open(&mut self, id: LockId, name: Name) {
        self.local.insert(
            id,
            Local {
                name,
                hold: None,
                since: None,
            },
        );
    }

    /// The program has held the lock under this agent's previous instance.
    pub(super) fn resume(&mut self, id: LockId, until: Time) {
        if let Some(local) = self.local.get_mut(&id)
            && let Some(lease) = self
                .recorder
                .borrow_mut()
                .leases
                .resume(local.name.as_str(), None)
        {
            let deadlines = Deadlines::new(Deadline::resumed(until, &lease));
            local.hold = lease.tokens.first().map(|token| (Token(*token), deadlines));
            local.since = lease.since;
        }
    }

    fn remove(&mut self, id: LockId) -> Option<Local> {
        let local = self.local.remove(&id)?;
        if let Some((token, _)) = local.hold {
            self.recorder.borrow_mut().leases.note_end(token.0);
        }
        Some(local)
    }

    /// An agent that was paused learns of the loss only from the program's exit.
    pub(super) fn close(&mut self, id: LockId, now: Time) {
        if let Some(local) = self.remove(id)
            && local.hold.is_some_and(|(_, of)| of.has_run_out(now))
        {
            local.record_loss(LostCause::NotRenewed, self);
        }
    }

    /// The holder has stopped its work, because a renewal has not reached it in time.
    pub(super) fn lose(&mut self, name: &Name, token: Token) {
        let is_it = |of: &Local| of.name == *name && of.hold.is_some_and(|(own, _)| own == token);
        let id = self
            .local
            .iter()
            .find_map(|(id, of)| is_it(of).then_some(*id));
        if let Some(local) = id.and_then(|id| self.remove(id)) {
            local.record_loss(LostCause::NotRenewed, self);
        }
    }

    pub(super) fn leases(&self, clock: &Clock) -> impl Iterator<Item = Lease> {
        self.local.values().filter_map(move |of| of.lease(clock))
    }

    /// The program has read its last line.
    pub(super) fn note_read(&mut self, id: LockId) {
        if let Some(local) = self.local.get_mut(&id)
            && let Some((_, deadlines)) = &mut local.hold
        {
            deadlines.note_read();
        }
    }

    pub(super) fn follow(&mut self, update: &LockUpdate) {
        match update {
            LockUpdate::Held {
                lock,
                token,
                until,
                lease,
            } => {
                let deadline = Deadline::renewed(*until, *lease, &self.handle, &self.recorder);
                match self.local.get_mut(lock) {
                    Some(Local {
                        hold: Some((_, deadlines)),
                        ..
                    }) => deadlines.offered = Some(deadline),
                    Some(local) => {
                        local.hold = Some((*token, Deadlines::new(deadline)));
                        local.since = Some(uptime(self.handle.clock().now(), self.handle.clock()));
                    }
                    None => {}
                }
            }
            // An operator has ended the others.
            LockUpdate::Lost { lock, cause } => {
                let is_fault = !matches!(cause, LostCause::Taken | LostCause::Leaving);
                if let Some(local) = self.remove(*lock).filter(|_| is_fault) {
                    local.record_loss(*cause, self);
                }
            }
            LockUpdate::Changed(change) => self.on_change(change),
            LockUpdate::Waits { .. } | LockUpdate::Refused { .. } => {}
        }
    }

    pub(super) fn fail(&mut self, token: Token, failure: &Failure) {
        let mut held = self.local.values();
        if let Some(local) = held.find(|of| of.hold.is_some_and(|(own, _)| own == token)) {
            let me = self.handle.read(|node| node.identity().name);
            let mut record = record_of(
                Kind::LockFailed,
                (&local.name, token),
                &me,
                failure.kind.as_str().into(),
            );
            record.note = Some(failure.detail.clone()).filter(|note| !note.is_empty());
            self.recorder.borrow_mut().add(&record);
        }
    }

    /// The initial state of the watch is not reported as changes.
    pub(super) fn follow_watch(&mut self) {
        self.handle.read(|node| {
            let held = node.locks().watched();
            if std::mem::replace(&mut self.is_watching, held.is_some()) != self.is_watching {
                let holder = |held: LockChange| (held.name.clone(), Holder::of(&held, node));
                self.holders = held.into_iter().flatten().map(holder).collect();
            }
        });
    }

    fn on_change(&mut self, change: &LockChange) {
        let holder = self.handle.read(|node| Holder::of(change, node));
        let ended = match change.is_held {
            true => self.holders.insert(change.name.clone(), holder),
            false => self.holders.remove(&change.name),
        };
        if let Some(ended) = ended.filter(|of| of.has_expired(&change.name, self)) {
            self.recorder.borrow_mut().add(&record_of(
                Kind::LockLost,
                (&change.name, ended.token),
                &ended.member,
                Cause::NotRenewed,
            ));
        }
    }
}

impl Local {
    fn lease(&self, clock: &Clock) -> Option<Lease> {
        let (token, deadlines) = self.hold?;
        Some(Lease {
            since: self.since,
            ..deadlines
                .known
                .lease(self.name.as_str(), vec![token.0], clock)
        })
    }

    fn record_loss(&self, cause: LostCause, tenures: &Tenures) {
        if let Some(lease) = self.lease(tenures.handle.clock()) {
            tenures
                .recorder
                .borrow_mut()
                .add_loss(lease, cause.as_str().into());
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
    fn has_expired(&self, name: &Name, tenures: &Tenures) -> bool {
        let Tenures {
            handle, recorder, ..
        } = tenures;
        handle.read(|node| match node.locks().cause(name, self.token) {
            // An operator has ended it, and its program has taken long to stop.
            _ if has_retired(&self.member, node, recorder) => false,
            Some(cause) => cause == LostCause::NotRenewed,
            // It has not reported to this coordinator. If its agent still runs, that one tells.
            None => {
                node.decides(handle.clock().now())
                    && node.member(self.member.as_str()).is_some_and(|member| {
                        is_absent(&member)
                            || self
                                .instance
                                .is_some_and(|instance| instance != member.instance)
                    })
            }
        })
    }
}

fn has_retired(name: &Name, node: &Node, recorder: &RefCell<Recorder>) -> bool {
    let retired = recorder
        .borrow_mut()
        .store
        .troubles
        .retirement(name.as_str());
    retired.is_some_and(|instance| {
        (node.member(name.as_str())).is_none_or(|of| of.instance.0 == instance)
    })
}

fn is_absent(member: &MemberInfo) -> bool {
    matches!(member.state, State::Dead | State::Unreachable | State::Left)
}

fn record_of(kind: Kind, (lock, token): (&Name, Token), member: &Name, cause: Cause) -> Record {
    let mut record = own_record(kind, member);
    (record.lock, record.token, record.cause) =
        (Some(lock.to_string()), Some(token.0), Some(cause));
    record
}

/// Speaks for the owner of shards whose agent is gone, or has restarted.
pub(super) fn record_expired_shards(
    change: &ShardChange,
    handle: &Handle,
    recorder: &RefCell<Recorder>,
) {
    let (member, now) = (&change.owner.member, handle.clock().now());
    let is_untold = handle.read(|node| {
        let is_gone =
            |of: MemberInfo| is_absent(&of) || recorder.borrow_mut().has_restarted(member, now);
        node.shards().has_expired(change)
            && !has_retired(member, node, recorder)
            && node.member(member.as_str()).is_some_and(is_gone)
    });
    if is_untold {
        let mut record = own_report(Kind::ShardLost, member);
        (record.group, record.shards) = (Some(change.group.to_string()), change.shards.clone());
        record.tokens = vec![change.owner.token.0];
        record.cause = Some(Cause::NotRenewed);
        recorder.borrow_mut().add(&record);
    }
}
