//! Ledger requests get no wrong answers while members are joining, failing or cut off.

use muster_swim::Config;
use muster_swim::sim::Launch;

use super::*;
use crate::verdicts::agreed_with;

/// Before the verdict on a failed writer, a list must either contain its ledger or name it as
/// silent.
#[test]
fn a_list_right_after_a_host_failure_does_not_miss_its_ledger() {
    for seed in seeds(0..20) {
        let (mut cluster, pids) = agreed(seed, 6);
        write(&mut cluster, pids[2], new(b"jobs", 2)).expect("all members are up");
        cluster.crash_host(pids[2]);
        cluster.run_for(ms(100 * seed));
        let list = cluster.list_ledgers(pids[0]);
        let list = answer(&mut cluster, pids[0], list);
        let Ok(LedgerAnswer::Found { ledgers, silent }) = list else {
            panic!("seed {seed}: {list:?}");
        };
        assert!(ledgers.len() == 1 || silent.len() == 1, "seed {seed}");
    }
}

/// The removed member is still waiting for readmission.
#[test]
fn a_write_on_a_removed_member_fails() {
    let config = Config {
        readmission: secs(30),
        ..Config::default()
    };
    let launch = |at| Launch::numbered(at).config(config.clone());
    let (mut cluster, pids) = agreed_with(7, 6, launch);
    cluster.partition(&pids[1..2]);
    cluster.run_for(secs(4));
    cluster.network().heal();
    cluster.run_for(secs(1));
    let since = cluster.now();
    let written = write(&mut cluster, pids[1], new(b"mine", 2));
    assert_eq!(written, Err(LedgerError::NoMember));
    let took = cluster.now().since(since);
    assert!(took < secs(6), "{took:?}");
}

/// The restarted member remembers the cluster, but has not rejoined yet.
#[test]
fn a_write_on_a_restarted_member_waits_until_it_has_rejoined() {
    for seed in seeds(0..40) {
        let (mut cluster, pids) = agreed(seed, 4);
        cluster.crash(pids[3]);
        cluster.run_for(ms(seed % 4 * 10));
        let newcomer = cluster.restart(pids[3]);
        cluster.run_for(ms(seed));
        let since = cluster.now();
        let written = write(&mut cluster, newcomer, new(b"first", 2));
        let took = cluster.now().since(since);
        assert!(written.is_ok() && took < secs(1), "{written:?}, {took:?}");
    }
}

#[test]
fn a_member_that_has_just_started_can_write_and_read() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = agreed(seed, 3);
        write(&mut cluster, pids[1], new(b"old", 2)).expect("all members are up");
        let old = of(&cluster, pids[1]);
        let newcomer = cluster.launch(Launch::numbered(3).seed(Launch::numbered(0).addr));
        let all = cluster.list_ledgers(newcomer);
        let found = cluster.read_ledger(newcomer, old);
        let written = write(&mut cluster, newcomer, new(b"first", 2));
        assert!(
            matches!(written, Ok(LedgerAnswer::Written { copies: 2, .. })),
            "seed {seed}: {written:?}"
        );
        let found = answer(&mut cluster, newcomer, found);
        assert!(
            matches!(&found, Ok(LedgerAnswer::Read { body, .. }) if body == b"old"),
            "seed {seed}: {found:?}"
        );
        let all = answer(&mut cluster, newcomer, all);
        assert!(all.is_ok(), "seed {seed}: {all:?}");
    }
}

/// A ledger must not be missing from the list because no other member could be asked.
#[test]
fn a_list_during_a_brief_partition_is_complete() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = agreed(seed, 6);
        write(&mut cluster, pids[2], new(b"jobs", 2)).expect("all members are up");
        cluster.crash(pids[2]);
        cluster.run_for(secs(2));
        cluster.partition(&pids[1..2]);
        let mut lists = Vec::new();
        for _ in 0..30 {
            lists.push(cluster.list_ledgers(pids[1]));
            cluster.run_for(ms(100));
        }
        cluster.network().heal();
        for ticket in lists {
            let list = answer(&mut cluster, pids[1], ticket);
            let Ok(LedgerAnswer::Found { ledgers, .. }) = list else {
                panic!("seed {seed}: {list:?}");
            };
            assert_eq!(ledgers.len(), 1, "seed {seed}");
        }
    }
}

/// Without a quorum, a list fails after a few seconds instead of being empty.
#[test]
fn requests_fail_without_a_quorum() {
    let (mut cluster, pids) = agreed(3, 6);
    write(&mut cluster, pids[2], new(b"jobs", 2)).expect("all members are up");
    cluster.crash(pids[2]);
    cluster.partition(&pids[1..2]);
    let since = cluster.now();
    let all = cluster.list_ledgers(pids[1]);
    let all = answer(&mut cluster, pids[1], all);
    assert_eq!(all, Err(LedgerError::NoQuorum));
    let written = write(&mut cluster, pids[1], new(b"mine", 2));
    assert_eq!(written, Err(LedgerError::NoQuorum));
    let took = cluster.now().since(since);
    assert!(took < secs(12), "{took:?}");
}

/// A taker deletes a ledger that is listed without copies.
#[test]
fn a_listing_during_two_verdicts_never_takes_a_ledger_for_lost() {
    let mut listed = 0;
    for seed in seeds(0..20) {
        let (mut cluster, pids) = agreed(seed, 8);
        write(&mut cluster, pids[7], new(b"jobs", 2)).expect("all members are up");
        let holders = holders(&mut cluster, &pids, pids[7]);
        let failing = [holders[0], pids[7]];
        cluster.set_silent(&failing, true);
        let host = cluster.host(holders[1]);
        cluster.network().lose(host, 0.3, 0.0);
        let mut lists = Vec::new();
        for _ in 0..10 {
            let takers = pids.iter().filter(|pid| !failing.contains(pid));
            lists.extend(takers.map(|pid| (*pid, cluster.list_ledgers(*pid))));
            cluster.run_for(ms(500));
        }
        for (pid, ticket) in lists {
            if let Ok(LedgerAnswer::Found { ledgers, .. }) = answer(&mut cluster, pid, ticket) {
                assert!(ledgers.iter().all(|of| of.copies > 0), "seed {seed}");
                listed += ledgers.len();
            }
        }
    }
    assert!(listed > 0);
}

#[test]
fn a_ledger_whose_only_holder_is_silent_is_not_listed_as_lost() {
    let (mut cluster, pids) = agreed(1, 8);
    write(&mut cluster, pids[7], new(b"jobs", 1)).expect("all members are up");
    let holder = holders(&mut cluster, &pids, pids[7])[0];
    cluster.crash(pids[7]);
    cluster.run_for(secs(1));
    cluster.pause(holder);
    let taker = pids[usize::from(holder == pids[0])];
    let list = cluster.list_ledgers(taker);
    let found = answer(&mut cluster, taker, list);
    let (ledgers, silent) = (Vec::new(), vec![cluster.launched(holder).name.clone()]);
    assert_eq!(found, Ok(LedgerAnswer::Found { ledgers, silent }));
}
