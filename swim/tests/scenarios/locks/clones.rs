//! A virtual machine is cloned while a program on it holds a lock.

use muster_swim::sim::{Condition, Options};

use super::*;
use crate::verdicts::agree;

/// Restores a snapshot that is `ago_ms` old at another address, while the original keeps running.
/// Returns whether the original and the copy still hold the lock after 2 s of the 3 s lease.
fn copied(seed: u64, ago_ms: u64) -> [bool; 2] {
    let options = Options {
        // The copy's events do not start from an empty table, so the per-step checks would fail.
        watch: false,
        ..options()
    };
    let mut cluster = Cluster::new(seed, options);
    cluster.keep_twins();
    let pids = agree(&mut cluster, 5, Launch::numbered);
    let lock = cluster.lock(pids[4], new(None)).expect("a valid request");
    until_held(&mut cluster, pids[4], lock, 100).expect("the lock is free");
    read_for(&mut cluster, &pids, 3000);
    let snapshot = cluster.snapshot(pids[4]);
    read_for(&mut cluster, &pids, ago_ms);
    let copy = cluster.restore(snapshot, Launch::numbered(40).addr);
    let both = [pids[4], copy];
    for pid in both {
        // Add jitter, because real machines never act in the same microsecond.
        cluster.starve(pid, ms(0)..ms(2));
    }
    let lost = read_for(&mut cluster, &both, 2000);
    both.map(|pid| {
        let runs = *cluster.condition(pid) == Condition::Running;
        runs && lost.iter().all(|(of, _)| *of != pid)
    })
}

#[test]
fn only_one_clone_of_a_machine_keeps_a_lock() {
    for seed in seeds(0..5) {
        // With a fresh snapshot the two are identical, so either may keep the lock.
        let have = copied(seed, 0);
        assert!(have[0] != have[1], "seed {seed}: {have:?}");
        for ago_ms in [10, 100, 1000, 10_000] {
            let have = copied(seed, ago_ms);
            assert_eq!(have, [true, false], "seed {seed}, {ago_ms} ms");
        }
    }
}
