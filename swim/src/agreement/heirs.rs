//! A leaving voter's handover: who replaces it, and whether they know yet (design: Voters).

use std::collections::BTreeSet;

use super::surroundings::Surroundings;
use super::{Output, Replica, Verdict, View, VoterId, VoterKey};
use crate::lifecycle::Lifecycle;
use crate::members::{Name, Record, Status};

/// Tracks which of the new voters know the configuration that was committed as this node left.
#[derive(Debug)]
pub(crate) struct HandOver {
    /// The view in which the new configuration started.
    since: View,
    /// The new voters that have advertised that view or a later one.
    aware: BTreeSet<Name>,
}

impl Replica {
    /// Starts the handover to the voters of the view `since`. This node must not leave until most
    /// of them have that view, because its disk may hold the only record of who votes.
    pub(super) fn hand_over(&mut self, since: View) {
        self.hand_over = Some(HandOver {
            since,
            aware: BTreeSet::new(),
        });
    }

    /// Records the view that a member of this history advertises.
    pub(super) fn note_heir(&mut self, from: &str, view: View) {
        let voters = self.history.as_ref().map(|held| held.roster());
        let votes = voters.is_some_and(|roster| roster.is_voter(from));
        let Some(hand_over) = &mut self.hand_over else {
            return;
        };
        let Ok(name) = Name::new(from) else {
            return;
        };
        if votes && view >= hand_over.since && hand_over.aware.insert(name) {
            self.put_out(Output::HeirKnows);
        }
    }

    /// The new voters that may not know of their appointment. Empty once a majority knows.
    pub(crate) fn unaware_heirs(&self, cx: &Surroundings<'_>) -> BTreeSet<Name> {
        let (Some(hand_over), Some(roster)) = (&self.hand_over, self.roster()) else {
            return BTreeSet::new();
        };
        let heirs = &roster.head.voters.voters;
        if hand_over.aware.len() > heirs.len() / 2 {
            return BTreeSet::new();
        }
        let names = heirs.iter().map(|voter| &voter.name);
        names
            .filter(|name| **name != cx.me.name && !hand_over.aware.contains(*name))
            .cloned()
            .collect()
    }

    /// Whether this node is leaving and may still be needed to hand over its vote.
    pub(crate) fn leaves_as_voter(&self, cx: &Surroundings<'_>) -> bool {
        let leaves = cx.lifecycle == Lifecycle::Leaving && self.votes();
        leaves && self.has_heirs(cx) && !self.keeps_seat(cx)
    }

    /// Whether this stopping node can go without being replaced: its leave is committed, and the
    /// remaining voters are a majority without it.
    pub(crate) fn keeps_seat(&self, cx: &Surroundings<'_>) -> bool {
        let Some(roster) = self.roster() else {
            return false;
        };
        let own = roster.verdict(cx.me.name.as_str(), cx.me.instance);
        let voters = &roster.head.voters.voters;
        let stay = voters
            .iter()
            .filter(|voter| roster.standing(voter.name.as_str()).is_some());
        let is_agreed = matches!(own, Some((Verdict::Left, _)));
        is_agreed
            && 2 * stay.count() > voters.len()
            && !self.gives_up_seat(cx)
            && !self.is_leader(cx)
    }

    /// The voter id to advertise again when this node stops after a disk failure. It is the same
    /// voter once the disk is fixed.
    pub(crate) fn seat_to_take_back(&self, cx: &Surroundings<'_>) -> Option<VoterId> {
        let key = self.key.as_ref().map(VoterKey::id);
        key.filter(|_| self.saves.failed && cx.me.voter == VoterId::NEVER)
    }

    fn gives_up_seat(&self, cx: &Surroundings<'_>) -> bool {
        cx.me.voter == VoterId::NEVER
    }

    /// Whether another member that could vote is present.
    pub(crate) fn has_heirs(&self, cx: &Surroundings<'_>) -> bool {
        self.heirs(cx).next().is_some()
    }

    /// Whether a member that is not a voter yet could take this node's voter slot.
    pub(crate) fn has_successor(&self, cx: &Surroundings<'_>) -> bool {
        let roster = self.roster();
        let votes = |name: &Name| roster.is_some_and(|roster| roster.is_voter(name.as_str()));
        self.heirs(cx).any(|record| !votes(&record.name))
    }

    fn heirs<'a>(&self, cx: &Surroundings<'a>) -> impl Iterator<Item = &'a Record> {
        let me = &cx.me.name;
        let members = cx.members.iter().map(|member| &member.statement);
        let others = members.filter(|held| held.record.name != *me);
        let there = others.filter(|held| matches!(held.status, Status::Alive | Status::Suspect));
        let records = there.map(|held| &*held.record);
        records.filter(|record| record.voter != VoterId::NEVER)
    }
}
