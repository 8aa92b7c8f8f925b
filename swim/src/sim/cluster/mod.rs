//! The simulated cluster, in which a scenario starts processes, injects faults and observes them.

mod calls;
mod faults;
mod forgery;
mod inspection;
mod locks;
mod processes;
mod services;
mod shards;
mod snapshots;
mod writing;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hashbrown::HashMap;

use super::agenda::Agenda;
use super::checks::{AgreementCheck, Findings, KeyGroups, LivenessCheck};
use super::dice::Dice;
use super::disks::Disks;
use super::drive::SimEvent;
use super::network::{Faults, Network};
use super::process::{Pid, Process};
use super::streams::{Medium, Streams};
use super::trace::Trace;
use crate::agreed_state::RosterCache;
use crate::base::ProtocolSettings;
use crate::members::Records;
use crate::runtime::Event;

pub use faults::ClockJump;
pub use snapshots::Snapshot;
pub(in crate::sim) use snapshots::drive_twin;

/// Options of a simulation.
#[derive(Clone, Debug)]
pub struct Options {
    /// The initial properties of every link.
    pub faults: Faults,
    /// Whether to keep events and check the per-step properties. Memory use then grows with the
    /// square of the number of members.
    pub watch: bool,
    /// Whether to panic at the first violation, which suits tests. Otherwise, violations are
    /// collected in [`Cluster::violations`].
    pub fail_fast: bool,
    /// Whether to check a node's invariants at every step instead of periodically. The cost of a
    /// step then grows with the number of members.
    pub every_step: bool,
    /// The number of members for which each node reserves space. Growing thousands of tables
    /// incrementally is slow.
    pub expected: usize,
    /// Whether to collect the events of all processes for [`Cluster::take_news`].
    pub news: bool,
    /// The number of trace lines to keep. They are printed when a test fails.
    pub trace_lines: usize,
    /// Whether to print the seed and the trace hash at the end, for comparing two builds.
    pub says_hash: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            faults: Faults::default(),
            watch: true,
            fail_fast: true,
            every_step: false,
            expected: 0,
            news: false,
            trace_lines: 0,
            says_hash: false,
        }
    }
}

/// A set of nodes that share a virtual clock, a virtual network and a random seed.
///
/// Commands take effect at the current time. [`Cluster::run_for`] and [`Cluster::run_until`]
/// advance the time. A mistake in a scenario, such as an unknown process, causes a panic.
///
/// ```
/// use std::time::Duration;
///
/// use muster_swim::sim::{Cluster, Launch, Options};
///
/// let mut cluster = Cluster::new(1, Options::default());
/// let first = cluster.launch(Launch::numbered(0));
/// for at in 1..5 {
///     cluster.launch(Launch::numbered(at).seed(Launch::numbered(0).addr));
/// }
/// cluster.run_for(Duration::from_secs(10));
/// assert_eq!(cluster.node(first).present(), 5);
/// ```
#[derive(Debug)]
pub struct Cluster {
    seed: u64,
    pub(super) options: Options,
    pub(super) dice: Dice,
    pub(super) agenda: Agenda<SimEvent>,
    pub(super) network: Network,
    pub(super) streams: Streams,
    pub(super) trace: Trace,
    pub(super) processes: Vec<Process>,
    /// The process that currently listens on each address.
    pub(super) listeners: HashMap<SocketAddr, Pid>,
    /// Member records, shared between the nodes to save memory.
    records: Records,
    /// Rosters, shared in the same way.
    rosters: RosterCache,
    names: BTreeMap<String, Vec<SocketAddr>>,
    /// The outage tolerance of new processes, unless it is that of their preset.
    tolerance: Option<ProtocolSettings>,
    /// Whether new processes get a twin, which snapshots need.
    has_twins: bool,
    /// Whether new processes play the previous release.
    plays_previous_release: bool,
    /// Whether new processes never vote, even if they have a disk.
    is_non_voting: bool,
    /// Host names that fail to resolve for a particular process.
    unresolvable: BTreeSet<(Pid, String)>,
    /// The number of packets sent to each address.
    pub(super) sent_to: HashMap<SocketAddr, u64>,
    pub(super) buffer: Vec<u8>,
    /// Buffers of delivered datagrams, kept for reuse.
    pub(super) spare: Vec<Vec<u8>>,
    pub(super) news: Vec<(Pid, Event)>,
    pub(super) findings: Findings,
    pub(super) disks: Disks,
    pub(super) agreement_check: AgreementCheck,
    pub(super) key_groups: KeyGroups,
    liveness_check: LivenessCheck,
    /// The offset of each host's wall clock.
    wall_jumps_us: BTreeMap<IpAddr, i64>,
    /// Counts the outputs and exits that may change the result of a condition.
    pub(super) changes: u64,
}

/// The interval at which [`Cluster::run_until`] evaluates its condition.
const GRAIN: Duration = Duration::from_millis(1);

impl Cluster {
    /// An empty cluster at [`Time::ZERO`](crate::Time::ZERO).
    pub fn new(seed: u64, options: Options) -> Cluster {
        Cluster {
            seed,
            dice: Dice::new(seed),
            agenda: Agenda::new(),
            network: Network::new(options.faults.clone()),
            streams: Streams::default(),
            trace: Trace::new(options.trace_lines),
            processes: Vec::new(),
            listeners: HashMap::new(),
            records: Records::shared(),
            rosters: RosterCache::shared(),
            names: BTreeMap::new(),
            tolerance: None,
            plays_previous_release: false,
            is_non_voting: false,
            has_twins: false,
            unresolvable: BTreeSet::new(),
            sent_to: HashMap::new(),
            buffer: Vec::new(),
            spare: Vec::new(),
            news: Vec::new(),
            findings: Findings::new(options.fail_fast, options.every_step),
            disks: Disks::default(),
            agreement_check: AgreementCheck::default(),
            key_groups: KeyGroups::default(),
            liveness_check: LivenessCheck::default(),
            wall_jumps_us: BTreeMap::new(),
            changes: 0,
            options,
        }
    }

    // The environment

    /// Gives the processes that start from now on the outage tolerance and the termination grace of
    /// these settings. The rest comes from their [`Launch`](super::Launch).
    pub fn set_tolerance(&mut self, settings: ProtocolSettings) {
        self.tolerance = Some(settings);
    }

    /// Sets the addresses that a seed name resolves to. With an empty list, it fails to resolve.
    pub fn set_name(&mut self, seed: &str, addresses: &[SocketAddr]) {
        self.names.insert(seed.to_owned(), addresses.to_vec());
    }

    /// Makes a name fail to resolve for one process.
    pub fn hide_name(&mut self, pid: Pid, seed: &str) {
        self.unresolvable.insert((pid, seed.to_owned()));
    }

    pub(super) fn look_up(&self, pid: Pid, seed: &str) -> Vec<SocketAddr> {
        if self.unresolvable.contains(&(pid, seed.to_owned())) {
            return Vec::new();
        }
        let literal = || seed.parse().ok().into_iter().collect();
        self.names.get(seed).cloned().unwrap_or_else(literal)
    }

    /// The network, for injecting faults.
    pub fn network(&mut self) -> &mut Network {
        &mut self.network
    }

    /// The random generator, for scenarios that choose their faults at random.
    pub fn dice(&mut self) -> &mut Dice {
        &mut self.dice
    }

    /// Partitions the hosts of these processes from all other hosts.
    pub fn partition(&mut self, pids: &[Pid]) {
        let hosts = pids.iter().map(|pid| self.host(*pid)).collect();
        self.network.partition(&[hosts]);
    }

    /// Creates a partial partition: the hosts of the two groups cannot reach each other in either
    /// direction, but all other hosts can reach both.
    pub fn separate(&mut self, these: &[Pid], those: &[Pid]) {
        let hosts =
            |pids: &[Pid]| -> Vec<IpAddr> { pids.iter().map(|pid| self.host(*pid)).collect() };
        let (these, those) = (hosts(these), hosts(those));
        self.network.separate(&these, &those);
    }

    /// Advances the simulation by `duration`.
    pub fn run_for(&mut self, duration: Duration) {
        let end = self.now() + duration;
        while let Some(event) = self.agenda.next_until(end) {
            self.handle_event(event);
            if self.options.watch && self.liveness_check.is_due(self.now()) {
                let (now, disks) = (self.agenda.now(), &self.disks);
                let is_healthy = |one: &Process| disks.is_healthy(one.launch.name.as_str());
                let found = &mut self.findings;
                self.liveness_check
                    .check(&self.processes, &self.network, is_healthy, now, found);
            }
        }
    }

    /// Advances the simulation until the condition holds, and returns the elapsed time. Returns
    /// `None` if it does not hold within `limit`.
    pub fn run_until(
        &mut self,
        limit: Duration,
        condition: impl Fn(&Cluster) -> bool,
    ) -> Option<Duration> {
        let start = self.now();
        let mut looked_at = None;
        loop {
            if looked_at != Some(self.trace.entries()) {
                looked_at = Some(self.trace.entries());
                if condition(self) {
                    return Some(self.now() - start);
                }
            }
            if self.now() >= start + limit {
                return None;
            }
            self.run_for(GRAIN.min(start + limit - self.now()));
        }
    }

    pub(super) fn process(&self, pid: Pid) -> &Process {
        &self.processes[pid.0 as usize]
    }

    pub(super) fn process_mut(&mut self, pid: Pid) -> &mut Process {
        &mut self.processes[pid.0 as usize]
    }

    pub(super) fn listener(&self, addr: SocketAddr) -> Option<Pid> {
        self.listeners.get(&addr).copied()
    }

    pub(super) fn with_streams<T>(
        &mut self,
        call: impl FnOnce(&mut Streams, &mut Medium<'_>) -> T,
    ) -> T {
        let mut medium = Medium {
            agenda: &mut self.agenda,
            network: &mut self.network,
            dice: &mut self.dice,
        };
        call(&mut self.streams, &mut medium)
    }
}

impl Drop for Cluster {
    /// Prints how to reproduce a failing test.
    #[allow(
        clippy::disallowed_macros,
        reason = "a failing test has no other way to report its seed"
    )]
    fn drop(&mut self) {
        if self.options.says_hash {
            eprintln!("traced {} {:016x}", self.seed, self.trace_hash());
        }
        if std::thread::panicking() || self.options.says_hash {
            for line in self.trace.last() {
                eprintln!("{line}");
            }
        }
        if std::thread::panicking() {
            eprintln!(
                "simulation: seed {seed} failed at {:?}, trace {:016x}; to rerun only this seed \
                 and print the end of its trace, set MUSTER_SIM_SEED={seed} MUSTER_SIM_TRACE=1000",
                self.now(),
                self.trace_hash(),
                seed = self.seed,
            );
        }
    }
}
