//! Early inquiries: witnesses probe a member while the round of its accuser is still running
//! (design: Verdicts).
//!
//! An early inquiry starts with the notice of a missed ack, and decides nothing. If the round fails
//! and its report opens a case, that case takes over the witnesses and their results. The inquiry
//! is abandoned as soon as one witness reaches the member. A later report then gets an ordinary
//! inquiry, during which the member can refute the suspicion.

use std::collections::BTreeMap;
use std::time::Duration;

use super::case::Case;
use super::{Arbitration, ProbePlan, inquiry};
use crate::agreed_state::Finding;
use crate::base::{Time, limits};
use crate::members::{Instance, Name};

/// The maximum number of early inquiries at one time.
const MOST: usize = 64;

/// After a false alarm, notices are ignored for this long. On a lossy network, this keeps their
/// cost independent of the cluster's size.
const PAUSE: Duration = Duration::from_secs(1);

/// An early inquiry expires after this many probe rounds, so a case never takes over old results.
const ROUNDS: u32 = 2;

#[derive(Debug)]
pub(super) struct EarlyInquiry {
    instance: Instance,
    /// The member that missed the ack. Its own round is running, so it is not asked.
    notifier: Name,
    until: Time,
    /// Each witness, with its finding and health once it has answered.
    witnesses: BTreeMap<Name, Option<(Finding, u8)>>,
}

impl EarlyInquiry {
    /// Adds the witnesses and their results to a case. Returns the notifier, which was not asked.
    pub(super) fn transfer_to(self, case: &mut Case, now: Time) -> Name {
        for (witness, result) in self.witnesses {
            if let (true, Some((finding, health))) = (case.ask(&witness), result) {
                case.report_probe(&witness, finding, health, now);
            }
        }
        self.notifier
    }
}

/// The early inquiries, by the name of the subject.
#[derive(Debug, Default)]
pub(super) struct EarlyInquiries {
    open: BTreeMap<Name, EarlyInquiry>,
    paused_until: Time,
}

impl EarlyInquiries {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Removes the inquiry about a member, and returns it if it is current and about this instance.
    pub(super) fn take(
        &mut self,
        subject: &Name,
        instance: Instance,
        now: Time,
    ) -> Option<EarlyInquiry> {
        let early = self.open.remove(subject)?;
        (early.instance == instance && now < early.until).then_some(early)
    }

    pub(super) fn abandon(&mut self, subject: &Name) {
        self.open.remove(subject);
    }

    pub(super) fn abandon_all(&mut self) {
        self.open.clear();
    }

    /// Records a witness's result.
    pub(super) fn on_result(
        &mut self,
        subject: &Name,
        instance: Instance,
        by: &Name,
        (finding, health): (Finding, u8),
        now: Time,
    ) {
        let early = self.open.get_mut(subject);
        let early = early.filter(|early| early.instance == instance);
        let Some(result) = early.and_then(|early| early.witnesses.get_mut(by)) else {
            return;
        };
        *result = Some((finding, health));
        if finding == Finding::Reached {
            self.abandon(subject);
            self.paused_until = now + PAUSE;
        }
    }

    /// Forgets a witness that is gone, so that no case waits for it.
    pub(super) fn drop_witness(&mut self, gone: &Name) {
        for early in self.open.values_mut() {
            early.witnesses.remove(gone);
        }
    }

    pub(super) fn expire(&mut self, now: Time) {
        self.open.retain(|_, early| now < early.until);
    }

    pub(super) fn poll_timeout(&self) -> Option<Time> {
        self.open.values().map(|early| early.until).min()
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.open.len() <= MOST);
        for (subject, early) in &self.open {
            assert!(early.witnesses.len() <= limits::WITNESSES);
            assert!(!early.witnesses.contains_key(subject));
        }
    }
}

impl Arbitration {
    /// Handles the notice that `by` has missed an ack. If it returns true, call
    /// [`Arbitration::plan_probes`].
    pub(crate) fn on_missed_ack(
        &mut self,
        subject: &Name,
        instance: Instance,
        by: &Name,
        now: Time,
    ) -> bool {
        self.clock = now;
        let is_known = self.cases.contains_key(subject)
            || self.early.open.contains_key(subject)
            || self.candidates.contains(subject)
            || self.removed.includes(subject, instance);
        let is_trusted = self.trust.refuted(by, now).is_none() && !self.cases.contains_key(by);
        let has_room = now >= self.early.paused_until && self.early.open.len() < MOST;
        if *subject == self.me || subject == by || is_known || !is_trusted || !has_room {
            return false;
        }
        let early = EarlyInquiry {
            instance,
            notifier: by.clone(),
            until: now + self.round * ROUNDS,
            witnesses: BTreeMap::new(),
        };
        self.early.open.insert(subject.clone(), early);
        true
    }

    /// Asks the witnesses of an early inquiry that has none yet.
    pub(super) fn ask_early(&mut self, subject: &Name, plan: &ProbePlan) {
        let early = self.early.open.get_mut(subject);
        let Some(early) = early.filter(|early| early.witnesses.is_empty()) else {
            return;
        };
        let witnesses = std::iter::once(&self.me).chain(&plan.witnesses);
        let witnesses = witnesses.filter(|name| *name != subject && **name != early.notifier);
        // One place is left for the notifier.
        for witness in witnesses.take(limits::WITNESSES - 1) {
            if early.witnesses.insert(witness.clone(), None).is_none() {
                let order = inquiry::ask(witness, subject, early.instance);
                self.orders.push_back(order);
            }
        }
    }
}
