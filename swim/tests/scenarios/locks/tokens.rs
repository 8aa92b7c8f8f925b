//! Tokens increase from one history to the next (design: Epochs).

use muster_swim::Quorum;

use super::*;
use crate::shards::worker;
use crate::shards::workers::Workers;
use crate::verdicts::agreed_with;

/// Acquires and releases the lock.
fn token(cluster: &mut Cluster, pid: Pid) -> Token {
    let lock = cluster.lock(pid, new(None)).expect("a valid request");
    let token = until_held(cluster, pid, lock, 20_000).expect("the lock is free");
    cluster.unlock(pid, lock);
    cluster.run_for(ms(100));
    token
}

fn recover_alone(cluster: &mut Cluster, pid: Pid) {
    let survivors = [cluster.launched(pid).name.clone()];
    let mut seconds = 0..60;
    while cluster.recover(pid, &survivors).is_err() {
        seconds.next().expect("the quorum is lost within a minute");
        cluster.run_for(secs(1));
    }
}

#[test]
fn tokens_increase_after_a_merge_and_held_locks_stay_held() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = agreed(seed, 5);
        cluster.run_for(secs(60));
        let other = NewLock {
            name: Name::new("other").expect("a valid name"),
            ..new(None)
        };
        let held = cluster.lock(pids[3], other.clone()).expect("it is valid");
        until_held(&mut cluster, pids[3], held, 5_000).expect("the lock is free");
        let waits = cluster.lock(pids[4], other).expect("it is valid");

        let alone = cluster.launch(Launch::numbered(20));
        assert_eq!(read_for(&mut cluster, &pids[3..4], 5_000), []);
        let before = token(&mut cluster, alone);
        let addr = cluster.launched(pids[1]).addr.to_string();
        cluster.join(alone, &[addr]);
        assert_eq!(read_for(&mut cluster, &pids[3..4], 10_000), []);
        assert!(cluster.is_unanimous(), "seed {seed}");
        assert_eq!(until_held(&mut cluster, pids[4], waits, 10), None);
        assert!(token(&mut cluster, pids[2]) > before, "seed {seed}");
        cluster.check();
    }
}

/// Each merge begins an epoch, and no request for a lease arrives between the two.
#[test]
fn locks_and_shards_stay_held_when_two_epochs_begin_in_quick_succession() {
    for seed in all_seeds(0..6) {
        let (mut cluster, pids) = agreed(seed, 5);
        let mut workers = Workers::default();
        cluster.run_for(secs(60));
        let others = [20, 21].map(|number| {
            let alone = cluster.launch(Launch::numbered(number));
            cluster.run_for(secs(3));
            alone
        });
        for pid in &pids[3..] {
            workers.start(&mut cluster, *pid, worker("jobs", 4));
        }
        workers.settle(&mut cluster, "jobs", secs(10));
        let owners = workers.table("jobs").workers;
        let held = cluster.lock(pids[3], new(None)).expect("it is valid");
        until_held(&mut cluster, pids[3], held, 5_000).expect("the lock is free");
        let waits = cluster.lock(pids[4], new(None)).expect("it is valid");

        let addr = cluster.launched(pids[1]).addr.to_string();
        let epoch = |cluster: &Cluster| {
            let now = cluster.clock(pids[0]);
            cluster.node(pids[0]).agreement(now).epoch
        };
        for alone in others {
            let before = epoch(&cluster);
            cluster.join(alone, std::slice::from_ref(&addr));
            must(&mut cluster, secs(5), "an epoch begins", |cluster| {
                epoch(cluster) > before
            });
        }
        for _ in 0..100 {
            workers.step(&mut cluster);
            assert_eq!(read_for(&mut cluster, &pids[3..4], 50), [], "seed {seed}");
        }
        assert_eq!(workers.table("jobs").workers, owners, "seed {seed}");
        assert_eq!(until_held(&mut cluster, pids[4], waits, 10), None);
        workers.finish(&mut cluster);
        cluster.check();
    }
}

#[test]
fn tokens_increase_over_two_recoveries_and_a_new_formation() {
    for seed in seeds_for_cases(0..6, 3) {
        let (mut cluster, mut pids) = agreed_with(seed, 3, Launch::numbered);
        pids.rotate_left(seed as usize % 3);
        cluster.run_for(secs(5));
        let mut tokens = vec![token(&mut cluster, pids[0])];
        cluster.crash(pids[0]);
        cluster.crash(pids[1]);
        recover_alone(&mut cluster, pids[2]);
        tokens.push(token(&mut cluster, pids[2]));
        cluster.crash(pids[2]);
        let repaired = cluster.restart(pids[0]);
        recover_alone(&mut cluster, repaired);
        tokens.push(token(&mut cluster, repaired));
        cluster.crash(repaired);
        let new = cluster.launch(Launch::numbered(20));
        tokens.push(token(&mut cluster, new));
        assert!(tokens.is_sorted_by(|a, b| a < b), "seed {seed}: {tokens:?}");
        cluster.check();
    }
}

#[test]
fn a_cluster_that_forms_long_after_its_founder_started_has_current_tokens() {
    let mut cluster = Cluster::new(1, options());
    let expecting = |at: usize| {
        let mut launch = Launch::numbered(at).seed(Launch::numbered(0).addr);
        launch.config.expect = 2;
        launch
    };
    let founder = cluster.launch(expecting(0));
    cluster.run_for(secs(30));
    let earlier = cluster.launch(Launch::numbered(20));
    let before = token(&mut cluster, earlier);
    cluster.crash(earlier);
    cluster.launch(expecting(1));
    must(&mut cluster, secs(30), "it forms", |cluster| {
        let agreement = cluster.node(founder).agreement(cluster.clock(founder));
        agreement.quorum == Quorum::Held
    });
    assert!(token(&mut cluster, founder) > before);
    cluster.check();
}
