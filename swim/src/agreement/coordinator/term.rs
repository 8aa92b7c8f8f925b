//! The round of work that the coordinator does in its term.

use std::collections::BTreeSet;
use std::time::Duration;

use super::ActiveTerm;
use crate::agreed_state::{Change, Transition, Verdict};
use crate::agreement::{Learner, LocalVoter, NodeState, RoleContext, Timer};
use crate::members::{Instance, Name, Status};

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
            self.term.timing.until.filter(|at| idle && *at > cx.now),
            self.term.version.until.filter(|at| idle && *at > cx.now),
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
        | Transition::Marked(name, _)
        | Transition::Restored(name, _)) = transition;
        self.term.flapping.forget(name);
        match transition {
            Transition::Up(name, _) => {
                if members == Some(2) {
                    // The history now has a second member. Members that were held back because they
                    // might belong to another history need not wait for the next review.
                    self.term.next_review = cx.now;
                }
                self.term.needs_holder &= *name == cx.me.name;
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
                self.term.version.last_leave = Some(cx.now);
                self.term.admitted.remove(name);
                self.term.prospects.forget(name);
                if self
                    .learner
                    .roster()
                    .is_some_and(|of| of.is_voter(name.as_str()))
                {
                    self.term.stopped.insert(name.clone(), cx.now);
                }
                self.term.arbitration.on_gone(name, cx.now);
            }
            Transition::Marked(name, instance) => self.monitor_marked(name, *instance, cx),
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
        self.monitor_all_marked(cx);
    }

    /// Resumes monitoring of the members that the view marks.
    pub(super) fn monitor_all_marked(&mut self, cx: &mut RoleContext<'_>) {
        let entries = self.learner.roster().map(|roster| roster.entries());
        let marked: Vec<(Name, Instance)> = entries
            .unwrap_or_default()
            .iter()
            .filter(|entry| entry.is_marked)
            .map(|entry| (entry.name.clone(), entry.instance))
            .collect();
        for (name, instance) in marked {
            self.monitor_marked(&name, instance, cx);
        }
    }

    /// Monitors a member that the view marks, until it is restored or removed.
    fn monitor_marked(&mut self, name: &Name, instance: Instance, cx: &mut RoleContext<'_>) {
        if *name == cx.me.name {
            // A majority of the voters can reach the coordinator, so its mark is outdated.
            let name = name.clone();
            return self.queue_urgent(Change::Restored { name, instance });
        }
        let is_unreachable = self.learner.is_marked_unreachable(name.as_str(), instance);
        self.term
            .arbitration
            .on_marked(name, instance, is_unreachable, cx.now);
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
