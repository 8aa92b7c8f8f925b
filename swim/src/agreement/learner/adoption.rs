//! Decides whether another member's roster replaces this node's (design: Unverified rosters).

use super::Learner;
use super::quorum::VoteStatus;
use super::transfer::encode_roster;
use crate::agreed_state::{Roster, Signature, SignedHash, VoterId};
use crate::agreement::RoleContext;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Adoption {
    No,
    Yes,
    /// Yes, although no known voter has signed it.
    Unverified,
    /// Yes, although it is not ahead: the voters have lost this node's latest views.
    Correction,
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
        self.compare_stored_view(theirs);
        // A later view with an earlier epoch comes from a disk whose last cuts were lost.
        let is_later = theirs.head.view > self.view()
            && (self.is_rolled_back || theirs.epoch() >= self.epoch());
        if !self.is_rolled_back
            && self.is_contradicted_by(theirs)
            && self.is_signed(theirs, signature)
        {
            Adoption::Correction
        } else if !(is_later || self.is_rolled_back && has_later_voters) {
            Adoption::No
        } else if self.is_rolled_back || self.is_signed(theirs, signature) {
            Adoption::Yes
        } else if self.accepts_unsigned_roster(vote, cx) {
            Adoption::Unverified
        } else {
            // An honest sender may have no vote, or one of which this node has not learned yet.
            if signature.is_some_and(|signature| self.knows_signer(&signature)) {
                cx.stats.dropped.forged += 1;
            } else {
                cx.stats.dropped.unexpected += 1;
            }
            self.ask_voter(cx);
            Adoption::No
        }
    }

    /// Whether a roster of this history is signed by a voter that this node knows.
    fn is_signed(&self, theirs: &Roster, signature: Option<Signature>) -> bool {
        if self.roster().is_none() {
            return true;
        }
        let (lineage, view) = (theirs.head.lineage, theirs.head.view);
        let signed_hash = || SignedHash::roster(lineage, view, &encode_roster(theirs));
        let known = signature.filter(|signature| self.knows_signer(signature));
        known.is_some_and(|signature| self.rosters.verify(&signature, signed_hash()))
    }

    fn knows_signer(&self, signature: &Signature) -> bool {
        self.roster()
            .is_some_and(|ours| signature.is_from(&ours.head.voters.voters))
    }

    /// Whether to accept a later roster of this history without a known signature, as a joining
    /// member does. That requires either that too few of the known voters are present for a quorum,
    /// or that this node is a non-voter that has lost sight of the quorum. It is never allowed
    /// before this node has had time to find the voters, or while it knows who holds the lease.
    fn accepts_unsigned_roster(&mut self, vote: VoteStatus, cx: &mut RoleContext<'_>) -> bool {
        if vote.knows_leader {
            return false;
        }
        let blind = !vote.is_in_configuration && !self.has_sign_of_quorum(vote, cx);
        self.check_voter_presence(vote, cx);
        let missed = self.catch_up_state.voters_missing_since;
        self.outdated_view = missed.map(|_| self.view());
        // The cluster may need this member as a voter, even if it was none when it went away.
        let votes = vote.votes || cx.me.voter != VoterId::NEVER;
        let patience = self.quorum_timeout(VoteStatus { votes, ..vote }, cx);
        let gone = missed.is_some_and(|since| cx.now.since(since) > patience);
        blind && self.has_looked(vote, cx) || gone
    }
}
