//! The state of one term, and the round of work that the coordinator does in it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::arbitration::{Arbitration, Ruling};
use super::epochs::Epochs;
use super::flapping::Flapping;
use super::history_check::Prospects;
use super::protocol_floor::ProtocolFloor;
use super::voter_slots::VotersChecked;
use crate::agreement::{Learner, LocalVoter, NodeState, RoleContext, Timer};
use crate::base::Time;
use crate::history::{Change, Epoch, Transition, Verdict};
use crate::members::{Instance, Name, Status};

/// The coordinator's state during one term.
#[derive(Debug)]
pub(crate) struct Term {
    pub(super) arbitration: Arbitration,
    pub(super) since: Time,
    /// When all lock leases granted by earlier coordinators have expired.
    pub(super) earlier_locks_end: Time,
    pub(super) epoch: Epoch,
    /// When it resigned in favour of a successor, because it is about to stop.
    pub(super) resigned: Option<Time>,
    /// Since when it has had no lease, and so has decided nothing.
    pub(super) paused_since: Option<Time>,
    /// Members whose state has changed and needs a review.
    pub(super) review: BTreeSet<Name>,
    /// Members that are reviewed periodically: those in the view that are not present, and present
    /// ones that are waiting to enter it.
    pub(super) absent: BTreeSet<Name>,
    pub(super) next_review: Time,
    /// Changes to commit without delay. Only the latest one per member is kept.
    pub(super) urgent: BTreeMap<Name, Change>,
    /// New members that are waiting to be admitted in one batch.
    pub(super) newcomers: BTreeMap<Name, Instance>,
    pub(super) window: Option<Window>,
    pub(super) rulings: VecDeque<Vec<Ruling>>,
    /// When each member was admitted during this term.
    pub(super) admitted: BTreeMap<Name, Time>,
    pub(super) prospects: Prospects,
    pub(super) flapping: Flapping,
    /// When each member stopped gracefully during this term.
    pub(super) stopped: BTreeMap<Name, Time>,
    /// Since when the remaining voters have been too few for a quorum without the leaving ones.
    pub(super) few_since: Option<Time>,
    /// Since when there have been more voters than the cluster's size calls for.
    pub(super) surplus_since: Option<Time>,
    /// The last finding that the voters need no change.
    pub(super) voters_checked: VotersChecked,
}

/// The time window in which new members are collected into one batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub(super) first: Time,
    pub(super) until: Time,
    /// The number of arrivals since the window was last extended.
    pub(super) fresh: usize,
}

/// A term, with what it uses of its coordinator and of the learner.
pub(crate) struct ActiveTerm<'a> {
    pub(super) term: &'a mut Term,
    pub(super) epochs: &'a mut Epochs,
    pub(super) floor: &'a mut ProtocolFloor,
    pub(super) partners: &'a BTreeSet<Name>,
    pub(super) learner: &'a Learner,
}

impl ActiveTerm<'_> {
    /// Reviews members, runs the arbitration, and proposes the next cut. Returns whether it did.
    pub(super) fn work(&mut self, voter: &mut LocalVoter, cx: &mut RoleContext<'_>) -> bool {
        let idle = voter.is_idle();
        self.review_members(cx);
        self.run_arbitration(cx);
        let cut = if idle { self.next_cut(voter, cx) } else { None };
        let proposed = cut.is_some_and(|cut| voter.propose(cut, cx));
        self.arm_coordinator_timer(voter, cx);
        proposed
    }

    fn arm_coordinator_timer(&mut self, voter: &LocalVoter, cx: &mut RoleContext<'_>) {
        // Nothing can be proposed while a cut is in flight. Its commit triggers the next run.
        let idle = voter.is_idle();
        let window = self.term.window.filter(|_| idle).map(|window| window.until);
        let absent = (!self.term.absent.is_empty()).then_some(self.term.next_review);
        let voters = self.term.voters_checked.until.filter(|_| idle);
        let epoch = (idle && self.epochs.is_wanted()).then_some(cx.now);
        let arbitration = self.term.arbitration.poll_timeout();
        let next = [
            window,
            absent,
            voters,
            epoch,
            arbitration,
            self.term.flapping.poll_timeout(),
        ]
        .into_iter()
        .flatten()
        .min();
        match next {
            Some(at) => cx.set_timer(Timer::Govern, at.max(cx.now)),
            None => cx.cancel_timer(Timer::Govern),
        }
    }

    /// Updates the coordinator's state after a committed change.
    pub(crate) fn record_transition(&mut self, transition: &Transition, cx: &mut RoleContext<'_>) {
        let members = self.learner.roster().map(|roster| roster.entries().len());
        let (Transition::Up(name, _)
        | Transition::Gone(name, ..)
        | Transition::Replaced(name, _)
        | Transition::Degraded(name, _)
        | Transition::Restored(name, _)) = transition;
        self.term.flapping.forget(name);
        match transition {
            Transition::Up(name, _) => {
                if members == Some(2) {
                    // The history now has a second member. Members that were held back because they
                    // might belong to another history need not wait for the next review.
                    self.term.next_review = cx.now;
                }
                self.term.newcomers.remove(name);
                self.term.prospects.forget(name);
                self.term.stopped.remove(name);
                self.term.admitted.insert(name.clone(), cx.now);
                self.term.arbitration.on_admitted(name, cx.now);
            }
            Transition::Gone(name, instance, Verdict::Dead) => {
                self.term.admitted.remove(name);
                self.term.prospects.forget(name);
                self.term.arbitration.on_removed(name, *instance, cx.now);
            }
            Transition::Replaced(name, _)
            | Transition::Gone(name, _, Verdict::Left | Verdict::Up) => {
                self.term.admitted.remove(name);
                self.term.prospects.forget(name);
                self.term.stopped.insert(name.clone(), cx.now);
                self.term.arbitration.on_gone(name, cx.now);
            }
            Transition::Degraded(name, instance) => self.monitor_degraded(name, *instance, cx),
            Transition::Restored(name, instance) => {
                if *name != cx.me.name {
                    self.term.flapping.watch(name, cx.now);
                }
                self.term.arbitration.on_restored(name, *instance, cx.now)
            }
        }
    }

    /// Queues a change for the next cut.
    pub(super) fn queue_urgent(&mut self, change: Change) {
        let name = change.subject().0.clone();
        self.term.urgent.insert(name, change);
    }

    /// Rechecks every pending decision that the pause may have made stale.
    pub(super) fn resume_term(&mut self, pause: Duration, cx: &mut RoleContext<'_>) {
        let (all_names, voters) = (all_names(self.learner, cx), self.learner.all_voters(cx));
        self.term.review = all_names;
        for rulings in &mut self.term.rulings {
            rulings.retain(|ruling| !ruling.convicts());
        }
        self.term.rulings.retain(|rulings| !rulings.is_empty());
        // Drop requested removals of present members. The requester repeats its request.
        let table = &cx.members;
        self.term.urgent.retain(|name, change| {
            let held = table.get(name.as_str()).map(|held| held.statement.status);
            let present = matches!(held, Some(Status::Alive | Status::Suspect));
            !(present && matches!(change, Change::Dead { .. }))
        });
        self.term.arbitration.recheck_cases(&voters, pause, cx.now);
        self.monitor_all_degraded(cx);
    }

    /// Resumes monitoring of the members that the view marks as degraded.
    pub(super) fn monitor_all_degraded(&mut self, cx: &mut RoleContext<'_>) {
        let entries = self.learner.roster().map(|roster| roster.entries());
        let degraded: Vec<(Name, Instance)> = entries
            .unwrap_or_default()
            .iter()
            .filter(|entry| entry.degraded)
            .map(|entry| (entry.name.clone(), entry.instance))
            .collect();
        for (name, instance) in degraded {
            self.monitor_degraded(&name, instance, cx);
        }
    }

    /// Monitors a member that the view marks as degraded, until it is restored or removed.
    fn monitor_degraded(&mut self, name: &Name, instance: Instance, cx: &mut RoleContext<'_>) {
        if *name == cx.me.name {
            // A majority of the voters can reach the coordinator, so it is not degraded.
            let name = name.clone();
            return self.queue_urgent(Change::Restored { name, instance });
        }
        let impairment = self.learner.impairment(name.as_str(), instance);
        self.term
            .arbitration
            .on_degraded(name, instance, impairment, cx.now);
    }
}

/// The names of all members in the view or in the member table.
pub(super) fn all_names(learner: &Learner, cx: &NodeState<'_>) -> BTreeSet<Name> {
    let entries = learner.roster().map(|roster| roster.entries());
    let names = entries.unwrap_or_default().iter().map(|held| &held.name);
    names
        .chain(cx.members.iter().map(|held| &held.statement.record.name))
        .cloned()
        .collect()
}
