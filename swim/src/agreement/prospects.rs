//! Checks that a member belongs to this cluster's history before it becomes a voter.
//!
//! Two clusters that meet share their member lists, but keep their own histories. A voter slot for
//! a member of the other one would only lower the fault tolerance (design: Voters).

use std::collections::BTreeMap;
use std::time::Duration;

use crate::members::Name;
use crate::time::Time;
use crate::wire::LineageTag;

/// How often a prospective voter is probed until it has answered.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// After this long without an answer, other members are preferred.
const PATIENCE: Duration = Duration::from_secs(1);

/// The members that the coordinator has considered as new voters.
#[derive(Debug, Default)]
pub(crate) struct Prospects(BTreeMap<Name, Prospect>);

#[derive(Debug)]
struct Prospect {
    since: Time,
    probed: Option<Time>,
    /// The history on its last datagram.
    history: LineageTag,
}

/// What is known of a member's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Check {
    Pending,
    Confirmed,
    Foreign,
    Unanswered,
}

impl Prospects {
    pub(super) fn check(&self, name: &Name, ours: LineageTag, now: Time) -> Check {
        match self.0.get(name) {
            Some(prospect) if prospect.history == ours => Check::Confirmed,
            Some(prospect) if !prospect.history.is_none() => Check::Foreign,
            Some(prospect) if now.since(prospect.since) >= PATIENCE => Check::Unanswered,
            Some(_) | None => Check::Pending,
        }
    }

    /// Starts or continues the check of a member. Returns whether to probe it now.
    pub(super) fn consider(&mut self, name: &Name, now: Time) -> bool {
        let prospect = self.0.entry(name.clone()).or_insert(Prospect {
            since: now,
            probed: None,
            history: LineageTag::NONE,
        });
        let is_due = prospect.probed.is_none_or(|at| at + PROBE_INTERVAL <= now);
        if is_due {
            prospect.probed = Some(now);
        }
        is_due
    }

    /// Records the history on a datagram. Returns whether that is news about a prospective voter.
    pub(super) fn observe(&mut self, from: &str, history: LineageTag) -> bool {
        let prospect = self.0.get_mut(from);
        prospect.is_some_and(|known| std::mem::replace(&mut known.history, history) != history)
    }

    pub(super) fn forget(&mut self, name: &Name) {
        self.0.remove(name);
    }
}
