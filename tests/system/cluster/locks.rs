//! Leader election among five hosts, with faults in the leader, its agent and the coordinator.

use std::time::Duration;

use muster_tests::{Candidate, Cluster, Cut, Leaders, Options, Term};
use rustix::process::Signal;

use crate::TIMEOUT;

/// Longer than any lease.
const LEASE: Duration = Duration::from_secs(6);

const HOSTS: usize = 5;

struct Race {
    cluster: Cluster,
    leaders: Leaders,
    candidates: Vec<Candidate>,
    _folder: tempfile::TempDir,
}

impl Race {
    fn new() -> Race {
        let cluster = Cluster::formed(Options::of(HOSTS));
        let folder = tempfile::tempdir().expect("a temporary folder");
        let leaders = Leaders::new(folder.path());
        let candidates = (1..=HOSTS).map(|number| leaders.candidate(cluster.host(number)));
        let candidates = candidates.collect();
        Race {
            cluster,
            leaders,
            candidates,
            _folder: folder,
        }
    }

    /// The host number of the current leader.
    fn leader(&self) -> usize {
        let led = self.leaders.led();
        led.last().expect("somebody leads").number()
    }

    /// Waits until there have been `count` leaders.
    fn wait_led(&self, count: usize, what: &str) {
        self.cluster.wait(TIMEOUT, what, |_| {
            let led = self.leaders.led();
            let enough = led.len() >= count;
            enough.then_some(()).ok_or_else(|| format!("{led:?}"))
        });
        self.check();
    }

    fn check(&self) {
        if let Err(why) = self.leaders.check() {
            self.cluster.fail(&why);
        }
    }

    /// Waits for the next leader after a fault.
    fn next(&self, before: &[Term], what: &str) {
        self.wait_led(before.len() + 1, what);
    }

    fn again(&mut self, number: usize) {
        self.candidates[number - 1] = self.leaders.candidate(self.cluster.host(number));
    }
}

#[test]
fn a_failed_leader_terminates_before_its_successor_starts() {
    let mut race = Race::new();
    race.wait_led(1, "there is a leader");

    let (led, leader) = (race.leaders.led(), race.leader());
    race.candidates[leader - 1].signal(Signal::KILL);
    race.next(&led, "there is a new leader when the first is killed");
    race.again(leader);

    let (led, leader) = (race.leaders.led(), race.leader());
    race.candidates[leader - 1].signal(Signal::STOP);
    race.next(&led, "there is a new leader when the first is stopped");
    race.candidates[leader - 1].signal(Signal::CONT);
    race.again(leader);

    let (led, leader) = (race.leaders.led(), race.leader());
    race.cluster.host(leader).pause();
    race.next(
        &led,
        "there is a new leader when the first one's agent is stopped",
    );
    race.cluster.host(leader).resume();

    let (led, leader) = (race.leaders.led(), race.leader());
    let cuts = [Cut::Incoming(vec![leader]), Cut::Outgoing(vec![leader])];
    race.cluster.network().impose(&cuts);
    race.next(
        &led,
        "there is a new leader when the host of the first is cut off",
    );
    race.cluster.network().heal();

    let (led, leader) = (race.leaders.led(), race.leader());
    race.cluster.host_mut(leader).kill();
    race.next(
        &led,
        "there is a new leader when the first one's agent is killed",
    );
    race.cluster.start(leader);
    race.cluster.hold(
        LEASE,
        "the restarted agent does not restore the lost lock",
        |_| race.leaders.check(),
    );
}

#[test]
fn the_leader_keeps_its_lock_while_its_own_agent_restarts() {
    let mut race = Race::new();
    race.wait_led(1, "there is a leader");
    let (led, leader) = (race.leaders.led(), race.leader());
    race.cluster.host(leader).terminate();
    let host = race.cluster.host_mut(leader);
    host.wait_exit(TIMEOUT).expect("it leaves");
    race.cluster.start(leader);
    race.cluster.wait_all_see_all();
    race.cluster.host_mut(leader).kill();
    race.cluster.start(leader);
    race.cluster.hold(LEASE, "the leader stays", |_| {
        let now = race.leaders.led();
        (now == led).then_some(()).ok_or_else(|| format!("{now:?}"))
    });
    race.candidates[leader - 1].signal(Signal::KILL);
    race.next(&led, "there is a new leader when the first is killed");
}

#[test]
fn the_leader_keeps_its_lock_while_all_other_agents_restart() {
    let mut race = Race::new();
    race.wait_led(1, "there is a leader");
    let (led, leader) = (race.leaders.led(), race.leader());
    for number in (1..=HOSTS).filter(|number| *number != leader) {
        race.cluster.host(number).terminate();
        let host = race.cluster.host_mut(number);
        host.wait_exit(TIMEOUT).expect("it leaves");
        race.cluster.start(number);
        race.cluster.wait_all_see_all();
    }
    let stays = |race: &Race| {
        let now = race.leaders.led();
        (now == led).then_some(()).ok_or_else(|| format!("{now:?}"))
    };
    race.cluster
        .hold(LEASE, "the leader stays", |_| stays(&race));
    // Kill the coordinator, unless it is on the leader's host.
    let decides = race.cluster.coordinator();
    if decides != leader {
        race.cluster.host_mut(decides).kill();
        race.cluster
            .hold(LEASE, "the leader stays without a coordinator", |_| {
                stays(&race)
            });
    }
    race.check();
    let led = race.leaders.led();
    race.candidates[leader - 1].signal(Signal::KILL);
    race.next(
        &led,
        "a waiter whose agent was restarted becomes the leader",
    );
}
