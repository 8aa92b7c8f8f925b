//! A member's status and its events agree about the quorum.

use std::time::Duration;

use muster_swim::Quorum;
use muster_swim::sim::{Cluster, Launch, Pid};

use crate::support::*;
use crate::verdicts::{agreed, quorum};

fn quorum_events(cluster: &Cluster, pid: Pid) -> Vec<&'static str> {
    let kinds = cluster.events(pid).iter().map(|event| event.kind.as_str());
    kinds.filter(|kind| kind.starts_with("quorum-")).collect()
}

/// Runs the cluster, and compares the status of each member with its last event at every step.
fn run_and_compare(cluster: &mut Cluster, duration: Duration) {
    let disagrees = |cluster: &Cluster| {
        cluster.up().into_iter().any(|pid| {
            let is_announced = quorum_events(cluster, pid).last() == Some(&"quorum-lost");
            is_announced != (quorum(cluster, pid) == Quorum::Lost)
        })
    };
    let after = cluster.run_until(duration, disagrees);
    assert_eq!(after, None, "a status disagrees with the events");
}

fn assert_held_without_events(cluster: &Cluster, what: &str) {
    for pid in cluster.up() {
        assert_eq!(quorum(cluster, pid), Quorum::Held, "{what}");
        assert_eq!(quorum_events(cluster, pid), [""; 0], "{what}");
    }
}

#[test]
fn a_member_that_starts_without_a_quorum_reports_the_loss_and_the_return() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = agreed(seed, 3);
        pids.iter().for_each(|pid| cluster.crash(*pid));
        let first = cluster.restart(pids[0]);
        run_and_compare(&mut cluster, secs(8));
        assert_eq!(quorum_events(&cluster, first), ["quorum-lost"]);
        let second = cluster.restart(pids[1]);
        run_and_compare(&mut cluster, secs(30));
        let both = ["quorum-lost", "quorum-regained"];
        assert_eq!(quorum_events(&cluster, first), both, "seed {seed}");
        assert_eq!(quorum_events(&cluster, second), [""; 0], "seed {seed}");
        cluster.check();
    }
}

#[test]
fn formation_joins_and_restarts_are_no_loss_of_the_quorum() {
    for (seed, count) in std::iter::zip(seeds_for_cases(0..24, 8), [1, 3, 5, 8].into_iter().cycle())
    {
        let mut cluster = Cluster::new(seed, options());
        cluster.grow(count, |at| {
            let mut launch = Launch::numbered(at);
            launch.config.expect = if seed % 8 < 4 { 1 } else { count.min(3) };
            launch
        });
        run_and_compare(&mut cluster, secs(40));
        assert_held_without_events(&cluster, &format!("formation, seed {seed}"));
        for pid in cluster.up() {
            cluster.leave(pid);
            must(&mut cluster, secs(10), "it stops", |cluster| {
                !cluster.up().contains(&pid)
            });
            cluster.restart(pid);
            run_and_compare(&mut cluster, secs(15));
            assert_held_without_events(&cluster, &format!("rolling restart, seed {seed}"));
        }
        let pids = cluster.up();
        pids.iter().for_each(|pid| cluster.crash(*pid));
        for pid in pids {
            cluster.restart(pid);
        }
        run_and_compare(&mut cluster, secs(30));
        assert_held_without_events(&cluster, &format!("full restart, seed {seed}"));
        cluster.check();
    }
}

/// An agent does not run its node while it waits for its required app.
#[test]
fn a_delayed_start_is_no_loss_of_the_quorum() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = agreed(seed, 1);
        cluster.crash(pids[0]);
        let again = cluster.restart(pids[0]);
        cluster.pause(again);
        cluster.run_for(secs(60));
        cluster.resume(again);
        run_and_compare(&mut cluster, secs(30));
        assert_held_without_events(&cluster, &format!("seed {seed}"));
    }
}
