//! For how long nobody decides when a coordinator is gone.

use std::time::Duration;

use muster_swim::Config;
use muster_swim::sim::{Cluster, Launch, Pid};

use crate::support::*;
use crate::verdicts::{agreed, agreed_with, coordinator};

/// How long nobody decides after the process of a coordinator was killed in a calm cluster.
fn gap(seed: u64, proxied: bool) -> Duration {
    let (mut cluster, pids) = agreed(seed, 7);
    if proxied {
        for pid in &pids {
            let host = cluster.host(*pid);
            cluster.network().put_proxy_before(host);
        }
        // Their links are older than the proxies.
        pids.iter().for_each(|pid| cluster.reset_streams(*pid));
    }
    cluster.run_for(secs(60));
    let old = coordinator(&cluster).expect("one decides");
    cluster.crash(old);
    must(&mut cluster, secs(15), "another one decides", |cluster| {
        coordinator(cluster).is_some()
    })
}

/// Its kernel ends its links and refuses new ones: nobody waits for its lease.
#[test]
fn a_lease_ends_with_the_process_that_held_it() {
    let mut took: Vec<Duration> = seeds(0..20)
        .into_iter()
        .map(|seed| gap(seed, false))
        .collect();
    took.sort();
    println!("nobody decided for {took:?}");
    assert!(took[took.len() - 1] < ms(300));
}

/// A proxy ends links as the kernel of a dead process does.
#[test]
fn behind_a_proxy_a_lease_runs_out_as_usual() {
    let mut took: Vec<Duration> = seeds(0..20)
        .into_iter()
        .map(|seed| gap(seed, true))
        .collect();
    took.sort();
    println!("nobody decided for {took:?}");
    assert!(took[0] > ms(300) && took[took.len() - 1] < ms(1300));
}

/// A service manager starts it again at once. It may not vote yet, and the others need not wait.
#[test]
fn a_coordinator_that_is_back_at_once_does_not_hold_up_the_election() {
    for seed in seeds(0..24) {
        let (mut cluster, _) = agreed(seed, if seed % 2 == 0 { 3 } else { 10 });
        cluster.run_for(secs(60));
        let old = coordinator(&cluster).expect("one decides");
        let pause = if seed < 12 {
            cluster.crash(old);
            ms(5 * seed)
        } else {
            cluster.crash_host(old);
            ms(20 * seed)
        };
        cluster.run_for(pause);
        cluster.restart(old);
        let decides = |cluster: &Cluster| coordinator(cluster).is_some();
        must(&mut cluster, ms(1300) - pause, "another decides", decides);
    }
}

/// Who stops in order hands its vote on, also when another voter has just died, and nobody may know
/// that yet: the coordinator, the one that was to decide next, or the third.
#[test]
fn who_stops_right_after_another_voter_died_leaves_a_quorum() {
    for (seed, off) in seeds(0..24)
        .into_iter()
        .flat_map(|seed| [(seed, false), (seed, true)])
    {
        let (mut cluster, pids) = agreed(seed, 8);
        let voters = cluster.node(pids[7]).agreement(cluster.now()).voters;
        let votes = |pid: &&Pid| voters.contains(&cluster.launched(**pid).name);
        let voters: Vec<Pid> = pids.iter().filter(votes).copied().collect();
        let dead = seed as usize % 3;
        let leaver = (dead + 1 + seed as usize / 3 % 2) % 3;
        if off {
            cluster.crash_host(voters[dead]);
        } else {
            cluster.crash(voters[dead]);
        }
        cluster.run_for(ms(50 * (seed / 6)));
        cluster.leave(voters[leaver]);
        let stays = |cluster: &Cluster| !cluster.up().contains(&voters[leaver]);
        must(&mut cluster, secs(6), "it leaves", stays);
        must(&mut cluster, secs(5), "another one decides", |cluster| {
            coordinator(cluster).is_some()
        });
    }
}

/// It lived for a moment under a clock that was ahead, and the others remember that life only by
/// its votes.
#[test]
fn a_voter_that_comes_back_under_a_clock_that_was_set_back_votes_again() {
    for seed in seeds(0..40) {
        let config = Config {
            forget_after: secs(60),
            ..Config::default()
        };
        let (mut cluster, pids) =
            agreed_with(seed, 3, |at| Launch::numbered(at).config(config.clone()));
        cluster.crash(pids[1]);
        cluster.crash(pids[2]);
        cluster.run_for(secs(100));
        let brief = cluster.restart(pids[2]);
        cluster.run_for(ms(50 * seed));
        cluster.crash(brief);
        cluster.run_for(secs(100));
        let mut late = cluster.launched(brief).clone();
        late.clock_behind = secs(180);
        cluster.launch(late);
        must(&mut cluster, secs(20), "two decide", |cluster| {
            coordinator(cluster).is_some()
        });
    }
}
