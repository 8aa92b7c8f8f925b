//! Decides whether another member's roster replaces this node's (design: Voters).

use super::Learner;
use super::quorum::VoteStatus;
use super::transfer::encode_roster;
use crate::agreement::{Quorum, RoleContext};
use crate::history::{Roster, Signature, SignedHash};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Adoption {
    No,
    Yes,
    /// Yes, although no known voter has signed it.
    Unverified,
}

impl Learner {
    /// Whether a roster that another member sent should replace this node's.
    pub(crate) fn judge(
        &mut self,
        theirs: &Roster,
        signature: Option<Signature>,
        vote: VoteStatus,
        cx: &mut RoleContext<'_>,
    ) -> Adoption {
        let (our, their) = (self.lineage(), theirs.head.lineage);
        if our.is_some_and(|our| our.family == their.family)
            && theirs.head.view.0 > self.max_plausible_view()
        {
            cx.stats.dropped.absurd += 1;
            return Adoption::No;
        }
        if our != Some(their) {
            return if self.yields_to(theirs, vote, cx) {
                Adoption::Yes
            } else {
                Adoption::No
            };
        }
        let configuration = |of: &Roster| of.head.voters.configuration;
        let has_later_voters = Some(configuration(theirs)) > self.roster().map(configuration);
        if theirs.head.view <= self.view() && !(self.is_rolled_back && has_later_voters) {
            Adoption::No
        } else if self.is_rolled_back || self.is_signed(theirs, signature) {
            Adoption::Yes
        } else if self.accepts_unsigned_roster(vote, cx) {
            Adoption::Unverified
        } else {
            cx.stats.dropped.forged += 1;
            self.ask_voter(cx);
            Adoption::No
        }
    }

    /// Whether a later roster of this history is signed by a voter that this node knows.
    fn is_signed(&self, theirs: &Roster, signature: Option<Signature>) -> bool {
        let Some(ours) = self.roster() else {
            return true;
        };
        let (lineage, view) = (theirs.head.lineage, theirs.head.view);
        let signed_hash = || SignedHash::roster(lineage, view, &encode_roster(theirs));
        let known = signature.filter(|signature| signature.is_from(&ours.head.voters.voters));
        known.is_some_and(|signature| self.rosters.verify(&signature, signed_hash()))
    }

    /// Whether to accept a later roster of this history without a known signature, as a joining
    /// member does. That requires either that too few of the known voters are present for a quorum,
    /// or that this node is a non-voter that has lost sight of the quorum. It is never allowed
    /// before this node has had time to find the voters, or while it knows who holds the lease.
    fn accepts_unsigned_roster(&mut self, vote: VoteStatus, cx: &mut RoleContext<'_>) -> bool {
        if vote.knows_leader {
            return false;
        }
        let blind = !vote.is_in_configuration && self.quorum(vote, cx) != Quorum::Held;
        self.check_voter_presence(vote, cx);
        let missed = self.catch_up_state.voters_missing_since;
        self.outdated_view = missed.map(|_| self.view());
        let gone = missed.is_some_and(|since| cx.now.since(since) > self.quorum_timeout(vote, cx));
        self.has_looked(vote, cx) && (blind || gone)
    }
}
