//! Seeds that return without their data join the running cluster, and form no second one.

use std::time::Duration;

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{Awaited, limits};

use crate::other_clusters::lineage;
use crate::support::*;

/// Seven hosts, of which the first `seeds` are the seeds of all. Those are then dead and wiped.
fn without_seeds(seed: u64, seeds: usize) -> (Cluster, Vec<Pid>, Vec<Pid>) {
    let mut cluster = Cluster::new(seed, options());
    let launch = |at| {
        let addresses = (0..seeds).map(|at| Launch::numbered(at).addr);
        cluster.launch(addresses.fold(Launch::numbered(at), Launch::seed))
    };
    let mut lost: Vec<Pid> = (0..7).map(launch).collect();
    must(&mut cluster, secs(30), "one view", Cluster::is_unanimous);
    let others = lost.split_off(seeds);
    for pid in &lost {
        cluster.run_for(secs(15));
        cluster.crash_host(*pid);
        cluster.wipe_disk(*pid);
    }
    let absence = cluster.dice().duration(&(secs(15)..secs(90)));
    cluster.run_for(absence);
    (cluster, lost, others)
}

fn assert_joins(cluster: &mut Cluster, returned: &[Pid], member: Pid, limit: Duration) {
    let running = lineage(cluster, member);
    must(cluster, limit, "they join", |cluster| {
        let formed = |pid: &Pid| cluster.node(*pid).mark().is_some();
        for pid in returned.iter().filter(|pid| formed(pid)) {
            assert_eq!(lineage(cluster, *pid), running, "a second cluster");
        }
        returned.iter().all(formed)
    });
}

#[test]
fn reinstalled_seeds_are_reached_before_they_form_a_cluster() {
    for seed in seeds_for_cases(0..40, 6) {
        let (mut cluster, lost, others) = without_seeds(seed, 1 + seed as usize % 3);
        if seed % 2 == 0 {
            for pid in &lost {
                let name = cluster.launched(*pid).name.clone();
                cluster.remove(others[0], name.as_str(), false);
            }
            cluster.run_for(secs(5));
        }
        let returned: Vec<Pid> = lost.iter().map(|pid| cluster.restart(*pid)).collect();
        assert_joins(&mut cluster, &returned, others[0], secs(4));
        cluster.check();
    }
}

#[test]
fn the_wait_begins_when_the_link_is_up() {
    let (mut cluster, lost, others) = without_seeds(1, 1);
    let returned = cluster.restart(lost[0]);
    cluster.set_link(returned, false);
    cluster.run_for(secs(60));
    let awaited = cluster.node(returned).awaits(cluster.clock(returned));
    assert_eq!(awaited, Some(Awaited::Link));
    cluster.set_link(returned, true);
    assert_joins(&mut cluster, &[returned], others[0], secs(4));
}

#[test]
fn an_agent_on_loopback_does_not_wait() {
    let mut cluster = Cluster::new(1, options());
    let mut launch = Launch::numbered(0);
    launch.addr = ([127, 0, 0, 1], 7946).into();
    cluster.launch(launch);
    must(&mut cluster, ms(500), "it forms", Cluster::is_unanimous);
}

#[test]
fn the_search_for_absent_seeds_has_a_constant_cost() {
    let attempts_per_second = |members: usize, absent: usize| {
        let mut cluster = Cluster::new(1, options());
        let pids = crate::verdicts::agree(&mut cluster, members, Launch::numbered);
        let address = |at| Launch::numbered(1000 + at).addr.to_string();
        let seeds: Vec<String> = (0..absent).map(address).collect();
        let attempts = |cluster: &Cluster| -> u64 {
            let all = pids.iter().map(|pid| cluster.node(*pid).stats().pulls);
            all.max().unwrap_or_default()
        };
        pids.iter().for_each(|pid| cluster.join(*pid, &seeds));
        cluster.run_for(secs(120));
        let before = attempts(&cluster);
        cluster.run_for(secs(100));
        (attempts(&cluster) - before) as f64 / 100.0
    };
    assert!(attempts_per_second(7, 0) < 0.1);
    assert!((0.9..1.2).contains(&attempts_per_second(40, 1)));
    assert!(attempts_per_second(7, limits::SEEDS - 1) < 7.0);
}
