//! Finds the voters that are alive but do not vote. Probes also pass through relays and streams,
//! while votes need datagrams on the direct path (design: Voters).

use std::time::Duration;

use super::ActiveTerm;
use crate::agreed_state::{Voter, VoterId};
use crate::agreement::{Attendance, LocalVoter, NodeState, VoterNumber};
use crate::base::config::nominal_lease;

/// How long grants must be overdue. A voter that has really failed is detected sooner.
const CONFIRMED_AFTER: Duration = Duration::from_secs(5);

impl ActiveTerm<'_> {
    /// A bit for the position of each, if they have changed.
    pub(super) fn next_silent_voters(
        &mut self,
        local: &LocalVoter,
        cx: &NodeState<'_>,
    ) -> Option<u64> {
        let (roster, voting) = (self.learner.roster()?, local.voting()?);
        let mut places = 0;
        for (at, voter) in voting.voters.iter().enumerate() {
            let granted = voting.consensus.last_grant_of(VoterNumber::at(at));
            let is_overdue = cx.now.since(granted) > nominal_lease(cx.config.lease);
            if voter.name == cx.me.name || !is_overdue || !self.seems_to_work(voter, cx) {
                self.term.overdue_since[at] = None;
            } else if cx
                .now
                .since(*self.term.overdue_since[at].get_or_insert(cx.now))
                >= CONFIRMED_AFTER
            {
                places |= 1 << at;
            }
        }
        (places != roster.state.silent_voters).then_some(places)
    }

    fn seems_to_work(&self, voter: &Voter, cx: &NodeState<'_>) -> bool {
        cx.members.get(voter.name.as_str()).is_some_and(|member| {
            let held = &member.statement;
            // A voter that awaits its readmission still votes.
            held.status.is_present()
                && held.record.voter != VoterId::NEVER
                && self.learner.standing_of(held).attendance != Attendance::Unreachable
        })
    }
}
