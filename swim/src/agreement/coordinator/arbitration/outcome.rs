//! Decides when an inquiry is over, and acts on its outcome.

use std::sync::Arc;
use std::time::Duration;

use super::case::{Case, Cause, Observation, Stage};
use super::inquiry::RECESS;
use super::weights::{self, Discounts, FIRST_REPORTERS, FailureKind, Outcome, Tally};
use super::{Arbitration, Ruling, hold};
use crate::agreed_state::{Evidence, Reason};
use crate::base::Time;
use crate::members::Name;

/// The maximum backoff between inquiries for a case that stays unclear.
const RECESS_MAX: Duration = Duration::from_secs(4);

/// A case is reopened if its ruling is not committed within this time.
const DECIDED_FOR: Duration = Duration::from_secs(10);

/// The maximum number of passes over all cases. Each can change weights and awaited witnesses.
const ROUNDS: usize = 3;

impl Arbitration {
    /// Advances a case. Also advances all other cases if this changes the subject's weight as an
    /// observer, or whether they wait for it.
    pub(super) fn touch(&mut self, subject: &Name, now: Time) {
        self.settle(subject, now);
        if self.note_flux(subject) {
            self.settle_all(now);
        }
    }

    pub(super) fn settle_all(&mut self, now: Time) {
        for _ in 0..ROUNDS {
            let mut changed = false;
            let names: Vec<Name> = self.cases.keys().cloned().collect();
            for name in names {
                self.settle(&name, now);
                changed |= self.note_flux(&name);
            }
            if !changed {
                return;
            }
        }
    }

    /// Updates the case's cached `in_flux`. Returns true if it changed.
    pub(super) fn note_flux(&mut self, subject: &Name) -> bool {
        let Some(case) = self.cases.get_mut(subject) else {
            return false;
        };
        let in_flux = case.is_in_flux();
        std::mem::replace(&mut case.in_flux, in_flux) != in_flux
    }

    /// Closes an inquiry that is over, and rechecks a conviction that is being held.
    fn settle(&mut self, subject: &Name, now: Time) {
        let Some(case) = self.cases.get(subject) else {
            return;
        };
        let tally = self.tally(case, now);
        let outcome = weights::judge(&tally, self.members);
        let refused = outcome == Outcome::Unreached && tally.kind() == FailureKind::Refused;
        let refused = refused && !case.refuted;
        let (close, convict) = match &case.stage {
            Stage::Inquiry {
                since,
                until,
                settled,
            } => {
                let told =
                    case.later.is_empty() || refused && tally.unreached_by >= FIRST_REPORTERS;
                let complete = since.is_some() && tally.waiting == 0 && told;
                (now >= *until || complete, refused && *settled)
            }
            // The host may report between inquiries that the process has exited.
            Stage::Recess { .. } => (false, refused),
            Stage::Convicted { .. } => (outcome != Outcome::Unreached, false),
            Stage::Doubted { .. } | Stage::Decided { .. } => return,
        };
        if close {
            self.close(subject, tally, outcome, now);
        } else if convict {
            self.convict(subject, FailureKind::Refused, Reason::Unreached, now);
        }
    }

    fn close(&mut self, subject: &Name, tally: Tally, outcome: Outcome, now: Time) {
        let (stall_timeout, round) = (self.stall_timeout, self.round);
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        // A member that refutes again while nobody reaches its host can only send.
        let only_sends = case.disputes > 0 && tally.kind() == FailureKind::CutOff;
        let outcome = match outcome {
            // The subject refuted the suspicion, so a conviction needs another inquiry.
            Outcome::Unreached if case.refuted && !only_sends => Outcome::Disputed,
            Outcome::Unreached if tally.is_sparse() && !hold::voters_agree(case) => {
                Outcome::Unclear
            }
            Outcome::Unreached | Outcome::Reached | Outcome::Disputed | Outcome::Unclear => outcome,
        };
        let stalled = outcome == Outcome::Unreached && tally.kind() == FailureKind::Stalled;
        if !stalled {
            case.stall_deadline = None;
        }
        if matches!(outcome, Outcome::Reached | Outcome::Disputed) {
            case.last_inquiry_at = None;
        }
        match outcome {
            Outcome::Unclear => case.unclear = case.unclear.saturating_add(1),
            Outcome::Unreached | Outcome::Reached => (case.unclear, case.disputes) = (0, 0),
            Outcome::Disputed => {
                case.unclear = 0;
                case.disputes = case.disputes.saturating_add(1);
            }
        }
        match outcome {
            Outcome::Unreached if stalled => {
                let stall_deadline = case.note_stalled(stall_timeout, round);
                if case.inquiry_started < stall_deadline {
                    case.end();
                    self.recess(subject, Cause::Stalled, stall_deadline, now);
                } else {
                    self.convict(subject, FailureKind::Stalled, Reason::Unreached, now);
                }
            }
            Outcome::Unreached if tally.kind() == FailureKind::CutOff => {
                self.close_cut_off(subject, now);
            }
            Outcome::Unreached => {
                self.convict(subject, tally.kind(), Reason::Unreached, now);
            }
            Outcome::Reached => self.close_reached(subject, now),
            Outcome::Disputed => self.close_disputed(subject, now),
            Outcome::Unclear => self.pause(subject, now),
        }
    }

    pub(super) fn convict(&mut self, subject: &Name, kind: FailureKind, reason: Reason, now: Time) {
        self.hold(subject, (kind, Some(reason)), now);
    }

    /// Holds the finding that a member has failed. Without a reason for its removal, it will only
    /// be marked as unreachable.
    pub(super) fn hold(
        &mut self,
        subject: &Name,
        (kind, reason): (FailureKind, Option<Reason>),
        now: Time,
    ) {
        let until = now + self.witness_timeout + hold::LONGEST;
        if let Some(case) = self.cases.get_mut(subject) {
            case.stage = Stage::Convicted {
                since: now,
                until,
                kind,
                reason,
            };
        }
    }

    /// Emits the ruling that removes a convicted member.
    pub(super) fn decide(&mut self, subject: &Name, reason: Reason, now: Time) {
        let case = &self.cases[subject];
        let evidence = Arc::new(self.evidence(case, reason, now));
        let instance = case.instance;
        if let Some(case) = self.cases.get_mut(subject) {
            case.stage = Stage::Decided {
                until: now + DECIDED_FOR,
            };
        }
        self.rulings.push(Ruling::Convict {
            name: subject.clone(),
            instance,
            evidence,
        });
    }

    /// Lowers, for a while, the weight of the observers that still accuse the subject.
    pub(super) fn blame(&mut self, subject: &Name, now: Time) {
        let Some(case) = self.cases.get(subject) else {
            return;
        };
        for accuser in case.persistent_accusers() {
            self.trust.refute(accuser, now);
        }
    }

    /// Schedules another inquiry with other witnesses, with exponential backoff.
    pub(super) fn pause(&mut self, subject: &Name, now: Time) {
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        case.end();
        let steps = case.unclear.saturating_sub(1).min(4);
        let recess = (RECESS * 2u32.pow(steps)).min(RECESS_MAX);
        self.recess(subject, Cause::Unclear, now + recess, now);
    }

    /// Waits for the next inquiry, or starts it immediately if `until` has passed.
    pub(super) fn recess(&mut self, subject: &Name, cause: Cause, until: Time, now: Time) {
        let Some(case) = self.cases.get_mut(subject) else {
            return;
        };
        if until > now {
            case.stage = Stage::Recess { until, cause };
        } else {
            self.begin(subject, cause == Cause::Unclear, now);
        }
    }

    fn weight(&self, by: &Name, observation: &Observation, now: Time) -> u32 {
        weights::weight(Discounts {
            health: observation.health,
            accused: self.is_in_flux(by),
            refuted: self.trust.refuted(by, now),
        })
    }

    fn is_in_flux(&self, name: &Name) -> bool {
        self.cases.get(name).is_some_and(|case| case.in_flux)
    }

    pub(super) fn tally(&self, case: &Case, now: Time) -> Tally {
        case.tally(
            &self.me,
            |by, observation| self.weight(by, observation, now),
            |by| self.is_in_flux(by) || self.removed.contains(by),
        )
    }

    pub(super) fn evidence(&self, case: &Case, reason: Reason, now: Time) -> Evidence {
        case.evidence(
            reason,
            |by, observation| self.weight(by, observation, now),
            now,
        )
    }
}
