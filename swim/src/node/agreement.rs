//! Connects a node to its [`Replica`]: forwards queries about the agreed state, and executes the
//! replica's outputs.

use std::time::Duration;

use super::keys::KeyReport;
use super::outputs::Action;
use super::releases::Speaker;
use super::streams::Purpose;
use super::{Node, Timer};
use crate::agreement::{
    Agreement, AskError, CaseFile, Context, Mark, OpenCase, Outcome, Output, RecoverError, Replica,
    SaveTicket, Standing, Surroundings, Ticket, View,
};
#[cfg(feature = "sim")]
use crate::agreement::{Verdict, VoterId, VoterLog, Voters};
use crate::detector;
use crate::event::EventKind;
#[cfg(feature = "sim")]
use crate::members::Instance;
use crate::members::Name;
use crate::time::Time;
use crate::wire::{Message, Question};

/// The result of a request that returned a [`Ticket`].
///
/// ```
/// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
/// # fn drain(node: &mut Node) {
/// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
/// #     while node.poll_action().is_some() {}
/// #     while node.poll_event().is_some() {}
/// # }
/// # let identity = Identity {
/// #     cluster: Name::new("example")?,
/// #     name: Name::new("anna")?,
/// #     addr: "10.0.0.1:7946".parse()?,
/// #     instance: Instance(1),
/// #     tags: Tags::default(),
/// # };
/// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
/// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
/// # let mut now = Time::ZERO;
/// # while node.mark().is_none() {
/// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
/// #     node.handle_timeout(now);
/// #     drain(&mut node);
/// # }
/// use std::collections::BTreeMap;
///
/// use muster_swim::{Action, Answer};
///
/// // The client that is waiting for each ticket.
/// let mut asked = BTreeMap::new();
/// asked.insert(node.confirm_view(now), "a client");
/// while let Some(action) = node.poll_action() {
///     if let Action::Answered { ticket, answer } = action {
///         assert_eq!(asked.remove(&ticket), Some("a client"));
///         assert_eq!(answer, Answer::Current(node.agreement(now).view));
///     }
/// }
/// assert!(asked.is_empty());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The coordinator has committed this view, and this node now knows it or a later one.
    Current(View),
    /// The member was removed in this view, which this node now knows.
    Removed(View),
    /// Which member has which keys, and whether they were changed.
    Keys(KeyReport),
    /// The protocol version of each voter.
    Protocols(Vec<Speaker>),
    /// The request failed.
    Failed(AskError),
}

impl From<Outcome> for Answer {
    fn from(outcome: Outcome) -> Answer {
        match outcome {
            Outcome::Current(view) => Answer::Current(view),
            Outcome::Removed(view) => Answer::Removed(view),
            Outcome::Failed(error) => Answer::Failed(error),
        }
    }
}

impl Node {
    /// The node state that the replica may read.
    pub(super) fn around(&self, now: Time) -> Surroundings<'_> {
        Surroundings {
            now,
            config: &self.config,
            cluster: &self.cluster,
            me: &self.me,
            lifecycle: self.lifecycle,
            members: &self.table,
            seeds: &self.seeds,
            health: self.health.score(),
            is_isolated: self.is_isolated(),
            socket: self.ways.socket,
        }
    }

    /// Calls the replica and executes its outputs.
    pub(super) fn agree<T>(&mut self, act: impl FnOnce(&mut Replica, &mut Context<'_>) -> T) -> T {
        let result = self.ask_replica(act);
        // A nested call executes only its own outputs. The outermost call steps the replica.
        let is_nested = std::mem::replace(&mut self.agrees, true);
        self.carry_out_all();
        if !is_nested {
            while self.ask_replica(Replica::step) {
                self.carry_out_all();
            }
            self.agrees = false;
        }
        result
    }

    /// Queues a request to the coordinator. The next call of `agree` executes its outputs.
    pub(super) fn ask_for(&mut self, question: Question) -> Ticket {
        self.ask_replica(|replica, cx| replica.ask(question, cx))
    }

    /// Calls the replica without executing its outputs.
    pub(super) fn ask_replica<T>(
        &mut self,
        act: impl FnOnce(&mut Replica, &mut Context<'_>) -> T,
    ) -> T {
        let mut context = Context {
            around: Surroundings {
                now: self.now,
                config: &self.config,
                cluster: &self.cluster,
                me: &self.me,
                lifecycle: self.lifecycle,
                members: &self.table,
                seeds: &self.seeds,
                health: self.health.score(),
                is_isolated: self.isolation.is_isolated(),
                socket: self.ways.socket,
            },
            rng: &mut self.rng,
            stats: &mut self.stats,
            rates: &mut self.rates,
            seal: &mut self.seal,
            last_seq: &mut self.last_seq,
        };
        act(&mut self.replica, &mut context)
    }

    fn carry_out_all(&mut self) {
        for output in self.replica.take_outputs() {
            self.carry_out(output);
        }
    }

    fn carry_out(&mut self, output: Output) {
        let now = self.now;
        match output {
            Output::Message { to, message } => self.send_plain(to, Message::Coordinator(message)),
            Output::Send { to, frame, blocks } => {
                let stream = self.open_stream(to, Purpose::Consensus(frame), now);
                if let (Some(stream), Some(voter)) = (stream, blocks) {
                    self.replica.on_stream_message_opened(voter, stream);
                }
            }
            Output::CatchUp { from } => {
                let stream = self.open_stream(from, Purpose::Catch(Box::default()), now);
                self.replica.on_catch_up_opened(stream);
            }
            Output::Save { ticket, writes } => {
                self.actions.push_back(Action::Save { ticket, writes });
            }
            Output::Answered { ticket, outcome } => {
                let is_known = !matches!(outcome, Outcome::Failed(_));
                if !self.takes_answer(ticket, is_known) {
                    self.answer(ticket, outcome.into());
                }
            }
            Output::Witness {
                subject,
                instance,
                addr,
                asker,
            } => self.witness(&subject, instance, addr, asker, now),
            Output::Probe { name } => self.probe(&name, detector::Purpose::Watch, now),
            Output::ResolveSeeds => self.resolve_seeds(),
            Output::Applied(applied) => self.on_applied(*applied, now),
            Output::Adopted(adopted) => self.on_adopted(*adopted, now),
            Output::StoppedVoting => self.vote_no_more(now),
            Output::SuccessorInformed => self.go_on_leaving(now),
            Output::Decides => {
                self.tell(self.me(), EventKind::CoordinatorChanged, now);
                self.tell_locks();
            }
            Output::Resigns { successor } => {
                self.locks_do(|locks, cx| locks.resign(&successor, cx))
            }
            Output::LaterInstance { voter, instance } => self.tell_later_life(&voter, instance),
            Output::QuorumLost => {
                self.tell(self.me(), EventKind::QuorumLost, now);
                self.push_suspects(now);
                self.set_timer(Timer::Reconnect, now);
            }
            Output::QuorumRegained => {
                let kind = EventKind::QuorumRegained { recovered: false };
                self.tell(self.me(), kind, now);
            }
        }
    }

    pub(super) fn answer(&mut self, ticket: Ticket, answer: Answer) {
        self.actions.push_back(Action::Answered { ticket, answer });
    }

    /// Fails the pending requests that the replica does not own, because this node is stopping.
    pub(super) fn fail_questions(&mut self) {
        let (of_keys, of_releases) = (self.keying.end(), self.releases.end());
        for ticket in of_keys.into_iter().chain(of_releases) {
            self.answer(ticket, Answer::Failed(AskError::Stopped));
        }
    }

    /// Reports whether an [`Action::Save`] reached the disk. After a failure, this instance never
    /// votes again.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let key = VoterKey::from_seed(&[7; 32]);
    /// # let mut now = Time::ZERO;
    /// use muster_swim::Action;
    ///
    /// let memory = Memory { key: Some(key), durable: true, stored: vec![] };
    /// let mut node = Node::new(Config::lan(), identity, memory, 1, now)?;
    /// let mut saved = std::collections::VecDeque::new();
    /// while node.mark().is_none() {
    ///     if let Some(ticket) = saved.pop_front() {
    ///         node.handle_saved(ticket, true, now);
    ///     } else {
    ///         now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    ///         node.handle_timeout(now);
    ///     }
    ///     while let Some(action) = node.poll_action() {
    ///         if let Action::Save { ticket, writes } = action {
    ///             // A real program writes them to disk first.
    ///             saved.push_back(ticket);
    ///         }
    ///     }
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handle_saved(&mut self, ticket: SaveTicket, done: bool, now: Time) {
        self.enter(now);
        self.agree(|replica, cx| replica.handle_saved(ticket, done, cx));
    }

    /// Asks the coordinator for the latest view, and waits until this node has it too. Everything
    /// committed before the call is then visible here. Answered by
    /// [`Action::Answered`](super::Action).
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::{Action, Answer};
    ///
    /// let asked = node.confirm_view(now);
    /// let view = node.agreement(now).view;
    /// let answer = Answer::Current(view);
    /// assert_eq!(node.poll_action(), Some(Action::Answered { ticket: asked, answer }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn confirm_view(&mut self, now: Time) -> Ticket {
        self.enter(now);
        self.agree(|replica, cx| replica.ask(Question::Current, cx))
    }

    /// Asks the coordinator to remove a member. A member that still answers is removed only with
    /// `force`. Answered by [`Action::Answered`](super::Action).
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::{Action, Answer, AskError};
    ///
    /// let ticket = node.remove("bert", false, now);
    /// let answer = Answer::Failed(AskError::NoSuchMember("bert".to_owned()));
    /// assert_eq!(node.poll_action(), Some(Action::Answered { ticket, answer }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn remove(&mut self, name: &str, force: bool, now: Time) -> Ticket {
        self.enter(now);
        match Name::new(name) {
            Ok(name) => self.agree(|replica, cx| replica.ask(Question::Remove { name, force }, cx)),
            Err(_) => {
                let ticket = self.replica.next_ticket();
                let error = AskError::NoSuchMember(name.to_owned());
                self.answer(ticket, Answer::Failed(error));
                ticket
            }
        }
    }

    /// Recovers from a lost quorum: starts a new generation of the history, with this node as the
    /// only voter at first. `survivors` lists all members that answer, including this one. View and
    /// epoch numbers skip ahead, so that none is reused.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::RecoverError;
    ///
    /// let refused = node.recover(&[Name::new("anna")?], now);
    /// assert_eq!(refused, Err(RecoverError::QuorumHeld { alive: 1, voters: 1 }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn recover(&mut self, survivors: &[Name], now: Time) -> Result<(), RecoverError> {
        self.enter(now);
        self.agree(|replica, cx| replica.recover(survivors, cx))
    }

    /// While there is no coordinator: whether the last one may continue in the same epoch, for
    /// example after a brief lapse of its lease. `None` if none has been elected yet.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let now = Time::ZERO;
    /// assert_eq!(node.epoch_may_go_on(), None, "no coordinator was elected yet");
    /// node.handle_timeout(now);
    /// assert_eq!(node.epoch_may_go_on(), Some(true), "this node is the coordinator");
    /// assert_eq!(node.handover_left(now), None, "no handover is in progress");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn epoch_may_go_on(&self) -> Option<bool> {
        self.replica.epoch_may_go_on(&self.around(self.now))
    }

    /// During a handover or a voter change on this node: how long it is worth waiting for
    /// [`Node::agreement`] to name a coordinator. That usually takes milliseconds. See the example
    /// of [`Node::epoch_may_go_on`].
    pub fn handover_left(&self, now: Time) -> Option<Duration> {
        self.replica.handover_left(&self.around(now))
    }

    /// This node's history and its position in it, or `None` if it belongs to no history yet. See
    /// the example of [`Mark`].
    pub fn mark(&self) -> Option<Mark> {
        self.replica.mark()
    }

    /// The voters of the latest known view, with their storage identities.
    #[cfg(feature = "sim")]
    pub(crate) fn electorate(&self) -> Option<&Voters> {
        self.replica.electorate()
    }

    /// The progress of this node's consensus log, while it is a voter.
    #[cfg(feature = "sim")]
    pub(crate) fn voter_log(&self) -> Option<VoterLog> {
        self.replica.voter_log()
    }

    /// The identity of the storage that this node votes with, while it can vote.
    #[cfg(feature = "sim")]
    pub(crate) fn memory(&self) -> Option<VoterId> {
        self.replica.memory()
    }

    /// The known verdict on an instance, and the view that contains it.
    #[cfg(feature = "sim")]
    pub(crate) fn verdict_on(&self, name: &str, instance: Instance) -> Option<(Verdict, View)> {
        self.replica.verdict_on(name, instance)
    }

    /// The members of the view, sorted by name. See the example of [`Standing`].
    pub fn standings(&self) -> impl Iterator<Item = &Standing> {
        self.replica.standings()
    }

    /// Whether this node is the coordinator and currently holds its lease. See the example of
    /// [`Node::agreement`].
    pub fn decides(&self, now: Time) -> bool {
        self.replica.decides(&self.around(now))
    }

    /// Whether the storage has failed: a save failed or was not answered in time. This node then no
    /// longer votes.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory { durable: true, ..Memory::volatile(VoterKey::from_seed(&[7; 32])) };
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let now = Time::ZERO;
    /// # node.handle_timeout(now);
    /// use muster_swim::Action;
    ///
    /// let Some(Action::Save { ticket, .. }) = node.poll_action() else { panic!() };
    /// drain(&mut node);
    /// // The disk is full.
    /// node.handle_saved(ticket, false, now);
    /// assert!(node.memory_failed());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn memory_failed(&self) -> bool {
        self.replica.memory_failed()
    }

    /// The agreed state, as far as this node knows it.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::{Quorum, Role};
    ///
    /// let agreed = node.agreement(now);
    /// assert_eq!((agreed.quorum, agreed.role), (Quorum::Held, Role::Voter));
    /// assert_eq!(agreed.coordinator, Some(Name::new("anna")?));
    /// assert!(node.decides(now));
    /// assert_eq!(node.fault_tolerance(now), 0, "it is the only voter");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn agreement(&self, now: Time) -> Agreement {
        self.replica.agreement(&self.around(now))
    }

    /// How many more voters may fail before the quorum is lost. A voter that is suspected, stopped
    /// or without a working disk counts as failed. See the example of [`Node::agreement`].
    pub fn fault_tolerance(&self, now: Time) -> usize {
        self.replica.fault_tolerance(&self.around(now))
    }

    /// The evidence so far in the open case about a member. Only the coordinator has it. See the
    /// example of [`CaseFile`].
    pub fn open_case(&self, name: &str) -> Option<OpenCase> {
        self.replica.open_case(name)
    }

    /// The most recent case files about a member, newest first, even if the member was forgotten.
    /// See the example of [`CaseFile`].
    pub fn case_files(&self, name: &str) -> Vec<CaseFile> {
        self.replica.case_files(name)
    }
}
