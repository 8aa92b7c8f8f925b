//! Priorities, eligibility, pauses and the back-off of failovers, over changes of coordinator.

use std::time::Duration;

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{
    Deferral, Failure, FailureKind, LockAnswer, LockError, LockId, LockOptions, Tags, Token,
    WaiterStanding, limits,
};

use super::{ask, leads, new, read_for, until_held};
use crate::support::*;
use crate::verdicts::{agreed, agreed_with, coordinator};

fn priority(priority: i16) -> LockOptions {
    let mut options = LockOptions::default();
    options.priority = priority;
    options
}

fn ineligible() -> LockOptions {
    let mut options = priority(100);
    options.ineligible = Some("behind".to_owned());
    options
}

/// The coordinator, which is the first member, holds the lock. The last member only asks.
struct Race {
    cluster: Cluster,
    pids: Vec<Pid>,
    ids: Vec<Option<LockId>>,
    token: Token,
}

impl Race {
    fn new(seed: u64) -> Race {
        Race::of(agreed(seed, 7))
    }

    fn of((mut cluster, mut pids): (Cluster, Vec<Pid>)) -> Race {
        let leader = coordinator(&cluster);
        pids.sort_by_key(|pid| Some(*pid) != leader);
        let first = cluster
            .lock_resumably(pids[0], new(None), 7)
            .expect("it succeeds");
        let token = until_held(&mut cluster, pids[0], first, 5_000).expect("it is free");
        let mut ids = vec![None; pids.len()];
        ids[0] = Some(first);
        Race {
            cluster,
            pids,
            ids,
            token,
        }
    }

    fn asker(&self) -> Pid {
        self.pids[self.pids.len() - 1]
    }

    fn wait(&mut self, at: usize, options: &LockOptions) {
        let nonce = self.cluster.now().as_nanos();
        self.ids[at] = self
            .cluster
            .lock_with(self.pids[at], new(None), options, nonce)
            .ok();
        self.run(200);
    }

    fn run(&mut self, millis: u64) {
        let up = self.cluster.up();
        assert_eq!(read_for(&mut self.cluster, &up, millis), []);
    }

    fn holder(&mut self) -> Option<usize> {
        let asker = self.asker();
        let holder = ask(&mut self.cluster, asker).holder?;
        self.token = holder.token;
        self.pids
            .iter()
            .position(|pid| self.cluster.launched(*pid).name == holder.member)
    }

    fn release(&mut self, at: usize) -> Option<usize> {
        self.cluster
            .unlock(self.pids[at], self.ids[at].expect("it succeeds"));
        self.run(200);
        self.holder()
    }

    fn crash(&mut self, at: usize) -> Option<usize> {
        self.cluster.crash_host(self.pids[at]);
        self.run(10_000);
        self.holder()
    }

    fn propose(&mut self, at: usize, lasted: u64) -> Option<Deferral> {
        let (pid, failure) = (
            self.pids[at],
            Failure::new(FailureKind::CheckFailed, "HTTP 500"),
        );
        let ticket =
            self.cluster
                .propose_failover(pid, (leads(), self.token), failure, secs(lasted));
        self.run(200);
        self.cluster
            .take_deferral(pid, ticket)
            .expect("an answer")
            .expect("it holds the lock")
    }

    fn pause(&mut self, time: Duration) -> Result<LockAnswer, LockError> {
        let ticket = self.cluster.pause_lock(self.asker(), leads(), time);
        self.run(200);
        self.cluster
            .take_lock_answer(self.asker(), ticket)
            .expect("an answer")
    }

    fn is_paused(&mut self, at: usize) -> bool {
        matches!(self.propose(at, 3_600), Some(Deferral::Paused { .. }))
    }

    fn standings(&mut self) -> Vec<(i16, WaiterStanding)> {
        let ticket = self.cluster.list_waiters(self.asker(), leads());
        self.run(200);
        let listed = self
            .cluster
            .take_succession(self.asker(), ticket)
            .expect("it succeeds")
            .expect("it succeeds");
        listed
            .waiters
            .into_iter()
            .map(|of| (of.priority, of.standing))
            .collect()
    }
}

#[test]
fn the_eligible_waiter_with_the_highest_priority_is_next_and_displaces_nobody() {
    let mut race = Race::new(1);
    for (at, options) in (1..).zip([priority(-1), ineligible(), priority(0), priority(5)]) {
        race.wait(at, &options);
    }
    race.run(20_000);
    assert_eq!(race.holder(), Some(0));
    let (ready, behind) = (
        WaiterStanding::Ready,
        WaiterStanding::Ineligible("behind".to_owned()),
    );
    assert_eq!(
        race.standings(),
        [
            (5, ready.clone()),
            (0, ready.clone()),
            (-1, ready),
            (100, behind)
        ]
    );
    assert_eq!(
        [0, 4, 3, 1].map(|at| race.release(at)),
        [Some(4), Some(3), Some(1), None]
    );
}

#[test]
fn an_ineligible_waiter_is_no_target_of_a_move_or_a_drain() {
    let mut race = Race::new(1);
    race.wait(1, &ineligible());
    let ticket = race
        .cluster
        .move_lock(race.asker(), (leads(), race.token), None, secs(1));
    race.cluster.drain_locks(race.pids[0]);
    race.run(40_000);
    let answer = race.cluster.take_lock_answer(race.asker(), ticket);
    assert_eq!(answer, Some(Err(LockError::Stale(leads()))));
    assert!(
        !race
            .cluster
            .node(race.pids[0])
            .locks()
            .is_moving(race.ids[0].unwrap())
    );
}

#[test]
fn a_drain_gives_a_holder_its_stop_timeout() {
    let mut race = Race::new(1);
    let mut options = priority(0);
    options.stop_timeout = Some(secs(90));
    race.wait(1, &options);
    assert_eq!(race.release(0), Some(1));
    race.wait(2, &priority(0));
    race.cluster.drain_locks(race.pids[1]);
    race.run(89_000);
    assert_eq!(read_for(&mut race.cluster, &race.pids, 3_000).len(), 1);
}

#[test]
fn the_order_holds_when_the_holder_and_the_coordinator_fail_together() {
    for seed in seeds(0..10) {
        let mut race = Race::new(seed);
        race.wait(1, &priority(9));
        assert_eq!(race.release(0), Some(1));
        race.wait(0, &priority(8));
        for (at, options) in (2..).zip([priority(0), ineligible(), priority(5)]) {
            race.wait(at, &options);
        }
        assert_eq!((race.propose(1, 0), race.release(1)), (None, Some(0)));
        race.wait(1, &priority(9));
        assert_eq!(race.crash(0), Some(4), "seed {seed}");
    }
}

#[test]
fn the_order_holds_after_a_loss_of_the_quorum_that_outlasts_all_leases() {
    for seed in seeds(0..10) {
        let mut race = Race::new(seed);
        (1..6).for_each(|at| race.wait(at, &priority(at as i16)));
        race.cluster.crash_host(race.pids[0]);
        race.cluster.set_silent(&race.pids[1..], true);
        race.run(12_000);
        race.cluster.set_silent(&race.pids[1..], false);
        race.run(15_000);
        assert_eq!(race.holder(), Some(5), "seed {seed}");
    }
}

#[test]
fn a_move_keeps_its_target_when_the_holder_and_the_coordinator_fail_together() {
    let mut race = Race::new(1);
    race.wait(1, &priority(9));
    race.wait(2, &priority(0));
    let to = race.cluster.launched(race.pids[2]).name.clone();
    race.cluster
        .move_lock(race.pids[0], (leads(), race.token), Some(to), secs(30));
    race.run(200);
    assert_eq!(race.crash(0), Some(2));
}

#[test]
fn failovers_back_off_once_every_candidate_has_failed() {
    let mut race = Race::new(1);
    (1..3).for_each(|at| race.wait(at, &priority(0)));
    for at in 0..2 {
        assert_eq!(
            (race.propose(at, 0), race.release(at)),
            (None, Some(at + 1))
        );
        race.wait(at, &priority(0));
    }
    for (at, seconds) in [(2, 10), (0, 20), (1, 40)] {
        assert_eq!(
            race.propose(at, seconds - 1),
            Some(Deferral::BackingOff { left_ms: 1_000 })
        );
        assert_eq!(
            (race.propose(at, seconds), race.release(at)),
            (None, Some((at + 1) % 3))
        );
        race.wait(at, &priority(0));
    }
    race.wait(3, &priority(0));
    assert_eq!(race.propose(2, 0), None, "a new candidate may do better");
}

#[test]
fn a_pause_outlives_holders_and_coordinators_and_expires() {
    let mut race = Race::new(1);
    (1..3).for_each(|at| race.wait(at, &priority(0)));
    assert_eq!(race.pause(secs(60)), Ok(LockAnswer::Done));
    assert!(race.is_paused(0));
    assert_eq!(race.crash(0), Some(1));
    race.run(48_000);
    assert!(race.is_paused(1));
    race.run(2_000);
    assert!(!race.is_paused(1));
}

#[test]
fn a_member_that_missed_the_end_of_a_pause_does_not_bring_it_back() {
    let mut race = Race::new(1);
    race.wait(1, &priority(0));
    race.wait(2, &priority(1));
    assert_eq!(race.pause(HOUR), Ok(LockAnswer::Done));
    race.cluster.set_silent(&[race.pids[1]], true);
    assert_eq!(race.pause(Duration::ZERO), Ok(LockAnswer::Done));
    race.cluster.crash_host(race.pids[0]);
    race.cluster.set_silent(&[race.pids[1]], false);
    race.run(10_000);
    assert_eq!(race.holder(), Some(2));
    assert!(!race.is_paused(2));
    let (node, now) = (
        race.cluster.node(race.pids[1]),
        race.cluster.clock(race.pids[1]),
    );
    assert_eq!(node.locks().paused(now), []);
}

#[test]
fn a_coordinator_whose_tags_hide_its_version_gets_the_priorities() {
    let mut race = Race::of(agreed_with(1, 4, |at| {
        let filler = "x".repeat(limits::TAGS_BYTES - 1);
        Launch {
            tags: Tags::new([("f", &filler)]).unwrap(),
            ..Launch::numbered(at)
        }
    }));
    (1..3).for_each(|at| race.wait(at, &priority(at as i16)));
    assert_eq!(race.release(0), Some(2));
}
