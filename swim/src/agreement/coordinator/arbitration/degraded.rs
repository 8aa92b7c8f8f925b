//! Members that the view marks as degraded: when they are restored, and when they have been
//! degraded for too long (design: Verdicts).

use std::sync::Arc;
use std::time::Duration;

use super::case::{Case, Cause, Stage};
use super::inquiry::RECESS;
use super::weights::{CORROBORATED, Outcome, Tally};
use super::{Arbitration, Order, Ruling};
use crate::base::Time;
use crate::history::{Impairment, Reason};
use crate::members::{Instance, Name};

/// The number of consecutive disputed inquiries that marks a member as degraded. One is not enough,
/// because the member may have failed or recovered in the middle of it.
const DISPUTES: u32 = 2;

/// For this many round trips after a link has become slow, observers disagree only because some
/// have not yet adapted to it. The link may be that of the subject or of an accuser.
const ADAPTATION: u32 = 6;

/// The interval between inquiries about a degraded member if no new reports arrive.
const DEGRADED_RECESS: Duration = Duration::from_secs(2);

/// A member that has been degraded for this long is removed if half of the observers, by weight,
/// cannot reach it in [`FAILURES`] consecutive inquiries.
const DEGRADED_FOR: Duration = Duration::from_secs(15);

/// These inquiries must also span more than the outage tolerance.
const FAILURES: u32 = 3;

/// A degraded member is restored after this long without problems.
const DEGRADED_CALM: Duration = Duration::from_secs(10);

/// The state of a member that is marked as degraded, or is about to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Degraded {
    /// `None` if this coordinator did not see the cut that marked it.
    impairment: Option<Impairment>,
    since: Time,
    /// When an accuser or an inquiry last found a problem.
    pub(super) trouble: Time,
    /// The number of consecutive inquiries that went against it, and when the first one ended.
    failures: Option<(u32, Time)>,
}

impl Degraded {
    fn new(impairment: Option<Impairment>, now: Time) -> Degraded {
        Degraded {
            impairment,
            since: now,
            trouble: now,
            failures: None,
        }
    }

    /// Records the outcome of an inquiry. Degradation alone is no failure: at 25% packet loss,
    /// every member is sometimes degraded.
    pub(super) fn note_outcome(&mut self, outcome: Outcome, tally: &Tally, now: Time) {
        let is_failure = match outcome {
            Outcome::Unclear => return,
            Outcome::Reached => false,
            Outcome::Unreached => true,
            Outcome::Disputed => {
                tally.against_degraded() >= tally.reached && tally.unreached_by >= CORROBORATED
            }
        };
        if outcome != Outcome::Reached {
            self.trouble = now;
        }
        let (count, first) = self.failures.unwrap_or((0, now));
        self.failures = is_failure.then_some((count.saturating_add(1), first));
    }
}

impl Case {
    pub(super) fn impairment(&self) -> Option<Impairment> {
        self.degraded?.impairment
    }

    pub(super) fn is_degraded_too_long(&self, tolerance: Duration, now: Time) -> bool {
        let degraded = self.degraded;
        let long = degraded.filter(|degraded| now.since(degraded.since) >= DEGRADED_FOR);
        long.and_then(|degraded| degraded.failures)
            .is_some_and(|(count, first)| {
                count >= FAILURES && self.inquiry_started.since(first) > tolerance
            })
    }
}

impl Arbitration {
    /// Keeps a case open for a degraded member until it is restored or removed.
    pub(super) fn note_degraded(
        &mut self,
        subject: &Name,
        instance: Instance,
        impairment: Option<Impairment>,
        now: Time,
    ) {
        if let Some(case) = self.cases.get(subject)
            && case.instance < instance
        {
            self.drop_case(subject);
        }
        let known = self.cases.contains_key(subject);
        if !known && !self.has_room() {
            return;
        }
        let first_inquiry = self.first_inquiry(now);
        let case = self.cases.entry(subject.clone());
        let case = case.or_insert_with(|| Case::new(instance, first_inquiry, now));
        if case.instance != instance || case.degraded.is_some() {
            return;
        }
        case.degraded = Some(Degraded::new(impairment, now));
        if let Stage::Doubted { .. } = case.stage {
            self.promote(subject, now);
        } else if !known {
            let subject = subject.clone();
            self.orders
                .push_back(Order::PlanProbes { subject, instance });
        }
    }

    /// Closes the case of a restored member, unless it has failed again since the ruling.
    pub(super) fn note_restored(&mut self, subject: &Name, instance: Instance, now: Time) {
        let case = self.cases.get_mut(subject);
        let Some(case) = case.filter(|of| of.instance == instance && of.is_only_degraded()) else {
            return;
        };
        if case.unreached_by() == 0 {
            return self.drop_case(subject);
        }
        case.degraded = None;
        if let Stage::Recess { .. } = case.stage {
            self.begin(subject, false, now);
        }
    }

    /// Handles a reachable subject. Observers that still accuse it lose weight for a while, unless
    /// it has just returned from an outage.
    pub(super) fn close_reached(&mut self, subject: &Name, now: Time) {
        let Some(degraded) = self.cases[subject].degraded else {
            return self.acquit(subject, now);
        };
        if degraded.impairment == Some(Impairment::Disputed) {
            self.blame(subject, now);
            if now.since(degraded.trouble) < DEGRADED_CALM {
                return self.recess_degraded(subject, now);
            }
        }
        let (name, instance) = (subject.clone(), self.cases[subject].instance);
        self.drop_case(subject);
        self.rulings.push(Ruling::Restore { name, instance });
    }

    /// Handles a subject that only some observers reach.
    pub(super) fn close_disputed(&mut self, subject: &Name, tally: Tally, now: Time) {
        let adaptation = self.round_trip.max(self.accuser_round_trip) * ADAPTATION;
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        let adaptation = match case.degraded {
            // An accuser withdraws its report when the late ack arrives.
            None => adaptation.max(self.unmeasured_round_trip),
            Some(_) => adaptation,
        };
        if case.impairment() == Some(Impairment::Disputed) {
            if case.is_degraded_too_long(self.outage.tolerance, now) {
                return self.convict(subject, tally.kind(), Reason::DegradedTooLong, now);
            }
        } else if case.disputes < DISPUTES || now < case.opened + adaptation {
            case.end();
            // A member that is back from an outage gets no traffic until the next inquiry.
            let pause = case
                .degraded
                .map_or(RECESS, |_| self.round_trip.min(RECESS));
            let until = case.inquiry_started + pause;
            return self.recess(subject, Cause::Disputed, until, now);
        } else {
            self.degrade(subject, Impairment::Disputed, now);
        }
        self.recess_degraded(subject, now);
    }

    /// Emits the ruling that marks a member as degraded, or changes the reason for that.
    pub(super) fn degrade(&mut self, subject: &Name, impairment: Impairment, now: Time) {
        let case = &self.cases[subject];
        let evidence = Arc::new(self.evidence(case, impairment.reason(), now));
        let instance = case.instance;
        if let Some(case) = self.cases.get_mut(subject) {
            let degraded = case.degraded.get_or_insert(Degraded::new(None, now));
            degraded.impairment = Some(impairment);
        }
        self.rulings.push(Ruling::Degrade {
            name: subject.clone(),
            instance,
            evidence,
        });
    }

    fn recess_degraded(&mut self, subject: &Name, now: Time) {
        if let Some(case) = self.cases.get_mut(subject) {
            case.end();
            let until = case.inquiry_started + DEGRADED_RECESS;
            self.recess(subject, Cause::Degraded, until, now);
        }
    }
}
