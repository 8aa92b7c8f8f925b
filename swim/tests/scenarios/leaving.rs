//! A member that leaves notifies its buddies first. All members learn of it, and none suspects it.

use std::time::Duration;

use muster_swim::sim::{Cluster, Condition, Pid};
use muster_swim::{Config, State, Stop};

use crate::support::*;
use crate::verdicts::agreed;

fn leave_takes(cluster: &mut Cluster, pid: Pid) -> Duration {
    let since = cluster.now();
    cluster.leave(pid);
    must(cluster, secs(6), "the leaving member exits", |cluster| {
        *cluster.condition(pid) != Condition::Running
    });
    let Condition::Stopped(Stop::Left, at) = cluster.condition(pid) else {
        panic!(
            "{pid:?} should have left, but is {:?}",
            cluster.condition(pid)
        );
    };
    *at - since
}

#[test]
fn a_leave_takes_one_round_trip_and_causes_no_suspicion() {
    for seed in seeds(0..20) {
        for count in [2, 3, 10, 40] {
            let (mut cluster, mut pids) = settled(seed, count);
            let since = cluster.now();
            let leaver = pids.remove(cluster.dice().number(0..count));
            let took = leave_takes(&mut cluster, leaver);
            assert!(
                took <= ms(2),
                "its buddies should ack within a round trip, but it took {took:?}"
            );
            must(&mut cluster, secs(1), "all know that it left", |cluster| {
                all_see_state(cluster, &pids, &[leaver], State::Left)
            });
            cluster.run_for(secs(30));
            assert!(cluster.agrees());
            assert_eq!(all_events(&cluster, "member-suspect", since), []);
            // Without a quorum there is no `left` verdict, but the hint gives the leave as its
            // cause.
            let reported = all_events(&cluster, "member-unreachable", since);
            assert_eq!(reported.len(), pids.len());
            let goodbye = |(_, event): &(Pid, String)| event.contains("cause: Goodbye");
            assert!(reported.iter().all(goodbye), "{reported:?}");
            cluster.check();
        }
    }
}

#[test]
fn a_lone_member_leaves_immediately() {
    let mut cluster = Cluster::new(1, options());
    let pid = cluster.launch(non_voting(0));
    assert_eq!(leave_takes(&mut cluster, pid), ms(0));
}

#[test]
fn a_leave_times_out_if_all_buddies_are_gone() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled(seed, 8);
        for other in &pids[1..] {
            cluster.crash_host(*other);
        }
        let took = leave_takes(&mut cluster, pids[0]);
        assert_eq!(took, Config::default().leave_timeout);
    }
}

#[test]
fn a_leave_message_gets_through_heavy_loss() {
    for seed in seeds(0..20) {
        let (mut cluster, mut pids) = settled(seed, 12);
        cluster.network().faults().loss = 0.4;
        let leaver = pids.remove(5);
        leave_takes(&mut cluster, leaver);
        must(&mut cluster, secs(20), "all know that it left", |cluster| {
            all_see_state(cluster, &pids, &[leaver], State::Left)
        });
    }
}

#[test]
fn all_but_one_leave_at_once() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled(seed, 12);
        let since = cluster.now();
        pids[1..].iter().for_each(|pid| cluster.leave(*pid));
        cluster.run_for(secs(6));
        assert_eq!(cluster.up(), [pids[0]]);
        must(
            &mut cluster,
            secs(30),
            "the last member sees all others leave",
            |cluster| all_see_state(cluster, &pids[..1], &pids[1..], State::Left),
        );
        let lost = all_events(&cluster, "member-unreachable", since);
        println!(
            "seed {seed}: {} were unreachable before their leave message arrived",
            lost.len()
        );
    }
}

#[test]
fn a_member_that_left_may_come_back() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled(seed, 6);
        leave_takes(&mut cluster, pids[3]);
        let pause = cluster.dice().duration(&(ms(0)..secs(100)));
        cluster.run_for(pause);
        let mut launch = cluster.launched(pids[3]).clone();
        launch.clock_behind = secs(3600);
        cluster.launch(launch);
        must(
            &mut cluster,
            secs(10),
            "the member rejoins as a new instance",
            Cluster::agrees,
        );
        cluster.check();
    }
}

/// The others forget the removed member when they restart, so only the agreed state has the news.
#[test]
fn a_removal_also_counts_for_a_member_that_has_slept_through_it() {
    let (mut cluster, pids) = agreed(1, 7);
    cluster.set_frozen(&pids[6..], true);
    cluster.crash_host(pids[5]);
    cluster.remove(pids[0], "n5", true);
    cluster.run_for(secs(10));
    for pid in &pids[..5] {
        cluster.leave(*pid);
        cluster.run_for(secs(1));
        cluster.restart(*pid);
        cluster.run_for(secs(2));
    }
    cluster.set_frozen(&pids[6..], false);
    cluster.run_for(secs(30));
    assert_eq!(cluster.state(pids[6], pids[5]), Some(State::Dead));
    for pid in cluster.up() {
        assert!(!cluster.node(pid).is_missing("n5"), "{pid:?}");
    }
}

#[test]
fn a_dead_member_is_missing_everywhere_until_an_operator_removes_it() {
    for seed in seeds(0..10) {
        let (mut cluster, mut pids) = agreed(seed, 8);
        let victim = pids.remove(5);
        let name = cluster.node(victim).identity().name;
        let missed_by = |cluster: &Cluster| {
            let misses = |pid: &&Pid| cluster.node(**pid).is_missing(name.as_str());
            pids.iter().filter(misses).count()
        };
        let is_dead = |cluster: &Cluster| all_see_state(cluster, &pids, &[victim], State::Dead);
        cluster.crash_host(victim);
        must(&mut cluster, secs(30), "the verdict", is_dead);
        cluster.run_for(secs(60));
        assert_eq!(missed_by(&cluster), pids.len());
        let since = cluster.now();
        cluster.remove(pids[3], name.as_str(), false);
        must(&mut cluster, secs(10), "nobody misses it", |cluster| {
            missed_by(cluster) == 0
        });
        assert!(is_dead(&cluster));
        for kind in ["member-dead", "member-left", "member-unreachable"] {
            assert!(all_events(&cluster, kind, since).is_empty(), "{kind}");
        }
    }
}
