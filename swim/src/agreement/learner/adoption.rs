//! Decides whether another member's roster replaces this node's (design: Voters).

use super::Learner;
use super::quorum::VoteStatus;
use super::transfer::encode_roster;
use crate::agreement::{Quorum, RoleContext};
use crate::history::{Meeting, Roster, Signature, SignedHash, meet};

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
        let Some(ours) = self.roster() else {
            return Adoption::Yes;
        };
        let (our, their) = (ours.head.lineage, theirs.head.lineage);

        if our.family == their.family && theirs.head.view.0 > self.max_plausible_view() {
            cx.stats.dropped.absurd += 1;
            return Adoption::No;
        }
        let takes = if our == their {
            let later = theirs.head.view > ours.head.view;
            if later && !self.is_signed(theirs, signature) {
                if !self.accepts_unsigned_roster(vote, cx) {
                    cx.stats.dropped.forged += 1;
                    self.ask_voter(cx);
                    return Adoption::No;
                }
                return Adoption::Unverified;
            }
            later
        } else if our.family == their.family {
            // An operator has run a recovery. If this node has a quorum, the recovery was
            // unnecessary and the decisions made here stand. Views must not go backwards either. A
            // node that has just started follows immediately: if two old voters waited first, they
            // would restore the old quorum.
            let later = their > our;
            let gives_up =
                self.quorum(vote, cx) != Quorum::Held && theirs.head.view > ours.head.view;
            if later && !gives_up {
                self.conflict = Some((their, cx.now));
            }
            later && gives_up
        } else if let Some(prefers) = self.prefers(theirs, vote, cx) {
            prefers
        } else {
            let meeting = meet(ours, theirs);
            if meeting == Meeting::Conflict {
                self.conflict = Some((their, cx.now));
            }
            meeting == Meeting::Yields
        };
        if takes { Adoption::Yes } else { Adoption::No }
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
