//! A view that was loaded from disk counts as confirmed only when the running cluster has continued
//! it. If all disks were restored from snapshots, it may contain cuts that the voters have lost,
//! and whose numbers they have used again (design: Restored disks).

use std::time::Duration;

use super::{Learner, VoteStatus};
use crate::agreed_state::Roster;
use crate::agreement::{NodeState, RoleContext, Timer};
use crate::base::Time;
use crate::wire::ViewHeader;

/// How long a working cluster may take to confirm the view, before a voter is asked for its roster.
const PATIENCE: Duration = Duration::from_secs(2);

const LONGEST_PAUSE: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct StoredView {
    /// When a member first showed that the cluster has had a quorum since this node started.
    quorum_since: Option<Time>,
    /// Whether the last such member had an earlier view.
    is_ahead: bool,
    /// Whether the voters' log lacks entries that this node had decided.
    has_lost_entries: bool,
    /// Whether the present pull asks for a whole roster.
    wants_roster: bool,
}

impl Learner {
    /// Compares the stored view with that of another member of this history.
    pub(crate) fn check_stored_view(&mut self, theirs: ViewHeader, cx: &mut RoleContext<'_>) {
        self.confirm_stored_view(cx);
        if self.stored_view.is_none() || theirs.joined_lineage() != self.lineage_hash() {
            return;
        }
        let is_ahead = theirs.view < self.view() && !self.names_running_coordinator(cx);
        let uptime = cx.now.since(self.since);
        if let Some(stored) = &mut self.stored_view
            && theirs.age_of_quorum().is_some_and(|age| age <= uptime)
        {
            stored.is_ahead = is_ahead;
            if stored.quorum_since.is_none() {
                stored.quorum_since = Some(cx.now);
                cx.set_timer(Timer::StoredView, cx.now + PATIENCE);
            }
        }
    }

    /// This voter has discarded its log, because the others have lost a part of it.
    pub(crate) fn on_log_discarded(&mut self, cx: &mut RoleContext<'_>) {
        let stored = self.stored_view.get_or_insert_default();
        (stored.has_lost_entries, stored.is_ahead) = (true, true);
        stored.quorum_since.get_or_insert(cx.now);
        cx.set_timer(Timer::StoredView, cx.now);
    }

    pub(crate) fn on_stored_view_timeout(&mut self, vote: VoteStatus, cx: &mut RoleContext<'_>) {
        self.confirm_stored_view(cx);
        let has_quorum = self.has_own_quorum(vote, cx);
        let Some(stored) = &mut self.stored_view else {
            return;
        };
        let waited = cx.now.since(stored.quorum_since.unwrap_or(cx.now));
        cx.set_timer(
            Timer::StoredView,
            cx.now + waited.clamp(PATIENCE, LONGEST_PAUSE),
        );
        // If the quorum was lost again, the next coordinator may need this view.
        stored.is_ahead &= has_quorum;
        // In a rush, admissions take longer.
        if !cx.members.has_rush(cx.now) {
            stored.wants_roster = true;
            self.pull_from_voter(cx);
        }
    }

    /// Whether nobody may fetch this node's views. A coordinator that applied one of its lost cuts
    /// would ignore its own next commit.
    pub(crate) fn withholds_views(&self) -> bool {
        self.is_rolled_back
            || self
                .stored_view
                .as_ref()
                .is_some_and(|stored| stored.is_ahead)
    }

    /// Whether cuts are of no use, because they may not continue this node's view.
    pub(crate) fn wants_roster(&self) -> bool {
        self.stored_view
            .as_ref()
            .is_some_and(|stored| stored.wants_roster)
    }

    pub(super) fn end_roster_request(&mut self) {
        if let Some(stored) = &mut self.stored_view {
            stored.wants_roster = false;
        }
    }

    /// Whether a roster that is not ahead proves that the unconfirmed view was lost. In one
    /// sequence of views, an earlier view never has a later epoch.
    pub(super) fn is_contradicted_by(&self, theirs: &Roster) -> bool {
        let Some(ours) = self.roster() else {
            return false;
        };
        let is_twin = theirs.head.view == ours.head.view && theirs.head.chain != ours.head.chain;
        self.stored_view.is_some()
            && theirs.head.view <= ours.head.view
            && (theirs.epoch() > ours.epoch() || theirs.epoch() == ours.epoch() && is_twin)
    }

    /// A roster with the same chain of cuts confirms the view.
    pub(super) fn compare_stored_view(&mut self, theirs: &Roster) {
        if self.roster().map(|ours| ours.head.chain) == Some(theirs.head.chain) {
            self.stored_view = None;
        }
    }

    /// Restored voters begin with a new epoch, so a member that has missed their first cuts knows
    /// no running coordinator.
    fn confirm_stored_view(&mut self, cx: &NodeState<'_>) {
        if self
            .stored_view
            .as_ref()
            .is_some_and(|stored| !stored.has_lost_entries)
            && self.admitted_instance(&cx.me.name) == Some(cx.me.instance)
            && self.names_running_coordinator(cx)
        {
            self.stored_view = None;
        }
    }

    fn names_running_coordinator(&self, cx: &NodeState<'_>) -> bool {
        let name = self.coordinator_name(cx);
        let member = name.and_then(|name| cx.members.get(name.as_str()));
        member.is_some_and(|member| member.statement.status.is_present())
    }
}
