//! How long an outage a lock survives, as `docs/timing.md` states it.

use std::time::Duration;

use muster_swim::sim::Launch;
use muster_swim::{Config, LockUpdate};

use super::{coordinator, new, next_news, read_for, until_held};
use crate::support::*;
use crate::verdicts::agreed_with;

#[test]
fn the_lease_setting_determines_the_lease_of_locks() {
    for (lease, expected) in [(450, 1_000), (500, 3_826), (2_400, 3_826), (8_000, 13_650)] {
        let lease = ms(lease);
        let launch = |number| Launch {
            config: Config {
                lease,
                ..Config::lan()
            },
            ..Launch::numbered(number)
        };
        let (mut cluster, pids) = agreed_with(1, 3, launch);
        cluster.run_for(secs(60));
        let leader = coordinator(&cluster, &pids);
        let holder = *pids.iter().find(|pid| **pid != leader).expect("a member");
        let lock = cluster.lock(holder, new(None)).expect("a valid request");
        let granted = (0..3).find_map(|_| match next_news(&mut cluster, holder, lock, 5_000)? {
            LockUpdate::Held { lease, .. } => Some(lease),
            LockUpdate::Waits { .. }
            | LockUpdate::Lost { .. }
            | LockUpdate::Refused { .. }
            | LockUpdate::Changed(_) => None,
        });
        let granted = granted.expect("the lock is free");
        assert!(
            (ms(expected - 500)..=ms(expected)).contains(&granted),
            "{granted:?} with lease = {lease:?}"
        );
    }
}

#[test]
fn with_short_leases_a_lock_passes_on_a_second_after_its_host_fails() {
    for seed in seeds_for_cases(0..10, 5) {
        let (mut cluster, pids) =
            agreed_with(seed, 5, |at| Launch::numbered(at).config(Config::fast()));
        // One of the five is the coordinator.
        let (holder, waiter) = (pids[seed as usize % 5], pids[(seed as usize + 1) % 5]);
        let held = cluster.lock(holder, new(None)).expect("a valid request");
        until_held(&mut cluster, holder, held, 5_000).expect("the lock is free");
        let awaited = cluster.lock(waiter, new(None)).expect("a valid request");
        assert_eq!(read_for(&mut cluster, &pids, 1_000 + 30 * seed), []);
        cluster.crash_host(holder);
        let failed = cluster.now();
        until_held(&mut cluster, waiter, awaited, 5_000).expect("the waiter acquires it");
        let took = cluster.now().since(failed);
        println!("seed {seed}: {took:?}");
        assert!(
            (ms(700)..ms(1_100)).contains(&took),
            "seed {seed}: {took:?}"
        );
    }
}

/// A holder stops when a third of its lease is left, so the next renewal must arrive before then.
/// With odd seeds, the failed coordinator is the last member that grants the default leases.
#[test]
fn with_short_leases_a_holder_outlasts_the_failure_of_the_coordinators_host() {
    for seed in seeds(0..20) {
        let (mut cluster, pids) = agreed_with(seed, 5, |at| match (at, seed % 2) {
            (0, 1) => Launch::numbered(at),
            _ => Launch::numbered(at).config(Config::fast()),
        });
        let leader = coordinator(&cluster, &pids);
        assert_eq!(leader, pids[0]);
        let holder = *pids.iter().find(|pid| **pid != leader).expect("a member");
        let lock = cluster.lock(holder, new(None)).expect("a valid request");
        until_held(&mut cluster, holder, lock, 5_000).expect("the lock is free");
        let (mut stops_at, mut margin) = (None, Duration::MAX);
        for renewal in 0..30 {
            let news = next_news(&mut cluster, holder, lock, 3_000);
            let Some(LockUpdate::Held { until, lease, .. }) = news else {
                panic!("seed {seed}: {news:?}");
            };
            let left = cluster.clock(holder);
            if let Some(at) = stops_at.replace(left + (until.since(left) - lease / 3)) {
                margin = margin.min(at.since(left));
            }
            if renewal == 10 {
                cluster.run_for(ms(5 * seed));
                cluster.crash_host(leader);
                cluster.remove(holder, "n0", true);
            }
        }
        println!("seed {seed}: {margin:?}");
        assert!(margin > ms(100), "seed {seed}: {margin:?}");
    }
}
