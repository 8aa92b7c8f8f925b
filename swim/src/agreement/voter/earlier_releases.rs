//! The limits on leases while a voter runs a release before 0.5. Such a voter knows no agreed
//! timing: after a restart, or when it is new, it assumes only the bound of its own settings.

use std::time::Duration;

use super::LocalVoter;
use crate::agreement::{Learner, NodeState};
use crate::base::LockTiming;
use crate::history::Voter;
use crate::members::{Name, Profile, Statement};

impl LocalVoter {
    /// Whether this node leads, and could not hand over yet. It renews leases only until it leaves.
    pub(crate) fn must_keep_leading(&self, learner: &Learner, cx: &NodeState<'_>) -> bool {
        let Some(voting) = self.voting.as_ref().filter(|_| self.leads(cx)) else {
            return false;
        };
        lowest_bound(&voting.voters, learner, cx, |held| held.status.is_present()).is_some_and(
            |(bound, _)| {
                !voting
                    .consensus
                    .until_granted_within(bound, cx.now)
                    .is_zero()
            },
        )
    }

    /// Shortens the leases, so that [`LocalVoter::must_keep_leading`] ends.
    pub(crate) fn prepare_handover(&mut self, learner: &Learner, cx: &NodeState<'_>) {
        if let Some(voting) = &mut self.voting {
            let lowest = lowest_bound(&voting.voters, learner, cx, |held| held.status.is_present());
            voting.handover_lock_bound = lowest.map_or(Duration::MAX, |of| of.0);
        }
        self.follow_timing(learner, cx);
    }

    /// Shortens the leases as far as the next voters need it, which are none if no change is
    /// planned. Returns how long their appointment must wait for longer leases to run down.
    pub(crate) fn prepare_lock_leases(
        &mut self,
        next: &[Voter],
        learner: &Learner,
        cx: &NodeState<'_>,
    ) -> Duration {
        // The absent voters are a minority, so a successor also hears from another one.
        let bound = lowest_bound(next, learner, cx, |held| held.status.is_present())
            .map_or(Duration::MAX, |of| of.0);
        if let Some(voting) = &mut self.voting {
            voting.next_lock_bound = bound;
        }
        self.follow_timing(learner, cx);
        let voting = self.voting.as_ref();
        voting.map_or(Duration::ZERO, |of| {
            of.consensus.until_granted_within(bound, cx.now)
        })
    }
}

/// The lowest bound among the voters that are known to run an earlier release, and whose it is.
pub(super) fn ceiling(learner: &Learner, cx: &NodeState<'_>) -> Option<(Duration, Name)> {
    let voters = &learner.roster()?.head.voters.voters;
    lowest_bound(voters, learner, cx, |_| false)
}

/// The [`ceiling`], if it is less than the effective settings need.
pub(crate) fn lease_limit(learner: &Learner, cx: &NodeState<'_>) -> Option<(Duration, Name)> {
    ceiling(learner, cx).filter(|(longest, _)| *longest < cx.config.lock_lease())
}

/// The tolerance for which leases are made, if an earlier release determines their length, as the
/// coordinator or by its bound. Reserving more of such a lease for an outage would only take the
/// holder's time to stop.
pub(crate) fn earlier_tolerance(learner: &Learner, cx: &NodeState<'_>) -> Option<Duration> {
    let profile_of = |name: &Name| {
        let held = cx.members.get(name.as_str())?;
        learner.profile_of(&held.statement.record)
    };
    let coordinator = learner
        .coordinator_name(cx)
        .filter(|name| profile_of(name).is_some_and(|of| !of.follows_agreed_timing()));
    let limiting = lease_limit(learner, cx).map(|(_, name)| name);
    let tolerances = coordinator
        .iter()
        .chain(&limiting)
        .map(|name| profile_of(name).map_or(Duration::MAX, Profile::outage_tolerance));
    tolerances.min()
}

/// What this voter assumes if it runs an earlier release. Without a profile, it is taken to have
/// this member's `lease`.
pub(super) fn bound_of(name: &str, cx: &NodeState<'_>) -> Duration {
    let profile = cx
        .members
        .get(name)
        .and_then(|held| held.statement.record.tags.profile());
    let by_lease = || LockTiming::from(cx.config.own_timing()).longest_by_lease();
    profile.map_or_else(by_lease, Profile::longest_lock_lease)
}

/// `counts_in_doubt` decides about a voter whose profile may still be on its way.
fn lowest_bound(
    voters: &[Voter],
    learner: &Learner,
    cx: &NodeState<'_>,
    counts_in_doubt: fn(&Statement) -> bool,
) -> Option<(Duration, Name)> {
    let has_agreed = learner.agreed_timing(cx).is_some();
    let is_earlier = |held: &Statement| match learner.profile_of(&held.record) {
        Some(profile) => !(has_agreed && profile.follows_agreed_timing()),
        None => !held.record.tags.may_hide_profile() || counts_in_doubt(held),
    };
    let others = voters
        .iter()
        .map(|voter| &voter.name)
        .filter(|name| **name != cx.me.name);
    let earlier = others.filter(|name| {
        cx.members
            .get(name.as_str())
            .is_some_and(|of| is_earlier(&of.statement))
    });
    earlier
        .map(|name| (bound_of(name.as_str(), cx), name.clone()))
        .min()
}
