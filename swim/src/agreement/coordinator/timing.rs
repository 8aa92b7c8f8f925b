//! Keeps the agreed timing at the highest values among the members (design: Agreed timing).

use std::collections::BTreeSet;
use std::time::Duration;

use super::ActiveTerm;
use crate::agreed_state::{AgreedTiming, Change, Reason, Roster, ShortName, View};
use crate::agreement::{LocalVoter, NodeState};
use crate::base::config::Timing;
use crate::base::{Time, limits};
use crate::members::Name;

/// The shortest interval between two checks whether longer leases have ended.
const RECHECK: Duration = Duration::from_millis(130);

#[derive(Debug, Default)]
pub(super) struct TimingReview {
    /// The inputs with which no change was due: the revision of the table, the view, and this
    /// member's settings. The coordinator must not scan all members after every message.
    checked: Option<(u64, View, Timing)>,
    /// When the bound may fall.
    pub(super) until: Option<Time>,
    /// When a lower `lease` takes effect.
    lease_falls: Option<Time>,
}

impl ActiveTerm<'_> {
    /// The timing that must go into a cut with these changes and retirements, if any.
    pub(super) fn next_timing(
        &mut self,
        changes: &[Change],
        retired: &[Name],
        voter: &LocalVoter,
        cx: &NodeState<'_>,
    ) -> Option<AgreedTiming> {
        let (roster, consensus) = (self.learner.roster()?, &voter.voting()?.consensus);
        let review = &mut self.term.timing;
        let inputs = (
            cx.members.revision(),
            roster.head.view,
            cx.config.own_timing(),
        );
        let is_current = review.checked.replace(inputs) == Some(inputs)
            && review.until.is_none_or(|at| cx.now < at);
        let is_empty = changes.is_empty() && retired.is_empty();
        if is_empty && (is_current || roster.entries().is_empty()) {
            return None;
        }
        let present = roster.timing().unwrap_or_default();
        let mut next = self.values_after(changes, retired, present, cx);
        // A voter that has restarted to lower `lease` elects nobody for the longer one.
        let ([.., lease], [.., longer]) = (&mut next.timing.values, present.timing.values);
        let falls = &mut self.term.timing.lease_falls;
        *falls = (*lease < longer).then(|| falls.unwrap_or(cx.now + longer));
        let falls = falls.filter(|at| cx.now < *at);
        if falls.is_some() {
            *lease = longer;
        }
        let needed = next.timing.longest_lease();
        let wait = consensus.until_locks_within(needed, cx.now);
        // Leases are granted by the present values until this cut is committed.
        let is_falling = roster.timing().is_some() && needed < present.timing.longest_lease();
        next.bound = match wait.is_zero() && !is_falling {
            true => needed,
            false => needed
                .max(present.bound)
                .max(consensus.lock_bound())
                .min(limits::LOCK_LEASE),
        };
        let review = &mut self.term.timing;
        let bound_falls = (next.bound > needed).then(|| cx.now + wait.max(RECHECK));
        review.until = bound_falls.into_iter().chain(falls).min();
        if next == present {
            return None;
        }
        review.checked = None;
        Some(next)
    }

    fn values_after(
        &self,
        changes: &[Change],
        retired: &[Name],
        present: AgreedTiming,
        cx: &NodeState<'_>,
    ) -> AgreedTiming {
        let is_removal =
            |change: &&Change| matches!(change, Change::Dead { .. } | Change::Left { .. });
        let removed: BTreeSet<&Name> = changes
            .iter()
            .filter(is_removal)
            .map(|of| of.subject().0)
            .collect();
        let admitted = changes
            .iter()
            .filter(|of| matches!(of, Change::Up { .. }))
            .map(|of| of.subject().0);
        let entries = self
            .learner
            .roster()
            .into_iter()
            .flat_map(|of| of.entries());
        let staying = entries
            .map(|entry| &entry.name)
            .filter(|name| !removed.contains(name));
        let is_kept = |name: &ShortName| {
            let removals = self.learner.roster().into_iter().flat_map(Roster::removed);
            let mut expected =
                removals.filter(|removal| !removal.is_retired && !retired.contains(&removal.name));
            expected.any(|removal| ShortName::of(&removal.name) == *name)
        };
        let mut kept_for = present.kept_for.map(|name| name.filter(is_kept));
        let (mut highest, mut is_complete) = (None::<Timing>, true);
        for name in staying.chain(admitted) {
            let Some(timing) = self.timing_of(name, cx) else {
                is_complete = false;
                continue;
            };
            highest = Some(highest.unwrap_or_default().highest(timing));
            kept_for = kept_for.map(|kept| kept.filter(|kept| *kept != ShortName::of(name)));
        }
        let mut timing = highest.unwrap_or(cx.config.own_timing());
        for (at, value) in present.timing.values.into_iter().enumerate() {
            let has_value = |name: &&Name| {
                self.timing_of(name, cx)
                    .is_none_or(|of| of.values[at] >= value)
            };
            let absent = changes.iter().filter(|change| is_absence(change, retired));
            let last = || {
                absent
                    .map(|of| of.subject().0)
                    .find(has_value)
                    .map(ShortName::of)
            };
            kept_for[at] = kept_for[at]
                .or_else(last)
                .filter(|_| timing.values[at] < value);
            if kept_for[at].is_some() || !is_complete {
                timing.values[at] = timing.values[at].max(value);
            }
        }
        AgreedTiming {
            timing,
            kept_for,
            ..present
        }
    }

    /// The settings of a member, or `None` if they have not arrived.
    fn timing_of(&self, name: &Name, cx: &NodeState<'_>) -> Option<Timing> {
        if *name == cx.me.name {
            return Some(cx.config.own_timing());
        }
        let record = &cx.members.get(name.as_str())?.statement.record;
        Some(record.fields.profile()?.timing)
    }
}

/// Whether a change removes a member that may return.
fn is_absence(change: &Change, retired: &[Name]) -> bool {
    match change {
        Change::Dead { name, evidence, .. } => {
            !retired.contains(name) && !matches!(evidence.reason, Reason::Operator { .. })
        }
        Change::Left { name, .. } => !retired.contains(name),
        Change::Up { .. } | Change::Marked { .. } | Change::Restored { .. } => false,
    }
}
