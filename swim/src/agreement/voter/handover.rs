//! A leaving voter's handover: who replaces it, and whether they know yet (design: Voters).

use std::collections::BTreeSet;

use super::LocalVoter;
use crate::agreed_state::{Verdict, View, VoterId, VoterKey};
use crate::agreement::{Learner, NodeState, Output, RoleContext};
use crate::base::{Lifecycle, Time};
use crate::members::{Name, Record, Status};

/// Tracks which of the new voters know the configuration that was committed as this node left.
#[derive(Debug)]
pub(crate) struct Handover {
    /// The view in which the new configuration started.
    since: View,
    /// The new voters that have advertised that view or a later one.
    aware: BTreeSet<Name>,
}

impl LocalVoter {
    /// Starts the handover to the voters of the view `since`. This node must not leave until most
    /// of them have that view, because its disk may hold the only record of who votes.
    pub(super) fn begin_handover(&mut self, since: View) {
        self.handover = Some(Handover {
            since,
            aware: BTreeSet::new(),
        });
    }

    /// Records the view that a member of this history advertises.
    pub(crate) fn note_successor_view(
        &mut self,
        from: &str,
        view: View,
        learner: &Learner,
        cx: &mut RoleContext<'_>,
    ) {
        let voters = learner.roster();
        let votes = voters.is_some_and(|roster| roster.is_voter(from));
        let Some(handover) = &mut self.handover else {
            return;
        };
        let Ok(name) = Name::new(from) else {
            return;
        };
        if votes && view >= handover.since && handover.aware.insert(name) {
            cx.emit(Output::SuccessorInformed);
        }
    }

    /// The new voters that may not know of their appointment. Empty once a majority knows.
    pub(crate) fn unaware_successors(
        &self,
        learner: &Learner,
        cx: &NodeState<'_>,
    ) -> BTreeSet<Name> {
        let (Some(handover), Some(roster)) = (&self.handover, learner.roster()) else {
            return BTreeSet::new();
        };
        let successors = &roster.head.voters.voters;
        if handover.aware.len() > successors.len() / 2 {
            return BTreeSet::new();
        }
        let names = successors.iter().map(|voter| &voter.name);
        // One that stops too may have exited, and learns it after its restart.
        let has_left = |name: &Name| {
            cx.members
                .get(name.as_str())
                .is_some_and(|of| of.statement.status == Status::Left)
        };
        names
            .filter(|name| {
                **name != cx.me.name && !has_left(name) && !handover.aware.contains(*name)
            })
            .cloned()
            .collect()
    }

    /// Whether this node is leaving and may still be needed to hand over its vote to a member that
    /// `counts`.
    pub(crate) fn leaves_as_voter(
        &self,
        counts: impl Fn(&Name) -> bool,
        learner: &Learner,
        cx: &NodeState<'_>,
    ) -> bool {
        let leaves = cx.lifecycle == Lifecycle::Leaving && self.votes();
        leaves
            && self.eligible_members(cx).any(|record| counts(&record.name))
            && !self.keeps_slot(learner, cx)
    }

    /// Whether this stopping node can go without being replaced: its leave is committed, and the
    /// remaining voters are a majority without it.
    fn keeps_slot(&self, learner: &Learner, cx: &NodeState<'_>) -> bool {
        let Some(roster) = learner.roster() else {
            return false;
        };
        let own = roster.verdict(cx.me.name.as_str(), cx.me.instance);
        let voters = &roster.head.voters.voters;
        let stay = voters
            .iter()
            .filter(|voter| roster.entry(voter.name.as_str()).is_some());
        let is_agreed = matches!(own, Some((Verdict::Left, _)));
        is_agreed
            && 2 * stay.count() > voters.len()
            && !self.gives_up_slot(cx)
            && !learner.is_leader(cx)
    }

    /// The voter id to advertise again when this node stops after a disk failure. It is the same
    /// voter once the disk is fixed.
    pub(crate) fn voter_id_to_restore(&self, cx: &NodeState<'_>) -> Option<VoterId> {
        let key = self.key.as_ref().map(VoterKey::id);
        key.filter(|_| self.saves.failed && cx.me.voter == VoterId::NEVER)
    }

    fn gives_up_slot(&self, cx: &NodeState<'_>) -> bool {
        cx.me.voter == VoterId::NEVER
    }

    /// The members that could get this node's vote, if it is the only voter.
    pub(crate) fn successors_of_sole_voter<'a>(
        &self,
        learner: &Learner,
        cx: &NodeState<'a>,
    ) -> impl Iterator<Item = &'a Name> {
        let is_sole = self.votes() && learner.voter_names().count() == 1;
        let eligible = is_sole.then(|| self.eligible_members(cx));
        eligible.into_iter().flatten().map(|record| &record.name)
    }

    /// Whether a voter has stopped, so that the coordinator may choose new ones, and this node
    /// could be among them.
    pub(crate) fn may_be_chosen_next(&self, learner: &Learner, cx: &NodeState<'_>) -> bool {
        let has_left = |name: &Name| {
            let member = cx.members.get(name.as_str());
            member.is_some_and(|of| of.statement.status == Status::Left)
        };
        cx.me.voter != VoterId::NEVER && learner.voter_names().any(has_left)
    }

    /// Whether every other member that could vote has announced that it is stopping. One that has
    /// come back `since` is too new to be chosen.
    pub(crate) fn do_all_others_stop(&self, since: Time, cx: &NodeState<'_>) -> bool {
        let is_new = |name: &Name| {
            let member = cx.members.get(name.as_str());
            member.is_some_and(|of| of.statement.status == Status::Alive && of.since > since)
        };
        self.eligible_members(cx)
            .all(|record| record.fields.is_stopping() || is_new(&record.name))
    }

    /// Whether leases that this node has granted may be in use.
    pub(crate) fn has_lock_holders(&self, now: Time) -> bool {
        let voting = self.voting.as_ref();
        voting.is_some_and(|of| of.consensus.has_lock_holders(now))
    }

    /// Whether a member that is not a voter yet could take this node's voter slot.
    pub(crate) fn has_spare(&self, learner: &Learner, cx: &NodeState<'_>) -> bool {
        let roster = learner.roster();
        let votes = |name: &Name| roster.is_some_and(|roster| roster.is_voter(name.as_str()));
        self.eligible_members(cx).any(|record| !votes(&record.name))
    }

    fn eligible_members<'a>(&self, cx: &NodeState<'a>) -> impl Iterator<Item = &'a Record> {
        let me = &cx.me.name;
        let members = cx.members.iter().map(|member| &member.statement);
        let others = members.filter(|held| held.record.name != *me);
        let present = others.filter(|held| matches!(held.status, Status::Alive | Status::Suspect));
        let records = present.map(|held| &*held.record);
        records.filter(|record| record.voter != VoterId::NEVER)
    }
}
