//! More members come and go than the roster remembers.

use muster_swim::sim::{Cluster, Launch, Options, Pid};
use muster_swim::{Answer, State, Verdict, limits};

use crate::support::*;

const BATCH: usize = 32;

fn start(count: usize) -> (Cluster, Vec<Pid>) {
    let mut cluster = Cluster::new(
        1,
        Options {
            watch: false,
            ..options()
        },
    );
    let pids = cluster.grow(count, |at| {
        if at < 3 {
            Launch::numbered(at)
        } else {
            non_voting(at)
        }
    });
    cluster.run_for(secs(15));
    (cluster, pids)
}

fn join(cluster: &mut Cluster) -> Pid {
    let launch = non_voting(cluster.processes().count());
    cluster.launch(launch.seed(Launch::numbered(0).addr))
}

fn churn(cluster: &mut Cluster, count: usize) {
    for _ in 0..count / BATCH {
        let visitors: Vec<Pid> = (0..BATCH).map(|_| join(cluster)).collect();
        cluster.run_for(secs(1));
        visitors.into_iter().for_each(|pid| cluster.leave(pid));
        cluster.run_for(secs(2));
    }
}

/// Asserts that the tables are equal, so that nobody keeps pulling.
fn assert_quiet(cluster: &mut Cluster) {
    cluster.run_for(secs(60));
    let pulls = |cluster: &Cluster| -> u64 {
        cluster
            .up()
            .iter()
            .map(|pid| cluster.node(*pid).stats().pulls)
            .sum()
    };
    let before = pulls(cluster);
    cluster.run_for(secs(60));
    assert_eq!(pulls(cluster), before);
}

#[test]
fn a_verdict_outlasts_the_removals_and_departed_members_do_not_pile_up() {
    let (mut cluster, pids) = start(6);
    let (dead, away) = (pids[4], pids[5]);
    cluster.crash_host(dead);
    let early = join(&mut cluster);
    cluster.run_for(secs(10));
    let verdict = |cluster: &Cluster| {
        let member = cluster.node(pids[3]).member("n4").unwrap();
        (member.state, member.verdict, member.view)
    };
    let before = verdict(&cluster);
    assert_eq!((before.0, before.1), (State::Dead, Some(Verdict::Dead)));

    // This member misses a departure that the others have forgotten by its return.
    cluster.partition(&[away]);
    cluster.leave(early);
    churn(&mut cluster, limits::DEPARTED + 8 * BATCH);
    assert_eq!(cluster.state(pids[0], early), None);
    assert!(cluster.node(pids[0]).remembered() <= limits::DEPARTED + 5 * BATCH);
    cluster.network().heal();
    let newcomer = join(&mut cluster);
    assert_quiet(&mut cluster);
    assert_eq!(verdict(&cluster), before);
    for pid in cluster.up() {
        assert!(!cluster.node(pid).is_missing("n6"), "{pid:?}");
    }

    let ticket = cluster.remove(newcomer, "n4", false);
    assert_quiet(&mut cluster);
    assert!(matches!(cluster.answers(newcomer), [(of, Answer::Removed(_))] if *of == ticket));
    assert!(
        cluster
            .up()
            .iter()
            .all(|pid| !cluster.node(*pid).is_missing("n4"))
    );
}
