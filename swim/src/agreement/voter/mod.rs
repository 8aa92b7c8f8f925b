//! The voter: this member's part in the consensus, and the storage that its promises depend on.

mod configuration;
mod handover;
mod messages;
mod records;
mod storage;
mod storage_failure;
mod suspension;
mod table;

use self::configuration::Voting;
use self::handover::Handover;
use self::messages::Outbox;
use self::storage::Saves;
use crate::agreed_state::{Lineage, Roster, View, VoterId, VoterKey};
use crate::agreement::{NodeState, PersistentState, VoteStatus};
use crate::wire::encryption::Windows;

pub(crate) use configuration::Performed;
#[cfg(feature = "sim")]
pub(crate) use configuration::VoterLog;
pub(crate) use records::StoredRecord;
#[cfg(test)]
pub(crate) use storage::ROSTER;
pub(crate) use table::{AgreedTable, TableCopy, TableScope};

#[derive(Debug)]
pub(crate) struct LocalVoter {
    id: VoterId,
    /// The key that signs cuts, rosters and consensus messages.
    key: Option<VoterKey>,
    /// The key that came with the storage, and the salt if `key` is derived from it.
    first_key: Option<VoterKey>,
    salt: Option<u64>,
    /// This node's part in the current voter configuration, if it is a voter.
    voting: Option<Voting>,
    saves: Saves,
    pub(super) table: AgreedTable,
    outbox: Outbox,
    /// Replay windows for consensus messages: one for datagrams, one for streams.
    replay_windows: [Windows; 2],
    /// Whether this node stopped voting because it adopted a roster that it could not verify.
    is_unverified: bool,
    handover: Option<Handover>,
    /// The last history that this node voted in and then abandoned along with its log, and the view
    /// that it had reached there.
    left: Option<(Lineage, View)>,
}

/// Whether an input has ended this node's vote. A coordinator's term ends with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub(crate) enum Participation {
    Unchanged,
    Ceased,
}

impl LocalVoter {
    pub(crate) fn new(memory: &PersistentState) -> LocalVoter {
        LocalVoter {
            id: memory.id(),
            key: memory.current_key(),
            first_key: memory.key.clone(),
            salt: memory.salt(),
            voting: None,
            saves: Saves::new(memory),
            table: AgreedTable::default(),
            outbox: Outbox::new(),
            replay_windows: Default::default(),
            is_unverified: false,
            handover: None,
            left: None,
        }
    }

    /// This node's voter id, or [`VoterId::NEVER`] if it cannot vote.
    pub(crate) fn id(&self) -> VoterId {
        self.id
    }

    pub(crate) fn key(&self) -> Option<&VoterKey> {
        self.key.as_ref()
    }

    pub(crate) fn voting(&self) -> Option<&Voting> {
        self.voting.as_ref()
    }

    /// Whether this node votes in the current configuration.
    pub(crate) fn votes(&self) -> bool {
        self.voting.is_some() && !self.saves.failed
    }

    pub(crate) fn leads(&self, cx: &NodeState<'_>) -> bool {
        let voting = self.voting.as_ref();
        voting.is_some_and(|voting| voting.consensus.leads(cx.now))
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.voting.as_ref().is_some_and(Voting::is_idle)
    }

    pub(crate) fn status(&self, cx: &NodeState<'_>) -> VoteStatus {
        let leader = self
            .voting
            .as_ref()
            .and_then(|of| of.consensus.leader(cx.now));
        VoteStatus {
            is_in_configuration: self.voting.is_some(),
            votes: self.votes(),
            knows_leader: leader.is_some(),
            leads: self.leads(cx),
        }
    }

    /// Whether a save failed or timed out.
    pub(crate) fn memory_failed(&self) -> bool {
        self.saves.failed
    }

    /// This node's voter id, while it is able to vote.
    #[cfg(feature = "sim")]
    pub(crate) fn memory(&self) -> Option<VoterId> {
        let fails = self.saves.failed || self.id == VoterId::NEVER;
        (!fails).then_some(self.id)
    }

    pub(crate) fn halt(&mut self) {
        self.voting = None;
    }

    /// Discards the consensus state of a history that this node leaves at this view.
    pub(crate) fn leave_history(&mut self, at: Option<(Lineage, View)>) {
        if self.voting.take().is_some() {
            self.left = at.or(self.left);
        }
    }

    /// Whether this node may adopt a history that it abandoned earlier.
    ///
    /// Two single-member clusters can each abandon their history for the other's, which leaves both
    /// without a voter. So a sole voter may return, if the roster includes all that it had decided.
    /// One of several voters may not, because it has forgotten its promises to the others.
    pub(crate) fn may_return_to(&self, theirs: &Roster) -> bool {
        let known = self.left.filter(|(left, _)| *left == theirs.head.lineage);
        let Some((_, view)) = known else {
            return true;
        };
        !self.has_slot_in(theirs)
            || theirs.head.voters.voters.len() == 1 && theirs.head.view >= view
    }
}
