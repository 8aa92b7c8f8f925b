//! Members that the view marks as unreachable, and those that only some observers reach (design:
//! Verdicts).

use std::sync::Arc;

use super::case::{Case, Cause, Stage};
use super::inquiry::RECESS;
use super::{Arbitration, Order, Ruling};
use crate::agreed_state::Reason;
use crate::base::Time;
use crate::members::{Instance, Name};

/// The number of consecutive disputed inquiries that shows a member to be alive. One is not enough,
/// because the member may have failed in the middle of it.
const DISPUTES: u32 = 2;

/// The mark that a member has in the view, or is about to get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    /// False if this coordinator has seen no cut which says that no observer reaches the member.
    is_unreachable: bool,
}

impl Case {
    pub(super) fn is_marked_unreachable(&self) -> bool {
        self.mark.is_some_and(|mark| mark.is_unreachable)
    }
}

impl Arbitration {
    /// Keeps a case open for a marked member until it is restored or removed.
    pub(super) fn note_mark(
        &mut self,
        subject: &Name,
        instance: Instance,
        is_unreachable: bool,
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
        if case.instance != instance || case.mark.is_some() {
            return;
        }
        case.mark = Some(Mark { is_unreachable });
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
        let Some(case) = case.filter(|of| of.instance == instance && of.is_only_marked()) else {
            return;
        };
        if case.unreached_by() == 0 {
            return self.drop_case(subject);
        }
        case.mark = None;
        if let Stage::Recess { .. } = case.stage {
            self.begin(subject, false, now);
        }
    }

    /// Handles a reachable subject. Observers that still accuse it lose weight for a while, unless
    /// it has just returned from an outage.
    pub(super) fn close_reached(&mut self, subject: &Name, now: Time) {
        if self.cases[subject].mark.is_none() {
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
        let pause = case.mark.map_or(RECESS, |_| self.round_trip.min(RECESS));
        let until = case.inquiry_started + pause;
        self.recess(subject, Cause::Disputed, until, now);
    }

    fn close_alive(&mut self, subject: &Name) {
        let case = &self.cases[subject];
        if case.mark.is_some() {
            let (name, instance) = (subject.clone(), case.instance);
            self.rulings.push(Ruling::Restore { name, instance });
        }
        self.drop_case(subject);
    }

    /// Emits the ruling that marks a member as unreachable.
    pub(super) fn rule_unreachable(&mut self, subject: &Name, now: Time) {
        let case = &self.cases[subject];
        let evidence = Arc::new(self.evidence(case, Reason::Unreached, now));
        let instance = case.instance;
        if let Some(case) = self.cases.get_mut(subject) {
            case.mark = Some(Mark {
                is_unreachable: true,
            });
        }
        self.rulings.push(Ruling::MarkUnreachable {
            name: subject.clone(),
            instance,
            evidence,
        });
    }
}
