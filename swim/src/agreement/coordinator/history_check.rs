//! Checks that a member belongs to this cluster's history, before it is admitted or may vote.
//!
//! The table may have records of another cluster. Their members never answer here, because the
//! entrance drops their datagrams (design: Other clusters).

use std::collections::BTreeMap;
use std::time::Duration;

use super::ActiveTerm;
use crate::agreed_state::is_alone;
use crate::agreement::{Output, RoleContext};
use crate::base::Time;
use crate::members::Name;
use crate::wire::LineageHash;

/// How often a member is asked until it has answered.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// After this long without an answer, other members are preferred.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The members that the coordinator has considered as new members or voters.
#[derive(Debug, Default)]
pub(crate) struct Prospects(BTreeMap<Name, Prospect>);

#[derive(Debug)]
struct Prospect {
    since: Time,
    probed: Option<Time>,
    /// The history on its last datagram.
    lineage_hash: Option<LineageHash>,
}

/// What is known of a member's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Check {
    Pending,
    Confirmed,
    Unanswered,
}

impl Prospects {
    pub(super) fn check(&self, name: &Name, ours: LineageHash, now: Time) -> Check {
        match self.0.get(name) {
            Some(prospect) if prospect.lineage_hash == Some(ours) => Check::Confirmed,
            Some(prospect) if now.since(prospect.since) >= ANSWER_TIMEOUT => Check::Unanswered,
            Some(_) | None => Check::Pending,
        }
    }

    /// Whether the member has shown that it is in no history yet.
    fn is_free(&self, name: &Name) -> bool {
        let shown = self.0.get(name).and_then(|prospect| prospect.lineage_hash);
        shown.is_some_and(LineageHash::is_none)
    }

    fn entry(&mut self, name: &Name, now: Time) -> &mut Prospect {
        self.0.entry(name.clone()).or_insert(Prospect {
            since: now,
            probed: None,
            lineage_hash: None,
        })
    }

    /// Starts or continues the check of a member. Returns whether to probe it now.
    pub(super) fn consider(&mut self, name: &Name, now: Time) -> bool {
        let prospect = self.entry(name, now);
        let is_due = prospect.probed.is_none_or(|at| at + PROBE_INTERVAL <= now);
        if is_due {
            prospect.probed = Some(now);
        }
        is_due
    }

    /// Records the history on a datagram. Returns whether that is news about a prospect.
    pub(super) fn observe(&mut self, from: &str, lineage_hash: LineageHash) -> bool {
        let prospect = self.0.get_mut(from);
        prospect.is_some_and(|known| known.lineage_hash.replace(lineage_hash) != Some(lineage_hash))
    }

    pub(super) fn forget(&mut self, name: &Name) {
        self.0.remove(name);
    }
}

impl ActiveTerm<'_> {
    /// Whether the admission of a new member still waits for the higher epoch that it asks for.
    pub(super) fn awaits_epoch(&mut self, name: &Name, cx: &RoleContext<'_>) -> bool {
        if *name == cx.me.name {
            return false;
        }
        let until = self.term.prospects.entry(name, cx.now).since + ANSWER_TIMEOUT;
        if cx.now < until {
            self.term.next_review = self.term.next_review.min(cx.now + PROBE_INTERVAL);
        }
        cx.now < until
    }

    /// Whether an instance outside the view may belong to another history. If so, it is asked.
    ///
    /// A member that does not answer, or `replaces` one of the view, gets the benefit of the doubt
    /// unless another cluster is known to exist.
    pub(super) fn may_be_of_another_history(
        &mut self,
        name: &Name,
        replaces: bool,
        cx: &mut RoleContext<'_>,
    ) -> bool {
        let (ours, is_wary) = (
            self.learner.lineage_hash(),
            self.learner.conflict(cx).is_some(),
        );
        if *name == cx.me.name {
            return false;
        }
        if self.learner.roster().is_none_or(is_alone) {
            // With a second member, this history could no longer yield.
            let shown = self.learner.catch_up_state().lineage_of(name);
            return !shown
                .is_some_and(|lineage_hash| lineage_hash.is_none() || lineage_hash == ours);
        }
        if replaces && !is_wary {
            return false;
        }
        match self.term.prospects.check(name, ours, cx.now) {
            Check::Confirmed => return false,
            Check::Unanswered if !is_wary => return false,
            Check::Pending if !is_wary && self.term.prospects.is_free(name) => return false,
            Check::Pending => {
                self.term.next_review = self.term.next_review.min(cx.now + PROBE_INTERVAL)
            }
            Check::Unanswered => {}
        }
        if self.term.prospects.consider(name, cx.now) {
            cx.emit(Output::Ping { name: name.clone() });
        }
        true
    }
}
