//! Seeds: tried until they answer, looked at now and then for ever.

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

/// A seed and what became of it.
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
    /// Whether it answered once, or turned out to be this node.
    pub joined: bool,
    /// What its last try met, if it failed.
    pub last_error: Option<SeedError>,
}

/// Why a seed is refused or did not work. The node goes on; failed seeds are tried again.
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
    /// Its name has no address.
    #[error("its name does not resolve")]
    Unresolved,
    /// Nobody listens there.
    #[error("it refuses connections: is a muster agent running there?")]
    Refused,
    /// No answer in time.
    #[error("it does not answer")]
    Unanswered,
    /// It let this node speak, and then nothing came.
    #[error(
        "it accepted the connection but did not answer: either it hangs, or the network drops \
         large packets; make sure that packets of 1,280 bytes get through"
    )]
    Stalled,
    /// It, or voters of its cluster, listen at addresses of a kind to which this host has no way.
    #[error(
        "this host has no route to the address family (IPv4 or IPv6) of the seed or of its \
         voters: add a route, bind to [::] to use both families, or have them --advertise an \
         address that this host can reach"
    )]
    NoWay,
    /// It has no way to the address that this node tells others.
    #[error(
        "it has no route to the address family (IPv4 or IPv6) that this member advertises: \
         --advertise an address that it can reach, or --bind both members to [::]"
    )]
    NoWayBack,
    /// It cannot tell whose the name of this node is.
    #[error(
        "it runs an earlier release, which cannot check whether this member's name is in use: \
         upgrade it, or restart this member to take over the name"
    )]
    Earlier,
    /// It belongs to another cluster.
    #[error("it belongs to another cluster")]
    OtherCluster,
    /// It cannot open what this node says, or all is sealed there and nothing here.
    #[error(
        "it uses a different key or --cluster name: on both hosts, compare --cluster, the output \
         of `muster keys list`, and whether --key-file is set; if this member missed a key \
         rotation by more than --key-grace, copy the key file from another member"
    )]
    OtherKey,
    /// It takes nobody in.
    #[error(
        "it is not accepting members: its member table is full, it has received too many requests, or it is leaving"
    )]
    Full,
}

#[derive(Clone, Debug, Default)]
struct Seed {
    joined: bool,
    /// It stands for this node alone.
    own: bool,
    /// Nobody named it: a voter was there when it was last saved.
    remembered: bool,
    /// The one host that it stands for, of all hosts that have this list of seeds the same one;
    /// `None` before it was resolved, and when it stands for several.
    host: Option<SocketAddr>,
    listing: Listing,
    /// Addresses that are tried next, unless the node has joined by then.
    untried: Vec<SocketAddr>,
    failures: u32,
    /// Streams of the present try that are not over.
    trying: u32,
    last_error: Option<SeedError>,
}

/// The seeds by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Seeds {
    known: BTreeMap<String, Seed>,
}

impl Seeds {
    /// Those that somebody named.
    fn named(&self) -> impl Iterator<Item = (&String, &Seed)> {
        self.known.iter().filter(|(_, seed)| !seed.remembered)
    }

    /// Those that have not answered.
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
    /// Adds seeds (`host:port`) and tries them at once. All are checked before any is added. Each
    /// is tried, with growing pauses, until it has answered once; after that it is looked at now
    /// and then, so that a cluster that fell apart finds itself again.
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

    /// The seeds and what became of them, in order of their names; see the example of
    /// [`Node::join`].
    pub fn seeds(&self) -> Vec<SeedInfo> {
        let info = |(name, seed): (&String, &Seed)| SeedInfo {
            seed: name.clone(),
            joined: seed.joined || seed.own,
            last_error: seed.last_error.clone(),
        };
        self.seeds.named().map(info).collect()
    }

    /// What the last try of each seed met, if it failed. Copies nothing: one can look often. See
    /// the example of [`StreamEnd`](crate::StreamEnd).
    pub fn seed_errors(&self) -> impl Iterator<Item = (&str, Option<&SeedError>)> {
        let named = self.seeds.named();
        named.map(|(name, seed)| (name.as_str(), seed.last_error.as_ref()))
    }

    /// Tries the addresses at which voters were when they were last saved, as it does seeds: so
    /// voters that start again find each other when no seed answers.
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
        // Should no answer come at all, it is tried again all the same.
        self.set_timer(Timer::Seed(seed.to_owned()), now + 2 * limits::STREAM_IDLE);
    }

    pub(super) fn on_seed_timeout(&mut self, seed: &str, now: Time) {
        let known = self.seeds.known.get(seed);
        let Some(known) = known.filter(|known| !known.joined) else {
            return;
        };
        if known.remembered && self.replica.quorum(&self.around(now)) == Quorum::Held {
            // The voters have found each other, wherever they are now.
            self.seeds.known.remove(seed);
        } else {
            self.try_seed(seed, now);
        }
    }

    /// The addresses of a seed that was to be resolved; none when its name has none. See the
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
        // Members that answer need no stream to be found, but one to be asked for a name.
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

    /// Tries `count` of the addresses now, and leaves the rest for later.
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

    /// Addresses that have not answered by now may be stale. And a member that is in no cluster
    /// may have answered, while a cluster runs at another address.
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
        // A cluster that is slow to send its state must not be asked for many copies of it.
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

    /// Those of the addresses at which a present member listens.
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

    /// One stream to a seed is over, or there was nobody to open one to.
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
            // A stale address says nothing about a name whose other addresses work.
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

    /// A seed is asked again at once, in another way.
    pub(super) fn try_seed_anew(&mut self, seed: &str, now: Time) {
        if let Some(known) = self.seeds.known.get_mut(seed) {
            known.trying = known.trying.saturating_sub(1);
            self.set_timer(Timer::Seed(seed.to_owned()), now);
        }
    }

    /// A stream to a seed ended at this node itself: the host has several addresses.
    pub(super) fn on_seed_led_back(&mut self, seed: &str, now: Time) {
        if let Some(known) = self.seeds.known.get_mut(seed) {
            known.trying = known.trying.saturating_sub(1);
        }
        self.on_own_seed(seed, now);
    }

    /// Tries all seeds that have not answered yet, now.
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

    /// A seed that is only this node so far: others may come to stand under its name.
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

    /// Joining ends with the first other member, however they met. A node whose every seed is
    /// itself has nobody to wait for either. For one that waits for its name hearsay of others is
    /// not enough: it shows itself to no seed, so none of them may know it.
    pub(super) fn end_joining(&mut self) {
        let alone = self.table.counted() == 1 || self.waits_for_name();
        let mut named = self.seeds.named();
        let all_joined = named.all(|(_, seed)| seed.joined || seed.own);
        if self.lifecycle == Lifecycle::Joining && (!alone || all_joined) {
            self.lifecycle = Lifecycle::Member;
        }
    }

    /// Looks at one of the seeds that answered before: the cluster may have forgotten it.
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

/// Whether an address leads to the node at `me`: loopback with its port does, for many hosts keep
/// their own name as 127.0.1.1.
fn is_own(addr: SocketAddr, me: SocketAddr) -> bool {
    let loops = addr.ip().is_loopback() && !me.ip().is_loopback();
    addr == me || loops && addr.port() == me.port()
}

/// The host behind the addresses of a name: of the kind that the others speak, too.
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

/// Addresses of one seed that are tried first: a name may stand for a whole cluster.
const SEED_STREAMS: usize = 2;

/// After each such delay without success, up to [`SEED_BATCH`] more addresses are tried.
const SEED_STAGGER: Duration = Duration::from_millis(250);
const SEED_BATCH: usize = 16;

/// The pause after so many failures: from one second, doubled, to the longest.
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
