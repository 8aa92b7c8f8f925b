//! The coordinator's work: it admits members, receives reports, asks witnesses to probe, and
//! proposes cuts (design: Verdicts, Voters).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::flapping::Flapping;
use super::prospects::Prospects;
use super::surroundings::{Context, Surroundings};
use super::voter_slots::VotersChecked;
use super::{Arbitration, Order, Output, ProbePlan, Replica, Report, Ruling, Timer};
use crate::history::{Change, Cut, Epoch, Evidence, Finding, Reason, Transition, Verdict};
use crate::members::{Instance, Name, Status};
use crate::state::Silence;
use crate::time::Time;
use crate::wire::{CoordinatorMessage, Reply};

/// The coordinator's state during one term.
#[derive(Debug)]
pub(crate) struct Term {
    pub(crate) arbitration: Arbitration,
    pub(crate) since: Time,
    /// When all lock leases granted by earlier coordinators have expired.
    pub(crate) earlier_locks_end: Time,
    pub(crate) epoch: Epoch,
    /// When it resigned in favour of a successor, because it is about to stop.
    pub(crate) resigned: Option<Time>,
    /// Since when it has had no lease, and so has decided nothing.
    pub(crate) paused_since: Option<Time>,
    /// Members whose state has changed and needs a review.
    pub(crate) review: BTreeSet<Name>,
    /// Members that are reviewed periodically: those in the view that are not present, and present
    /// ones that are waiting to enter it.
    pub(crate) absent: BTreeSet<Name>,
    pub(crate) next_review: Time,
    /// Changes to commit without delay. Only the latest one per member is kept.
    pub(crate) urgent: BTreeMap<Name, Change>,
    /// New members that are waiting to be admitted in one batch.
    pub(crate) newcomers: BTreeMap<Name, Instance>,
    pub(crate) window: Option<Window>,
    pub(crate) rulings: VecDeque<Vec<Ruling>>,
    /// When each member was admitted during this term.
    pub(crate) admitted: BTreeMap<Name, Time>,
    pub(crate) prospects: Prospects,
    pub(super) flapping: Flapping,
    /// When each member stopped gracefully during this term.
    pub(crate) stopped: BTreeMap<Name, Time>,
    /// Since when the remaining voters have been too few for a quorum without the leaving ones.
    pub(crate) few_since: Option<Time>,
    /// Since when there have been more voters than the cluster's size calls for.
    pub(crate) surplus_since: Option<Time>,
    /// The last finding that the voters need no change.
    pub(crate) voters_checked: VotersChecked,
}

/// The time window in which new members are collected into one batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    first: Time,
    pub(crate) until: Time,
    /// The number of arrivals since the window was last extended.
    fresh: usize,
}

/// How long a new member waits for others to be admitted with it (design: Dissemination).
const BATCH_WINDOW: Duration = Duration::from_millis(50);

/// The window is extended up to this while many members keep arriving, because every view is sent
/// to all members.
const BATCH_WINDOW_MAX: Duration = Duration::from_secs(1);

/// How often absent members are reviewed.
pub(crate) const REVIEW_INTERVAL: Duration = Duration::from_secs(2);

/// How long a new coordinator waits for a member that it knows only by name.
const UNKNOWN_MEMBER_WAIT: Duration = Duration::from_secs(30);

/// The number of witnesses in addition to the buddies (design: Verdicts).
const RANDOM_WITNESSES: usize = 2;

impl Replica {
    /// Does the coordinator's pending work. Returns true if it proposed a cut.
    pub(super) fn coordinate(&mut self, cx: &mut Context<'_>) -> bool {
        if !self.leads(cx) {
            self.pause_term(cx);
            return false;
        }
        let idle = self.voting.as_ref().is_some_and(|voting| voting.is_idle());
        let is_due = !self.is_leader(cx) || self.epochs.is_wanted();
        if idle && is_due {
            return self.take_the_lead(cx);
        }
        if !self.continue_term(cx) && self.is_leader(cx) {
            self.begin_term(cx);
        }
        self.review_members(cx);
        self.run_arbitration(cx);
        let cut = if idle { self.next_cut(cx) } else { None };
        let proposed = cut.is_some_and(|cut| self.propose(cut, cx));
        self.arm_coordinator_timer(cx);
        proposed
    }

    pub(super) fn propose(&mut self, cut: Cut, cx: &mut Context<'_>) -> bool {
        let voting = self.voting.as_mut();
        voting.is_some_and(|voting| voting.consensus.propose(cut, cx.now).is_ok())
    }

    /// Monitors a member that the view marks as degraded, until it is restored or removed.
    pub(super) fn monitor_degraded(
        &mut self,
        name: &Name,
        instance: Instance,
        cx: &mut Context<'_>,
    ) {
        if *name == cx.me.name {
            // A majority of the voters can reach the coordinator, so it is not degraded.
            let name = name.clone();
            return self.queue_urgent(Change::Restored { name, instance });
        }
        let impairment = self.impairment(name.as_str(), instance);
        if let Some(term) = &mut self.term {
            term.arbitration
                .on_degraded(name, instance, impairment, cx.now);
        }
    }

    /// Schedules a review of a member whose state has changed, if this node is the coordinator.
    pub(super) fn schedule_review(&mut self, name: &Name, cx: &mut Context<'_>) {
        if let Some(term) = &mut self.term {
            term.review.insert(name.clone());
            self.set_timer(Timer::Govern, cx.now, cx);
        }
    }

    /// Updates the coordinator's state after a committed change.
    pub(super) fn record_transition(&mut self, transition: &Transition, cx: &mut Context<'_>) {
        let members = self.roster().map(|roster| roster.standings().len());
        let Some(term) = &mut self.term else {
            return;
        };
        let (Transition::Up(name, _)
        | Transition::Gone(name, ..)
        | Transition::Replaced(name, _)
        | Transition::Degraded(name, _)
        | Transition::Restored(name, _)) = transition;
        term.flapping.forget(name);
        match transition {
            Transition::Up(name, _) => {
                if members == Some(2) {
                    // The history now has a second member. Members that were held back because they
                    // might belong to another history need not wait for the next review.
                    term.next_review = cx.now;
                }
                term.newcomers.remove(name);
                term.prospects.forget(name);
                term.stopped.remove(name);
                term.admitted.insert(name.clone(), cx.now);
                term.arbitration.on_admitted(name, cx.now);
            }
            Transition::Gone(name, instance, Verdict::Dead) => {
                term.admitted.remove(name);
                term.prospects.forget(name);
                term.arbitration.on_removed(name, *instance, cx.now);
            }
            Transition::Replaced(name, _)
            | Transition::Gone(name, _, Verdict::Left | Verdict::Up) => {
                term.admitted.remove(name);
                term.prospects.forget(name);
                term.stopped.insert(name.clone(), cx.now);
                term.arbitration.on_gone(name, cx.now);
            }
            Transition::Degraded(name, instance) => self.monitor_degraded(name, *instance, cx),
            Transition::Restored(name, instance) => {
                if *name != cx.me.name {
                    term.flapping.watch(name, cx.now);
                }
                term.arbitration.on_restored(name, *instance, cx.now)
            }
        }
    }

    /// Handles a refutation: a member has incremented its incarnation.
    pub(super) fn note_refutation(&mut self, name: &Name, cx: &mut Context<'_>) {
        if let Some(term) = &mut self.term {
            term.arbitration.on_refutation(name, cx.now);
            self.set_timer(Timer::Govern, cx.now, cx);
        }
    }

    fn arm_coordinator_timer(&mut self, cx: &mut Context<'_>) {
        let Some(term) = &self.term else {
            return;
        };
        // Nothing can be proposed while a cut is in flight. Its commit triggers the next run.
        let voting = self.voting.as_ref();
        let idle = voting.is_some_and(|voting| voting.is_idle());
        let window = term.window.filter(|_| idle).map(|window| window.until);
        let absent = (!term.absent.is_empty()).then_some(term.next_review);
        let voters = term.voters_checked.until.filter(|_| idle);
        let epoch = (idle && self.epochs.is_wanted()).then_some(cx.now);
        let arbitration = term.arbitration.poll_timeout();
        let next = [
            window,
            absent,
            voters,
            epoch,
            arbitration,
            term.flapping.poll_timeout(),
        ]
        .into_iter()
        .flatten()
        .min();
        match next {
            Some(at) => self.set_timer(Timer::Govern, at.max(cx.now), cx),
            None => self.timers.cancel(&Timer::Govern),
        }
    }

    fn review_members(&mut self, cx: &mut Context<'_>) {
        let Some(term) = &mut self.term else {
            return;
        };
        let mut names = std::mem::take(&mut term.review);
        if term.next_review <= cx.now {
            term.next_review = cx.now + REVIEW_INTERVAL;
            names.extend(term.absent.iter().cloned());
        }
        for name in term.flapping.take_due(cx.now) {
            self.emit(Output::Probe { name });
        }
        for name in names {
            self.review(&name, cx);
        }
    }

    fn review(&mut self, name: &Name, cx: &mut Context<'_>) {
        let Some(roster) = self.roster() else {
            return;
        };
        let standing = roster.standing(name.as_str()).cloned();
        let removals = roster
            .removal(name.as_str())
            .map(|removal| removal.removals)
            .or(standing.as_ref().map(|standing| standing.removals));
        let held = cx.members.get(name.as_str()).map(|member| {
            let held = &member.statement;
            let record = &held.record;
            (held.status, record.instance, record.returns)
        });
        let by_itself = cx.left_directly(name);
        let condemned =
            held.is_some_and(|(_, instance, _)| roster.is_condemned(name.as_str(), instance));
        let since = self.term.as_ref().map_or(cx.now, |term| term.since);
        let unheard_of = cx.now.since(since) >= UNKNOWN_MEMBER_WAIT;
        let is_present = matches!(held, Some((Status::Alive | Status::Suspect, ..)));
        let is_ahead = is_present && self.pass_abandoned_epoch(name, cx);
        let mut absent = false;
        match (held, standing) {
            (Some((Status::Alive | Status::Suspect, instance, _)), Some(standing))
                if standing.instance == instance => {}
            (Some((Status::Alive | Status::Suspect, ..)), _) if condemned => {}
            (Some((status @ (Status::Alive | Status::Suspect), instance, returns)), standing) => {
                let removals = removals.unwrap_or(0);
                if self.may_be_of_another_history(name, standing.is_some(), cx) {
                    absent = true;
                } else if status == Status::Alive {
                    // Keep reviewing a returning member: arbitration may drop it as unreachable,
                    // and it may respond again later.
                    absent = returns > 0;
                    self.on_newcomer(name, instance, returns, removals, standing.is_some(), cx);
                } else if standing.is_none()
                    && let Some(term) = &mut self.term
                {
                    // One of its buddies cannot reach it, so its readmission wait restarts.
                    term.arbitration.on_gone(name, cx.now);
                }
            }
            (Some((Status::Left, instance, _)), Some(standing))
                if standing.instance <= instance && by_itself =>
            {
                self.queue_urgent(Change::Left {
                    name: name.clone(),
                    instance: standing.instance,
                });
            }
            (Some((Status::Unreachable | Status::Left, instance, _)), Some(standing)) => {
                absent = true;
                if instance > standing.instance || instance < standing.instance && unheard_of {
                    // Either a newer instance came and went without being admitted, or this node
                    // never saw the instance in the view. Probe for it at the other instance's
                    // address.
                    let me = cx.me.name.clone();
                    let silence = Silence::CutOff;
                    self.on_report(name, standing.instance, &me, silence, 0, cx);
                } else if instance == standing.instance {
                    self.emit(Output::Probe { name: name.clone() });
                }
            }
            (None, Some(standing)) => {
                absent = true;
                if unheard_of {
                    let me = cx.me.name.clone();
                    let silence = Silence::CutOff;
                    self.on_report(name, standing.instance, &me, silence, 0, cx);
                }
            }
            (Some((Status::Unreachable | Status::Left, ..)) | None, None) => {}
        }
        if let Some(term) = &mut self.term {
            if !is_present {
                term.prospects.forget(name);
            }
            if absent || is_ahead {
                term.absent.insert(name.clone());
            } else {
                term.absent.remove(name);
            }
        }
    }

    /// Handles a live instance that is not in the view yet.
    fn on_newcomer(
        &mut self,
        name: &Name,
        instance: Instance,
        returns: u32,
        removals: u8,
        replaces: bool,
        cx: &mut Context<'_>,
    ) {
        let member = cx.members.get(name.as_str());
        if member.is_some_and(|member| !cx.can_send(member.statement.record.addr)) {
            // The coordinator cannot send to that address, so it could never check on the member.
            return;
        }
        let crowd = self
            .roster()
            .map_or(0, |roster| roster.standings().len() / 8);
        let Some(term) = &mut self.term else {
            return;
        };
        if *name == cx.me.name {
            // A majority of the voters can reach the coordinator, so it needs no checks.
            return self.queue_urgent(Change::Up {
                name: name.clone(),
                instance,
                removals,
            });
        }
        if returns > 0 {
            // A removed process that is still running waits for readmission (design: Verdicts).
            let removals = removals.max(1);
            if term
                .arbitration
                .on_candidate(name, instance, removals, cx.now)
            {
                self.plan_probes(name, cx);
            }
            return;
        }
        if replaces {
            return self.queue_urgent(Change::Up {
                name: name.clone(),
                instance,
                removals: 0,
            });
        }
        if term.newcomers.insert(name.clone(), instance) == Some(instance) {
            return;
        }
        match &mut term.window {
            Some(window) => {
                window.fresh += 1;
                if window.fresh > crowd.max(8) {
                    window.fresh = 0;
                    let longest = window.first + BATCH_WINDOW_MAX;
                    window.until = (cx.now + 2 * BATCH_WINDOW).min(longest).max(window.until);
                }
            }
            None => {
                term.window = Some(Window {
                    first: cx.now,
                    until: cx.now + BATCH_WINDOW,
                    fresh: 1,
                });
            }
        }
    }

    /// Queues a change for the next cut.
    fn queue_urgent(&mut self, change: Change) {
        if let Some(term) = &mut self.term {
            let name = change.subject().0.clone();
            term.urgent.insert(name, change);
        }
    }

    /// Handles an accuser's report, which may be this node's own.
    pub(super) fn on_report(
        &mut self,
        subject: &Name,
        instance: Instance,
        by: &Name,
        silence: Silence,
        health: u8,
        cx: &mut Context<'_>,
    ) {
        let Some(roster) = self.roster() else {
            return;
        };
        let is_member = |name: &Name| roster.standing(name.as_str());
        // Reports about a removed member that is waiting for readmission count too.
        let waits = roster.removal(subject.as_str()).is_some();
        let about = is_member(subject).map_or(waits, |held| held.instance == instance);
        if !about || is_member(by).is_none() || subject == by || *subject == cx.me.name {
            return;
        }
        let report = Report {
            subject: subject.clone(),
            instance,
            by: by.clone(),
            silence,
            health,
        };
        let member = is_member(subject).is_some();
        let Some(term) = &mut self.term else {
            return;
        };
        if !member && !term.arbitration.is_candidate(subject) {
            // It is neither in the view nor asking to return, so there is nothing to decide.
            return;
        }
        if term.arbitration.on_report(report, cx.now) {
            self.plan_probes(subject, cx);
        }
        self.set_timer(Timer::Govern, cx.now, cx);
    }

    /// Handles the notice of a missed ack, which may be this node's own.
    pub(super) fn on_missed_ack(
        &mut self,
        subject: &Name,
        instance: Instance,
        by: &Name,
        cx: &mut Context<'_>,
    ) {
        let admitted = |name: &Name| self.admitted_instance(name);
        let in_view = admitted(subject) == Some(instance) && admitted(by).is_some();
        if let Some(term) = self.term.as_mut().filter(|_| in_view)
            && term
                .arbitration
                .on_missed_ack(subject, instance, by, cx.now)
        {
            self.plan_probes(subject, cx);
            self.set_timer(Timer::Govern, cx.now, cx);
        }
    }

    /// The other voters and this node.
    pub(super) fn all_voters(&self, cx: &Surroundings<'_>) -> Vec<Name> {
        let mut voters = self.other_voters(cx);
        voters.push(cx.me.name.clone());
        voters
    }

    /// Chooses the witnesses for a member: its buddies, two random members and this node. The plan
    /// also lists the voters, in case they have to be asked.
    fn plan_probes(&mut self, subject: &Name, cx: &mut Context<'_>) {
        let standings = self.roster().map(|roster| roster.standings());
        let members = standings.map_or(0, |standings| standings.len());
        let mut witnesses = cx.members.buddies_of(subject);
        let random = cx
            .members
            .random_present(RANDOM_WITNESSES, cx.rng, |other| {
                let held = &other.statement;
                held.status == Status::Alive && held.record.name != *subject
            });
        witnesses.extend(random);
        witnesses.insert(cx.me.name.clone());
        witnesses.remove(subject);
        let voters = self.all_voters(cx);
        let plan = ProbePlan {
            witnesses: witnesses.into_iter().collect(),
            voters,
            members,
        };
        if let Some(term) = &mut self.term {
            term.arbitration.plan_probes(subject, plan, cx.now);
        }
    }

    /// Handles a witness's result, which may be this node's own.
    pub(super) fn on_probe_report(
        &mut self,
        subject: &Name,
        instance: Instance,
        by: &Name,
        finding: Finding,
        health: u8,
        cx: &mut Context<'_>,
    ) {
        if let Some(term) = &mut self.term {
            term.arbitration
                .on_probe_report(subject, instance, by, finding, health, cx.now);
            self.set_timer(Timer::Govern, cx.now, cx);
        }
    }

    fn run_arbitration(&mut self, cx: &mut Context<'_>) {
        let Some(term) = &mut self.term else {
            return;
        };
        term.arbitration.handle_timeout(cx.now);
        cx.stats.dropped.busy += term.arbitration.take_dropped();
        while let Some(order) = self
            .term
            .as_mut()
            .and_then(|term| term.arbitration.poll_order())
        {
            match order {
                Order::Ask {
                    witness,
                    subject,
                    instance,
                } => self.ask_witness(&witness, &subject, instance, cx),
                Order::PlanProbes { subject, .. } => self.plan_probes(&subject, cx),
                Order::Decide(rulings) => {
                    if let Some(term) = &mut self.term {
                        term.rulings.push_back(rulings);
                    }
                }
                Order::Readmit { name, instance } => {
                    let removals = self.removals(&name);
                    self.queue_urgent(Change::Up {
                        name,
                        instance,
                        removals,
                    });
                }
            }
        }
    }

    fn removals(&self, name: &Name) -> u8 {
        let roster = self.roster();
        let removal = roster.and_then(|roster| roster.removal(name.as_str()));
        removal.map_or(0, |removal| removal.removals)
    }

    fn ask_witness(
        &mut self,
        witness: &Name,
        subject: &Name,
        instance: Instance,
        cx: &mut Context<'_>,
    ) {
        let held = cx.members.get(subject.as_str());
        let addr = held.map(|member| member.statement.record.addr);
        if *witness == cx.me.name {
            return self.emit(Output::Witness {
                subject: subject.clone(),
                instance,
                addr,
                asker: None,
            });
        }
        let message = CoordinatorMessage::ProbeRequest {
            subject: subject.clone(),
            instance,
            addr,
        };
        self.send_to(witness, message, cx);
    }

    /// Handles a request to remove a member. Returns `None` if the removal is queued; the requester
    /// gets its reply when it repeats the request.
    pub(super) fn remove_on_request(
        &mut self,
        name: &Name,
        force: bool,
        at: &Name,
        cx: &mut Context<'_>,
    ) -> Option<Reply> {
        let roster = self.roster()?;
        let Some(standing) = roster.standing(name.as_str()) else {
            let removal = roster.removal(name.as_str());
            return Some(
                removal.map_or(Reply::NoSuchMember, |removal| Reply::Removed(removal.view)),
            );
        };
        let (instance, before) = (standing.instance, standing.removals);
        let held = cx
            .members
            .get(name.as_str())
            .map(|member| member.statement.status);
        let present = matches!(held, Some(Status::Alive | Status::Suspect));
        if *name == cx.me.name || present && !force {
            return Some(Reply::StillAlive);
        }
        let evidence = Arc::new(Evidence {
            reason: Reason::Operator { at: at.clone() },
            testimonies: Vec::new(),
            took_ms: 0,
        });
        self.queue_urgent(Change::Dead {
            name: name.clone(),
            instance,
            removals: before.saturating_add(1),
            evidence,
        });
        None
    }
}
