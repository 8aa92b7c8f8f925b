//! The state of [`Replica`], its timers and its output queue. Most of its methods are in the
//! sibling modules, grouped by subject.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use super::api::Memory;
use super::catch_up::CatchUpState;
use super::configuration::Voting;
use super::coordinator::Term;
use super::epochs::Epochs;
use super::failure_reports::PendingReports;
use super::formation::Founding;
use super::handover::Handover;
use super::outbox::Outbox;
use super::output::Output;
use super::protocol_floor::ProtocolFloor;
use super::requests::Requests;
use super::storage::Saves;
use super::surroundings::{Context, Surroundings};
use super::timers::Timer;
use crate::history::{Epoch, History, Lineage, Roster, RosterCache, View, VoterId, VoterKey};
use crate::members::{Name, NameHash};
use crate::time::Time;
use crate::timers::Timers;
use crate::wire::encryption::Windows;
use crate::wire::{CoordinatorMessage, LineageTag};

#[cfg(test)]
use crate::history::{Cut, Signature};

/// This member's copy of the agreed state, and its roles as learner, voter and coordinator.
///
/// After any call, the caller performs the outputs from [`Replica::next_output`] and then calls
/// [`Replica::step`]. It repeats both until that returns false.
#[derive(Debug)]
pub(crate) struct Replica {
    /// This node's voter id, or [`VoterId::NEVER`] if it cannot vote.
    pub(super) voter: VoterId,
    /// The key that signs cuts, rosters and consensus messages.
    pub(super) key: Option<VoterKey>,
    pub(super) outbox: Outbox,
    /// Replay windows for consensus messages: one for datagrams, one for streams.
    pub(super) replay_windows: [Windows; 2],
    /// When this node started, or last switched to another history.
    pub(super) since: Time,
    pub(super) history: Option<History>,
    /// A cache that the replicas of a simulation share.
    pub(super) rosters: RosterCache,
    /// This node's part in the current voter configuration, if it is a voter.
    pub(super) voting: Option<Voting>,
    pub(super) saves: Saves,
    /// The coordinator's state, while this node is the coordinator.
    pub(super) term: Option<Term>,
    pub(super) founding: Founding,
    /// Whether it has yet to be admitted to the cluster whose history it knows.
    pub(super) is_newcomer: bool,
    /// Whether this node stopped voting because it adopted a roster that it could not verify.
    pub(super) is_unverified: bool,
    /// The members that agreed to this node forming the cluster.
    pub(super) partners: BTreeSet<Name>,
    pub(super) handover: Option<Handover>,
    pub(super) catch_up_state: CatchUpState,
    pub(super) reporting: PendingReports,
    pub(super) requests: Requests,
    /// When the last sign of the quorum arrived, and how old it was then. The quorum may have been
    /// held before this node's clock started, which a single [`Time`] could not express.
    pub(super) quorum_heard: Option<(Time, Duration)>,
    /// Set while this node waits for the first sign of the quorum of a history that it has loaded
    /// or adopted: when it reports the quorum as lost.
    pub(super) quorum_due: Option<Time>,
    /// Whether [`Output::QuorumLost`] was emitted and still applies.
    pub(super) announced_lost: bool,
    /// The epoch for which [`Output::Decides`] was emitted, while this node still decides.
    pub(super) announced_epoch: Option<Epoch>,
    pub(super) epochs: Epochs,
    pub(super) floor: ProtocolFloor,
    /// A conflicting history under the same cluster name, and when a member of it was last heard.
    pub(super) conflict: Option<(Lineage, Time)>,
    /// Members that an operator abandoned in a recovery. They are removed when this node's term
    /// starts.
    pub(super) abandoned: Vec<Name>,
    /// The last history that this node voted in and then abandoned along with its log, and the view
    /// that it had reached there.
    pub(super) left: Option<(Lineage, View)>,
    pub(super) timers: Timers<Timer>,
    /// The number of decision rounds run so far, or `None` if no consensus work is pending.
    pub(super) round: Option<usize>,
    outputs: VecDeque<Output>,
}

impl Replica {
    pub(crate) fn new(memory: &Memory, now: Time) -> Replica {
        Replica {
            voter: memory.id(),
            key: memory.key.clone(),
            outbox: Outbox::new(),
            replay_windows: Default::default(),
            since: now,
            history: None,
            rosters: RosterCache::default(),
            voting: None,
            saves: Saves::new(memory),
            term: None,
            founding: Founding::default(),
            is_newcomer: false,
            is_unverified: false,
            partners: BTreeSet::new(),
            handover: None,
            catch_up_state: CatchUpState::default(),
            reporting: PendingReports::default(),
            requests: Requests::default(),
            quorum_heard: None,
            quorum_due: None,
            announced_lost: false,
            announced_epoch: None,
            epochs: Epochs::new(now),
            floor: ProtocolFloor::default(),
            conflict: None,
            abandoned: Vec::new(),
            left: None,
            timers: Timers::default(),
            round: None,
            outputs: VecDeque::new(),
        }
    }

    pub(crate) fn check_invariants(&self) {
        if let Some(history) = &self.history {
            history.check_invariants();
        }
        if let Some(voting) = &self.voting {
            voting.consensus.check_invariants();
            let view = self.view();
            assert!(voting.reached() <= view, "a committed cut was not applied");
        }
        if let Some(term) = &self.term {
            term.arbitration.check_invariants();
        }
    }

    pub(crate) fn roster(&self) -> Option<&Roster> {
        self.history.as_ref().map(History::roster)
    }

    pub(crate) fn view(&self) -> View {
        self.history.as_ref().map_or(View(0), History::view)
    }

    pub(crate) fn tag(&self) -> LineageTag {
        let lineage = self.history.as_ref().map(History::lineage);
        lineage.map_or(LineageTag::NONE, LineageTag::of)
    }

    /// The next output. The caller must perform them in order.
    #[must_use]
    pub(crate) fn next_output(&mut self) -> Option<Output> {
        crate::queue::pop(&mut self.outputs)
    }

    pub(super) fn emit(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    /// When [`Replica::handle_timeout`] is next due, and the name of that timer.
    pub(crate) fn poll_timeout(&self) -> Option<(Time, &'static str)> {
        let (at, timer) = self.timers.first()?;
        Some((at, timer.reason()))
    }

    /// Handles the earliest timer that is due. Returns false if none is.
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(timer) = self.timers.take_due(cx.now) else {
            return false;
        };
        match timer {
            Timer::Voting => self.on_voting_timeout(cx),
            Timer::Govern => self.schedule_work(),
            Timer::Reports => self.send_reports(cx),
            Timer::Ask => self.on_ask_timeout(cx),
            Timer::Found => self.on_found_timeout(cx),
            Timer::Disk => self.on_disk_timeout(cx),
            Timer::Quorum => self.on_quorum_timeout(cx),
        }
        true
    }

    /// The node ran `late`. Shifts the deadlines, so that the delay is not blamed on the disk or on
    /// other members.
    pub(crate) fn handle_lateness(&mut self, late: Duration, now: Time) {
        self.saves.postpone(late);
        self.quorum_due = self.quorum_due.map(|due| due + late);
        self.timers.catch_up(now);
    }

    /// Schedules an immediate check of whether to form a cluster.
    pub(super) fn look_for_founders(&mut self, cx: &mut Context<'_>) {
        self.set_timer(Timer::Found, cx.now, cx);
    }

    /// Shuts down: stops voting and deciding, and fails all open requests.
    pub(super) fn end(&mut self) {
        self.timers.clear();
        self.fail_questions();
        self.voting = None;
        self.term = None;
    }

    /// Sets a timer, unless the member has stopped and must report no more deadlines.
    pub(super) fn set_timer(&mut self, timer: Timer, at: Time, cx: &Surroundings<'_>) {
        if cx.lifecycle.is_active() {
            self.timers.set(timer, at);
        }
    }

    pub(super) fn send(&mut self, to: (NameHash, SocketAddr), message: CoordinatorMessage) {
        self.emit(Output::Message { to, message });
    }

    /// A handle to the cache, for decoding cuts from streams.
    pub(crate) fn rosters(&self) -> RosterCache {
        self.rosters.clone()
    }

    /// Uses the same cache as the other nodes of a simulation.
    #[cfg(feature = "sim")]
    pub(crate) fn share(&mut self, rosters: RosterCache) {
        if let Some(history) = &mut self.history {
            history.share(&rosters);
        }
        self.rosters = rosters;
    }

    /// Starts in a history that all members of a simulation share.
    #[cfg(feature = "sim")]
    pub(crate) fn start_with(&mut self, roster: std::sync::Arc<Roster>, cx: &mut Context<'_>) {
        self.begin_history(roster);
        self.stop_founding();
        self.on_quorum_heard(Duration::ZERO, cx);
    }

    /// Whether [`Replica::step`] may have something to do.
    pub(crate) fn has_work(&self) -> bool {
        self.round.is_some() || !self.catch_up_state.cuts.is_empty()
    }

    /// Whether this node has a coordinator's state, even if it has no lease right now.
    pub(crate) fn has_term(&self) -> bool {
        self.term.is_some()
    }
}

#[cfg(test)]
impl Replica {
    /// Proposes a cut, if this node leads and no other proposal is in flight.
    pub(crate) fn decide(&mut self, cut: Cut, cx: &mut Context<'_>) -> bool {
        let proposed = self.propose(cut, cx);
        self.schedule_work();
        proposed
    }

    pub(crate) fn apply_unsigned(&mut self, cut: Cut, cx: &mut Context<'_>) {
        let bytes = cut.encoded();
        let signed = (std::sync::Arc::new(cut), Signature::invalid());
        self.apply(&signed, &bytes, cx);
    }

    pub(crate) fn voting(&self) -> Option<&Voting> {
        self.voting.as_ref()
    }

    pub(crate) fn voter_id(&self) -> VoterId {
        self.voter
    }

    pub(crate) fn forget_history(&mut self) {
        self.history = None;
    }
}
