//! Work that fails, and the spreading of small groups.

use muster_swim::{ShardQuery, WaitReason};

use super::{GROUP, NONE, World, name, worker};
use crate::locks::checker::spread_faults;

impl World {
    fn failures(&self) -> Vec<usize> {
        self.workers.all.iter().map(|of| of.failures).collect()
    }

    fn failing(&mut self) -> Vec<u32> {
        let table = self.query(ShardQuery::Table(name(GROUP)));
        let failing = table.expect("the group exists").failing;
        failing.iter().map(|of| of.shard).collect()
    }
}

#[test]
fn a_broken_worker_is_held_back_and_tried_again_with_one_shard() {
    let mut world = World::new(1, 3, 12);
    let before = world.table();
    world.workers.all[0].broken.extend(0..12);
    world.run(1_000);
    assert_eq!(
        (world.loads(), world.failures()),
        (vec![0, 6, 6], vec![12, 0, 0])
    );
    assert_eq!(world.table().moved_since(&before), 4);
    let table = world
        .query(ShardQuery::Table(name(GROUP)))
        .expect("it exists");
    assert_eq!(table.failing.len(), 4);
    assert_eq!(
        (table.failing[0].failures, &*table.failing[0].failure.detail),
        (3, "no database")
    );
    world.run(14_000);
    assert_eq!(world.workers.all[0].waiting, Some(WaitReason::CrashLoop));
    assert_eq!(world.failing(), []);
    // Trials at about 20, 50, 100, 190 and 360 s.
    world.run(385_000);
    assert_eq!(
        (world.loads(), world.failures()),
        (vec![0, 6, 6], vec![12 + 5 * 3, 0, 0])
    );
    world.workers.all[0].broken.clear();
    world.run(320_000);
    assert_eq!(world.loads(), [4, 4, 4]);
    world.finish();
}

#[test]
fn a_shard_that_fails_everywhere_backs_off_and_disturbs_nothing() {
    for (workers, count) in [(3, 13), (4, 4), (2, 1)] {
        let mut world = World::new(1, workers, count);
        let (before, bad) = (world.table(), count - 1);
        for worker in &mut world.workers.all {
            worker.broken.insert(bad);
        }
        let acquired = world.workers.acquired;
        world.run(300_000);
        let failures = world.failures();
        let total: usize = failures.iter().sum();
        assert!(
            failures.iter().all(|count| *count > 0) && total < 75,
            "{failures:?}"
        );
        assert_eq!(
            world.workers.acquired - acquired,
            total as u64 - 1,
            "only it was granted"
        );
        assert!(world.workers.all.iter().all(|of| of.waiting.is_none()));
        assert_eq!(world.failing(), [bad]);
        for worker in &mut world.workers.all {
            worker.broken.clear();
        }
        world.run(27_000);
        assert_eq!((world.failing(), world.table().faults()), (vec![], vec![]));
        assert!(world.table().moved_since(&before) <= 1);
        world.finish();
    }
}

#[test]
fn a_failure_that_all_workers_share_disqualifies_none() {
    let mut world = World::new(1, 4, 16);
    for worker in &mut world.workers.all {
        worker.broken.extend(0..16);
    }
    world.run(60_000);
    for worker in &mut world.workers.all {
        worker.broken.clear();
    }
    world.run(27_000);
    assert_eq!((world.loads(), world.failing()), (vec![4; 4], vec![]));
    world.finish();
}

#[test]
fn a_shard_that_has_just_failed_once_can_move_to_a_new_worker() {
    let mut world = World::new(1, 1, 4);
    world.workers.all[0].broken.extend(0..4);
    while world.failures()[0] < 4 {
        world.run(1);
    }
    world.workers.all[0].broken.clear();
    world.run(1_000);
    assert_eq!((world.loads(), world.failing().len()), (vec![4], 4));
    let acquired = world.workers.acquired;
    world.start(1);
    world.run(2_000);
    assert_eq!(
        (world.loads(), world.workers.acquired - acquired),
        (vec![2, 2], 2)
    );
    world.finish();
}

#[test]
fn one_failure_moves_nothing() {
    let mut world = World::new(1, 3, 4);
    let (loads, shard) = (world.loads(), world.a_shard_of(0));
    world.workers.all[0].broken.insert(shard);
    while world.failures()[0] == 0 {
        world.run(1);
    }
    world.workers.all[0].broken.clear();
    world.run(60_000);
    assert_eq!(world.loads(), loads);
    assert!(world.workers.all[0].owned.contains_key(&shard));
    world.finish();
}

#[test]
fn a_broken_worker_is_better_than_none() {
    let mut world = World::new(1, 2, 4);
    world.workers.all[0].broken.extend(0..4);
    world.run(15_000);
    world.workers.all[0].broken.clear();
    world.kill(1);
    world.run(50);
    assert_eq!(world.loads(), [4, 0]);
    world.finish();
}

#[test]
fn small_groups_spread_over_the_members_with_the_fewest_moves() {
    let mut world = World::new(1, 0, 1);
    let groups: Vec<String> = (0..12).map(|job| format!("job{job}")).collect();
    let join = |world: &mut World, at| {
        for group in &groups {
            world.start_with(at, worker(group, 1));
        }
        world.run(10_000);
    };
    let faults = |world: &World| {
        let tables: Vec<_> = groups.iter().map(|of| world.workers.table(of)).collect();
        spread_faults(&tables, |worker| worker / 12)
    };
    join(&mut world, 0);
    join(&mut world, 1);
    assert_eq!((faults(&world), world.workers.acquired), (vec![], 12 + 6));
    join(&mut world, 2);
    assert_eq!((faults(&world), world.workers.acquired), (vec![], 18 + 4));

    world.cluster.crash_host(world.pids[6]);
    world.run(20_000);
    assert_eq!(
        world.workers.acquired, 22,
        "a new coordinator moves nothing"
    );
    world.cluster.crash_host(world.pids[0]);
    world.run(20_000);
    assert_eq!(faults(&world), NONE);
    assert_eq!(world.workers.acquired, 22 + 4);
    world.finish();
}
