//! Shards at their limits.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the real CPU time is printed, and decides nothing"
)]

use std::sync::LazyLock;
use std::time::Instant;

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{ShardError, ShardLimit, WorkerUpdate, limits};

use super::{World, worker};
use crate::support::*;
use crate::verdicts::coordinator;

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

fn resident_kb() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find(|line| line.starts_with("VmRSS"));
    let number = line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
    number.unwrap_or_default()
}

fn refusal(world: &mut World, at: usize, group: &str, count: u32) -> Option<ShardLimit> {
    let number = world.start_with(at, worker(group, count));
    world.run(50);
    match world.last(number)? {
        WorkerUpdate::Refused(ShardError::Full(limit)) => Some(limit),
        other @ (WorkerUpdate::Refused(_)
        | WorkerUpdate::Waiting(_)
        | WorkerUpdate::Held { .. }
        | WorkerUpdate::Revoked { .. }
        | WorkerUpdate::Lost(_)
        | WorkerUpdate::Left) => panic!("{other:?}"),
    }
}

#[test]
fn more_than_the_limits_is_refused_until_there_is_room() {
    let mut world = World::new(1, 0, 1);
    for group in 0..4 {
        assert_eq!(refusal(&mut world, 0, &format!("big{group}"), 4096), None);
    }
    assert_eq!(refusal(&mut world, 0, "more", 1), Some(ShardLimit::Shards));
    world.kill(0);
    for group in 3..limits::GROUPS {
        assert_eq!(refusal(&mut world, 1, &format!("small{group}"), 1), None);
    }
    assert_eq!(refusal(&mut world, 0, "more", 1), Some(ShardLimit::Groups));
    for _ in 0..limits::MEMBER_WORKERS {
        world.start_with(2, worker("small3", 1));
    }
    assert_eq!(
        refusal(&mut world, 2, "small3", 1),
        Some(ShardLimit::Workers)
    );
    world.finish();
}

/// Every member has a worker in the largest group, and in three of the others.
/// `MUSTER_SIM_MEMBERS=50` runs this at a tenth of the size.
#[test]
fn a_change_of_coordinator_at_the_limits_loses_and_moves_no_shard() {
    let members = setting("MUSTER_SIM_MEMBERS").unwrap_or(limits::WORKER_MEMBERS);
    let scaled = |limit: usize| limit * members / limits::WORKER_MEMBERS;
    let (largest, small) = (scaled(4096), scaled(limits::GROUPS) - 1);
    let rest = scaled(limits::SHARDS) - largest;
    let mut counts = vec![largest];
    counts.extend((0..small).map(|group| rest / small + usize::from(group < rest % small)));
    let mut quiet = options();
    quiet.watch = false;
    let mut cluster = Cluster::new(1, quiet);
    // The workers are on members that never vote, so that none stops with a coordinator.
    let launch = |at| match at < 7 {
        true => Launch::numbered(at),
        false => non_voting(at),
    };
    let pids: Vec<Pid> = (0..7 + members)
        .map(|at| cluster.launch(launch(at)))
        .collect();
    cluster.form();
    cluster.run_for(secs(15));
    let mut world = World::of((cluster, pids.iter().rev().copied().collect()), 0);
    for at in 0..members {
        for group in [
            0,
            1 + at % small,
            1 + (at + 1) % small,
            1 + (at + 2) % small,
        ] {
            world.start_with(at, worker(&format!("g{group}"), counts[group] as u32));
        }
    }
    let run = |world: &mut World, time| world.workers.run(&mut world.cluster, time, ms(25));
    let tables = |world: &World| {
        let groups = (0..counts.len()).map(|group| world.workers.table(&format!("g{group}")));
        groups.collect::<Vec<_>>()
    };
    run(&mut world, secs(3));
    let before = tables(&world);
    assert!(before.iter().all(|table| table.faults().is_empty()));
    let full = (members == limits::WORKER_MEMBERS).then_some(ShardLimit::Members);
    if full.is_some() {
        assert_eq!(refusal(&mut world, members, "g0", 4096), full);
    }

    let first = coordinator(&world.cluster).expect("there is a coordinator");
    let traffic = world.cluster.traffic(first);
    world.cluster.start_stopwatch(first, || START.elapsed());
    run(&mut world, secs(4));
    let traffic = world.cluster.traffic(first).since(&traffic);
    println!(
        "{members} members, {} groups, {} shards. The coordinator, per second: {} messages and {} \
         bytes sent, {} bytes received, {:?} of CPU",
        counts.len(),
        counts.iter().sum::<usize>(),
        (traffic.stream_messages_sent + traffic.datagrams_sent) / 4,
        (traffic.stream_bytes_sent + traffic.bytes_sent) / 4,
        (traffic.stream_bytes_received + traffic.bytes_received) / 4,
        world.cluster.stopwatch(first).map(|spent| spent / 4),
    );
    for is_graceful in [false, true] {
        // The old coordinator's memory is not freed, so the growth is that of the new one.
        let resident = resident_kb();
        let old = coordinator(&world.cluster).expect("there is a coordinator");
        match is_graceful {
            true => world.cluster.leave(old),
            false => world.cluster.crash_host(old),
        }
        run(&mut world, secs(5));
        println!(
            "a new coordinator: {} kB",
            resident_kb().saturating_sub(resident)
        );
        assert!(coordinator(&world.cluster).is_some_and(|new| new != old));
        assert!(tables(&world) == before, "graceful: {is_graceful}");
    }
    world.finish();
}
