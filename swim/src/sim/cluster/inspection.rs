//! Inspection of a cluster's state.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::Cluster;
use crate::agreed_state::{Lineage, View, Voter};
use crate::base::Time;
use crate::members::Name;
use crate::node::{Answer, Node, Ticket};
use crate::runtime::{Event, MemberInfo, State};
use crate::sim::checks::Violation;
use crate::sim::process::{Condition, Pid, Process, Traffic};

impl Cluster {
    /// The highest view that any process has shown.
    pub fn last_view(&self) -> View {
        self.agreement_check.last_view()
    }

    /// The answers that a process has received so far, with their tickets.
    pub fn answers(&self, pid: Pid) -> &[(Ticket, Answer)] {
        &self.process(pid).answers
    }

    /// Whether all running members have the same view, the view contains exactly those members, and
    /// one of them is acting as coordinator.
    pub fn is_unanimous(&self) -> bool {
        if !self.holds_one_view() {
            return false;
        }
        let up = self.up();
        let names = up.iter().map(|pid| self.node(*pid).identity().name);
        let names: BTreeSet<Name> = names.collect();
        let decides = |pid: &&Pid| self.node(**pid).decides(self.clock(**pid));
        let known = up.first().is_none_or(|pid| {
            let node = self.node(*pid);
            node.standings().map(|held| &held.name).eq(&names)
        });
        known && up.iter().any(|pid| decides(&pid))
    }

    /// Whether all running members have the same view, whatever it contains. Nothing more can be
    /// expected of a cluster [without a quorum](Cluster::has_quorum).
    pub fn holds_one_view(&self) -> bool {
        let up = self.up();
        let marks: Vec<_> = up.iter().map(|pid| self.node(*pid).mark()).collect();
        marks.windows(2).all(|pair| pair[0] == pair[1]) && marks.first().is_none_or(Option::is_some)
    }

    /// Whether a majority of the voters is running with its voter state intact. The voters are
    /// taken from the latest view of any running member. True if no member has a view yet.
    pub fn has_quorum(&self) -> bool {
        let up = || self.processes.iter().filter(|process| process.counts());
        let view = |process: &&Process| process.node.mark().map(|mark| mark.view);
        let last = up().max_by_key(view);
        let Some(electorate) = last.and_then(|process| process.node.replica().electorate()) else {
            return true;
        };
        let votes = |voter: &&Voter| {
            up().any(|process| {
                process.launch.name == voter.name
                    && process.node.replica().voter().memory() == Some(voter.id)
            })
        };
        electorate.voters.iter().filter(votes).count() > electorate.voters.len() / 2
    }

    /// Returns the voters of a lineage that still have their voter state, in a running process or
    /// in a data directory, and the total number of voters.
    ///
    /// The voters are taken from the latest view of any running process in the lineage, or of any
    /// exited one if none is running.
    pub fn voter_memories(&self, lineage: Lineage) -> (Vec<Name>, usize) {
        let knows = |process: &&Process| {
            let mark = process.node.mark();
            mark.is_some_and(|mark| mark.lineage == lineage)
        };
        let know: Vec<&Process> = self.processes.iter().filter(knows).collect();
        let up = know.iter().any(|process| process.is_up());
        let last = know
            .into_iter()
            .filter(|process| process.is_up() == up)
            .max_by_key(|process| process.node.mark().map(|mark| mark.view));
        let Some(electorate) = last.and_then(|process| process.node.replica().electorate()) else {
            return (Vec::new(), 0);
        };
        let voters = &electorate.voters;
        let remembers = |voter: &&Voter| {
            let mut up = self.processes.iter().filter(|process| process.counts());
            let process = up.find(|process| process.launch.name == voter.name);
            match process {
                Some(process) => {
                    process.node.replica().voter().memory() == Some(voter.id) && knows(&process)
                }
                None => self.disks.holds(voter.name.as_str(), voter.id),
            }
        };
        let names = voters.iter().filter(remembers);
        (
            names.map(|voter| voter.name.clone()).collect(),
            voters.len(),
        )
    }

    /// The current simulation time.
    pub fn now(&self) -> Time {
        self.agenda.now()
    }

    /// The last lines of the trace, up to [`Options::trace_lines`](super::Options).
    pub fn last_lines(&self) -> impl Iterator<Item = &str> {
        self.trace.last()
    }

    /// A hash of everything that has happened so far.
    pub fn trace_hash(&self) -> u64 {
        self.trace.hash()
    }

    /// A process's node. For a process that has exited, this is its final state.
    pub fn node(&self, pid: Pid) -> &Node {
        &self.process(pid).node
    }

    /// Whether a process is running, paused or gone.
    pub fn condition(&self, pid: Pid) -> &Condition {
        &self.process(pid).condition
    }

    /// The current time on a process's own clock.
    pub fn clock(&self, pid: Pid) -> Time {
        self.process(pid).clock.read(self.now())
    }

    /// Converts a time on a process's own clock to simulation time.
    pub fn world_time(&self, pid: Pid, read: Time) -> Time {
        self.process(pid).clock.world(read)
    }

    /// All events that a process has emitted. Their `time` and `since` are in simulation time.
    pub fn events(&self, pid: Pid) -> &[Event] {
        &self.process(pid).events
    }

    /// Takes the events that all processes have emitted since the last call, in order. Their times
    /// are in simulation time.
    pub fn take_news(&mut self) -> Vec<(Pid, Event)> {
        std::mem::take(&mut self.news)
    }

    /// A process's traffic counters.
    pub fn traffic(&self, pid: Pid) -> Traffic {
        self.process(pid).traffic
    }

    /// The number of datagrams and connection attempts sent to a process's address, including those
    /// sent after it exited.
    pub fn sent_to(&self, pid: Pid) -> u64 {
        self.sent_to
            .get(&self.process(pid).launch.addr)
            .copied()
            .unwrap_or(0)
    }

    /// The address of a process's host.
    pub fn host(&self, pid: Pid) -> IpAddr {
        self.process(pid).launch.addr.ip()
    }

    /// All processes that were ever started, in start order.
    pub fn processes(&self) -> impl Iterator<Item = Pid> {
        self.processes.iter().map(|process| process.pid)
    }

    /// The running and paused processes, in start order. Excludes those with
    /// [`Launch::stranger`](crate::sim::Launch) and those that are waiting for their name.
    pub fn up(&self) -> Vec<Pid> {
        self.processes
            .iter()
            .filter(|process| process.counts())
            .map(|process| process.pid)
            .collect()
    }

    /// The state of `of` in the member table of `at`. `None` if the table has no record of it, or
    /// only a record of an older instance.
    pub fn state(&self, at: Pid, of: Pid) -> Option<State> {
        let MemberInfo {
            state, instance, ..
        } = self.node(at).member(self.launched(of).name.as_str())?;
        (instance >= self.node(of).me().instance).then_some(state)
    }

    /// Whether all running members have the same member table, in which exactly those members are
    /// alive.
    pub fn agrees(&self) -> bool {
        self.agrees_on(&[State::Alive])
    }

    /// Like [`Cluster::agrees`], but a running member may be in any of the states in `present`.
    pub fn agrees_on(&self, present: &[State]) -> bool {
        let up = self.up();
        let Some(first) = up.first() else { return true };
        let digest = self.node(*first).digest();
        if up.iter().any(|pid| self.node(*pid).digest() != digest) {
            return false;
        }
        let members = self.node(*first).members();
        let here = members.filter(|member| present.contains(&member.state));
        let is_here = |pid: &Pid| {
            self.state(*first, *pid)
                .is_some_and(|at| present.contains(&at))
        };
        here.count() == up.len() && up.iter().all(is_here)
    }

    /// Compares every node's member table with the events that it has emitted.
    pub fn check(&mut self) {
        if self.options.watch {
            let now = self.agenda.now();
            for process in &mut self.processes {
                let watch = &mut process.watch;
                watch.compare(&process.node, now, &mut self.findings);
                let (key_groups, launch) = (&self.key_groups, &process.launch);
                let at = (process.pid, launch);
                key_groups.check(at, &process.node, now, &mut self.findings);
            }
        }
    }

    /// The first thousand violations of the per-step properties. See
    /// [`Options::fail_fast`](super::Options).
    pub fn violations(&self) -> &[Violation] {
        self.findings.kept()
    }
}
