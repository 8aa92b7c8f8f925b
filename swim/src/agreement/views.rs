//! Applies committed cuts and whole rosters, reports the changes to the node, and tracks whether
//! there is a quorum.

use std::sync::Arc;
use std::time::Duration;

use super::api::Quorum;
use super::surroundings::{Context, Surroundings};
use super::visible_state::VisibleState;
use super::{Adopted, Applied, Output, Replica, Timer, nominal_lease};
use crate::history::{History, Roster, Signed, Transition, Verdict};
use crate::members::{Instance, Rank, Status};

impl Replica {
    /// How long the quorum counts as held after the last sign of it. A voter sees one at each lease
    /// renewal. Other members learn of it through pings, which takes longer than a period.
    pub(super) fn quorum_patience(&self, cx: &Surroundings<'_>) -> Duration {
        let lease = nominal_lease(cx.config.lease);
        if self.votes() {
            return lease * 3 / 2;
        }
        2 * lease + cx.config.period * 3 / 2
    }

    /// How long ago the quorum was last known to be held. For the lease holder, that is zero.
    pub(super) fn quorum_age(&self, cx: &Surroundings<'_>) -> Option<Duration> {
        if self.leads(cx) {
            return Some(Duration::ZERO);
        }
        self.quorum_heard.map(|(at, age)| age + cx.now.since(at))
    }

    pub(crate) fn quorum(&self, cx: &Surroundings<'_>) -> Quorum {
        if self.history.is_none() {
            return Quorum::Forming;
        }
        match self.quorum_age(cx) {
            Some(age) if age <= self.quorum_patience(cx) => Quorum::Held,
            Some(_) | None => Quorum::Lost,
        }
    }

    /// The quorum as it is reported to users. Every start and formation passes through a moment
    /// without a sign of the quorum, which is not a loss.
    pub(super) fn reported_quorum(&self, cx: &Surroundings<'_>) -> Quorum {
        match self.quorum(cx) {
            Quorum::Lost if self.quorum_due.is_some() => Quorum::Forming,
            quorum @ (Quorum::Forming | Quorum::Held | Quorum::Lost) => quorum,
        }
    }

    /// Starts the wait for the first sign of the quorum. It is long enough for an election that
    /// must first outlast an earlier lease.
    pub(super) fn expect_quorum(&mut self, cx: &Surroundings<'_>) {
        if !self.announced_lost {
            self.quorum_due = Some(cx.now + 3 * nominal_lease(cx.config.lease));
            self.set_quorum_timer(cx);
        }
    }

    /// Sets the timer to the moment from which the quorum is reported as lost.
    fn set_quorum_timer(&mut self, cx: &Surroundings<'_>) {
        let lapses = self.quorum_heard.map(|(at, age)| {
            at + self.quorum_patience(cx).saturating_sub(age) + Duration::from_nanos(1)
        });
        if let Some(at) = self.quorum_due.or(lapses).filter(|_| !self.announced_lost) {
            self.set_timer(Timer::Quorum, at.max(cx.now), cx);
        }
    }

    /// Records that the quorum was held `age` ago.
    pub(super) fn on_quorum_heard(&mut self, age: Duration, cx: &mut Context<'_>) {
        let known = self.quorum_heard.map(|(at, age)| age + cx.now.since(at));
        if known.is_some_and(|known| known <= age) {
            return;
        }
        self.quorum_heard = Some((cx.now, age));
        if self.quorum(cx) != Quorum::Held {
            return;
        }
        self.quorum_due = None;
        if self.announced_lost {
            let before = self.states_of_unreachable(cx);
            self.announced_lost = false;
            self.emit(Output::QuorumRegained(before));
        }
        self.set_quorum_timer(cx);
    }

    pub(super) fn on_quorum_timeout(&mut self, cx: &mut Context<'_>) {
        if self.leads(cx) {
            return self.on_quorum_heard(Duration::ZERO, cx);
        }
        self.quorum_due.take_if(|due| *due <= cx.now);
        if self.reported_quorum(cx) != Quorum::Lost {
            // The node ran late, or has stopped voting and so waits longer.
            self.set_quorum_timer(cx);
        } else if !self.announced_lost {
            let before = self.states_of_unreachable(cx);
            self.announced_lost = true;
            self.emit(Output::QuorumLost(before));
        }
    }

    /// Applies the next cut. The caller has checked or created its signature.
    pub(super) fn apply(&mut self, signed: &Signed, bytes: &Arc<[u8]>, cx: &mut Context<'_>) {
        let (cut, signature) = signed;
        let subjects = cut.changes.iter();
        let ids = subjects.map(|change| change.subject().0.as_str());
        let ids = cx.members.ids(ids);
        let before = ids
            .iter()
            .flatten()
            .map(|id| self.visible_state(*id, cx))
            .collect();
        let Some(history) = &mut self.history else {
            return;
        };
        let is_first = history.roster().head.leader.is_none();
        let transitions = history.apply((Arc::clone(cut), *signature), bytes, cx.now);
        if let Some(leader) = cut.leader.as_ref().filter(|_| is_first) {
            self.epochs.first = Some(leader.epoch);
        }
        for transition in transitions.iter() {
            self.on_transition(transition, cx);
        }
        if cut.voters.is_some() {
            // The absence of the previous voters no longer matters.
            self.catch_up_state.voters_missing_since = None;
        }
        if cut.leader.is_some() {
            self.on_coordinator_heard(cx);
        }
        let has_resigned = self
            .term
            .as_ref()
            .is_some_and(|term| term.resigned.is_some());
        self.emit(Output::Applied(Box::new(Applied {
            is_handover: has_resigned && cut.leader.is_some(),
            cut: Arc::clone(cut),
            signature: *signature,
            bytes: Arc::clone(bytes),
            transitions,
            subjects: ids.to_vec(),
            before,
        })));
    }

    /// Replaces the agreed state with a whole roster.
    pub(crate) fn adopt(&mut self, roster: Roster, cx: &mut Context<'_>) {
        let recovered = self.history.as_ref().is_some_and(|history| {
            history.lineage().family == roster.head.lineage.family
                && history.lineage().generation < roster.head.lineage.generation
        });
        let members = cx.members.with_ids();
        let stands: Vec<VisibleState> = members.map(|(id, _)| self.visible_state(id, cx)).collect();
        let before = self.history.as_ref().map(History::snapshot);
        let new_lineage = before.as_ref().map(|old| old.head.lineage) != Some(roster.head.lineage);
        if before.as_ref().map(|old| old.head.lineage.family) != Some(roster.head.lineage.family) {
            self.is_newcomer = cx.config.expect > 1;
        }
        if new_lineage {
            // Consensus state and leases from another history mean nothing in this one.
            if let (Some(_), Some(old)) = (self.voting.take(), &before) {
                self.left = Some((old.head.lineage, old.head.view));
            }
            self.epochs.on_new_history(self.epoch(), roster.epoch());
            self.term = None;
            self.quorum_heard = None;
            self.since = cx.now;
            self.conflict = None;
            self.abandoned.clear();
            self.catch_up_state.forget_advertised();
        }
        match &mut self.history {
            Some(history) => history.replace(roster),
            None => self.begin_history(roster),
        }
        self.catch_up_state.voters_missing_since = None;
        self.stop_founding();
        if self.is_newcomer {
            self.look_for_founders(cx);
        }
        if recovered {
            self.announced_lost = false;
        }
        if new_lineage {
            self.expect_quorum(cx);
        }
        let transitions = self.transitions_since(before.as_deref(), cx);
        for transition in &transitions {
            self.on_transition(transition, cx);
        }
        let leader = self.roster().and_then(|new| new.head.leader.clone());
        let old_leader = before.and_then(|old| old.head.leader.clone());
        let leader = leader.filter(|leader| Some(leader) != old_leader.as_ref());
        if leader.is_some() {
            self.on_coordinator_heard(cx);
        }
        self.emit(Output::Adopted(Box::new(Adopted {
            recovered,
            new_lineage,
            transitions,
            leader,
            before: stands,
        })));
    }

    /// Updates the coordinator's state and the pending reports after a committed change.
    fn on_transition(&mut self, transition: &Transition, cx: &mut Context<'_>) {
        self.record_transition(transition, cx);
        match transition {
            Transition::Replaced(name, instance) | Transition::Gone(name, instance, _) => {
                self.forget_report(name, *instance);
            }
            Transition::Up(..) | Transition::Degraded(..) | Transition::Restored(..) => {}
        }
    }

    /// Continues after a new view. The node calls this once it has emitted the view's events.
    pub(super) fn follow(&mut self, cx: &mut Context<'_>) {
        self.note_admission(cx);
        let voted = self.votes();
        self.reconfigure(cx);
        if self.votes() != voted {
            self.set_quorum_timer(cx);
        }
        self.answer_waiting();
    }

    /// Installs this node's first roster.
    pub(crate) fn begin_history(&mut self, roster: impl Into<Arc<Roster>>) {
        let mut history = History::new(roster);
        history.share(&self.rosters);
        self.history = Some(history);
    }

    /// The changes between an older roster and the current one.
    fn transitions_since(&self, before: Option<&Roster>, cx: &Surroundings<'_>) -> Vec<Transition> {
        let Some(roster) = self.roster() else {
            return Vec::new();
        };
        let same_family =
            before.is_some_and(|old| old.head.lineage.family == roster.head.lineage.family);
        let mut transitions = Vec::new();
        for old in before.into_iter().flat_map(Roster::standings) {
            let (name, instance) = (&old.name, old.instance);
            match roster.standing(name.as_str()) {
                Some(new) if new.instance == instance => {
                    if new.degraded != old.degraded {
                        let transition = if new.degraded {
                            Transition::Degraded
                        } else {
                            Transition::Restored
                        };
                        transitions.push(transition(name.clone(), instance));
                    }
                }
                Some(new) if new.instance < instance => {}
                new => {
                    let verdict = roster.verdict(name.as_str(), instance);
                    let verdict = verdict.map(|(verdict, _)| verdict);
                    let transition = match (verdict, new) {
                        (Some(Verdict::Left), _) => {
                            Transition::Gone(name.clone(), instance, Verdict::Left)
                        }
                        (Some(Verdict::Dead | Verdict::Up) | None, Some(_)) => {
                            Transition::Replaced(name.clone(), instance)
                        }
                        (Some(verdict), None) => Transition::Gone(name.clone(), instance, verdict),
                        // The new history has no verdict on an instance that was never in it.
                        (None, None) if !same_family => continue,
                        (None, None) => Transition::Gone(name.clone(), instance, Verdict::Dead),
                    };
                    transitions.push(transition);
                }
            }
        }
        for removal in roster.removed() {
            let known = before.and_then(|old| old.verdict(removal.name.as_str(), removal.instance));
            // Skip a removal if a newer instance is already known: this node learns of the removal
            // and the return together, and never saw the removed instance.
            let held = cx.members.get(removal.name.as_str());
            let newer = held.is_some_and(|held| {
                removal.name != cx.me.name && held.statement.record.instance > removal.instance
            });
            if known.is_none() && !newer {
                let (name, instance) = (removal.name.clone(), removal.instance);
                transitions.push(Transition::Gone(name, instance, removal.verdict));
            }
        }
        for new in roster.standings() {
            let old = before.and_then(|old| old.standing(new.name.as_str()));
            if old.is_none_or(|old| old.instance != new.instance) {
                transitions.push(Transition::Up(new.name.clone(), new.instance));
            }
        }
        transitions
    }

    /// The newest instance of this node's name that is in the view or was removed from it.
    pub(crate) fn newest_agreed_instance(&self, cx: &Surroundings<'_>) -> Option<Instance> {
        let roster = self.roster()?;
        let name = cx.me.name.as_str();
        let standing = roster.standing(name).map(|standing| standing.instance);
        let removed = roster.removed().find(|removal| removal.name == cx.me.name);
        standing.max(removed.map(|removal| removal.instance))
    }

    /// The instance of this name in the view, if it is newer than `instance`.
    pub(crate) fn newer_instance(&self, name: &str, instance: Instance) -> Option<Instance> {
        let standing = self.roster()?.standing(name)?;
        (standing.instance > instance).then_some(standing.instance)
    }

    /// Whether this instance was removed or replaced, and so can never be in the view again.
    pub(crate) fn is_condemned(&self, name: &str, instance: Instance) -> bool {
        let roster = self.roster();
        roster.is_some_and(|roster| roster.is_condemned(name, instance))
    }

    /// Whether this instance, or an older one of the same name, is in the view.
    pub(crate) fn succeeds_a_member(&self, name: &str, instance: Instance) -> bool {
        let roster = self.roster();
        let standing = roster.and_then(|roster| roster.standing(name));
        standing.is_some_and(|standing| standing.instance <= instance)
    }

    /// The effective status of a record. A removed instance is unreachable, whatever gossip says.
    pub(crate) fn status_under_verdict(&self, name: &str, rank: Rank) -> Status {
        let present = matches!(rank.status, Status::Alive | Status::Suspect);
        if present && self.is_condemned(name, rank.instance) {
            Status::Unreachable
        } else {
            rank.status
        }
    }
}
