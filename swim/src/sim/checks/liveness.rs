//! The `somebody-decides` property: there is a coordinator while most voters are healthy.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Findings, Property, Violation};
use crate::agreed_state::{Lineage, Voters};
use crate::base::Time;
use crate::node::Lifecycle;
use crate::sim::network::Network;
use crate::sim::process::{Condition, Pid, Process};

/// The interval between checks.
const EVERY: Duration = Duration::from_millis(250);

/// An election may take `WITHIN` or `LEASES` leases, whichever is longer. One lease has to expire,
/// restarted voters wait out another, and the rest allows for competing candidates.
const WITHIN: Duration = Duration::from_secs(10);
const LEASES: u32 = 4;

/// Tracks the histories that have a healthy quorum but no coordinator.
#[derive(Debug, Default)]
pub(in crate::sim) struct LivenessCheck {
    next: Time,
    quorums: Vec<Quorum>,
}

/// A majority of one configuration's voters that are healthy and can all reach each other.
#[derive(Debug)]
struct Quorum {
    lineage: Lineage,
    configuration: u32,
    voters: Vec<Pid>,
    since: Time,
}

impl LivenessCheck {
    pub(in crate::sim) fn is_due(&self, now: Time) -> bool {
        self.next <= now
    }

    /// Runs the check. The callback returns whether a process's disk is healthy.
    pub(in crate::sim) fn check(
        &mut self,
        processes: &[Process],
        network: &Network,
        is_healthy: impl Fn(&Process) -> bool,
        now: Time,
        found: &mut Findings,
    ) {
        self.next = now + EVERY;
        let lineage = |one: &Process| one.node.mark().map(|mark| mark.lineage);
        let up = || processes.iter().filter(|one| one.is_up());
        let decides = |one: &&Process| one.node.decides(one.clock.read(now));
        let decided: BTreeSet<Lineage> = up().filter(decides).filter_map(lineage).collect();
        let lineages: BTreeSet<Lineage> = up().filter_map(lineage).collect();
        let mut before = std::mem::take(&mut self.quorums);
        if lineages.is_subset(&decided) {
            return;
        }
        // This takes quadratic time, so it only runs when a coordinator is missing.
        let healthy = processes
            .iter()
            .filter(|one| can_vote(one) && is_healthy(one) && can_be_found(one, processes))
            .filter(|one| is_newest_instance(one, processes));
        let healthy: Vec<&Process> = healthy.collect();
        for of in lineages.difference(&decided).copied() {
            let here = healthy.iter().filter(|one| lineage(one) == Some(of));
            let here: Vec<&Process> = here.copied().collect();
            let last = here
                .iter()
                .max_by_key(|one| one.node.mark().map(|mark| mark.view));
            let Some(last) = last.copied() else { continue };
            let Some(electorate) = last.node.replica().electorate() else {
                continue;
            };
            let at = before.iter().position(|quorum| quorum.lineage == of);
            let waits = at.map(|at| before.swap_remove(at));
            let still = waits.filter(|quorum| quorum.holds(electorate, last, &here, network));
            let quorum = still.or_else(|| {
                Some(Quorum {
                    lineage: of,
                    configuration: electorate.configuration,
                    voters: connected(electorate, last, &here, network)?,
                    since: now,
                })
            });
            let Some(mut quorum) = quorum else { continue };
            let lease = here.iter().map(|one| one.node.settings().lease).max();
            let within = WITHIN.max(lease.unwrap_or_default() * LEASES);
            if now.since(quorum.since) > within {
                found.push(Violation {
                    property: Property::SomebodyDecides,
                    at: now,
                    process: String::new(),
                    text: format!(
                        "no coordinator, although a quorum is healthy: {quorum:?} of {electorate:?}"
                    ),
                });
                quorum.since = now;
            }
            self.quorums.push(quorum);
        }
    }
}

impl Quorum {
    fn holds(
        &self,
        electorate: &Voters,
        last: &Process,
        here: &[&Process],
        network: &Network,
    ) -> bool {
        let voters = here.iter().filter(|one| self.voters.contains(&one.pid));
        let voters: Vec<&Process> = voters.copied().collect();
        self.configuration == electorate.configuration
            && voters.len() == self.voters.len()
            && voters.iter().all(|one| votes(one, electorate))
            && reach_each_other(&voters, last, network)
    }
}

/// Whether a process is responsive and is not leaving.
fn can_vote(process: &Process) -> bool {
    let stays = match process.node.lifecycle() {
        Lifecycle::Joining | Lifecycle::Member => true,
        Lifecycle::Leaving | Lifecycle::Left | Lifecycle::Removed => false,
    };
    process.condition == Condition::Running
        && process.counts()
        && process.gate.is_none()
        && process.late.has_no_delay()
        && stays
}

/// Whether others can know a process's address. Two members that restart at new addresses at the
/// same time can only find each other through a third.
fn can_be_found(process: &Process, processes: &[Process]) -> bool {
    let (name, addr) = (&process.launch.name, process.launch.addr);
    let mut namesakes = processes.iter().filter(|one| one.launch.name == *name);
    let before = namesakes.rfind(|one| one.pid < process.pid);
    let knows = |other: &Process| {
        let held = other.node.record_of(name.as_str());
        other.pid != process.pid && other.counts() && held.is_some_and(|held| held.addr == addr)
    };
    before.is_none_or(|before| before.launch.addr == addr) || processes.iter().any(knows)
}

/// Whether no member knows a newer instance with the process's name. That can happen after its
/// clock was set back. It finds out when it pings another member, and then takes a higher number.
fn is_newest_instance(process: &Process, processes: &[Process]) -> bool {
    let instance = process.node.me().instance;
    let knows_newer = |other: &Process| {
        let held = other.node.record_of(process.launch.name.as_str());
        other.counts() && held.is_some_and(|held| held.instance > instance)
    };
    !processes.iter().any(knows_newer)
}

fn votes(process: &Process, electorate: &Voters) -> bool {
    let memory = process.node.replica().voter().memory();
    let mut voters = electorate.voters.iter();
    voters.any(|voter| voter.name == process.launch.name && Some(voter.id) == memory)
}

/// Whether a process knows the current voters, or can learn them from a voter that it knows. A
/// member that was appointed while it was away, and knows none of the remaining voters, cannot
/// authenticate them.
fn can_learn(process: &Process, electorate: &Voters, here: &[&Process]) -> bool {
    let knows = |one: &Process| {
        let known = one.node.replica().electorate();
        known.is_some_and(|known| known.configuration == electorate.configuration)
    };
    let Some(known) = process.node.replica().electorate() else {
        return true;
    };
    knows(process) || here.iter().any(|one| knows(one) && votes(one, known))
}

/// Whether `voters` and `last` can all reach each other. `last` has the latest view, so the others
/// can learn the current voters from it.
fn reach_each_other(voters: &[&Process], last: &Process, network: &Network) -> bool {
    let hosts = voters.iter().copied().chain([last]);
    let hosts: Vec<_> = hosts.map(|one| one.launch.addr.ip()).collect();
    let good = |from| hosts.iter().all(|to| network.is_healthy(from, *to));
    hosts.iter().all(|from| good(*from))
}

/// The first majority of the voters whose members can all reach each other.
fn connected(
    electorate: &Voters,
    last: &Process,
    here: &[&Process],
    network: &Network,
) -> Option<Vec<Pid>> {
    let voters = here
        .iter()
        .filter(|one| votes(one, electorate) && can_learn(one, electorate, here));
    let voters: Vec<&Process> = voters.copied().collect();
    let most = electorate.voters.len() / 2 + 1;
    let sets = 0..1_u32.checked_shl(u32::try_from(voters.len()).ok()?)?;
    let mut quorums = sets
        .filter(|set| set.count_ones() as usize == most)
        .map(|set| {
            let chosen = voters
                .iter()
                .enumerate()
                .filter(|(at, _)| set >> at & 1 == 1);
            chosen.map(|(_, one)| *one).collect::<Vec<&Process>>()
        });
    let quorum = quorums.find(|quorum| reach_each_other(quorum, last, network))?;
    Some(quorum.iter().map(|one| one.pid).collect())
}
