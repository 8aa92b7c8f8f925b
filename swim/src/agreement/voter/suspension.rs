//! A voter that has accepted a roster which it could not verify signs nothing more with its key. It
//! continues with a new one, as a wiped host would (design: Unverified rosters).

use super::{LocalVoter, Participation};
use crate::agreed_state::{Roster, VoterId, VoterKey};
use crate::agreement::{Learner, Output, RoleContext, Timer};

impl LocalVoter {
    pub(crate) fn is_unverified(&self) -> bool {
        self.is_unverified
    }

    /// Stops voting, before this node adopts a roster that it could not verify. The roster may be
    /// forged and other members trust this node's key, so a node that votes now or would vote in
    /// that roster must not sign anything that builds on it.
    pub(crate) fn stop_voting(
        &mut self,
        theirs: &Roster,
        cx: &mut RoleContext<'_>,
    ) -> Participation {
        if self.voting.is_none() && !self.has_slot_in(theirs) {
            return Participation::Unchanged;
        }
        (self.id, self.is_unverified) = (VoterId::NEVER, true);

        self.voting = None;
        cx.cancel_timer(Timer::Voting);
        cx.emit(Output::VoterId(VoterId::NEVER));
        Participation::Ceased
    }

    /// Ends the suspension with a key that nobody trusts yet. The old key stays if the quorum may
    /// depend on it, because no coordinator could then appoint the new one.
    pub(crate) fn renew_key(&mut self, learner: &Learner, cx: &mut RoleContext<'_>) {
        if !self.is_unverified || self.saves.failed || !cx.lifecycle.stays() {
            return;
        }
        let has_slot = learner
            .roster()
            .is_none_or(|roster| self.has_slot_in(roster));
        if has_slot && !learner.has_own_quorum(self.status(cx), cx) {
            return;
        }
        // Several renewals in one process need different salts.
        let salt = cx
            .me
            .instance
            .0
            .max(self.salt.map_or(0, |salt| salt.wrapping_add(1)));
        self.salt = Some(salt);
        self.key = self.first_key.as_ref().map(|key| key.salted(self.salt));
        self.id = self.key.as_ref().map_or(VoterId::NEVER, VoterKey::id);
        self.is_unverified = false;
        self.save_roster(learner, cx);
        cx.emit(Output::VoterId(self.id));
    }

    /// This compares the key, because a voter whose disk has failed may resume with it.
    pub(super) fn has_slot_in(&self, roster: &Roster) -> bool {
        let own = self.key.as_ref().map(VoterKey::id);
        let mut voters = roster.head.voters.voters.iter();
        voters.any(|voter| Some(voter.id) == own)
    }
}
