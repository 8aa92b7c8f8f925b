//! What this member holds of the agreed state, and the door to all that is done with it.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use super::asking::Asking;
use super::catching::Catching;
use super::founding::Founding;
use super::heirs::HandOver;
use super::leading::Term;
use super::outbox::Outbox;
use super::output::Output;
use super::report::Memory;
use super::reporting::Reporting;
use super::saving::Saves;
use super::surroundings::{Context, Surroundings};
use super::timers::Timer;
use super::voting::Voting;
#[cfg(test)]
use super::{Cut, Signature};
use super::{Epoch, History, Lineage, Roster, Rosters, View, VoterId, VoterKey};
use crate::members::{Name, NameHash};
use crate::time::Time;
use crate::timers::Timers;
use crate::wire::encryption::Windows;
use crate::wire::{CoordinatorMessage, LineageTag};

/// This member's copy of what all agreed, and its part in deciding: as one that learns, as a voter,
/// as the coordinator.
///
/// After any call its member carries out what [`Replica::take_outputs`] gives, then calls
/// [`Replica::go_on`], and so on until that says that nothing follows.
#[derive(Debug)]
pub(crate) struct Replica {
    /// Which memory this node votes with.
    pub(super) voter: VoterId,
    /// With what it signs.
    pub(super) key: Option<VoterKey>,
    pub(super) outbox: Outbox,
    /// Which ones of the other voters it has read.
    pub(super) messages_heard: [Windows; 2],
    /// Since when it knows its history, or that there is one.
    pub(super) since: Time,
    pub(super) history: Option<History>,
    /// Where its rosters come from.
    pub(super) rosters: Rosters,
    /// This node's part in the present configuration, if it has one.
    pub(super) voting: Option<Voting>,
    pub(super) saves: Saves,
    /// What it does as the coordinator, while it is.
    pub(super) term: Option<Term>,
    pub(super) founding: Founding,
    /// Who let this node form its cluster.
    pub(super) partners: BTreeSet<Name>,
    pub(super) hand_over: Option<HandOver>,
    pub(super) catching: Catching,
    pub(super) reporting: Reporting,
    pub(super) asking: Asking,
    /// When the quorum was last known to be held.
    pub(super) quorum_heard: Option<Time>,
    /// Whether the users were told that it is lost.
    pub(super) told_lost: bool,
    /// In which epoch the users were told that this node decides, while it does.
    pub(super) told_deciding: Option<Epoch>,
    /// The first epoch of this history, if it began here.
    pub(super) first_epoch: Option<Epoch>,
    /// Whether this node is to go on in another epoch.
    pub(super) wants_epoch: bool,
    /// Another history of this cluster's name was met.
    pub(super) conflict: Option<Lineage>,
    /// Members that an operator gave up to rebuild a quorum: removed when this node takes term.
    pub(super) given_up: Vec<Name>,
    /// The last history that this node voted in and gave up, with its log, and how far it was.
    pub(super) left: Option<(Lineage, View)>,
    pub(super) timers: Timers<Timer>,
    /// How many rounds of deciding were held, while something may follow for the voters.
    pub(super) round: Option<usize>,
    outputs: VecDeque<Output>,
}

impl Replica {
    pub(crate) fn new(memory: &Memory, now: Time) -> Replica {
        Replica {
            voter: memory.id(),
            key: memory.key.clone(),
            outbox: Outbox::new(),
            messages_heard: Default::default(),
            since: now,
            history: None,
            rosters: Rosters::default(),
            voting: None,
            saves: Saves::new(memory),
            term: None,
            founding: Founding::default(),
            partners: BTreeSet::new(),
            hand_over: None,
            catching: Catching::default(),
            reporting: Reporting::default(),
            asking: Asking::default(),
            quorum_heard: None,
            told_lost: false,
            told_deciding: None,
            first_epoch: None,
            wants_epoch: false,
            conflict: None,
            given_up: Vec::new(),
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
            assert!(voting.reached() <= view, "what was committed is known");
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

    /// What the member is to carry out, in this order.
    #[must_use]
    pub(crate) fn take_outputs(&mut self) -> VecDeque<Output> {
        std::mem::take(&mut self.outputs)
    }

    pub(super) fn put_out(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    /// When [`Replica::handle_timeout`] is to be called, and what for.
    pub(crate) fn poll_timeout(&self) -> Option<(Time, &'static str)> {
        let (at, timer) = self.timers.first()?;
        Some((at, timer.reason()))
    }

    /// Does the first thing that is due; false when nothing is.
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(timer) = self.timers.take_due(cx.now) else {
            return false;
        };
        match timer {
            Timer::Voting => self.on_voting_timeout(cx),
            Timer::Govern => self.agree(),
            Timer::Reports => self.send_reports(cx),
            Timer::Ask => self.on_ask_timeout(cx),
            Timer::Found => self.on_found_timeout(cx),
            Timer::Disk => self.on_disk_timeout(cx),
            Timer::Quorum => self.on_quorum_timeout(cx),
        }
        true
    }

    /// The member was not woken in time: nobody else is to blame for that.
    pub(crate) fn handle_lateness(&mut self, late: Duration, now: Time) {
        self.saves.postpone(late);
        self.timers.catch_up(now);
    }

    /// Looks now whether a cluster is to be formed.
    pub(crate) fn look_for_founders(&mut self, cx: &mut Context<'_>) {
        self.set_timer(Timer::Found, cx.now, cx);
    }

    /// The member ends: nothing more is decided here, and every question fails.
    pub(crate) fn end(&mut self) {
        self.timers.clear();
        self.fail_questions();
        self.voting = None;
        self.term = None;
    }

    /// Of a member that is done nothing more is to be waited for.
    pub(super) fn set_timer(&mut self, timer: Timer, at: Time, cx: &Surroundings<'_>) {
        if cx.lifecycle.is_active() {
            self.timers.set(timer, at);
        }
    }

    /// Sends to a member, and where that is.
    pub(super) fn send(&mut self, to: (NameHash, SocketAddr), message: CoordinatorMessage) {
        self.put_out(Output::Message { to, message });
    }

    /// Where rosters and cuts come from, to be read from streams.
    pub(crate) fn rosters(&self) -> Rosters {
        self.rosters.clone()
    }

    /// Takes its rosters from the same source as other nodes.
    #[cfg(feature = "sim")]
    pub(crate) fn share(&mut self, rosters: Rosters) {
        if let Some(history) = &mut self.history {
            history.share(&rosters);
        }
        self.rosters = rosters;
    }

    /// Whether it has a coordinator's books, whatever it may decide now.
    pub(crate) fn is_at_work(&self) -> bool {
        self.term.is_some()
    }
}

#[cfg(test)]
impl Replica {
    /// Has this cut be the next, if it leads and nothing is under way.
    pub(crate) fn decide(&mut self, cut: Cut, cx: &mut Context<'_>) -> bool {
        let proposed = self.propose(cut, cx);
        self.agree();
        proposed
    }

    pub(crate) fn apply_unsigned(&mut self, cut: Cut, cx: &mut Context<'_>) {
        let bytes = cut.encoded();
        let signed = (std::sync::Arc::new(cut), Signature::made_up());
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
