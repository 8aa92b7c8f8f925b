//! Opens cases, and runs and repeats their inquiries.

use std::time::Duration;

use super::case::{Case, Cause, Stage};
use super::weights::CORROBORATED;
use super::{Arbitration, Order, ProbePlan, hold};
use crate::agreed_state::Finding;
use crate::base::{Time, limits};
use crate::members::{Instance, Name};

/// How long to wait for reports of an exited process. Buddies with a link to it know within a round
/// trip, and their reports suffice. One that has not reported by then had no link.
const REFUSAL_SETTLES: Duration = Duration::from_millis(20);

/// The minimum interval between inquiries in one case.
pub(super) const RECESS: Duration = Duration::from_secs(1);

/// A witness that has not answered is asked again after this many probe rounds, because the request
/// or its answer may have been lost.
const REMINDER_ROUNDS: u32 = 2;

impl Arbitration {
    /// Opens a case on the first report about an instance. Returns true if it needs witnesses.
    pub(super) fn open(
        &mut self,
        subject: &Name,
        instance: Instance,
        by: &Name,
        finding: Finding,
        health: u8,
        now: Time,
    ) -> bool {
        if !self.has_room() {
            return false;
        }
        let mine = *by == self.me;
        let doubted = self.opened_alone(by) >= limits::CASES_ON_ONE_WORD
            || (!mine && self.trust.refuted(by, now).is_some());
        if doubted && !mine && !self.trust.may_probe(by, now) {
            self.dropped += 1;
            return false;
        }
        let stage = if doubted {
            let until = now + self.witness_timeout;
            Stage::Doubted { until }
        } else {
            self.first_inquiry(now)
        };
        let mut case = Case::new(instance, stage, now);
        case.accuse(by, finding, health, now);
        if doubted && !mine && case.ask(&self.me) {
            self.orders.push_back(ask(&self.me, subject, instance));
        }
        self.cases.insert(subject.clone(), case);
        !doubted
    }

    /// Adds an accuser's report to an open case. Returns true if the case now needs witnesses.
    pub(super) fn on_accusation(
        &mut self,
        subject: &Name,
        by: &Name,
        finding: Finding,
        health: u8,
        now: Time,
    ) -> bool {
        let first_inquiry = self.first_inquiry(now);
        let case = self
            .cases
            .get_mut(subject)
            .expect("the caller checked that the case exists");
        if !case.accuse(by, finding, health, now) {
            self.dropped += 1;
            return false;
        }
        let corroborated = case.unreached_by() >= CORROBORATED;
        match &mut case.stage {
            // A second observer confirms the report, so an inquiry starts.
            Stage::Doubted { .. } if corroborated => {
                case.stage = first_inquiry;
                return true;
            }
            Stage::Recess { until, cause } => {
                let hasten = match cause {
                    Cause::Disputed | Cause::Unclear => true,
                    Cause::Stalled | Cause::Unreachable => false,
                };
                if hasten {
                    *until = (*until).min(case.inquiry_started + RECESS).max(now);
                }
            }
            Stage::Doubted { .. }
            | Stage::Inquiry { .. }
            | Stage::Convicted { .. }
            | Stage::Decided { .. } => {}
        }
        false
    }

    /// Asks the witnesses that the caller chose, unless they have already reported.
    pub(super) fn ask_witnesses(&mut self, subject: &Name, plan: ProbePlan, now: Time) {
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        let Stage::Inquiry {
            since,
            until,
            settled,
        } = &mut case.stage
        else {
            return;
        };
        if since.is_none() {
            (*since, *until, *settled) = (Some(now), now + self.witness_timeout, false);
        }
        let is_fresh = !*settled;
        case.remind_at = now + self.round * REMINDER_ROUNDS;
        let early = self.early.take(subject, case.instance, now);
        case.set_voters(&plan.voters, subject, &self.me);
        let witnesses = std::iter::once(&self.me).chain(&plan.witnesses);
        let witnesses = witnesses.filter(|witness| *witness != subject).cloned();
        if is_fresh && case.is_refused() && case.is_first_inquiry() {
            case.later = witnesses.collect();
            return;
        }
        let witnesses: Vec<Name> = match early {
            Some(early) => vec![early.transfer_to(case, now)],
            None => witnesses.collect(),
        };
        for witness in witnesses {
            if case.ask(&witness) {
                self.orders.push_back(ask(&witness, subject, case.instance));
            }
        }
        if case.unclear > 0 {
            // The previous witnesses gave no result, so ask the voters. A majority of them is
            // alive, or nothing could be decided anyway.
            let asked = case.ask_voters();
            let asked = asked.iter().map(|voter| ask(voter, subject, case.instance));
            self.orders.extend(asked);
        }
    }

    /// Handles a witness's report.
    pub(super) fn on_witness_result(
        &mut self,
        subject: &Name,
        instance: Instance,
        by: &Name,
        finding: Finding,
        health: u8,
        now: Time,
    ) {
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        if case.instance != instance || !case.report_probe(by, finding, health, now) {
            return;
        }
        if finding == Finding::Reached && *by == self.me {
            (case.stall_deadline, case.last_inquiry_at) = (None, None);
        }
        if finding == Finding::Reached
            && let Stage::Recess {
                cause: Cause::Unreachable,
                ..
            } = case.stage
        {
            case.last_inquiry_at = None;
            self.begin(subject, false, now);
        } else if let Stage::Doubted { .. } = case.stage {
            // Only the coordinator was asked.
            match finding {
                Finding::Unreached(_) => self.promote(subject, now),
                Finding::Reached => self.acquit(subject, now),
                Finding::NoTestimony => self.drop_case(subject),
            }
        }
    }

    /// Handles a refutation by the subject.
    pub(super) fn on_subject_refuted(&mut self, subject: &Name, now: Time) {
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        if case.mark.is_some() {
            // A refutation shows that the process runs, but not that it is reachable.
            (case.stall_deadline, case.last_inquiry_at) = (None, None);
            if matches!(case.stage, Stage::Recess { .. } | Stage::Convicted { .. }) {
                self.begin(subject, false, now);
            }
            return;
        }
        match &case.stage {
            Stage::Doubted { .. } => self.acquit(subject, now),
            Stage::Inquiry { .. } => case.void(),
            Stage::Recess { cause, .. } => {
                let stalled = *cause == Cause::Stalled;
                case.void();
                if stalled {
                    self.begin(subject, false, now);
                }
            }
            Stage::Convicted { .. } => {
                case.void();
                self.begin(subject, false, now);
            }
            // Too late. The member will learn of its removal and rejoin.
            Stage::Decided { .. } => {}
        }
    }

    /// Handles a case's deadline.
    pub(super) fn on_deadline(&mut self, subject: &Name, now: Time) {
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        match &mut case.stage {
            Stage::Doubted { .. } => self.on_doubted_deadline(subject, now),
            // `touch` closes the inquiry if it is over.
            Stage::Inquiry { settled, until, .. } => {
                *settled = true;
                if case.remind_at <= now && now < *until {
                    self.remind(subject, now);
                }
                self.ask_later(subject);
            }
            Stage::Recess {
                cause: Cause::Unreachable,
                ..
            } => self.probe_unreachable(subject, now),
            Stage::Recess { cause, .. } => {
                let new_witnesses = *cause == Cause::Unclear;
                self.begin(subject, new_witnesses, now);
            }
            // The voters did not confirm the conviction in time.
            Stage::Convicted { until, .. } if *until <= now => self.pause(subject, now),
            // The hold has ended, and `finish` releases the conviction.
            Stage::Convicted { .. } => {}
            Stage::Decided { .. } => self.begin(subject, true, now),
        }
    }

    /// Asks the silent witnesses again. If they are the majority, a conviction will need the
    /// voters, so those are asked too. A case that stays unclear backs off instead.
    fn remind(&mut self, subject: &Name, now: Time) {
        let Some(case) = self.cases.get(subject) else {
            return;
        };
        let needs_voters = self.tally(case, now).is_sparse();
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        case.remind_at = now + self.round * REMINDER_ROUNDS;
        if case.unclear > 0 {
            return;
        }
        if needs_voters {
            case.ask_voters();
        }
        let silent = case.silent_witnesses();
        let orders = silent.map(|witness| ask(witness, subject, case.instance));
        self.orders.extend(orders);
    }

    /// Asks the deferred witnesses, if too few buddies saw the process exit.
    fn ask_later(&mut self, subject: &Name) {
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        let enough = case.unreached_by() >= CORROBORATED;
        for witness in std::mem::take(&mut case.later) {
            if !enough && case.ask(&witness) {
                self.orders.push_back(ask(&witness, subject, case.instance));
            }
        }
    }

    /// Handles a doubted case that timed out. Either the coordinator's own probe gave no result, or
    /// the coordinator is the accuser and had too many cases of its own.
    fn on_doubted_deadline(&mut self, subject: &Name, now: Time) {
        let mine = self.opened_alone(&self.me) < limits::CASES_ON_ONE_WORD;
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        if !case.is_accused_by(&self.me) {
            self.drop_case(subject);
        } else if mine {
            self.promote(subject, now);
        } else {
            let until = now + RECESS;
            case.stage = Stage::Doubted { until };
        }
    }

    /// Starts the first inquiry of a doubted case. The reports so far count in it.
    pub(super) fn promote(&mut self, subject: &Name, now: Time) {
        let first_inquiry = self.first_inquiry(now);
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        case.stage = first_inquiry;
        let (subject, instance) = (subject.clone(), case.instance);
        self.orders
            .push_back(Order::PlanProbes { subject, instance });
    }

    /// Starts another inquiry, with the same witnesses and accusers, or with new witnesses if
    /// `new_witnesses`.
    pub(super) fn begin(&mut self, subject: &Name, new_witnesses: bool, now: Time) {
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        case.begin(new_witnesses, now);
        case.stage = Stage::Inquiry {
            since: (!new_witnesses).then_some(now),
            until: now + self.witness_timeout,
            settled: false,
        };
        case.remind_at = now + self.round * REMINDER_ROUNDS;
        let instance = case.instance;
        if new_witnesses {
            let subject = subject.clone();
            self.orders
                .push_back(Order::PlanProbes { subject, instance });
            return;
        }
        for witness in case.ask_again() {
            self.orders.push_back(ask(&witness, subject, instance));
        }
    }

    /// Repeats the inquiries of all pending cases after a gap in the lease, in which reports or
    /// rulings may have been lost. Stall timeouts keep running. `voters` are the current voters.
    pub(crate) fn recheck_cases(&mut self, voters: &[Name], gap: Duration, now: Time) {
        self.clock = now;
        self.orders.retain_mut(|order| match order {
            Order::Decide(rulings) => {
                rulings.retain(|ruling| !ruling.convicts());
                !rulings.is_empty()
            }
            Order::Ask { .. } | Order::PlanProbes { .. } | Order::Readmit { .. } => true,
        });
        self.early.abandon_all();
        let mut pending = Vec::new();
        for (name, case) in &mut self.cases {
            case.replace_voters(voters, name, &self.me);
            if gap > self.round {
                // The subject may have been back in the meantime.
                case.last_inquiry_at = None;
            }
            match case.stage {
                Stage::Inquiry { until, .. } => pending.push((name.clone(), until)),
                Stage::Convicted { .. } | Stage::Decided { .. } => {
                    pending.push((name.clone(), now))
                }
                Stage::Recess { .. } | Stage::Doubted { .. } => {}
            }
        }
        // Witnesses that answered before will answer again within two probe rounds. The others get
        // only the rest of their time, so nothing waits for those that had already timed out.
        let repeated = now + self.round * 2 + self.round_trip * 3;
        for (name, before) in pending {
            // On a slow network, the gaps may be closer together than an inquiry is long.
            let tally = self.cases.get(&name).map(|case| self.tally(case, now));
            if tally.is_some_and(|tally| tally.reached > 0 && tally.unreached_by == 0)
                && before > now
            {
                continue;
            }
            self.begin(&name, false, now);
            if let Some(case) = self.cases.get_mut(&name)
                && let Stage::Inquiry { until, .. } = &mut case.stage
            {
                *until = (*until).min(before.max(repeated));
            }
            self.touch(&name, now);
        }
        self.finish(now);
    }

    /// The coordinator ran late, so the witnesses' answers may be unread.
    pub(crate) fn postpone_inquiries(&mut self, late: Duration) {
        for case in self.cases.values_mut() {
            if let Stage::Inquiry { until, .. } = &mut case.stage {
                *until += late;
            }
        }
    }

    /// The initial stage of an inquiry, before the caller has chosen witnesses.
    pub(super) fn first_inquiry(&self, now: Time) -> Stage {
        Stage::Inquiry {
            since: None,
            until: now + self.witness_timeout,
            settled: false,
        }
    }

    pub(super) fn acquit(&mut self, subject: &Name, now: Time) {
        self.blame(subject, now);
        self.drop_case(subject);
    }

    pub(super) fn has_room(&mut self) -> bool {
        let room = self.cases.len() < limits::CASES;
        self.dropped += u64::from(!room);
        room
    }

    pub(super) fn drop_case(&mut self, subject: &Name) {
        self.early.abandon(subject);
        if let Some(case) = self.cases.remove(subject)
            && case.in_flux
        {
            self.needs_recheck = true;
        }
    }

    /// Stops all cases from waiting for a witness that is gone.
    pub(super) fn drop_witness(&mut self, gone: &Name, now: Time) {
        self.early.drop_witness(gone);
        let cases = self.cases.iter_mut();
        let waited: Vec<Name> = cases
            .filter_map(|(name, case)| case.drop_witness(gone).then(|| name.clone()))
            .collect();
        for name in waited {
            self.touch(&name, now);
        }
    }

    /// The number of open cases that rest on this observer's report alone.
    fn opened_alone(&self, by: &Name) -> usize {
        let alone = |case: &&Case| match case.stage {
            Stage::Inquiry { .. } | Stage::Recess { .. } => {
                !case.in_flux && case.is_accused_by(by) && case.accusers().count() == 1
            }
            Stage::Doubted { .. } | Stage::Convicted { .. } | Stage::Decided { .. } => false,
        };
        self.cases.values().filter(alone).count()
    }

    /// The next deadline of a case.
    pub(super) fn deadline(&self, case: &Case) -> Time {
        match &case.stage {
            Stage::Doubted { until } | Stage::Recess { until, .. } | Stage::Decided { until } => {
                *until
            }
            Stage::Inquiry {
                since: Some(since),
                settled: false,
                ..
            } => *since + REFUSAL_SETTLES,
            Stage::Inquiry {
                since: None, until, ..
            } => *until,
            Stage::Inquiry { until, .. } => case.remind_at.min(*until),
            Stage::Convicted { since, until, .. } => {
                let held = hold::held_until(case, *since);
                if held > self.clock { held } else { *until }
            }
        }
    }
}

pub(super) fn ask(witness: &Name, subject: &Name, instance: Instance) -> Order {
    Order::Ask {
        witness: witness.clone(),
        subject: subject.clone(),
        instance,
    }
}
