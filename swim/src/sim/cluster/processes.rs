//! Starting processes, and sending commands to their nodes.

use std::net::SocketAddr;
use std::time::Duration;

use super::Cluster;
use crate::agreed_state::Verdict;
use crate::base::Time;
use crate::members::{AppError, AppHealth, Attachment, Ending, Instance, Name, TagError};
use crate::node::simulated::Formed;
use crate::node::{Identity, KeyChange, Node, RecoverError, Ticket};
use crate::runtime::Stop;
use crate::sim::clock::Clock;
use crate::sim::disks::Keeping;
use crate::sim::process::{Condition, Launch, Pid, Process};
use crate::wire::encryption::{Keyring, Plaintext};

/// The Unix time at which the simulation starts, in microseconds: 2026-01-01.
const WALL_ORIGIN_US: u64 = 1_767_225_600_000_000;

impl Cluster {
    /// Starts a process, and powers on its host if necessary.
    pub fn launch(&mut self, launch: Launch) -> Pid {
        let pid = self.next_pid();
        let now = self.now();
        let clock = Clock::new(launch.clock_ppm);
        let identity = Identity {
            cluster: launch.cluster.clone(),
            name: launch.name.clone(),
            addr: launch.addr,
            instance: self.instance_at(&launch, &clock),
            tags: launch.tags.clone(),
        };
        // Two running processes with the same name do not share a data directory, even while one of
        // them is waiting for the name.
        let runs =
            |process: &&Process| process.is_up() && process.launch.stranger == launch.stranger;
        let mut others = self.processes.iter().filter(runs);
        let taken = others.any(|process| process.launch.name == launch.name);
        let keeping = if taken && launch.keeping == Keeping::Disk {
            Keeping::Process
        } else {
            launch.keeping
        };
        let mut memory = self.stored_state(&launch.disk(), keeping);
        if self.is_non_voting {
            memory.key = None;
        }
        let seed = self.dice.seed();
        let read = clock.read(now);
        let tolerance = self.tolerance.clone();
        let mut settings = tolerance.unwrap_or_else(|| launch.config.clone().into());
        settings.config = launch.config.clone();
        if self.plays_previous_release {
            settings.release = crate::limits::OLDEST_PROTOCOL;
        }
        let departure = self
            .uncommitted_departure(&launch)
            .filter(|_| !memory.stored.is_empty());
        let has_data_dir = keeping == Keeping::Disk;
        let ledgers = has_data_dir.then(|| self.disks.take_ledgers(&launch.disk()));
        let node = || {
            let (settings, identity) = (settings.clone(), identity.clone());
            let mut node = Node::new(settings, identity, memory.clone(), seed, read)
                .expect("the scenario's settings are valid");
            node.set_keys(launch.keys.clone(), launch.plaintext, read);
            if let Some(instance) = departure {
                node.report_departure(instance, read);
            }
            if let Some(Some(stored)) = &ledgers {
                node.restore_lock_ledgers(stored, read)
                    .expect("a node has stored them");
            }
            node.share(self.records.clone(), self.rosters.clone());
            node.reserve(self.options.expected);
            node
        };
        let twin = self.has_twins.then(|| Box::new(node()));
        let node = node();
        node.check_stored_format();
        self.listen(launch.addr, pid);
        self.trace
            .note(now, pid, "launch", launch.name.as_str().as_bytes(), || {
                &launch.name
            });
        self.key_groups.on_launch(pid, &launch);
        let instance = node.identity().instance;
        self.key_groups.on_instance(pid, &launch.name, instance);
        let seeds = launch.seeds.clone();
        let process = Process::new(pid, launch, node, clock);
        self.processes.push(Process {
            twin,
            has_data_dir,
            ..process
        });
        self.join(pid, &seeds);
        pid
    }

    /// What an agent would find in its file `departure`.
    fn uncommitted_departure(&self, launch: &Launch) -> Option<Instance> {
        let stopped = self.processes.iter().filter(|of| {
            matches!(of.condition, Condition::Stopped(Stop::Left, _))
                && (&of.launch.name, of.launch.stranger) == (&launch.name, launch.stranger)
        });
        let last = stopped
            .map(|of| of.node.me())
            .rfind(|me| me.verdict.is_some())?;
        (last.verdict == Some(Verdict::Up)).then_some(last.instance)
    }

    pub(super) fn next_pid(&self) -> Pid {
        Pid(u32::try_from(self.processes.len()).expect("fewer than 2^32 processes"))
    }

    /// Binds a process to an address, and powers on the host.
    pub(super) fn listen(&mut self, addr: SocketAddr, pid: Pid) {
        self.network.set_down(addr.ip(), false);
        let before = self.listeners.insert(addr, pid);
        assert_eq!(before, None, "{addr} is already in use");
    }

    /// The instance number of a new process: its host's wall clock, in microseconds of Unix time.
    fn instance_at(&self, launch: &Launch, clock: &Clock) -> Instance {
        let us = |duration: Duration| u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        let wall_us = WALL_ORIGIN_US + clock.read(self.now()).as_nanos() / 1000;
        let jumped_us = self.wall_jumps_us.get(&launch.addr.ip()).copied();
        let wall_us = wall_us.saturating_add_signed(jumped_us.unwrap_or(0));
        Instance(wall_us.saturating_sub(us(launch.clock_behind)))
    }

    /// Starts `count` members, which all join through the first.
    pub fn grow(&mut self, count: usize, launch: impl Fn(usize) -> Launch) -> Vec<Pid> {
        self.options.expected = self.options.expected.max(count);
        let first = launch(0).addr;
        let join = |at: usize| {
            if at == 0 {
                launch(0)
            } else {
                launch(at).seed(first)
            }
        };
        (0..count).map(|at| self.launch(join(at))).collect()
    }

    /// Turns all processes into one cluster, in which all members know each other and the first is
    /// the coordinator. This skips joining, whose cost grows with the square of the cluster size.
    /// Call it before any time has passed.
    ///
    /// Only the voters have the view on disk. [`Options::watch`](super::Options) must be off,
    /// because no events are emitted for the initial members.
    pub fn form(&mut self) {
        assert_eq!(
            self.now(),
            Time::ZERO,
            "form must be called before any time passes"
        );
        assert!(
            !self.options.watch,
            "form requires Options::watch to be off"
        );
        let mut nodes = self.processes.iter().map(|process| &process.node);
        let Some(founder) = nodes.next() else { return };
        let formed = Formed::of(founder, nodes);
        for pid in self.up() {
            self.command(pid, |node, now| node.begin_in(&formed, now));
        }
    }

    /// Starts a new process with the same options as one that has exited. Only the data directory,
    /// if there is one, carries over.
    pub fn restart(&mut self, pid: Pid) -> Pid {
        let launch = self.process(pid).launch.clone();
        self.launch(launch)
    }

    /// Takes the network link of a process's host down or up, which the process notices.
    pub fn set_link(&mut self, pid: Pid, is_up: bool) {
        self.set_silent(&[pid], !is_up);
        self.command(pid, |node, now| node.set_link(is_up, now));
    }

    /// The instance that a process started as. Older instances belong to earlier processes.
    pub fn first_life(&self, pid: Pid) -> Instance {
        self.process(pid).first_life
    }

    /// The options that a process was started with.
    pub fn launched(&self, pid: Pid) -> &Launch {
        &self.process(pid).launch
    }

    /// Makes a node join through these seeds.
    pub fn join(&mut self, pid: Pid, seeds: &[String]) {
        self.command(pid, |node, now| {
            node.join(seeds, now)
                .expect("the scenario's seeds are valid")
        });
    }

    /// Starts a consistent read of the latest view.
    pub fn confirm_view(&mut self, pid: Pid) -> Ticket {
        let ticket = self.drive_with(pid, |node, now| node.confirm_view(now));
        // Record the read before draining, because this process may answer it itself.
        self.agreement_check.on_asked(pid, ticket);
        self.drain(pid);
        ticket
    }

    /// Replaces a node's keys, as an operator would.
    pub fn set_keys(&mut self, pid: Pid, keys: Option<Keyring>, plaintext: Plaintext) {
        let launch = &mut self.processes[pid.0 as usize].launch;
        (launch.keys, launch.plaintext) = (keys.clone(), plaintext);
        self.key_groups.on_keys(pid, launch);
        self.command(pid, |node, now| node.set_keys(keys, plaintext, now));
    }

    /// Sets whether the processes that start from now on play the previous release. They have
    /// its protocol version, and drop what it cannot decode.
    pub fn set_previous_release(&mut self, is_previous: bool) {
        self.plays_previous_release = is_previous;
    }

    /// Sets whether the processes that start from now on never vote, even if they have a disk.
    pub fn set_non_voting(&mut self, is_non_voting: bool) {
        self.is_non_voting = is_non_voting;
    }

    /// Requests a downgrade of the cluster version, or its end.
    pub fn set_downgrade(&mut self, pid: Pid, is_wanted: bool) -> Ticket {
        self.command(pid, |node, now| node.set_downgrade(is_wanted, now))
    }

    /// Starts a cluster-wide key change.
    pub fn change_keys(&mut self, pid: Pid, change: KeyChange) -> Ticket {
        self.key_groups.on_change(pid, &change);
        self.command(pid, |node, now| node.change_keys(change, now))
    }

    /// Removes a key, with a grace only for absent members.
    pub fn retire_key(&mut self, pid: Pid, id: crate::KeyId, longest: Duration) -> Ticket {
        self.command(pid, |node, now| node.retire_key(id, longest, now))
    }

    /// Requests the removal of a member.
    pub fn remove(&mut self, pid: Pid, name: &str, force: bool) -> Ticket {
        self.command(pid, |node, now| node.remove(name, force, now))
    }

    /// Recovers from a lost quorum.
    pub fn recover(&mut self, pid: Pid, survivors: &[Name]) -> Result<(), RecoverError> {
        self.command(pid, |node, now| {
            node.recover(survivors, Duration::ZERO, now)
        })
    }

    /// Recovers from a lost quorum, and waits at least this long for earlier leases.
    pub fn recover_after(
        &mut self,
        pid: Pid,
        survivors: &[Name],
        wait: Duration,
    ) -> Result<(), RecoverError> {
        self.command(pid, |node, now| node.recover(survivors, wait, now))
    }

    /// Changes the timing settings of a running node.
    pub fn set_timing(&mut self, pid: Pid, settings: &crate::ProtocolSettings) {
        let before = self.node(pid).settings().lease;
        if settings.lease < before {
            self.agreement_check
                .lowered_leases
                .insert(pid, (self.now(), before));
        }
        self.processes[pid.0 as usize].launch.config = settings.config.clone();
        let result = self.command(pid, |node, now| node.set_timing(settings, now));
        result.expect("the scenario's settings are valid");
    }

    /// Makes a node leave gracefully.
    pub fn leave(&mut self, pid: Pid) {
        self.command(pid, |node, now| node.leave(now));
    }

    /// Makes a node leave permanently.
    pub fn retire(&mut self, pid: Pid) {
        self.command(pid, |node, now| node.retire(now));
    }

    /// Sets a tag of a node.
    pub fn set_tag(&mut self, pid: Pid, key: &str, value: &str) -> Result<(), TagError> {
        self.command(pid, |node, now| node.set_tag(key, value, now))
    }

    /// Removes a tag from a node. Returns false if it was not set.
    pub fn remove_tag(&mut self, pid: Pid, key: &str) -> bool {
        self.command(pid, |node, now| node.remove_tag(key, now))
    }

    /// Attaches an app to a node.
    pub fn attach(&mut self, pid: Pid, app: &str) -> Result<Attachment, AppError> {
        self.command(pid, |node, now| node.attach(app, now))
    }

    /// Reports an app's health to its node.
    pub fn report_app(
        &mut self,
        pid: Pid,
        app: &str,
        health: AppHealth,
        note: &str,
    ) -> Result<(), AppError> {
        self.command(pid, |node, now| node.report_app(app, health, note, now))
    }

    /// Ends an app's attachment to its node.
    pub fn end_app(&mut self, pid: Pid, app: &str, ending: Ending) -> Result<(), AppError> {
        self.command(pid, |node, now| node.end_app(app, None, ending, now))
    }

    pub(super) fn command<T>(
        &mut self,
        pid: Pid,
        call: impl FnOnce(&mut Node, Time) -> T + Clone,
    ) -> T {
        assert_eq!(
            self.process(pid).condition,
            Condition::Running,
            "commands need a running process"
        );
        let result = self.drive_with(pid, call);
        self.drain(pid);
        result
    }
}
