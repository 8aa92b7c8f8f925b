//! Shards in a cluster of mixed releases.

use muster_swim::sim::Launch;
use muster_swim::{ShardError, WorkerUpdate};

use super::World;
use crate::support::*;
use crate::verdicts::{agreed, agreed_with};
use crate::verdicts_under_faults::voting;

#[test]
fn a_worker_is_refused_while_a_voter_is_too_old() {
    // The first member is the coordinator.
    for (old, protocol) in [(0, 1), (0, 4), (2, 1), (2, 4)] {
        let cluster = agreed_with(1, 3, |at| {
            let mut launch = Launch::numbered(at);
            if at == old {
                launch.config.protocol = protocol;
            }
            launch
        });
        let mut world = World::of(cluster, 4);
        world.start(0);
        world.run(2_000);
        let too_old = ShardError::TooOld(Launch::numbered(old).name);
        assert_eq!(world.last(0), Some(WorkerUpdate::Refused(too_old)));
    }
}

#[test]
fn no_old_member_becomes_a_voter_while_there_are_workers() {
    for seed in seeds(0..12) {
        let mut world = World::of(agreed(seed, 5), 4);
        world.start(0);
        world.settle(500);
        let before = world.table();
        let contact = world.cluster.launched(world.pids[0]).addr;
        let mut launch = Launch::numbered(5).seed(contact);
        launch.config.protocol = [1, 4][seed as usize % 2];
        let old = world.cluster.launch(launch);
        world.run(5_000);
        match seed / 2 % 3 {
            0 => world.cluster.crash_host(world.pids[1]),
            1 => world.cluster.crash_host(world.pids[4]),
            _ => world.cluster.retire(world.pids[4]),
        }
        let votes =
            |world: &World, pid| voting(&world.cluster, &[world.pids[0], pid]).contains(&pid);
        for _ in 0..300 {
            world.run(100);
            assert!(!votes(&world, old));
        }
        assert_eq!(world.table(), before);
        if seed < 6 {
            let new = world.cluster.launch(Launch::numbered(6).seed(contact));
            world.run(5_000);
            assert!(votes(&world, new));
        } else {
            world.kill(0);
            world.run(21_000);
            assert!(votes(&world, old));
        }
    }
}
