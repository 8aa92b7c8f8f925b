//! Restarts of workers: grace periods, names, and crash loops.

use std::collections::BTreeMap;

use muster_swim::{NewWorker, ShardQuery, ShardState, WaitReason};

use super::{GROUP, NONE, World, name, worker};
use crate::support::*;

fn named(number: usize, grace: u64) -> NewWorker {
    let mut new = worker(GROUP, 30);
    (new.name, new.grace) = (Some(name(&format!("w{number}"))), secs(grace));
    new
}

fn deployed(grace: u64) -> World {
    let mut world = World::new(1, 0, 30);
    for at in 0..4 {
        world.start_with(at, named(at, grace));
    }
    world.settle(500);
    world
}

fn shards_by_name(world: &World) -> BTreeMap<String, Vec<u32>> {
    let live = world.workers.live().into_iter();
    let workers = live.map(|number| &world.workers.all[number]);
    let named = workers.filter_map(|of| Some((of.new.name.as_ref()?.to_string(), of)));
    named
        .map(|(name, of)| (name, of.owned.keys().copied().collect()))
        .collect()
}

#[test]
fn a_rolling_deploy_with_grace_changes_no_shards_worker() {
    for style in ["kill", "leave", "slow", "overlap"] {
        let mut world = deployed(30);
        let (before, acquired) = (shards_by_name(&world), world.workers.acquired);
        for at in 0..4 {
            if style == "overlap" {
                let next = world.start_with(at + 1, named(at, 30));
                world.run(500);
                let waiting = world.workers.all[next].waiting;
                assert_eq!(waiting, Some(WaitReason::NameInUse));
            }
            if ["slow", "overlap"].contains(&style) {
                world.workers.all[at].slowness = secs(2);
            }
            match style {
                "kill" => world.kill(at),
                _ => world.workers.all[at].is_leaving = true,
            }
            world.run(10_000);
            if style != "overlap" {
                world.start_with(at + 1, named(at, 30));
            }
            world.settle(50);
        }
        assert_eq!(shards_by_name(&world), before, "{style}");
        assert_eq!(world.workers.acquired - acquired, 30, "{style}");
        world.finish();
    }
}

#[test]
fn a_worker_that_returns_shares_its_reserved_shards_with_newcomers() {
    let mut world = World::new(1, 0, 30);
    world.start_with(0, named(0, 600));
    world.settle(50);
    world.kill(0);
    world.start_with(1, named(1, 600));
    world.run(1_000);
    world.start_with(0, named(0, 600));
    world.run(50);
    assert_eq!(world.loads(), [0, 15, 15]);
    assert_eq!(world.workers.acquired, 60, "no work started in vain");
    world.finish();
}

#[test]
fn shards_move_when_the_grace_period_is_over() {
    let mut world = deployed(10);
    let (before, shard) = (world.table(), world.a_shard_of(1));
    world.kill(1);
    world.run(9_900);
    assert_eq!(world.table().moved_since(&before), 0);
    let table = world.query(ShardQuery::Shard(name(GROUP), shard));
    let state = &table.expect("the shard exists").shards[0].state;
    assert_eq!(*state, ShardState::Reserved(name("w1")));
    world.settle(200);
    assert_eq!(world.table().needless_moves(&before), NONE);
    world.finish();
}

#[test]
fn a_grace_period_survives_a_graceful_change_of_coordinator() {
    let mut world = deployed(30);
    let before = shards_by_name(&world);
    world.kill(1);
    world.run(100);
    world.cluster.leave(world.pids[6]);
    world.run(10_000);
    world.start_with(1, named(1, 30));
    world.settle(50);
    assert_eq!(shards_by_name(&world), before);
    world.finish();
}

#[test]
fn more_grace_periods_than_fit_into_a_message_survive_a_handover() {
    const WORKERS: usize = 600;
    let mut world = World::new(1, 0, WORKERS as u32);
    for number in 0..WORKERS {
        let mut new = worker(GROUP, world.count);
        (new.name, new.grace) = (Some(name(&format!("{number:0128}"))), secs(30));
        world.start_with(number % 3, new);
    }
    world.settle(5_000);
    (1..WORKERS).for_each(|number| world.kill(number));
    world.run(500);
    world.cluster.leave(world.pids[6]);
    world.run(10_000);
    assert_eq!(world.loads()[0], 1);
    world.finish();
}

#[test]
fn a_rolling_deploy_without_grace_moves_no_shard_again_and_again() {
    let mut world = World::new(1, 10, 100);
    let mut moves: BTreeMap<u32, Vec<u64>> = BTreeMap::new();
    for at in 0..20 {
        match at % 2 {
            0 => world.workers.all[at / 2].is_leaving = true,
            _ => drop(world.start(at / 2)),
        }
        world.run(100);
        for (shard, token) in world.table().workers.into_values().flatten() {
            moves.entry(shard).or_default().push(token);
        }
    }
    moves.values_mut().for_each(Vec::dedup);
    let most = moves.values().map(|tokens| tokens.len() - 1).max();
    assert_eq!(most, Some(2), "away and back");
    world.finish();
}

#[test]
fn a_worker_in_a_crash_loop_soon_stops_taking_shards() {
    let mut world = World::new(1, 3, 12);
    let mut moved = Vec::new();
    for _ in 0..10 {
        let (acquired, crashing) = (world.workers.acquired, world.start(3));
        world.run(3_000);
        world.kill(crashing);
        world.run(1_000);
        moved.push(world.workers.acquired - acquired);
    }
    assert_eq!(moved, [6, 6, 6, 6, 0, 0, 0, 0, 0, 0]);
    let fixed = world.start(3);
    world.run(31_000);
    assert_eq!(
        world.workers.all[fixed].waiting,
        Some(WaitReason::CrashLoop)
    );
    world.run(1_100);
    assert_eq!(world.workers.all[fixed].owned.len(), 3);
    world.finish();
}

#[test]
fn the_only_worker_gets_the_shards_even_in_a_crash_loop() {
    let mut world = World::new(1, 0, 12);
    for _ in 0..6 {
        let crashing = world.start(0);
        world.run(100);
        assert_eq!(world.workers.all[crashing].owned.len(), 12);
        world.kill(crashing);
    }
    world.finish();
}
