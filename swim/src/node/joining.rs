//! Seeds. Each is retried until it answers, and checked periodically from then on.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use super::outputs::Action;
use super::streams::Purpose;
use super::syncing::Pull;
use super::{Lifecycle, Node, Timer};
use crate::agreement::{Listing, Quorum, Replica, SeedHosts};
use crate::limits;
use crate::members::Status;
use crate::time::Time;

/// A seed and its status.
///
/// ```
/// use muster_swim::{SeedError, SeedInfo};
///
/// let seed = "bert.example:7946".to_owned();
/// let info = SeedInfo { seed, joined: false, last_error: Some(SeedError::Unanswered) };
/// if let SeedInfo { seed, joined: false, last_error: Some(error) } = info {
///     assert_eq!(format!("{seed}: {error}"), "bert.example:7946: it does not answer");
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeedInfo {
    /// `host:port`.
    pub seed: String,
    /// Whether it has ever answered, or turned out to be this node.
    pub joined: bool,
    /// The error of the last attempt, if that failed.
    pub last_error: Option<SeedError>,
}

/// Why a seed is invalid or could not be joined. The node keeps running, and retries failed seeds.
///
/// ```
/// use muster_swim::SeedError;
///
/// let error = SeedError::Unresolved;
/// assert_eq!(error.to_string(), "its name does not resolve");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SeedError {
    /// Not `host:port`.
    #[error("{0:?} is not host:port; use a form such as 10.0.0.1:7946 or [::1]:7946")]
    Malformed(String),
    /// More than [`limits::SEEDS`].
    #[error("too many seeds: the limit is {max}", max = limits::SEEDS)]
    TooMany,
    /// The node is leaving or has left.
    #[error("this member is leaving")]
    Stopped,
    /// Its name does not resolve.
    #[error("its name does not resolve")]
    Unresolved,
    /// Nothing listens at its address.
    #[error("it refuses connections: is a muster agent running there?")]
    Refused,
    /// It did not answer in time.
    #[error("it does not answer")]
    Unanswered,
    /// It accepted the request, but sent no answer.
    #[error(
        "it accepted the connection but did not answer: either it hangs, or the network drops \
         large packets; make sure that packets of 1,280 bytes get through"
    )]
    Stalled,
    /// This host has no route to the address family of the seed, or of a voter in its cluster.
    #[error(
        "this host has no route to the address family (IPv4 or IPv6) of the seed or of its \
         voters: add a route, bind to [::] to use both families, or have them --advertise an \
         address that this host can reach"
    )]
    NoWay,
    /// It has no route to the address that this node advertises.
    #[error(
        "it has no route to the address family (IPv4 or IPv6) that this member advertises: \
         --advertise an address that it can reach, or --bind both members to [::]"
    )]
    NoWayBack,
    /// Its release cannot check whether this node's name is in use.
    #[error(
        "it runs an earlier release, which cannot check whether this member's name is in use: \
         upgrade it, or restart this member to take over the name"
    )]
    Earlier,
    /// It belongs to another cluster.
    #[error("it belongs to another cluster")]
    OtherCluster,
    /// It cannot decrypt this node's traffic, or it requires encryption and this node has no key.
    #[error(
        "it uses a different key or --cluster name: on both hosts, compare --cluster, the output \
         of `muster keys list`, and whether --key-file is set; if this member missed a key \
         rotation by more than --key-grace, copy the key file from another member"
    )]
    OtherKey,
    /// It is not accepting members.
    #[error(
        "it is not accepting members: its member table is full, it has received too many requests, or it is leaving"
    )]
    Full,
}

#[derive(Clone, Debug, Default)]
struct Seed {
    joined: bool,
    /// It resolves only to this node.
    own: bool,
    /// It is a voter's address from storage, not a configured seed.
    remembered: bool,
    /// The single host that it resolves to, which is the same on all members with this seed list.
    /// `None` until it is resolved, or if it resolves to several hosts.
    host: Option<SocketAddr>,
    listing: Listing,
    /// The addresses to try next, unless the node has joined by then.
    untried: Vec<SocketAddr>,
    failures: u32,
    /// The number of open streams in the current attempt.
    trying: u32,
    last_error: Option<SeedError>,
}

/// The seeds by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Seeds {
    known: BTreeMap<String, Seed>,
}

impl Seeds {
    /// The configured seeds.
    fn named(&self) -> impl Iterator<Item = (&String, &Seed)> {
        self.known.iter().filter(|(_, seed)| !seed.remembered)
    }

    /// The configured seeds that have not answered.
    fn silent(&self) -> impl Iterator<Item = &str> {
        let silent = self.named().filter(|(_, seed)| !seed.joined && !seed.own);
        silent.map(|(name, _)| name.as_str())
    }
}

impl SeedHosts for Seeds {
    fn hosts(&self, me: SocketAddr) -> Option<BTreeSet<String>> {
        let mut hosts = BTreeSet::from([me.to_string()]);
        for (name, seed) in self.named().filter(|(_, seed)| !seed.own) {
            match seed.host {
                Some(host) => hosts.insert(host.to_string()),
                None if seed.last_error == Some(SeedError::Unresolved) => {
                    hosts.insert(name.clone())
                }
                None => return None,
            };
        }
        Some(hosts)
    }

    fn own_list(&self, me: SocketAddr) -> Option<BTreeSet<String>> {
        let is_own = |seed: &Seed| seed.own || seed.host == Some(me);
        let is_on_it = self.named().any(|(_, seed)| is_own(seed));
        let names = self.named().map(|(name, _)| name.clone());
        is_on_it.then(|| names.collect())
    }

    fn is_any_silent(&self) -> bool {
        self.silent().next().is_some()
    }

    fn listings(&self) -> Option<Vec<&Listing>> {
        let listings = self.named().map(|(_, seed)| &seed.listing);
        listings
            .map(|listing| (!listing.addresses.is_empty()).then_some(listing))
            .collect()
    }
}

impl Node {
    /// Adds seeds (`host:port`) and tries them immediately. If any is invalid, none is added. Each
    /// seed is retried with backoff until it has answered once. After that it is checked
    /// periodically, so that a partitioned cluster heals.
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
    /// let seed = "bert.example:7946".to_owned();
    /// node.join(&[seed.clone()], now)?;
    /// drain(&mut node);
    /// // The program has looked up the name.
    /// node.handle_resolved(&seed, &["10.0.0.2:7946".parse()?], now);
    /// drain(&mut node);
    /// assert_eq!(node.seeds()[0].seed, seed);
    /// assert!(!node.seeds()[0].joined, "nobody has answered yet");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn join(&mut self, seeds: &[String], now: Time) -> Result<(), SeedError> {
        self.enter(now);
        match self.lifecycle {
            Lifecycle::Joining | Lifecycle::Member => {}
            Lifecycle::Leaving | Lifecycle::Left | Lifecycle::Removed => {
                return Err(SeedError::Stopped);
            }
        }
        for seed in seeds {
            check_seed(seed)?;
        }
        let new: BTreeSet<&String> = seeds
            .iter()
            .filter(|seed| !self.seeds.named().any(|(known, _)| known == *seed))
            .collect();
        if self.seeds.named().count() + new.len() > limits::SEEDS {
            return Err(SeedError::TooMany);
        }
        if self.table.counted() == 1 && !new.is_empty() {
            self.lifecycle = Lifecycle::Joining;
        }
        for seed in seeds.iter().collect::<BTreeSet<_>>() {
            let known = self.seeds.known.entry(seed.clone()).or_default();
            known.joined = false;
            known.own = false;
            known.remembered = false;
            known.failures = 0;
            self.try_seed(seed, now);
        }
        Ok(())
    }

    /// The seeds and their status, sorted by name. See the example of [`Node::join`].
    pub fn seeds(&self) -> Vec<SeedInfo> {
        let info = |(name, seed): (&String, &Seed)| SeedInfo {
            seed: name.clone(),
            joined: seed.joined || seed.own,
            last_error: seed.last_error.clone(),
        };
        self.seeds.named().map(info).collect()
    }

    /// Each seed with the error of its last attempt, if any. This does not allocate, so it can be
    /// called often. See the example of [`StreamEnd`](crate::StreamEnd).
    pub fn seed_errors(&self) -> impl Iterator<Item = (&str, Option<&SeedError>)> {
        let named = self.seeds.named();
        named.map(|(name, seed)| (name.as_str(), seed.last_error.as_ref()))
    }

    /// Tries the stored addresses of the voters like seeds, so that restarted voters find each
    /// other even if no seed answers.
    pub(super) fn try_remembered(
        &mut self,
        addresses: impl Iterator<Item = SocketAddr>,
        now: Time,
    ) {
        for addr in addresses.take(limits::VOTERS) {
            let seed = addr.to_string();
            let known = Seed {
                remembered: true,
                ..Seed::default()
            };
            self.seeds.known.insert(seed.clone(), known);
            self.set_timer(Timer::Seed(seed), now);
        }
    }

    fn try_seed(&mut self, seed: &str, now: Time) {
        self.actions.push_back(Action::Resolve {
            seed: seed.to_owned(),
        });
        // Retry even if the lookup never returns.
        self.set_timer(Timer::Seed(seed.to_owned()), now + 2 * limits::STREAM_IDLE);
    }

    pub(super) fn on_seed_timeout(&mut self, seed: &str, now: Time) {
        let known = self.seeds.known.get(seed);
        let Some(known) = known.filter(|known| !known.joined) else {
            return;
        };
        if known.remembered && self.replica.quorum(&self.around(now)) == Quorum::Held {
            // The voters have found each other, so the stored address is no longer needed.
            self.seeds.known.remove(seed);
        } else {
            self.try_seed(seed, now);
        }
    }

    /// Answers an [`Action::Resolve`]. `addresses` is empty if the name did not resolve. See the
    /// example of [`Node::join`].
    pub fn handle_resolved(&mut self, seed: &str, addresses: &[SocketAddr], now: Time) {
        self.enter(now);
        if !self.is_active() || self.lifecycle == Lifecycle::Leaving {
            return;
        }
        let Some(known) = self.seeds.known.get_mut(seed) else {
            return;
        };
        known.host = host_of(addresses, self.me.addr.is_ipv4());
        known.listing.update(addresses, self.me.addr.is_ipv4(), now);
        let mut joined = known.joined;
        if addresses.is_empty() {
            if !joined {
                self.on_seed_tried(seed, Err(SeedError::Unresolved), now);
            }
            return;
        }
        let mut others: Vec<SocketAddr> = addresses.to_vec();
        others.truncate(limits::SEED_ADDRESSES);
        others.sort();
        others.dedup();
        let me = self.me.addr;
        others.retain(|addr| !is_own(*addr, me));
        // Known live members need no stream, except for the name check.
        let present = match self.waits_for_name() {
            true => BTreeSet::new(),
            false => self.present_addresses(&others),
        };
        if others.is_empty() {
            return self.on_own_seed(seed, now);
        }
        if let Some(known) = self.seeds.known.get_mut(seed) {
            known.own = false;
        }
        if !present.is_empty() && !joined {
            self.on_seed_tried(seed, Ok(()), now);
            joined = true;
            if !self.replica.seeks_cluster(&self.around(now)) {
                return;
            }
        }
        others.retain(|addr| !present.contains(addr) && self.has_way(*addr));
        if others.is_empty() && !joined {
            return self.on_seed_tried(seed, Err(SeedError::NoWay), now);
        }
        self.try_addresses(seed, others, if joined { 1 } else { SEED_STREAMS }, now);
    }

    /// Tries `count` of the addresses now, and keeps the rest for later.
    fn try_addresses(&mut self, seed: &str, mut rest: Vec<SocketAddr>, count: usize, now: Time) {
        let mut opened = 0;
        for _ in 0..count.min(rest.len()) {
            let to = rest.swap_remove(self.rng.below(rest.len()));
            opened += u32::from(self.pull_from(to, Some(seed.to_owned()), now).is_some());
        }
        let seeks = self.replica.seeks_cluster(&self.around(now));
        let Some(known) = self.seeds.known.get_mut(seed) else {
            return;
        };
        known.trying += opened;
        if !rest.is_empty() && (seeks || !known.joined) {
            known.untried = rest;
            self.set_timer(Timer::SeedAddresses(seed.to_owned()), now + SEED_STAGGER);
        }
    }

    /// Tries more addresses of a seed. Those that have not answered yet may be stale. A member that
    /// did answer may belong to no cluster, while a cluster runs at another address.
    pub(super) fn try_more_addresses(&mut self, seed: &str, now: Time) {
        let seeks = self.replica.seeks_cluster(&self.around(now));
        let known = self.seeds.known.get_mut(seed);
        let Some(known) = known.filter(|known| seeks || !known.joined) else {
            return;
        };
        let mut rest = std::mem::take(&mut known.untried);
        let present = self.present_addresses(&rest);
        let pulls = |is_it: &dyn Fn(&Pull) -> bool| {
            let is_match =
                |purpose: &Purpose| matches!(purpose, Purpose::Pull(pull) if is_it(pull));
            self.streams.count(is_match) > 0
        };
        rest.retain(|addr| !present.contains(addr) && !pulls(&|pull| pull.addr == *addr));
        // Do not request many copies of the state from a cluster that is slow to send it.
        let count = if pulls(&|pull| pull.spoke) {
            1
        } else {
            SEED_BATCH
        };
        self.try_addresses(seed, rest, count, now);
    }

    pub(super) fn resolve_seeds(&mut self) {
        let seeds = self.seeds.named().map(|(seed, _)| seed.clone());
        self.actions
            .extend(seeds.map(|seed| Action::Resolve { seed }));
    }

    /// The subset of `addresses` at which a live member listens.
    pub(super) fn present_addresses(&self, addresses: &[SocketAddr]) -> BTreeSet<SocketAddr> {
        let mut present = BTreeSet::new();
        for held in self.table.iter().map(|member| &member.statement) {
            if present.len() == addresses.len() {
                break;
            }
            if held.status == Status::Alive && addresses.contains(&held.record.addr) {
                present.insert(held.record.addr);
            }
        }
        present
    }

    /// Records the outcome of one stream to a seed, or of an attempt that opened none.
    pub(super) fn on_seed_tried(&mut self, seed: &str, outcome: Result<(), SeedError>, now: Time) {
        let Some(known) = self.seeds.known.get_mut(seed) else {
            return;
        };
        known.trying = known.trying.saturating_sub(1);
        match outcome {
            Ok(()) if known.remembered => {
                self.seeds.known.remove(seed);
                self.timers.cancel(&Timer::Seed(seed.to_owned()));
                self.end_joining();
            }
            Ok(()) => {
                known.joined = true;
                known.failures = 0;
                known.last_error = None;
                self.timers.cancel(&Timer::Seed(seed.to_owned()));
                self.end_joining();
            }
            // One stale address is no error for a name whose other addresses work.
            Err(SeedError::Unanswered | SeedError::Refused)
                if known.joined && known.listing.addresses.len() > 1 => {}
            Err(error) => {
                known.last_error = Some(error);
                if known.joined || known.trying > 0 {
                    return;
                }
                known.failures += 1;
                let pause = backoff(known.failures, self.config.reconnect_interval);
                let again = now + self.rng.around(pause);
                self.set_timer(Timer::Seed(seed.to_owned()), again);
            }
        }
    }

    /// Retries a seed immediately, without counting a failure.
    pub(super) fn try_seed_anew(&mut self, seed: &str, now: Time) {
        if let Some(known) = self.seeds.known.get_mut(seed) {
            known.trying = known.trying.saturating_sub(1);
            self.set_timer(Timer::Seed(seed.to_owned()), now);
        }
    }

    /// A stream to a seed reached this node itself, through another address of its host.
    pub(super) fn on_seed_led_back(&mut self, seed: &str, now: Time) {
        if let Some(known) = self.seeds.known.get_mut(seed) {
            known.trying = known.trying.saturating_sub(1);
        }
        self.on_own_seed(seed, now);
    }

    /// Immediately retries all seeds that have not answered.
    pub(super) fn try_seeds_again(&mut self, now: Time) {
        let known = self.seeds.known.iter();
        let silent = known.filter(|(_, seed)| !seed.joined && !seed.own);
        let silent: Vec<String> = silent.map(|(name, _)| name.clone()).collect();
        for seed in silent {
            self.set_timer(Timer::Seed(seed), now);
        }
    }

    /// The seeds that have not answered.
    pub(super) fn silent_seeds(&self) -> impl Iterator<Item = &str> {
        self.seeds.silent()
    }

    /// The seed resolves only to this node. It is retried, because other hosts may appear under its
    /// name.
    fn on_own_seed(&mut self, seed: &str, now: Time) {
        let Some(known) = self.seeds.known.get_mut(seed) else {
            return;
        };
        if known.joined {
            return;
        }
        known.own = true;
        known.last_error = None;
        known.failures += 1;
        let pause = backoff(known.failures, self.config.reconnect_interval);
        let again = now + self.rng.around(pause);
        self.set_timer(Timer::Seed(seed.to_owned()), again);
        self.end_joining();
        if self.replica.roster().is_none() && self.config.parts.verdicts {
            self.agree(Replica::look_for_founders);
        }
    }

    /// Ends the joining state once another member is known, however they met, or once every seed
    /// has answered or is this node. A node that waits for its name has not announced itself to any
    /// seed, so it is not enough that it has learned of other members.
    pub(super) fn end_joining(&mut self) {
        let alone = self.table.counted() == 1 || self.waits_for_name();
        let mut named = self.seeds.named();
        let all_joined = named.all(|(_, seed)| seed.joined || seed.own);
        if self.lifecycle == Lifecycle::Joining && (!alone || all_joined) {
            self.lifecycle = Lifecycle::Member;
        }
    }

    /// Checks a random seed that has answered before, because the cluster may have forgotten it.
    pub(super) fn check_some_seed(&mut self) {
        let joined: Vec<&String> = self
            .seeds
            .known
            .iter()
            .filter(|(_, seed)| seed.joined && seed.trying == 0)
            .map(|(name, _)| name)
            .collect();
        if !joined.is_empty() {
            let seed = joined[self.rng.below(joined.len())].clone();
            self.actions.push_back(Action::Resolve { seed });
        }
    }
}

/// Whether an address leads to the node at `me`. A loopback address with the same port does,
/// because many hosts resolve their own name to 127.0.1.1.
fn is_own(addr: SocketAddr, me: SocketAddr) -> bool {
    let loops = addr.ip().is_loopback() && !me.ip().is_loopback();
    addr == me || loops && addr.port() == me.port()
}

/// The single host behind a name's addresses, if there is one. Addresses of this node's own family
/// are preferred, because the other members use it too.
fn host_of(addresses: &[SocketAddr], ipv4: bool) -> Option<SocketAddr> {
    let of_kind: BTreeSet<&SocketAddr> = addresses
        .iter()
        .filter(|addr| addr.is_ipv4() == ipv4)
        .collect();
    let all = if of_kind.is_empty() {
        addresses.iter().collect()
    } else {
        of_kind
    };
    (all.len() == 1).then(|| all.first().map(|addr| **addr))?
}

/// How many addresses of a seed are tried at first. A name may resolve to a whole cluster.
const SEED_STREAMS: usize = 2;

/// After each such delay without success, up to [`SEED_BATCH`] more addresses are tried.
const SEED_STAGGER: Duration = Duration::from_millis(250);
const SEED_BATCH: usize = 16;

/// The delay after `failures` failures: one second, doubling up to `longest`.
fn backoff(failures: u32, longest: Duration) -> Duration {
    let doubled = Duration::from_secs(1) * 2u32.pow(failures.saturating_sub(1).min(16));
    doubled.min(longest)
}

fn check_seed(seed: &str) -> Result<(), SeedError> {
    let malformed = || SeedError::Malformed(seed.to_owned());
    let (host, port) = seed.rsplit_once(':').ok_or_else(malformed)?;
    let bracketed = host.starts_with('[') && host.ends_with(']');
    let host_fits = !host.is_empty() && (bracketed || !host.contains(':'));
    let port_fits = port.parse::<u16>().is_ok_and(|port| port > 0);
    let printable = !seed.chars().any(|c| c.is_control() || c.is_whitespace());
    if host_fits && port_fits && printable && seed.len() <= limits::SEED_BYTES {
        Ok(())
    } else {
        Err(malformed())
    }
}
