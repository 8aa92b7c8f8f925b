//! The node: one member's complete protocol state machine.
//!
//! [`Node::handle_datagram`] decrypts and decodes a datagram. `learn` merges each of its updates
//! (`learning`), and `heed_header` compares the sender's state with the local one (`syncing`). The
//! message then goes to an `on_<message>` method: pings and acks to `probing`, and everything about
//! the agreed state to the `Replica`, whose outputs `agreement` executes. The results are queued in
//! `outputs` for [`Node::poll_transmit`], [`Node::poll_action`], [`Node::poll_event`] and
//! [`Node::poll_timeout`].
//!
//! Each submodule keeps its state in its own field of the node.

mod agreement;
mod apps;
mod beating;
mod calling;
mod catching;
mod claiming;
mod contacts;
mod datagrams;
mod ends;
#[cfg(feature = "sim")]
pub(crate) mod formed;
#[cfg(feature = "sim")]
mod held;
mod isolation;
mod joining;
mod keys;
mod learning;
mod leaving;
mod ledgers;
mod links;
mod locks;
mod long_messages;
mod myself;
mod outputs;
mod probing;
mod pushing;
mod relaying;
mod releases;
mod stands;
mod streams;
mod suspecting;
mod syncing;
mod telling;
mod timers;
mod views;
mod waiting;
mod ways;
mod witnessing;

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use agreement::Answer;
pub use contacts::ContactInfo;
pub use joining::{SeedError, SeedInfo};
pub use keys::{KeyChange, KeyHolder, KeyRefusal, KeyReport, KeyTicket};
pub use links::{LinkInfo, LinkState};
pub use outputs::{Action, Deadline, Stop};
pub use releases::Speaker;
pub use telling::RingPlace;
pub use waiting::Awaited;

pub use crate::agreement::{
    Agreement, AskError, CaseFile, Mark, Memory, NewError, Quorum, RecoverError, Role, SaveTicket,
    Ticket, Write,
};
pub use crate::lifecycle::Lifecycle;
pub use crate::stream::{StreamEnd, StreamId};

use hashbrown::HashMap;

use crate::agreement::{Replica, VoterId};
use crate::calls::Calls;
use crate::config::{Config, ConfigError};
use crate::detector::{Expected, Health, Probes, Relays};
use crate::event::Event;
use crate::ledgers::Ledgers;
use crate::limits;
use crate::locks::Locks;
use crate::members::{
    Apps, Incarnation, Instance, Name, Rank, Record, Records, Statement, Status, Table, Tags,
};
use crate::rates::RateLimiter;
use crate::rng::{Rng, Seed};
use crate::stats::Stats;
use crate::time::Time;
use crate::timers::Timers;
use crate::wire::encryption::Crypto;
use crate::wire::{self, ClusterId};
use apps::Attachments;
use claiming::Claim;
use contacts::Contacts;
use isolation::Isolation;
use joining::Seeds;
use keys::Keying;
use leaving::Parting;
use links::Links;
use myself::Namesake;
use outputs::Outgoing;
use pushing::News;
use releases::Releases;
use streams::Streams;
use syncing::Syncing;
use timers::Timer;
use views::Membership;
use ways::Ways;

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
    config: Config,
    cluster: Name,
    cluster_id: ClusterId,
    /// This node's own record. The table holds a copy.
    me: Record,
    lifecycle: Lifecycle,
    rng: Rng,
    timers: Timers<Timer>,

    // Membership and failure detection
    table: Table,
    records: Records,
    health: Health,
    probes: Probes,
    relays: Relays,
    expected: Expected,
    /// The earliest time for the next early probe.
    next_early_probe: Time,

    // Communication with other members
    news: News,
    streams: Streams,
    links: Links,
    contacts: Contacts,
    isolation: Isolation,
    calls: Calls,
    ledgers: Ledgers,
    locks: Locks,
    seeds: Seeds,
    syncing: Syncing,
    rates: RateLimiter,
    /// Tombstones of forgotten unreachable members, with their last rank.
    forgotten: HashMap<Name, Rank>,

    // This node's own name, apps and shutdown
    parting: Parting,
    claim: Claim,
    ways: Ways,
    /// Whether to wait for the name even if this node never had it; see [`Node::insist`].
    should_ping_again: bool,
    namesake: Option<Namesake>,
    attachments: Attachments,
    /// When this node last published a change that its leave message must not overtake.
    published: Option<Time>,

    // The agreed state
    replica: Replica,
    /// Whether the replica's outputs are being executed.
    agrees: bool,
    membership: Membership,

    // Keys and protocol versions
    seal: Crypto,
    keying: Keying,
    releases: Releases,

    // The current call
    /// A reusable buffer for the decrypted datagram.
    opened: Vec<u8>,
    /// The time of the latest call.
    now: Time,
    /// The sequence number of the last ping of any kind.
    last_seq: u32,
    #[cfg(feature = "sim")]
    prober: held::Prober,

    // Outputs
    transmits: VecDeque<Outgoing>,
    /// Whether datagrams are held back until [`Timer::Handover`].
    holds_datagrams: bool,
    actions: VecDeque<Action>,
    events: VecDeque<Event>,
    stats: Stats,
}

impl Node {
    /// Creates a node, which is a cluster of one until it joins another. Fails with the first
    /// setting that is out of range; [`Config::check`] lists all of them.
    ///
    /// ```
    /// use muster_swim::{Config, Identity, Instance, Memory, Name, NewError, Node};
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
    /// let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// let node = Node::new(Config::lan(), identity, memory.clone(), 1, Time::ZERO)?;
    /// assert_eq!(node.config(), &Config::lan());
    ///
    /// let wrong = Config { rings: 1000, ..Config::lan() };
    /// let refused = Node::new(wrong, node.identity(), memory, 1, Time::ZERO);
    /// assert!(matches!(refused, Err(NewError::Config(error)) if error.setting == "rings"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn new(
        config: Config,
        identity: Identity,
        memory: Memory,
        seed: impl Into<Seed>,
        now: Time,
    ) -> Result<Node, NewError> {
        let seed = seed.into();
        if let Some(error) = config.check().into_iter().next() {
            return Err(error.into());
        }
        if !wire::is_reachable(identity.addr) {
            return Err(ConfigError {
                setting: "addr",
                given: identity.addr.to_string(),
                allowed: "an address and port that others can reach".to_owned(),
            }
            .into());
        }
        if identity.instance.0 > limits::INSTANCES {
            return Err(ConfigError {
                setting: "instance",
                given: identity.instance.to_string(),
                allowed: format!("at most {}: set the clock of this host", limits::INSTANCES),
            }
            .into());
        }
        let me = Record {
            name: identity.name,
            addr: identity.addr,
            instance: identity.instance,
            incarnation: Incarnation::default(),
            tags: identity.tags,
            voter: memory.id(),
            returns: 0,
            apps: Apps::default(),
        };
        let statement = Statement {
            record: Arc::new(me.clone()),
            status: Status::Alive,
        };
        let mut node = Node {
            seal: Crypto::new(identity.cluster.clone(), seed.0),
            cluster_id: ClusterId::of(&identity.cluster),
            cluster: identity.cluster,
            table: Table::new(statement, config.rings, now),
            records: Records::default(),
            me,
            lifecycle: Lifecycle::Member,
            rng: Rng::new(seed.number()),
            timers: Timers::default(),
            health: Health::default(),
            probes: Probes::default(),
            relays: Relays::default(),
            expected: Expected::new(config.rings),
            next_early_probe: now,
            news: News::default(),
            streams: Streams::default(),
            links: Links::default(),
            contacts: Contacts::default(),
            isolation: Isolation::default(),
            calls: Calls::new(identity.instance),
            ledgers: Ledgers::default(),
            locks: Locks::default(),
            seeds: Seeds::default(),
            syncing: Syncing::default(),
            rates: RateLimiter::default(),
            forgotten: HashMap::new(),
            parting: Parting::default(),
            claim: Claim::default(),
            ways: Ways::default(),
            should_ping_again: false,
            namesake: None,
            attachments: Attachments::default(),
            published: None,
            replica: Replica::new(&memory, now),
            agrees: false,
            membership: Membership::default(),
            keying: Keying::default(),
            releases: Releases::default(),
            opened: Vec::new(),
            now,
            last_seq: 0,
            #[cfg(feature = "sim")]
            prober: held::Prober::default(),
            transmits: VecDeque::new(),
            holds_datagrams: false,
            actions: VecDeque::new(),
            events: VecDeque::new(),
            stats: Stats::default(),
            config,
        };
        let first_tick = now + node.rng.up_to(node.config.period);
        node.timers.set(Timer::Tick, first_tick);
        node.begin_beats(now);
        let first_reconnect = now + node.rng.up_to(node.config.reconnect_interval);
        node.timers.set(Timer::Reconnect, first_reconnect);
        if let Some(interval) = node.config.parts.push_pull {
            let first_exchange = now + node.rng.up_to(interval);
            node.timers.set(Timer::PushPull, first_exchange);
        }
        if node.config.parts.verdicts {
            let known = node.agree(|replica, cx| replica.restore(&memory, cx))?;
            node.try_remembered(known.into_iter(), now);
            node.on_new_view(now);
            // Stored verdicts may have forced a new instance. Nobody knows this node yet, so drop
            // the events.
            node.events.clear();
            if memory.id() != VoterId::NEVER {
                // This only schedules the search, so the caller can add seeds first.
                node.agree(Replica::look_for_founders);
            }
        }
        Ok(node)
    }

    /// Runs all expired timers. Early, late and repeated calls are harmless. See the example of
    /// [`Node::poll_timeout`].
    pub fn handle_timeout(&mut self, now: Time) {
        self.enter(now);
        // A handler may set new timers, but never in an endless cycle for the same instant.
        loop {
            let own = self.timers.first().map(|(at, _)| at);
            let of_replica = self.replica.poll_timeout().map(|(at, _)| at);
            if of_replica.is_some_and(|at| at <= now && own.is_none_or(|own| at < own)) {
                self.agree(Replica::handle_timeout);
                continue;
            }
            let Some(timer) = self.timers.take_due(now) else {
                return;
            };
            #[cfg(feature = "sim")]
            if self.prober_waits(&timer) {
                continue;
            }
            self.on_timer(timer, now);
        }
    }

    fn on_timer(&mut self, timer: Timer, now: Time) {
        match timer {
            Timer::Tick => self.on_tick(now),
            Timer::Beat(ring) => self.on_beat(ring, now),
            Timer::Overdue => self.on_overdue(now),
            Timer::Round(seq) => self.on_round_timeout(seq, now),
            Timer::Relay(seq) => self.on_relay_timeout(seq, now),
            Timer::Suspicion(name) => self.on_suspicion_timeout(&name, now),
            Timer::Push => self.on_push(now),
            Timer::PushPull => self.on_push_pull(now),
            Timer::Stream(stream) => self.on_stream_timeout(stream, now),
            Timer::Seed(seed) => self.on_seed_timeout(&seed, now),
            Timer::SeedAddresses(seed) => self.try_more_addresses(&seed, now),
            Timer::Reconnect => self.on_reconnect(now),
            Timer::Leave => self.on_leave_timeout(now),
            Timer::Handover => self.holds_datagrams = false,
            Timer::Namesake => self.on_namesake_timeout(now),
            Timer::Forget(name) => self.on_forget_timeout(&name, now),
            Timer::Keys => self.on_keys_timeout(now),
            Timer::Calls => self.on_calls_timeout(),
            Timer::Ledgers => self.on_ledgers_timeout(),
            Timer::Locks => self.on_locks_timeout(),
        }
    }

    /// The start of every `handle_*` method and command: checks the draining rule and measures
    /// lateness.
    fn enter(&mut self, now: Time) {
        self.now = now;
        self.agree(|replica, cx| replica.notice_lapse(cx));
        debug_assert!(
            (self.transmits.is_empty() || self.holds_datagrams)
                && self.actions.is_empty()
                && self.events.is_empty(),
            "the draining rule: poll_transmit, poll_action and poll_event until None after each call"
        );
        if let Some(due) = self.poll_timeout() {
            let late = now.since(due.at);
            if late > self.late_limit() {
                self.on_late(late, now);
            }
        }
    }

    /// This node was woken late, so answers that it missed must not count against other members
    /// (Lifeguard section IV-A; design: Watching).
    fn on_late(&mut self, late: Duration, now: Time) {
        self.stats.late += 1;
        self.doubt_self(1);
        for seq in self.probes.void() {
            self.stats.probes_void += 1;
            self.clear_round(seq);
        }
        self.expected.postpone(late);
        self.postpone_suspicions(late);
        self.timers.catch_up(now);
        self.replica.handle_lateness(late, now);
    }

    /// The delay beyond which a wake-up counts as late. It is well above the scheduling delay of a
    /// busy host, and well below the probe timeout.
    fn late_limit(&self) -> Duration {
        self.config
            .probe_timeout_min
            .max(self.config.probe_timeout_max / 5)
    }

    /// Worsens the local health score.
    fn doubt_self(&mut self, by: u8) {
        if self.config.parts.local_health {
            self.health.worsen(by);
        }
    }

    fn next_seq(&mut self) -> u32 {
        self.last_seq = self.last_seq.wrapping_add(1);
        self.last_seq
    }

    /// Whether this node still communicates with others.
    fn is_active(&self) -> bool {
        self.lifecycle.is_active()
    }

    /// Asserts the invariants. This is slow, and meant for the simulator and tests.
    pub fn check_invariants(&self) {
        self.table.check_invariants();
        self.news.queue.check_invariants();
        self.timers.check_invariants();
        let held = self
            .table
            .get(self.me.name.as_str())
            .expect("the table holds this node");
        assert_eq!(
            *held.statement.record, self.me,
            "the table holds this node's current record"
        );
        assert!(self.streams.len() <= limits::STREAMS);
        self.check_links();
        self.replica.check_invariants();
        self.expected
            .check_invariants(&self.me.name, self.config.rings);
        self.contacts.check_invariants();
        self.rates.check_invariants();
        if let Some(ring) = self.seal.keyring() {
            ring.check_invariants();
        }
        if self.lost_name() {
            return;
        }
        if !self.is_active() {
            assert_eq!(self.poll_timeout(), None, "a stopped node has no timers");
            assert_eq!(self.streams.len(), 0, "a stopped node has no streams");
            return;
        }
        self.probes.check_invariants(|seq| {
            let timer = Timer::Round(seq);
            #[cfg(feature = "sim")]
            if self.prober.holds(&timer) {
                return true;
            }
            self.timers.is_set(&timer)
        });
        for member in self.table.iter().filter(|member| member.is_suspect()) {
            let name = &member.statement.record.name;
            assert!(
                self.timers.is_set(&Timer::Suspicion(name.clone())),
                "the suspicion of {name} has a timer"
            );
        }
    }
}
