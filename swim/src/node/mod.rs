//! The node: one member's whole protocol, without I/O.
//!
//! [`Node`] only dispatches. Each input goes to the part that it concerns, which may emit effects
//! for other parts. `dispatch` delivers these until none is left. `network` routes datagrams and
//! streams, and `cluster` and `features` forward the remaining public methods.

/// The context of a part.
macro_rules! context {
    ($node:ident, membership) => {{
        let local = $node.local();
        $node.shared.context(((), ()), &$node.replica, local)
    }};
    ($node:ident $(, $part:ident)?) => {{
        let members = ($node.membership.me(), $node.membership.table());
        let local = $node.local();
        $node.shared.context(members, &$node.replica, local)
    }};
}

/// Calls a method of a part, with its context as the last argument. Its effects stay in the queue.
macro_rules! deliver {
    ($node:ident.$part:ident.$method:ident($($argument:expr),*)) => {{
        let cx = &mut context!($node, $part);
        $node.$part.$method($($argument,)* cx)
    }};
}

/// The same, and then delivers the effects.
macro_rules! step {
    ($node:ident.$($call:tt)*) => {{
        let result = deliver!($node.$($call)*);
        $node.run();
        result
    }};
}

mod cluster;
mod dispatch;
#[doc(hidden)]
pub mod doctest;
mod features;
mod network;
#[cfg(feature = "sim")]
pub(crate) mod simulated;
#[cfg(test)]
mod tests;
mod timing;

pub use crate::runtime::action::{Action, Answer, Deadline, Stop, VoterProtocol};
use std::net::SocketAddr;

use crate::agreed_state::{NOTE_PREFIX, VoterId, is_note};
use crate::agreement::{Agenda, Input as ToReplica, NodeState, Replica};
pub use crate::agreement::{
    Agreement, AskError, CaseFile, NewError, PersistentState, Quorum, RecoverError, Role,
    SaveTicket, Ticket, ViewPosition, Write,
};
use crate::base::Time;
pub use crate::base::lifecycle::Lifecycle;
use crate::base::limits;
pub use crate::base::stream::{StreamEnd, StreamId};
use crate::base::{ConfigError, ProtocolSettings};
use crate::base::{Seed, queue};
use crate::features::Features;
use crate::members::{
    Apps, Incarnation, Instance, Intent, Name, Profile, Record, RecordFields, Tags,
};
pub use crate::protocol::detection::ContactInfo;
use crate::protocol::detection::Detection;
use crate::protocol::entrance::Entrance;
use crate::protocol::gossip::Gossip;
use crate::protocol::keys::Keys;
use crate::protocol::links::Links;
pub use crate::protocol::links::{LinkInfo, LinkState};
use crate::protocol::membership::Membership;
use crate::protocol::participation::Participation;
pub use crate::protocol::participation::{Awaited, SeedError, SeedInfo};
use crate::protocol::replication::Replication;
use crate::protocol::sync::TableSync;
use crate::runtime::Event;
use crate::runtime::Outputs;
pub use crate::runtime::key_change::{KeyChange, KeyHolder, KeyRefusal, KeyReport, KeyTicket};
use crate::runtime::{Local, Shared};
use crate::wire;
pub use cluster::{ClusterVersion, RingPlace, UnsupportedPeer};
pub use features::{
    CallRequest, CallView, Drain, LedgerRequest, LedgerView, LockRequest, LockView, RecordsRequest,
    ServiceRequest, ServiceView, ShardRequest, ShardView,
};
pub use timing::AgreedSetting;

/// A node's identity. Only the tags and the instance can change, and the instance only increases.
///
/// ```
/// use muster_swim::{Identity, Instance, Name, Tags};
///
/// let started = std::time::UNIX_EPOCH.elapsed()?;
/// let identity = Identity {
///     cluster: Name::new("example")?,
///     name: Name::new("anna")?,
///     addr: "10.0.0.1:7946".parse()?,
///     instance: Instance(started.as_micros().try_into()?),
///     tags: Tags::default(),
/// };
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct Identity {
    /// The cluster name. Traffic from other clusters is rejected.
    pub cluster: Name,
    /// The member name, which is unique in the cluster.
    pub name: Name,
    /// The advertised address. It must not be unspecified or have port 0.
    pub addr: SocketAddr,
    /// The instance: the start time, in microseconds of Unix time.
    pub instance: Instance,
    /// The initial tags.
    pub tags: Tags,
}

/// One member's protocol, sans-IO: it has no clock, socket, thread or randomness of its own.
///
/// There are four kinds of method: getters, `handle_*` (network and time), commands (verbs) and
/// `poll_*` (outputs). **The draining rule:** after any `handle_*` method or command, call
/// [`Node::poll_transmit`], [`Node::poll_action`] and [`Node::poll_event`] until each returns
/// `None`, then re-arm the timer from [`Node::poll_timeout`]. Debug builds assert this.
///
/// `now` must be monotonic. The node also uses it to measure how late it is woken.
///
/// In the examples, `drain` stands for what a program does after each call:
///
/// ```
/// # use muster_swim::Node;
/// fn drain(node: &mut Node) {
///     while node.poll_transmit(&mut Vec::new()).is_some() {}
///     while node.poll_action().is_some() {}
///     while node.poll_event().is_some() {}
/// }
/// ```
#[derive(Debug)]
pub struct Node {
    /// What was set on this member. The parts use the effective settings, in `shared`.
    settings: ProtocolSettings,
    shared: Shared,
    membership: Membership,
    detection: Detection,
    entrance: Entrance,
    links: Links,
    gossip: Gossip,
    sync: TableSync,
    participation: Participation,
    keys: Keys,
    replica: Replica,
    agenda: Agenda,
    replication: Replication,
    features: Features,
    /// The buffer into which datagrams are decrypted.
    plaintext: Vec<u8>,
    /// When this node last noticed that it was late. Earlier timers are due at that time.
    caught_up: Time,
}

/// Fires the earliest timer of one part.
type Fire = fn(&mut Node);

impl Node {
    /// Creates a node, which is a cluster of one until it joins another. It takes a preset's
    /// [`Config`](crate::Config), or [`ProtocolSettings`]. Fails with the first setting that is out
    /// of range; [`Config::check`](crate::Config::check) lists all of them.
    ///
    /// ```
    /// use muster_swim::{Config, Identity, Instance, PersistentState, Name, NewError, Node};
    /// use muster_swim::{Tags, Time, VoterKey};
    ///
    /// let identity = Identity {
    ///     cluster: Name::new("example")?,
    ///     name: Name::new("anna")?,
    ///     addr: "10.0.0.1:7946".parse()?,
    ///     instance: Instance(1),
    ///     tags: Tags::default(),
    /// };
    /// // A real program uses a random key and seed.
    /// let memory = PersistentState::volatile(VoterKey::from_seed(&[7; 32]));
    /// let node = Node::new(Config::lan(), identity, memory.clone(), 1, Time::ZERO)?;
    /// assert_eq!(node.settings().config, Config::lan());
    ///
    /// let wrong = Config { rings: 1000, ..Config::lan() };
    /// let refused = Node::new(wrong, node.identity(), memory, 1, Time::ZERO);
    /// assert!(matches!(refused, Err(NewError::Config(error)) if error.setting == "rings"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn new(
        settings: impl Into<ProtocolSettings>,
        identity: Identity,
        memory: PersistentState,
        seed: impl Into<Seed>,
        now: Time,
    ) -> Result<Node, NewError> {
        let config: ProtocolSettings = settings.into();
        if let Some(error) = config
            .check()
            .into_iter()
            .next()
            .or_else(|| identity.check().err())
        {
            return Err(error.into());
        }
        let intent = if memory.key.is_some() {
            Intent::Votes
        } else {
            Intent::NeverVotes
        };
        let me = Record {
            name: identity.name,
            addr: identity.addr,
            instance: identity.instance,
            incarnation: Incarnation::default(),
            tags: identity.tags,
            fields: RecordFields::default()
                .with_ephemeral(config.ephemeral)
                .with_profile(Profile::of(&config, intent).as_ref()),
            voter: memory.id(),
            returns: 0,
            apps: Apps::default(),
        };
        let mut shared = Shared::new(config.clone(), identity.cluster, &seed.into(), now);
        let mut node = Node {
            membership: Membership::new(me, shared.config.rings, now),
            detection: Detection::new(&shared.config, &mut shared.rng, now),
            entrance: Entrance::default(),
            links: Links::default(),
            gossip: Gossip::new(&shared.cluster),
            sync: TableSync::new(&shared.config, &mut shared.rng, now),
            participation: Participation::new(),
            keys: Keys::default(),
            replica: Replica::new(&memory, now),
            agenda: Agenda::default(),
            replication: Replication::default(),
            features: Features::new(identity.instance, now),
            plaintext: Vec::new(),
            caught_up: Time::ZERO,
            settings: config,
            shared,
        };
        if node.shared.config.parts.verdicts {
            let voters = node.with_replica(|replica, cx| replica.restore(&memory, cx))?;
            node.follow_agreed_timing();
            step!(node.membership.refresh_profile());
            node.membership.load_records(&memory.stored);
            let others = node
                .membership
                .sample_stored_members(&voters, &mut node.shared.rng);
            node.participation.remember(voters, others, now);
            step!(node.membership.on_new_view());
            // The stored view may have removed this instance number, but nobody knows of it yet.
            node.shared.outputs.events.clear();
            if memory.id() != VoterId::NEVER {
                // This only sets a timer, so the caller can give seeds first.
                node.send(ToReplica::LookForFounders);
            }
        }
        Ok(node)
    }

    /// Runs all expired timers. Early, late and repeated calls are harmless. See the example of
    /// [`Node::poll_timeout`].
    pub fn handle_timeout(&mut self, now: Time) {
        self.enter(now);
        while let Some((_, fire)) = self.next_timer().filter(|(deadline, _)| deadline.at <= now) {
            fire(self);
            self.run();
        }
    }

    /// The latest time at which to call `handle_timeout`. `None` once the node has stopped.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// let deadline = node.poll_timeout().expect("the node is running");
    /// // A real program waits until the deadline, or until input arrives.
    /// node.handle_timeout(deadline.at);
    /// drain(&mut node);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Deadline> {
        let (first, _) = self.next_timer()?;
        Some(Deadline {
            at: first.at.max(self.caught_up),
            ..first
        })
    }

    /// The next action for the caller to perform. See the example of [`Action`].
    #[must_use]
    pub fn poll_action(&mut self) -> Option<Action> {
        queue::pop(&mut self.shared.outputs.actions)
    }

    /// The next event for local clients. See the example of [`Event`].
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event> {
        queue::pop(&mut self.shared.outputs.events)
    }

    /// Asserts the invariants. This is slow, and meant for the simulator and tests.
    pub fn check_invariants(&self) {
        let not_alive = self.members().filter(|of| of.state != crate::State::Alive);
        assert_eq!(self.members_not_alive().count(), not_alive.count());
        let (shared, lifecycle) = (&self.shared, self.lifecycle());
        assert!(
            shared.outputs.effects.is_empty(),
            "all effects are delivered"
        );
        shared
            .transport
            .check_invariants(lifecycle.is_active() || self.lost_name());
        shared.rates.check_invariants();
        shared
            .crypto
            .keyring()
            .inspect(|ring| ring.check_invariants());
        self.membership.check_invariants();
        self.detection
            .check_invariants(&self.membership.me().name, &shared.config);
        self.links.check_invariants(&shared.transport);
        self.gossip.check_invariants();
        self.replica.check_invariants();
        #[cfg(feature = "sim")]
        self.check_stored_format();
        if !lifecycle.is_active() && !self.lost_name() {
            assert_eq!(
                self.poll_timeout(),
                None,
                "a node that has stopped has no timers"
            );
        }
    }

    /// Begins every input and command: checks the draining rule, and whether this node is late.
    fn enter(&mut self, now: Time) {
        let Outputs {
            actions, events, ..
        } = &self.shared.outputs;
        debug_assert!(
            !self.shared.transport.has_datagram() && actions.is_empty() && events.is_empty(),
            "the draining rule: poll_transmit, poll_action and poll_event until None after each call"
        );
        self.shared.now = now;
        self.with_replica(|replica, cx| replica.notice_lapse(cx));
        self.run();
        // Well above the scheduling delays of a busy host, and well below the timeout of a probe.
        let config = &self.shared.config;
        let limit = config.probe_timeout_min.max(config.probe_timeout_max / 5);
        let late = self.poll_timeout().map(|due| now.since(due.at));
        if let Some(late) = late.filter(|late| *late > limit) {
            self.shared.stats.late += 1;
            self.caught_up = now;
            self.with_replica(|replica, cx| replica.handle_lateness(late, cx));
            deliver!(self.membership.handle_lateness(late));
            step!(self.detection.handle_lateness(late));
        }
    }

    /// The earliest timer, and how to fire it. Of a node that has halted, only the transport and
    /// the wait for its name go on.
    fn next_timer(&self) -> Option<(Deadline, Fire)> {
        let timers: [(Option<Deadline>, Fire); 9] = [
            (self.shared.transport.next_timer(), |node| {
                context!(node).streams().handle_timeout()
            }),
            (self.participation.next_timer(), |node| {
                deliver!(node.participation.handle_timeout())
            }),
            (self.detection.next_timer(), |node| {
                deliver!(node.detection.handle_timeout())
            }),
            (self.membership.next_timer(), |node| {
                deliver!(node.membership.handle_timeout())
            }),
            (self.gossip.next_timer(), |node| {
                deliver!(node.gossip.handle_timeout())
            }),
            (self.sync.next_timer(), |node| {
                deliver!(node.sync.handle_timeout())
            }),
            (self.keys.next_timer(), |node| {
                deliver!(node.keys.handle_timeout())
            }),
            (self.features.next_timer(), |node| {
                deliver!(node.features.handle_timeout())
            }),
            (
                self.agenda
                    .poll_timeout()
                    .map(|(at, reason)| Deadline { at, reason }),
                |node| {
                    node.with_replica(Replica::handle_timeout);
                },
            ),
        ];
        let running = if self.lifecycle().is_active() {
            timers.len()
        } else {
            2
        };
        let set = timers
            .into_iter()
            .take(running)
            .filter_map(|(deadline, fire)| Some((deadline?, fire)));
        set.min_by_key(|(deadline, _)| deadline.at)
    }

    fn local(&self) -> Local {
        Local {
            lifecycle: self.participation.lifecycle(),
            health: self.detection.health(),
            is_isolated: self.detection.is_isolated(),
            is_unaddressed: self
                .detection
                .is_unaddressed(&self.shared.config, self.shared.now),
            socket: self.participation.socket(),
        }
    }

    /// The argument for queries of the replica.
    fn around(&self, now: Time) -> NodeState<'_> {
        let members = (self.membership.me(), self.membership.table());
        self.local()
            .node_state(now, &self.shared.config, &self.shared.cluster, members)
    }
}

impl Identity {
    fn check(&self) -> Result<(), ConfigError> {
        if !wire::is_reachable(self.addr) {
            return Err(ConfigError {
                setting: "addr",
                given: self.addr.to_string(),
                allowed: "an address and port that others can reach".to_owned(),
            });
        }
        if is_note(&self.name) {
            return Err(ConfigError {
                setting: "name",
                given: self.name.to_string(),
                allowed: format!("a name that does not begin with {NOTE_PREFIX:?}"),
            });
        }
        if self.instance.0 > limits::INSTANCES {
            return Err(ConfigError {
                setting: "instance",
                given: self.instance.to_string(),
                allowed: format!("at most {}: set the clock of this host", limits::INSTANCES),
            });
        }
        Ok(())
    }
}
