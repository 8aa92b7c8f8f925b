//! Members that the view marks as unreachable, and those that only some observers reach (design:
//! Verdicts).

use std::sync::Arc;

use super::case::{Case, Cause, Stage};
use super::inquiry::RECESS;
use super::{Arbitration, Order, Ruling};
use crate::agreed_state::{Impairment, Reason};
use crate::base::Time;
use crate::members::{Instance, Name};

/// The number of consecutive disputed inquiries that shows a member to be alive. One is not enough,
/// because the member may have failed in the middle of it.
const DISPUTES: u32 = 2;

/// The state of a member that is marked as degraded, or is about to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Degraded {
    /// `None` if this coordinator did not see the cut that marked it.
    impairment: Option<Impairment>,
}

impl Case {
    pub(super) fn impairment(&self) -> Option<Impairment> {
        self.degraded?.impairment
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
        case.degraded = Some(Degraded { impairment });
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
        if self.cases[subject].degraded.is_none() {
            self.blame(subject, now);
        }
        self.close_alive(subject);
    }

    /// Handles a subject that only some observers reach. The fault may be theirs, so the loss that
    /// each has measured decides who gets work (design: Half-broken hosts).
    pub(super) fn close_disputed(&mut self, subject: &Name, now: Time) {
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        if case.disputes >= DISPUTES {
            return self.close_alive(subject);
        }
        case.end();
        // A member that is back from an outage gets no traffic until the next inquiry.
        let pause = case
            .degraded
            .map_or(RECESS, |_| self.round_trip.min(RECESS));
        let until = case.inquiry_started + pause;
        self.recess(subject, Cause::Disputed, until, now);
    }

    fn close_alive(&mut self, subject: &Name) {
        let case = &self.cases[subject];
        if case.degraded.is_some() {
            let (name, instance) = (subject.clone(), case.instance);
            self.rulings.push(Ruling::Restore { name, instance });
        }
        self.drop_case(subject);
    }

    /// Emits the ruling that marks a member as unreachable.
    pub(super) fn degrade(&mut self, subject: &Name, now: Time) {
        let case = &self.cases[subject];
        let evidence = Arc::new(self.evidence(case, Reason::Unreached, now));
        let instance = case.instance;
        if let Some(case) = self.cases.get_mut(subject) {
            let impairment = Some(Impairment::Unreachable);
            case.degraded = Some(Degraded { impairment });
        }
        self.rulings.push(Ruling::Degrade {
            name: subject.clone(),
            instance,
            evidence,
        });
    }
}
