//! How long the cluster is without a coordinator after one fails.

use std::time::Duration;

use muster_swim::Config;
use muster_swim::sim::{Cluster, Launch, Pid};

use crate::support::*;
use crate::verdicts::{agreed, agreed_with, coordinator};

/// The failover time after the coordinator's process is killed in an idle cluster.
fn gap(seed: u64, proxied: bool) -> Duration {
    let (mut cluster, pids) = agreed(seed, 7);
    if proxied {
        for pid in &pids {
            let host = cluster.host(*pid);
            cluster.network().put_proxy_before(host);
        }
        // Reset the links, so that they are reopened through the proxies.
        pids.iter().for_each(|pid| cluster.reset_streams(*pid));
    }
    cluster.run_for(secs(60));
    let old = coordinator(&cluster).expect("there is a coordinator");
    cluster.crash(old);
    must(
        &mut cluster,
        secs(15),
        "there is a new coordinator",
        |cluster| coordinator(cluster).is_some(),
    )
}

/// Its kernel closes its links and refuses new ones, so nobody waits for its lease to expire.
#[test]
fn a_lease_ends_with_the_process_that_held_it() {
    let mut took: Vec<Duration> = all_seeds(0..20)
        .into_iter()
        .map(|seed| gap(seed, false))
        .collect();
    took.sort();
    println!("failover took {took:?}");
    assert!(took[took.len() - 1] < ms(300));
}

/// A proxy can close links just as a dead process's kernel does, so that proves nothing.
#[test]
fn behind_a_proxy_a_lease_runs_out_as_usual() {
    let mut took: Vec<Duration> = all_seeds(0..20)
        .into_iter()
        .map(|seed| gap(seed, true))
        .collect();
    took.sort();
    println!("failover took {took:?}");
    assert!(took[0] > ms(300) && took[took.len() - 1] < ms(1300));
}

/// A service manager restarts it immediately. It cannot vote yet, but the others need not wait.
#[test]
fn an_immediate_restart_of_the_coordinator_does_not_delay_the_election() {
    for seed in seeds(0..24) {
        let (mut cluster, _) = agreed(seed, if seed % 2 == 0 { 3 } else { 10 });
        cluster.run_for(secs(60));
        let old = coordinator(&cluster).expect("there is a coordinator");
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
        must(
            &mut cluster,
            ms(1300) - pause,
            "there is a new coordinator",
            decides,
        );
    }
}

/// A voter that stops gracefully hands over its slot, even if another voter has just died
/// undetected. The dead one may be the coordinator, its intended successor, or the third voter.
#[test]
fn a_graceful_stop_right_after_another_voter_died_keeps_the_quorum() {
    for (seed, off) in seeds_for_cases(0..24, 6)
        .into_iter()
        .flat_map(|seed| [(seed, false), (seed, true)])
    {
        // With more voters, the others would have a majority without these two.
        let config = Config {
            voters: 3,
            ..Config::default()
        };
        let (mut cluster, pids) =
            agreed_with(seed, 8, |at| Launch::numbered(at).config(config.clone()));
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
        must(&mut cluster, secs(6), "the voter exits", stays);
        must(
            &mut cluster,
            secs(5),
            "there is a new coordinator",
            |cluster| coordinator(cluster).is_some(),
        );
    }
}

/// The voter ran briefly with its clock ahead, and the others know that instance only from its
/// votes.
#[test]
fn a_voter_that_restarts_with_its_clock_set_back_votes_again() {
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
        must(
            &mut cluster,
            secs(20),
            "two voters elect a coordinator",
            |cluster| coordinator(cluster).is_some(),
        );
    }
}
