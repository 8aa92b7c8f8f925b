//! The node: one member's whole protocol behind four kinds of method.
//!
//! A datagram takes this way: [`Node::handle_datagram`] opens and decodes it -> `learn` takes each
//! piece of news (`learning`) -> `heed_header` compares what its sender shows (`syncing`) -> one
//! `on_<message>`: pings and acks belong to `probing`, all that is agreed to the
//! `Replica`, whose outputs are carried out in `agreement`. What follows is
//! queued in `outputs`: [`Node::poll_transmit`], [`Node::poll_action`], [`Node::poll_event`],
//! [`Node::poll_timeout`].
//!
//! Each part below has its state in one field, which its own file changes.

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

/// Who a node is. Fixed for its life, but for the instance, which can only grow, and the tags.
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
    /// The cluster; traffic of another one is refused.
    pub cluster: Name,
    /// Unique in the cluster.
    pub name: Name,
    /// Where others reach it: never an unspecified address or port 0.
    pub addr: SocketAddr,
    /// Its life: microseconds of Unix time at its start.
    pub instance: Instance,
    /// What it publishes from the start.
    pub tags: Tags,
}

/// One member's protocol, sans-IO: no clock, socket, thread or randomness of its own.
///
/// Four kinds of method only: getters, `handle_*` (network and time), commands (verbs), `poll_*`
/// (outputs). **The draining rule:** after any `handle_*` or command call [`Node::poll_transmit`],
/// [`Node::poll_action`] and [`Node::poll_event`] until each gives `None`, then re-arm the one
/// timer from [`Node::poll_timeout`]. Debug builds assert it.
///
/// `now` must not run backwards; the node measures by it how late it is woken.
///
/// In the examples of its methods `drain` stands for what a program does after each call:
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
    /// What this node says of itself; the table holds the same.
    me: Record,
    lifecycle: Lifecycle,
    rng: Rng,
    timers: Timers<Timer>,

    // The members, and who watches whom
    table: Table,
    records: Records,
    health: Health,
    probes: Probes,
    relays: Relays,
    expected: Expected,
    /// From when on a silent member has this node probe ahead of its beat again.
    next_early_probe: Time,

    // What is passed on, and read from others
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
    /// Lost members that were forgotten, and at which rank.
    forgotten: HashMap<Name, Rank>,

    // This node itself: its name, its apps, its end
    parting: Parting,
    claim: Claim,
    ways: Ways,
    /// Whether it waits for its name also when it never had it.
    should_ping_again: bool,
    namesake: Option<Namesake>,
    attachments: Attachments,
    /// When others were last told something of this node that its goodbye must not overtake.
    published: Option<Time>,

    // What is agreed
    replica: Replica,
    /// Whether what the replica wants is being carried out.
    agrees: bool,
    membership: Membership,

    // Keys and releases
    seal: Crypto,
    keying: Keying,
    releases: Releases,

    // This call
    /// Room for the datagram that was just opened.
    opened: Vec<u8>,
    /// When it was last called: what is sent now was true then.
    now: Time,
    /// Number of the last ping sent, whatever for.
    last_seq: u32,
    #[cfg(feature = "sim")]
    prober: held::Prober,

    // What follows from it
    transmits: VecDeque<Outgoing>,
    /// Whether they wait for [`Timer::Handover`].
    holds_datagrams: bool,
    actions: VecDeque<Action>,
    events: VecDeque<Event>,
    stats: Stats,
}

impl Node {
    /// A node that is a cluster of its own until it joins one. Refuses the first setting that is
    /// out of its range ([`Config::check`] names all).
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
    /// // In a program the key and the seed are random.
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
            // What was stored may have condemned lives as new as this one: nobody knows of it yet.
            node.events.clear();
            if memory.id() != VoterId::NEVER {
                // Not before it was told of its seeds.
                node.agree(Replica::look_for_founders);
            }
        }
        Ok(node)
    }

    /// Time has passed: does all that is due. Early, late and repeated calls are harmless. See the
    /// example of [`Node::poll_timeout`].
    pub fn handle_timeout(&mut self, now: Time) {
        self.enter(now);
        // What fires may set new timers, but none for this very instant in a circle.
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

    /// Every `handle_*` and command begins here: the draining rule, and the measure of lateness.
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

    /// This node was not woken in time: what it failed to hear meanwhile speaks against nobody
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

    /// Wake-ups that come later than this count as late: well above a busy host's scheduling,
    /// well below the time in which an answer is due.
    fn late_limit(&self) -> Duration {
        self.config
            .probe_timeout_min
            .max(self.config.probe_timeout_max / 5)
    }

    /// Something speaks against this node's own judgement.
    fn doubt_self(&mut self, by: u8) {
        if self.config.parts.local_health {
            self.health.worsen(by);
        }
    }

    fn next_seq(&mut self) -> u32 {
        self.last_seq = self.last_seq.wrapping_add(1);
        self.last_seq
    }

    /// Whether this node still speaks to others.
    fn is_active(&self) -> bool {
        self.lifecycle.is_active()
    }

    /// Asserts what must always hold. Slow: for the simulator and tests.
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
            "the table says of this node what it says itself"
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
            assert_eq!(self.poll_timeout(), None, "its timers end with it");
            assert_eq!(self.streams.len(), 0, "its streams end with it");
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
                "the suspicion of {name} ends some time"
            );
        }
    }
}
