//! Keeps the leases of locks and shards within what every voter would assume after a restart
//! (design: Outages).

use std::time::Duration;

use super::LocalVoter;
use crate::agreement::{NodeState, RoleContext};
use crate::base::LockTiming;
use crate::history::Voter;
use crate::members::Profile;

impl LocalVoter {
    /// Follows the bounds that the present voters publish, and those of the next ones.
    pub(super) fn update_lock_ceiling(&mut self, cx: &NodeState<'_>) {
        if let Some(voting) = &mut self.voting {
            let ceiling = lowest_bound(&voting.voters, cx).min(voting.next_lock_bound);
            voting.consensus.set_lock_ceiling(ceiling, cx.now);
        }
    }

    /// Shortens the leases as far as these voters need it. Returns how long their appointment must
    /// wait for longer leases to run down.
    pub(crate) fn prepare_lock_leases(&mut self, next: &[Voter], cx: &NodeState<'_>) -> Duration {
        let bound = lowest_bound(next, cx);
        if let Some(voting) = &mut self.voting {
            voting.next_lock_bound = bound;
        }
        self.update_lock_ceiling(cx);
        let voting = self.voting.as_ref();
        voting.map_or(Duration::ZERO, |of| {
            of.consensus.until_locks_within(bound, cx.now)
        })
    }

    /// Handles a request for a lease that this coordinator has answered.
    pub(crate) fn on_lease_requested(&mut self, round_trip: Duration, cx: &mut RoleContext<'_>) {
        if self
            .voting
            .as_mut()
            .is_some_and(|of| of.consensus.note_lock_use(round_trip, cx.now))
        {
            cx.schedule_work();
        }
    }
}

/// A voter without a profile is taken to run an earlier release, with this member's `lease`.
fn lowest_bound(voters: &[Voter], cx: &NodeState<'_>) -> Duration {
    let own = LockTiming::of(cx.config);
    let others = voters.iter().filter(|voter| voter.name != cx.me.name);
    let bounds = others.map(|voter| {
        let held = cx.members.get(voter.name.as_str());
        let profile = held.and_then(|held| held.statement.record.tags.profile());
        profile.map_or(own.longest_by_lease(), Profile::longest_lock_lease)
    });
    bounds.fold(own.longest(), Duration::min)
}
