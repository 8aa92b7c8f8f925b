//! The public methods about the agreed state.

use std::time::Duration;

use crate::agreed_state::{OpenCase, Roster, RosterEntry};
use crate::agreement::{
    Agreement, AskError, CaseFile, Input as ToReplica, Quorum, RecoverError, SaveTicket, Ticket,
    ViewPosition,
};
use crate::base::Time;
use crate::members::Name;
use crate::node::Node;
use crate::runtime::Answer;
use crate::wire::CoordinatorRequest;

/// The agreed state.
impl Node {
    /// The agreed state, as far as this node knows it.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{Quorum, Role};
    ///
    /// let agreed = node.agreement(now);
    /// assert_eq!((agreed.quorum, agreed.role), (Quorum::Held, Role::Voter));
    /// assert_eq!(agreed.coordinator, Some(Name::new("anna")?));
    /// assert_eq!(node.quorum(now), Quorum::Held);
    /// assert!(node.decides(now));
    /// assert_eq!(node.fault_tolerance(now), 0, "it is the only voter");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn agreement(&self, now: Time) -> Agreement {
        self.replica.agreement(&self.around(now))
    }

    /// The `quorum` of [`Node::agreement`], without an allocation. See the example there.
    pub fn quorum(&self, now: Time) -> Quorum {
        let around = self.around(now);
        self.replica
            .reported_quorum(self.replica.voter().status(&around), &around)
    }

    /// How many more voters may fail before the quorum is lost. A voter that is suspected, stopped
    /// or without a working disk counts as failed, and so does one whose votes do not arrive. See
    /// the example of [`Node::agreement`].
    pub fn fault_tolerance(&self, now: Time) -> usize {
        let around = self.around(now);
        self.replica
            .fault_tolerance(self.replica.voter().status(&around), &around)
    }

    /// Whether this node is the coordinator and currently holds its lease. See the example of
    /// [`Node::agreement`].
    pub fn decides(&self, now: Time) -> bool {
        self.replica.decides(&self.around(now))
    }

    /// While there is no coordinator: whether the last one may continue in the same epoch, for
    /// example after a brief lapse of its lease. `None` if none has been elected yet.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// let node = member("anna", "10.0.0.1:7946")?;
    /// assert_eq!(node.epoch_may_go_on(), None, "no coordinator was elected yet");
    /// let (node, now) = founder()?;
    /// assert_eq!(node.epoch_may_go_on(), Some(true), "this node is the coordinator");
    /// assert_eq!(node.handover_left(now), None, "no handover is in progress");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn epoch_may_go_on(&self) -> Option<bool> {
        self.replica.epoch_may_go_on(&self.around(self.shared.now))
    }

    /// During a handover or a voter change on this node: how long it is worth waiting for
    /// [`Node::agreement`] to name a coordinator. That usually takes milliseconds. See the example
    /// of [`Node::epoch_may_go_on`].
    pub fn handover_left(&self, now: Time) -> Option<Duration> {
        let replica = &self.replica;
        replica
            .coordinator()
            .handover_left(replica, replica.voter(), &self.around(now))
    }

    /// This node's history and its position in it, or `None` if it belongs to no history yet. See
    /// the example of [`ViewPosition`].
    pub fn mark(&self) -> Option<ViewPosition> {
        self.replica.mark()
    }

    /// The members of the view, sorted by name. See the example of [`RosterEntry`].
    pub fn standings(&self) -> impl Iterator<Item = &RosterEntry> {
        self.replica.roster().into_iter().flat_map(Roster::entries)
    }

    /// If this member was removed: the least time until its readmission, unless a lock needs it.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (node, now) = founder()?;
    /// assert_eq!(node.readmission_in(now), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn readmission_in(&self, now: Time) -> Option<std::time::Duration> {
        let removal = self
            .replica
            .roster()?
            .removal(self.membership.me().name.as_str())?;
        let wait =
            crate::agreement::readmission_wait(self.shared.config.readmission, removal.removals);
        Some((self.membership.removed_at? + wait).since(now))
    }

    /// The evidence so far in the open case about a member. Only the coordinator has it. See the
    /// example of [`CaseFile`].
    pub fn open_case(&self, name: &str) -> Option<OpenCase> {
        self.replica.coordinator().open_case(name)
    }

    /// The most recent case files about a member, newest first, even if the member was forgotten.
    /// See the example of [`CaseFile`].
    pub fn case_files(&self, name: &str) -> Vec<CaseFile> {
        self.replica.case_files(name)
    }

    /// Whether the storage has failed: a save failed or was not answered in time. This node then no
    /// longer votes.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let identity = identity("anna", "127.0.0.1:7946")?;
    /// # let mut memory = PersistentState::volatile(VoterKey::from_seed(&[7; 32]));
    /// # memory.durable = true;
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
        self.replica.voter().memory_failed()
    }

    /// The address of a member of the cluster in [`Agreement::conflict`](crate::Agreement).
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// assert_eq!(node.conflict_address(now), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn conflict_address(&self, now: Time) -> Option<std::net::SocketAddr> {
        Some(self.replica.conflict(&self.around(now))?.1)
    }

    /// When the view arrived, if the record of one of its members has not. The list of members
    /// lacks that one until then.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// assert_eq!(node.lacks_records_since(), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn lacks_records_since(&self) -> Option<Time> {
        let is_missing = |of: &crate::RosterEntry| {
            let held = self.membership.table().get(of.name.as_str());
            held.is_none_or(|held| held.statement.record.instance < of.instance)
        };
        self.standings()
            .any(is_missing)
            .then(|| self.replica.view_since())
    }

    /// Whether this node stopped voting because it had to accept agreed state that none of the
    /// voters known to it had signed. It continues as a new voter once the others have a quorum
    /// without it, and otherwise votes again after a restart.
    pub fn is_unverified(&self) -> bool {
        self.replica.voter().is_unverified()
    }

    /// Whether an [`Action::Save`](crate::Action::Save) contains the whole state. The caller should
    /// write it to a new file, because the old one cannot be trusted after a failed write. See the
    /// example of [`Node::handle_saved`].
    pub fn replaces_storage(&self, ticket: SaveTicket) -> bool {
        self.replica.voter().replaces_storage(ticket)
    }

    /// Reports whether an [`Action::Save`](crate::Action::Save) reached the disk. After a failure,
    /// all later saves must fail too, until one [replaces](Node::replaces_storage) the stored
    /// state. The node votes again when such a save has succeeded.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let identity = identity("anna", "10.0.0.1:7946")?;
    /// # let key = VoterKey::from_seed(&[7; 32]);
    /// # let mut now = Time::ZERO;
    /// use muster_swim::Action;
    ///
    /// let memory = PersistentState { key: Some(key), durable: true, stored: vec![] };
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
        self.send(ToReplica::Saved(ticket, done));
    }

    /// Asks the coordinator for the latest view, and waits until this node has it too. Everything
    /// committed before the call is then visible here. Answered by
    /// [`Action::Answered`](crate::Action).
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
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
        let ticket = self.shared.counters.next_ticket();
        self.send(ToReplica::Ask(ticket, CoordinatorRequest::Current));
        ticket
    }

    /// Asks the coordinator to remove a member. A member that still answers is removed only with
    /// `force`. Answered by [`Action::Answered`](crate::Action).
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{Action, Answer, AskError};
    ///
    /// let ticket = node.remove("bert", false, now);
    /// let answer = Answer::Failed(AskError::NoSuchMember("bert".to_owned()));
    /// assert_eq!(node.poll_action(), Some(Action::Answered { ticket, answer }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn remove(&mut self, name: &str, force: bool, now: Time) -> Ticket {
        self.enter(now);
        let ticket = self.shared.counters.next_ticket();
        match Name::new(name) {
            Ok(name) => self.send(ToReplica::Ask(
                ticket,
                CoordinatorRequest::Remove { name, force },
            )),
            Err(_) => context!(self).answer(
                ticket,
                Answer::Failed(AskError::NoSuchMember(name.to_owned())),
            ),
        }
        ticket
    }

    /// Recovers from a lost quorum: starts a new generation of the history, with this node as the
    /// only voter at first. `survivors` lists all members that answer, including this one. View and
    /// epoch numbers skip ahead, so that none is reused.
    ///
    /// It grants no lock before the [`recovery_wait`](Node::recovery_wait), or before `wait` if
    /// that is longer, up to [`LOCK_LEASE`](crate::limits::LOCK_LEASE). This member may have missed
    /// an increase of the timing.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::RecoverError;
    ///
    /// let refused = node.recover(&[Name::new("anna")?], std::time::Duration::ZERO, now);
    /// assert_eq!(refused, Err(RecoverError::QuorumHeld { alive: 1, voters: 1 }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn recover(
        &mut self,
        survivors: &[Name],
        wait: Duration,
        now: Time,
    ) -> Result<(), RecoverError> {
        self.enter(now);
        // Peers of another release may have a quorum without this member, and its locks with it.
        if let Some(peer) = self.unsupported_peers(now).first() {
            return Err(RecoverError::Unnamed(peer.host.to_string()));
        }
        let result = self.with_replica(|replica, cx| replica.recover(survivors, wait, cx));
        self.run();
        result
    }
}
