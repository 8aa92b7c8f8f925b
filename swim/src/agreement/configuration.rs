//! Connects the replica to the consensus while this node is a voter.

use std::sync::Arc;
use std::time::Duration;

use super::api::Write;
use super::consensus::Output as ConsensusOutput;
use super::storage::CONSENSUS;
use super::surroundings::{Context, Surroundings};
use super::{Consensus, ConsensusSettings, LockTiming, Output, Replica, Timer, VoterNumber};
use crate::history::{
    Cut, History, Lineage, MessageId, Signature, SignedHash, View, Voter, VoterId, Voters,
};
use crate::lifecycle::Lifecycle;
use crate::limits;
use crate::members::{Instance, Name, NameHash};
use crate::time::Time;
use crate::wire::{ConsensusHead, DropReason, LineageTag};

/// This node's part in one configuration of voters.
#[derive(Debug)]
pub(crate) struct Voting {
    pub(crate) configuration: u32,
    /// The view that precedes this configuration's first cut.
    base: View,
    /// When this node joined the configuration, or `None` if that was before a restart.
    pub(super) since: Option<Time>,
    /// The number of this configuration's committed cuts that the replica has taken.
    pub(crate) taken: u64,
    /// Their total encoded size.
    bytes: usize,
    pub(crate) voters: Vec<Voter>,
    pub(crate) consensus: Consensus,
    /// The longest lock lease that all voters of the planned next configuration allow.
    pub(super) next_lock_bound: Duration,
}

impl Voting {
    pub(super) fn new(voters: Voters, base: View, consensus: Consensus) -> Voting {
        Voting {
            configuration: voters.configuration,
            base,
            since: None,
            taken: 0,
            bytes: 0,
            voters: voters.voters,
            consensus,
            next_lock_bound: Duration::MAX,
        }
    }

    /// A voter's consensus number, which follows from its position in the configuration.
    pub(crate) fn number_of(&self, name: &str) -> Option<VoterNumber> {
        let at = self
            .voters
            .iter()
            .position(|voter| voter.name.as_str() == name)?;
        Some(VoterNumber::at(at))
    }

    pub(crate) fn voter(&self, number: VoterNumber) -> Option<&Voter> {
        self.voters.get(number.place())
    }

    /// Whether every committed cut has been taken, and no proposal is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.consensus.is_idle() && self.consensus.committed() == self.taken
    }

    /// The view that the cuts taken so far lead to.
    pub(crate) fn reached(&self) -> View {
        View(self.base.0.saturating_add(self.taken))
    }

    /// Whether the log is so long that a new configuration should replace it.
    pub(crate) fn is_long(&self) -> bool {
        self.taken >= limits::LOG_CUTS as u64 || self.bytes >= limits::LOG_BYTES
    }
}

impl Replica {
    pub(super) fn consensus_settings(&self, cx: &Surroundings<'_>) -> ConsensusSettings {
        ConsensusSettings {
            lease: cx.config.lease,
            locks: LockTiming::of(cx.config),
            durable: self.saves.durable,
        }
    }

    /// Joins the roster's voter configuration, or leaves the previous one, if it has changed.
    pub(super) fn reconfigure(&mut self, cx: &mut Context<'_>) {
        let Some(roster) = self.roster() else {
            return;
        };
        let (voters, base) = (roster.head.voters.clone(), roster.head.base);
        let is_new = |voting: &Voting| voting.configuration != voters.configuration;
        if !self.voting.as_ref().is_none_or(is_new) {
            return;
        }
        let former = self.voting.as_ref();
        let led = former.is_some_and(|voting| voting.consensus.leads(cx.now));
        let voted = former.is_some();
        // If the coordinator is no longer a voter, the voter with the highest number leads.
        let leader = roster
            .head
            .leader
            .as_ref()
            .map(|leader| &leader.coordinator);
        let stays = leader.is_some_and(|name| {
            let is_member = roster.standing(name.as_str()).is_some();
            is_member && voters.voters.iter().any(|voter| voter.name == *name)
        });
        let appointed = leader == Some(&cx.me.name);
        let me = Voter {
            name: cx.me.name.clone(),
            id: self.voter,
        };
        let former = self.voting.take();
        self.empty_outbox();
        self.timers.cancel(&Timer::Voting);
        if voted && cx.lifecycle == Lifecycle::Leaving {
            self.begin_handover(base);
        }
        // A leaving node keeps voting, because its successor may have failed too.
        let votes = voters.voters.contains(&me) && me.id != VoterId::NEVER;
        if !votes || self.saves.failed || !cx.lifecycle.is_active() {
            self.term = None;
            return;
        }
        self.save_roster(cx);
        let settings = self.consensus_settings(cx);
        let Ok(mut consensus) = Consensus::new(&voters, &me, &[], false, settings, cx.now) else {
            debug_assert!(false, "an empty log is never damaged");
            return;
        };
        if let Some(former) = former {
            consensus.inherit(&former.consensus);
        }
        let is_next = led || appointed || !stays && voters.voters.last() == Some(&me);
        if is_next && cx.lifecycle != Lifecycle::Leaving {
            consensus.campaign(cx.now);
        }
        if voters.voters.len() == 1 {
            // This node may have abandoned the history along with its log, and then returned. The
            // roster already contains what was decided.
            let view = self.view();
            consensus.skip(view.0.saturating_sub(base.0), cx.now);
        }
        self.voting = Some(Voting {
            since: Some(cx.now),
            ..Voting::new(voters, base, consensus)
        });
        self.update_lock_ceiling(cx);
        self.set_timer(Timer::Voting, cx.now, cx);
    }

    pub(super) fn on_voting_timeout(&mut self, cx: &mut Context<'_>) {
        self.update_lock_ceiling(cx);
        if let Some(voting) = &mut self.voting {
            voting.consensus.handle_timeout(cx.now);
        }
        self.schedule_work();
    }

    /// Authenticates a consensus message, and passes it to the consensus.
    pub(crate) fn on_consensus_message(
        &mut self,
        from: &str,
        tag: LineageTag,
        configuration: u32,
        (message_id, bytes, signature): (MessageId, &[u8], &Signature),
        cx: &mut Context<'_>,
    ) {
        let lineage = self.history.as_ref().map(History::lineage);
        let fits = tag == self.tag() && !self.saves.failed;
        let Some(voting) = self
            .voting
            .as_mut()
            .filter(|voting| fits && voting.configuration == configuration)
        else {
            return;
        };
        let Some(number) = voting.number_of(from) else {
            cx.stats.dropped.unexpected += 1;
            return;
        };
        // Any holder of the cluster key can send or replay messages. The signature and the replay
        // window rule out both.
        let to = self.voter;
        let signed_hash =
            lineage.map(|of| SignedHash::message(of, configuration, to, message_id, bytes));
        let sender = voting.voter(number).map(|voter| voter.id);
        let is_theirs = sender == Some(signature.voter())
            && signed_hash.is_some_and(|signed_hash| self.rosters.verify(signature, signed_hash));
        if !is_theirs {
            return cx.stats.dropped.count(DropReason::Forged);
        }
        let instance = message_id.instance.0.to_le_bytes();
        let current = cx.members.get(from);
        let current = current.map(|member| member.statement.record.instance);
        let instances = (message_id.instance, current);
        let round_trip = cx.members.round_trip_of(from, cx.config).estimate();
        voting.consensus.note_round_trip(number, round_trip);
        let heard = &mut self.replay_windows[usize::from(message_id.by_stream)];
        let by = NameHash::from(signature.voter().0.to_le_bytes());
        if !heard.hear(by, instance, instances, message_id.number) {
            return cx.stats.dropped.count(DropReason::Replayed);
        }
        // Notify a sender whose clock was set back. Until it takes a higher instance number, its
        // messages count as older than those already received.
        if let Some(instance) = voting.consensus.later_instance(number, message_id.instance)
            && current == Some(message_id.instance)
        {
            let voter = voting.voter(number).map(|voter| voter.name.clone());
            let told = voter.map(|voter| Output::LaterInstance { voter, instance });
            return told.into_iter().for_each(|output| self.emit(output));
        }
        if let Err(reason) = voting
            .consensus
            .handle_message(number, message_id, bytes, cx.now)
        {
            return cx.stats.dropped.count(reason);
        }
        self.schedule_work();
    }

    /// Handles the knowledge that an instance's process has exited.
    pub(super) fn on_process_gone(
        &mut self,
        name: &Name,
        instance: Instance,
        cx: &mut Context<'_>,
    ) {
        if let Some(voting) = &mut self.voting
            && let Some(number) = voting.number_of(name.as_str())
        {
            voting.consensus.on_gone(number, instance, cx.now);
            self.schedule_work();
        }
    }

    /// The sender of a streamed message with this head, if it is a voter of this configuration.
    pub(crate) fn sender_of(&self, head: &ConsensusHead) -> Option<VoterNumber> {
        let voting = self.voting.as_ref()?;
        let fits = head.tag == self.tag() && head.configuration == voting.configuration;
        fits.then(|| voting.number_of(head.from.as_str())).flatten()
    }

    /// Handles a change of this node's instance. A coordinator must commit a new epoch as the new
    /// instance, and a sole voter gets no messages that would trigger that.
    pub(super) fn on_new_instance(&mut self, cx: &mut Context<'_>) {
        if self.voting.is_some() {
            self.set_timer(Timer::Voting, cx.now, cx);
        }
    }

    /// Marks consensus work as pending, for [`Replica::step`] to do.
    pub(super) fn schedule_work(&mut self) {
        self.round.get_or_insert(0);
    }

    /// Does one step of pending work: first received cuts, then the outputs of the consensus, then
    /// the coordinator's work. Returns false if nothing is left.
    ///
    /// The node must perform the outputs of each step before it runs the next.
    pub(crate) fn step(&mut self, cx: &mut Context<'_>) -> bool {
        if let Some(signed) = self.catch_up_state.next_cut(self.view()) {
            if !self.take_cut(&signed, cx) {
                self.catch_up_state.cuts.clear();
            }
            return true;
        }
        let Some(round) = self.round else {
            return false;
        };
        if self.perform_consensus_output(cx) {
            return true;
        }
        if let Some(voting) = &self.voting
            && let Some(at) = voting.consensus.quorum_seen(cx.now)
        {
            self.on_quorum_heard(cx.now.since(at), cx);
        }
        // Another round runs only if this one proposed a cut.
        if self.coordinate(cx) && round + 1 < ROUNDS {
            self.round = Some(round + 1);
            return true;
        }
        self.round = None;
        self.announce_deciding(cx);
        let next = self.voting.as_ref();
        match next.and_then(|voting| voting.consensus.poll_timeout()) {
            Some(at) => self.set_timer(Timer::Voting, at.max(cx.now), cx),
            None => self.timers.cancel(&Timer::Voting),
        }
        true
    }

    /// Performs one output of the consensus. Returns false if there is none.
    fn perform_consensus_output(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(voting) = &mut self.voting else {
            return false;
        };
        let configuration = voting.configuration;
        let Some(output) = voting.consensus.poll_output() else {
            return false;
        };
        match output {
            ConsensusOutput::Save { ticket, writes } => {
                let key = |key: Vec<u8>| [CONSENSUS, &key].concat();
                let writes = writes.into_iter().map(|Write { key: of, value }| Write {
                    key: key(of),
                    value,
                });
                self.save(writes.collect(), Some((configuration, ticket)), cx);
            }
            ConsensusOutput::Send(message) => self.send_message(message, configuration, cx),
            ConsensusOutput::Committed(cut) => {
                voting.taken += 1;
                voting.bytes += postcard::to_allocvec(&cut).map_or(0, |bytes| bytes.len());
                let view = voting.reached();
                self.on_committed(view, cut, cx);
            }
        }
        true
    }

    fn on_committed(&mut self, view: View, cut: Cut, cx: &mut Context<'_>) {
        // Another member may already have sent this cut.
        if view != self.view().next() {
            return;
        }
        let cut = Arc::new(cut);
        let bytes = self.rosters.encoding(&cut);
        if let Some(signature) = self.sign(|lineage| SignedHash::cut(lineage, view, &bytes)) {
            self.apply(&(cut, signature), &bytes, cx);
        }
    }

    /// Signs a statement about the current history with this node's voter key.
    pub(super) fn sign(
        &self,
        signed_hash: impl FnOnce(Lineage) -> SignedHash,
    ) -> Option<Signature> {
        let lineage = self.history.as_ref()?.lineage();
        let key = self.key.as_ref()?;
        Some(self.rosters.sign(key, signed_hash(lineage)))
    }

    /// Whether this node votes in the current configuration.
    pub(crate) fn votes(&self) -> bool {
        self.voting.is_some() && !self.saves.failed
    }

    /// The voters of the current configuration other than this node.
    pub(crate) fn other_voters(&self, cx: &Surroundings<'_>) -> Vec<Name> {
        let voters = self
            .roster()
            .map(|roster| roster.head.voters.voters.clone());
        let others = voters.unwrap_or_default().into_iter();
        others
            .map(|voter| voter.name)
            .filter(|name| *name != cx.me.name)
            .collect()
    }
}

/// The maximum number of consecutive rounds of consensus output and coordinator work.
const ROUNDS: usize = 64;
