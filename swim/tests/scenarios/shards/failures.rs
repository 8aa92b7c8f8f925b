//! Shards while hosts, agents, the network and the coordinator fail.

use muster_swim::sim::{Condition, Launch};
use muster_swim::{Config, ShardCause, ShardError, WaitReason, WorkerUpdate};

use super::{GROUP, NONE, World, name, worker};
use crate::support::*;
use crate::verdicts::{agreed_with, coordinator};
use crate::verdicts_under_faults::voting;

#[test]
fn the_shards_of_a_host_that_is_switched_off_move_after_their_lease() {
    for seed in seeds(0..5) {
        let mut world = World::new(seed, 6, 60);
        let (before, shard) = (world.table(), world.a_shard_of(0));
        world.cluster.crash_host(world.pids[0]);
        world.run(3_900);
        assert_eq!(world.loads(), [0, 12, 12, 12, 12, 12]);
        assert_eq!(world.table().needless_moves(&before), NONE);
        assert_eq!(world.cause(shard), ShardCause::NotRenewed);
        world.finish();
    }
}

#[test]
fn a_change_of_coordinator_moves_nothing_and_the_next_join_need_not_wait() {
    for seed in seeds_for_cases(0..12, 3) {
        let mut world = World::new(seed, 6, 64);
        let (before, old) = (world.table(), world.pids[6]);
        match seed % 3 {
            0 => world.cluster.leave(old),
            1 => world.cluster.crash(old),
            _ => world.cluster.crash_host(old),
        }
        while coordinator(&world.cluster).is_none_or(|new| new == old) {
            world.run(5);
        }
        world.run(300);
        assert_eq!(world.table(), before);
        world.start(0);
        world.settle(500);
        world.run(10_000);
        assert_eq!(world.workers.live().len(), 7);
        assert_eq!(world.table().needless_moves(&before), NONE);
        world.finish();
    }
}

/// The old coordinator's last grants may still be on their way when the new one starts.
#[test]
fn a_change_of_coordinator_during_a_move_gives_no_shard_two_owners() {
    for seed in seeds(0..60) {
        let mut world = World::new(seed, 3, 24);
        let old = world.pids[6];
        let (from, to) = (world.cluster.host(old), world.cluster.host(world.pids[3]));
        let late = seed % 3 == 0;
        world.start(3);
        let pause = std::time::Duration::from_micros(200 * (seed / 2));
        let step = std::time::Duration::from_micros(100);
        world.workers.run(&mut world.cluster, pause, step);
        if late {
            world.cluster.network().cut(from, to);
        }
        match seed % 2 {
            0 => world.cluster.leave(old),
            _ => world.cluster.pause(old),
        }
        world.run(1_500);
        world.cluster.network().heal();
        if *world.cluster.condition(old) == Condition::Paused {
            world.cluster.resume(old);
        }
        world.run(8_000);
        assert_eq!(world.loads(), [6; 4]);
        world.finish();
    }
}

#[test]
fn a_claim_overrules_another_count_at_a_new_coordinator() {
    let mut world = World::new(2, 1, 8);
    let (before, old) = (world.table(), world.pids[6]);
    world.cluster.pause(world.pids[0]);
    world.cluster.leave(old);
    world.run(300);
    let other = world.start_with(1, worker(GROUP, 4));
    world.run(300);
    let waiting = world.workers.all[other].waiting;
    assert_eq!(waiting, Some(WaitReason::Recovering));
    world.cluster.resume(world.pids[0]);
    world.run(5_000);
    let (group, count) = (name(GROUP), 8);
    let refused = WorkerUpdate::Refused(ShardError::OtherCount { group, count });
    assert_eq!(world.last(other), Some(refused));
    assert_eq!(world.table(), before);
    world.finish();
}

#[test]
fn a_worker_that_was_cut_off_does_not_get_its_shards_back() {
    for seed in seeds(0..20) {
        let mut world = World::new(seed, 3, 12);
        world.cluster.partition(&[world.pids[0]]);
        world.run(3_330 + seed * 50);
        world.cluster.network().heal();
        world.run(8_000);
        let is_lost = world.last(0) == Some(WorkerUpdate::Lost(ShardCause::NotRenewed));
        assert!(is_lost || seed < 10);
        assert_eq!(world.loads(), if is_lost { [0, 6, 6] } else { [4; 3] });
        world.finish();
    }
}

#[test]
fn a_move_ends_well_if_the_intended_owner_dies() {
    let mut world = World::new(1, 3, 12);
    (0..3).for_each(|at| world.workers.all[at].slowness = ms(500));
    let acquired = world.workers.acquired;
    world.start(3);
    world.run(100);
    world.kill(3);
    world.run(500);
    assert_eq!(world.loads(), [4, 4, 4, 0]);
    assert_eq!(world.workers.acquired - acquired, 3);
    world.finish();
}

#[test]
fn a_move_does_not_wait_for_an_unreachable_worker() {
    let mut world = World::new(1, 4, 8);
    world.cluster.crash_host(world.pids[0]);
    world.start(4);
    world.start(5);
    world.start(6);
    world.run(50);
    let reachable: usize = world.loads()[4..].iter().sum();
    assert!(reachable >= 2, "{:?}", world.loads());
    world.finish();
}

#[test]
fn a_lost_notification_delays_a_move_by_one_renewal() {
    let mut world = World::new(1, 1, 8);
    world.cluster.pause(world.pids[0]);
    world.start(1);
    world.run(20);
    world.cluster.reset_streams(world.pids[6]);
    let (from, to) = (world.pids[6], world.pids[0]);
    let (from, to) = (world.cluster.host(from), world.cluster.host(to));
    world.cluster.network().cut(from, to);
    world.run(1_100);
    world.cluster.network().heal();
    world.cluster.resume(world.pids[0]);
    world.settle(1_500);
    assert_eq!(world.loads(), [4, 4]);
    world.finish();
}

#[test]
fn without_a_quorum_owners_are_notified_in_time_and_nothing_is_granted() {
    let mut world = World::new(1, 6, 4);
    let owners: Vec<bool> = world.loads().iter().map(|load| *load > 0).collect();
    let voters = voting(&world.cluster, &world.pids);
    for voter in &voters {
        world.cluster.partition(&[*voter]);
        let others: Vec<_> = voters.iter().copied().filter(|of| of != voter).collect();
        world.cluster.separate(&[*voter], &others);
    }
    while world.loads() != [0; 6] {
        world.run(5);
        let mut owners = world.workers.all.iter().filter(|of| !of.owned.is_empty());
        assert!(owners.all(|worker| world.cluster.now() < worker.until));
    }
    world.run(10_000);
    for (worker, was_owner) in world.workers.all.iter().zip(owners) {
        let lost = was_owner.then_some(WorkerUpdate::Lost(ShardCause::NotRenewed));
        assert_eq!((&worker.last, worker.owned.len()), (&lost, 0));
    }
    world.cluster.network().heal();
    world.settle(30_000);
    assert_eq!(world.loads().iter().sum::<usize>(), 4);
    world.finish();
}

#[test]
fn restarting_every_agent_in_turn_moves_nothing() {
    for seed in seeds_for_cases(0..6, 2) {
        let mut world = World::new(seed, 7, 64);
        let before = world.table();
        for pid in world.pids.clone() {
            match seed % 2 {
                0 => world.cluster.leave(pid),
                _ => world.cluster.crash(pid),
            }
            while *world.cluster.condition(pid) == Condition::Running {
                world.run(5);
            }
            world.run(100);
            let seeds = world.pids.iter().map(|of| world.cluster.launched(*of).addr);
            let launch = world.cluster.launched(pid).clone();
            let launch = seeds.fold(launch, |launch, seed| launch.seed(seed));
            world.cluster.launch(launch);
            world.run(5_000);
        }
        assert_eq!((world.workers.resumed, world.table()), (7, before));
        world.finish();
    }
}

/// The agent got a grant that its worker never read, and a release that it never passed on.
#[test]
fn a_resumed_worker_gets_the_grants_that_it_missed_and_not_those_that_it_released() {
    let mut world = World::new(1, 2, 8);
    let (pid, released) = (world.pids[0], world.a_shard_of(0));
    let token = world.workers.all[0].owned[&released].token;
    world.kill(1);
    world.cluster.run_for(ms(20));
    world.cluster.crash(pid);
    world.cluster.take_worker_updates(pid);
    let owned = world.workers.all[0].owned.get_mut(&released);
    owned.expect("it owns the shard").stops = Some(world.cluster.now());
    let seed = world.cluster.launched(world.pids[6]).addr;
    let launch = world.cluster.launched(pid).clone().seed(seed);
    world.cluster.launch(launch);
    world.settle(1_500);
    assert!(world.workers.all[0].owned[&released].token > token);
    world.finish();
}

/// A worker stops when a third of its lease is left, so the next renewal must arrive before then.
#[test]
fn a_worker_keeps_running_when_the_next_coordinator_grants_shorter_leases() {
    let (mut cluster, pids) = agreed_with(1, 5, |at| match at {
        0 => Launch::numbered(at),
        _ => Launch::numbered(at).config(Config::fast()),
    });
    assert_eq!(coordinator(&cluster), Some(pids[0]));
    let joined = cluster.join_group(pids[1], worker(GROUP, 4), 1);
    let id = joined.expect("a valid request");
    let (mut stops_at, mut length) = (None, ms(0));
    for step in 0..1_000 {
        if step == 500 {
            assert!(length > secs(2), "{length:?}");
            cluster.retire(pids[0]);
        }
        cluster.run_for(ms(10));
        let now = cluster.clock(pids[1]);
        assert!(stops_at.is_none_or(|at| now + ms(100) < at), "step {step}");
        for (.., update) in cluster.take_worker_updates(pids[1]) {
            if let WorkerUpdate::Held { until, lease, .. } = update {
                (stops_at, length) = (Some(now + (until.since(now) - lease / 3)), lease);
                cluster.note_worker_read(pids[1], id);
            }
        }
    }
    assert!(length <= ms(1_500), "{length:?}");
}
