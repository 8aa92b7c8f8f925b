//! Applies a new view to the member table, and emits its events.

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

/// The state of this node's own membership.
#[derive(Debug, Default)]
pub(super) struct Membership {
    /// The last instance of this node that was admitted, until its removal has been reported.
    pub(super) member_as: Option<Instance>,
    /// Whether an earlier instance of this process was removed, and it has not been readmitted yet.
    pub(super) was_removed: bool,
}

impl Node {
    /// Adds the agreed state to this node's local information about a member.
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

    /// A member of the table, including its agreed state.
    pub(super) fn info_of(&self, name: &str) -> Option<MemberInfo> {
        let member = self.table.get(name)?;
        Some(self.describe(self.table.info(member)))
    }

    /// The summary of its agreed state that this node sends to others.
    pub(super) fn outlook(&self, now: Time) -> Outlook {
        self.replica.outlook(&self.around(now))
    }

    /// Emits the events for a cut that produced the next view, and pushes the cut to other members.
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
        // The transitions are in the same order as the changes.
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

    /// Emits the events for a roster that has replaced the previous one.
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

    /// If this node is the coordinator, schedules a review of a member that has changed.
    pub(super) fn note_for_leader(&mut self, name: &Name) {
        self.agree(|replica, cx| replica.schedule_review(name, cx));
    }

    /// Runs after every view change, whether from a cut or from a roster.
    pub(super) fn on_new_view(&mut self, now: Time) {
        let lives = self.lifecycle.stays();
        // After the clock was set back, this instance number may already have a final verdict.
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

    /// Emits `CoordinatorChanged` for a new coordinator.
    ///
    /// If its record has not arrived yet, the event is emitted with the record. An instance that
    /// has been replaced gets no event. For this node itself, the event is emitted once it can make
    /// decisions.
    fn on_leader(&mut self, leader: &Leader, now: Time) {
        let info = self.info_of(leader.coordinator.as_str());
        let is_new = |info: &MemberInfo| info.instance == leader.instance && !info.is_self;
        if let Some(info) = info.filter(is_new) {
            self.tell(info, EventKind::CoordinatorChanged, now);
        }
    }

    /// Handles one transition. `known` is the member's ID, if it was looked up.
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

    /// An instance was admitted. If its record has not arrived yet, the event is emitted with the
    /// record.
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

    /// An instance was removed from the view. `kind` is the event to emit.
    fn on_gone(&mut self, name: &Name, instance: Instance, kind: EventKind, now: Time) {
        self.note_for_leader(name);
        // Notify the ledgers first, so that they know why their calls to it fail.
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

    /// Handles a final verdict on an instance with this node's name.
    fn on_own_removal(&mut self, instance: Instance, now: Time) {
        let lives = self.lifecycle.stays();
        // This node may have just superseded that instance, but its removal is still reported.
        let was = self.membership.member_as == Some(instance);
        if !lives || instance != self.me.instance && !was {
            return;
        }
        self.membership.member_as = None;
        // A full roster can report a removal long after the view that contained it.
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
            // A newer instance has already started, or the instance numbers are exhausted.
            return;
        }
        if !self.gives_name_up(now) {
            self.me.returns = self.me.returns.saturating_add(1);
            self.begin_life_after(instance, now);
        }
    }

    /// Pushes a new cut to the successors, which is enough to reach every member, and to random
    /// members (design: Verdicts). If the cut is too large for a datagram, receivers see from the
    /// header that they are behind, and request it.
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
