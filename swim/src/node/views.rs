//! What a new view means for this node's members and its users.

use std::sync::Arc;
use std::time::Duration;

use super::{Node, Timer};
use crate::agreement::{
    Adopted, Applied, Change, Cut, Leader, Replica, Signature, Transition, Verdict,
    state_with_verdict,
};
use crate::event::{DeadCause, EventKind, MemberInfo, RemovedCause, State};
use crate::limits;
use crate::members::{Instance, MemberId, Name, Status};
use crate::time::Time;
use crate::wire::{CoordinatorMessage, Message, Outlook};

/// A coordinator is the first to know that its successor was agreed. It keeps that from the other
/// members for this long, so that its own clients hear of it before the successor acts.
const HANDOVER_NOTICE: Duration = Duration::from_millis(20);

/// What is known of this node's own membership.
#[derive(Debug, Default)]
pub(super) struct Membership {
    /// The last life of this node that was a member, until its removal was told.
    pub(super) member_as: Option<Instance>,
    /// Whether a former life of this process was removed, until it is a member again.
    pub(super) was_removed: bool,
}

impl Node {
    /// A member as its users see it: what this node believes and what was agreed.
    pub(super) fn describe(&self, mut info: MemberInfo) -> MemberInfo {
        let Some(roster) = self.replica.roster() else {
            return info;
        };
        let name = info.name.as_str();
        info.voter = roster.is_voter(name);
        let Some((verdict, view, degraded)) = roster.agreed_on(name, info.instance) else {
            return info;
        };
        (info.verdict, info.view) = (Some(verdict), view);
        info.state = state_with_verdict(verdict, degraded, info.state);
        info
    }

    /// A member of the table as its users see it.
    pub(super) fn info_of(&self, name: &str) -> Option<MemberInfo> {
        let member = self.table.get(name)?;
        Some(self.describe(self.table.info(member)))
    }

    /// What this node tells others of what it knows of the views.
    pub(super) fn outlook(&self, now: Time) -> Outlook {
        self.replica.outlook(&self.around(now))
    }

    /// A cut is the next view: tells what it means, and passes it on.
    pub(super) fn on_applied(&mut self, applied: Applied, now: Time) {
        let Applied {
            cut,
            signature,
            bytes,
            transitions: turns,
            subjects,
            before,
            is_handover,
        } = applied;
        if is_handover {
            self.holds_datagrams = true;
            self.set_timer(Timer::Handover, now + HANDOVER_NOTICE);
        }
        let apps = self.app_stands(&before);
        let told = self.events.len();
        self.events.reserve(before.len());
        // Turns come in the order of the changes.
        let mut subjects = cut.changes.iter().zip(subjects).peekable();
        for turn in turns.iter() {
            let is_other = |(change, _): &(&Change, _)| change.subject().0 != turn.name();
            while subjects.next_if(is_other).is_some() {}
            let known = subjects.peek().and_then(|(_, known)| *known);
            self.on_turn(turn, known, Some(&cut), now);
        }
        if let Some(leader) = &cut.leader {
            self.on_leader(leader, now);
        }
        self.push_cut(&bytes, signature);
        self.tell_rest(before, told, now);
        self.tell_apps_after(apps, now);
        self.on_new_view(now);
        if cut.leader.is_some() {
            self.tell_locks();
        }
    }

    /// Another roster took the place of the one before.
    pub(super) fn on_adopted(&mut self, adopted: Adopted, now: Time) {
        let Adopted {
            recovered,
            new_lineage,
            transitions: turns,
            leader,
            before,
        } = adopted;
        let apps = self.app_stands(&before);
        let told = self.events.len();
        if recovered {
            let kind = EventKind::QuorumRegained { recovered: true };
            self.tell(self.me(), kind, now);
        }
        self.events.reserve(before.len().min(turns.len()));
        for turn in turns {
            self.on_turn(&turn, None, None, now);
        }
        if let Some(leader) = leader {
            self.on_leader(&leader, now);
        }
        self.tell_rest(before, told, now);
        self.tell_apps_after(apps, now);
        self.on_new_view(now);
        self.tell_locks();
        if new_lineage {
            self.agree(Replica::save_history);
        }
    }

    /// Something about a member changed here: a coordinator looks at it.
    pub(super) fn note_for_leader(&mut self, name: &Name) {
        self.agree(|replica, cx| replica.schedule_review(name, cx));
    }

    /// There is a new view, however it came.
    pub(super) fn on_new_view(&mut self, now: Time) {
        let lives = self.lifecycle.stays();
        // A clock that was set back may have given this life a number that was condemned before.
        let (name, replica) = (self.me.name.as_str(), &self.replica);
        if lives
            && replica.is_condemned(name, self.me.instance)
            && let Some(last) = replica.newest_agreed_instance(&self.around(now))
            && !self.gives_name_up(now)
        {
            self.begin_life_after(last, now);
        }
        self.agree(Replica::follow);
        self.compare_put_off(now);
    }

    /// Somebody took the lead.
    ///
    /// Of a life whose record is still on its way that record will tell; that one led
    /// whose life is over is news to nobody. Of its own lead a node tells when it decides.
    fn on_leader(&mut self, leader: &Leader, now: Time) {
        let info = self.info_of(leader.coordinator.as_str());
        let is_new = |info: &MemberInfo| info.instance == leader.instance && !info.is_self;
        if let Some(info) = info.filter(is_new) {
            self.tell(info, EventKind::CoordinatorChanged, now);
        }
    }

    /// `known` is the number of its member, if that was looked up.
    fn on_turn(
        &mut self,
        turn: &Transition,
        known: Option<MemberId>,
        cut: Option<&Arc<Cut>>,
        now: Time,
    ) {
        match turn {
            Transition::Up(name, instance) => self.on_up(name, *instance, known, now),
            Transition::Replaced(name, instance) => {
                let newer = self.replica.roster().and_then(|roster| {
                    let standing = roster.standing(name.as_str())?;
                    Some(standing.instance)
                });
                let cause = newer.map_or(DeadCause::Unknown, |instance| DeadCause::Replaced {
                    instance,
                });
                self.on_gone(name, *instance, EventKind::Dead { cause }, now);
            }
            Transition::Gone(name, instance, Verdict::Left) => {
                self.on_gone(name, *instance, EventKind::Left, now);
            }
            Transition::Gone(name, instance, Verdict::Dead | Verdict::Up) => {
                let evidence = cut.and_then(|cut| cut.evidence_of(name));
                let cause = evidence.map_or(DeadCause::Unknown, |evidence| DeadCause::Convicted {
                    evidence,
                });
                self.on_gone(name, *instance, EventKind::Dead { cause }, now);
            }
            Transition::Degraded(name, instance) => {
                let evidence = cut.and_then(|cut| cut.evidence_of(name));
                let held = self.info_of(name.as_str());
                if let Some(info) = held.filter(|held| held.instance == *instance)
                    && info.state == State::Degraded
                    && !info.is_self
                {
                    self.tell(info, EventKind::Degraded { evidence }, now);
                }
            }
            Transition::Restored(name, instance) => {
                let held = self.info_of(name.as_str());
                if let Some(info) = held.filter(|held| held.instance == *instance)
                    && info.state == State::Alive
                    && !info.is_self
                {
                    self.tell(info, EventKind::Reachable, now);
                }
            }
        }
    }

    /// A life is a member. If its record is still on its way, that will tell.
    fn on_up(&mut self, name: &Name, instance: Instance, known: Option<MemberId>, now: Time) {
        if *name == self.me.name && instance == self.me.instance {
            self.membership.member_as = Some(instance);
            if std::mem::take(&mut self.membership.was_removed) {
                self.tell(self.me(), EventKind::SelfReadmitted, now);
            }
            self.tell(self.me(), EventKind::Up, now);
            return self.tell_ledgers(None);
        }
        self.note_for_leader(name);
        self.tell_ledgers(None);
        let Some(id) = known.or_else(|| self.table.id(name.as_str())) else {
            return;
        };
        let member = self.table.member(id);
        if member.statement.record.instance == instance {
            let info = self.describe(self.table.info(member));
            self.tell(info, EventKind::Up, now);
        }
    }

    /// A life is a member no more: `kind` tells why.
    fn on_gone(&mut self, name: &Name, instance: Instance, kind: EventKind, now: Time) {
        self.note_for_leader(name);
        // First: what they asked it has no answer for that reason.
        self.tell_ledgers(Some((name, instance)));
        self.end_calls_of(name, instance);
        if *name == self.me.name {
            return self.on_own_removal(instance, now);
        }
        let Some(member) = self.table.get(name.as_str()) else {
            return;
        };
        let held = &member.statement;
        if held.record.instance == instance {
            if held.status != Status::Left {
                self.bury(name, now);
            }
            if let Some(info) = self.info_of(name.as_str()) {
                self.tell(info, kind, now);
            }
        } else if held.record.instance > instance {
            let mut info = self.table.info(member);
            (info.instance, info.rtt) = (instance, None);
            let info = self.describe(info);
            self.tell(info, kind, now);
        }
    }

    /// It was agreed that a life of this name is gone.
    fn on_own_removal(&mut self, instance: Instance, now: Time) {
        let lives = self.lifecycle.stays();
        // It may have gone past that life a moment before, whose removal is news all the same.
        let was = self.membership.member_as == Some(instance);
        if !lives || instance != self.me.instance && !was {
            return;
        }
        self.membership.member_as = None;
        // A whole roster may tell of a removal long after the view in which it fell.
        let roster = self.replica.roster();
        let fell = roster.and_then(|roster| roster.verdict(self.me.name.as_str(), instance));
        let view = fell.map_or(self.replica.view(), |(_, view)| view);
        self.membership.was_removed = true;
        let cause = RemovedCause::Verdict { view };
        let mut info = self.me();
        info.instance = instance;
        let info = self.describe(info);
        self.tell(info, EventKind::SelfRemoved { cause }, now);
        if instance != self.me.instance || instance.next() == instance {
            // It has begun a newer life already, or there is none at the end of the counter.
            return;
        }
        if !self.gives_name_up(now) {
            self.me.returns = self.me.returns.saturating_add(1);
            self.begin_life_after(instance, now);
        }
    }

    /// Who first hears of a cut passes it on at once, to its successors, which alone reach
    /// everybody, and to random members (design: Verdicts). One that does not fit is asked for by
    /// whom the header shows that it is behind.
    fn push_cut(&mut self, bytes: &[u8], signature: Signature) {
        let message = if bytes.len() <= limits::DATAGRAM_CUT_BYTES {
            CoordinatorMessage::Cut {
                view: self.replica.view(),
                cut: bytes.to_vec(),
                signature,
            }
        } else {
            CoordinatorMessage::View
        };
        for to in self.push_targets(self.config.gossip_fanout.max(1)) {
            self.send_plain(to, Message::Coordinator(message.clone()));
        }
    }
}
