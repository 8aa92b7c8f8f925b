//! Members that are not expected back (design: Retirement).

use muster_swim::sim::{Cluster, Condition, Launch, Pid};
use muster_swim::{ProtocolSettings, State, limits};

use crate::support::*;
use crate::verdicts::{agree, coordinator, view, voters};

fn ephemeral() -> ProtocolSettings {
    let mut settings = ProtocolSettings::default();
    settings.ephemeral = true;
    settings
}

/// Three servers, and then workers with these settings.
fn with_workers(count: usize, settings: ProtocolSettings) -> (Cluster, Vec<Pid>, Vec<Pid>) {
    let mut cluster = Cluster::new(1, options());
    let servers = agree(&mut cluster, 3, Launch::numbered);
    cluster.set_tolerance(settings);
    let seed = cluster.launched(servers[0]).addr;
    let launch = |at| cluster.launch(non_voting(3 + at).seed(seed));
    let workers = (0..count).map(launch).collect();
    must(&mut cluster, secs(30), "one view", Cluster::is_unanimous);
    cluster.run_for(secs(10));
    (cluster, servers, workers)
}

fn is_missing(cluster: &Cluster, at: Pid, member: Pid) -> bool {
    let name = &cluster.launched(member).name;
    cluster.node(at).is_missing(name.as_str())
}

#[test]
fn ephemeral_workers_that_die_together_are_retired_with_their_verdicts() {
    let views = [ProtocolSettings::default(), ephemeral()].map(|settings| {
        let is_expected_back = !settings.ephemeral;
        let (mut cluster, servers, workers) = with_workers(100, settings);
        let before = view(&cluster, servers[0]);
        workers.iter().for_each(|pid| cluster.crash_host(*pid));
        cluster.run_for(secs(120));
        assert!(all_see_state(&cluster, &servers, &workers, State::Dead));
        for worker in workers {
            assert_eq!(is_missing(&cluster, servers[1], worker), is_expected_back);
        }
        cluster.check();
        view(&cluster, servers[0]).0 - before.0
    });
    assert!(views[1] < views[0] + 20, "{views:?}");
}

#[test]
fn a_readmission_ends_the_retirement() {
    let (mut cluster, servers, workers) = with_workers(1, ephemeral());
    cluster.crash_host(workers[0]);
    cluster.run_for(secs(15));
    assert!(!is_missing(&cluster, servers[0], workers[0]));
    cluster.set_tolerance(ProtocolSettings::default());
    let permanent = cluster.restart(workers[0]);
    must(&mut cluster, secs(30), "one view", Cluster::is_unanimous);
    cluster.crash_host(permanent);
    cluster.run_for(secs(15));
    assert!(is_missing(&cluster, servers[0], permanent));
}

#[test]
fn the_timing_of_a_dead_ephemeral_member_is_not_kept() {
    let (mut cluster, servers, workers) =
        with_workers(1, ephemeral().with_outage_tolerance(secs(10)));
    let tolerance = |cluster: &Cluster| {
        cluster
            .node(servers[0])
            .effective_settings()
            .outage_tolerance
    };
    assert_eq!(tolerance(&cluster), secs(10));
    cluster.crash_host(workers[0]);
    cluster.run_for(secs(30));
    assert_eq!(tolerance(&cluster), secs(2));
}

#[test]
fn the_cluster_version_does_not_wait_for_a_dead_ephemeral_member() {
    let mut cluster = Cluster::new(1, options());
    cluster.set_tolerance(ephemeral());
    let pids = agree(&mut cluster, 4, |at| {
        let mut launch = Launch::numbered(at);
        if at == 0 {
            launch.config.protocol = limits::OLDEST_PROTOCOL.into();
        }
        launch
    });
    let version = |cluster: &Cluster| cluster.node(pids[1]).cluster_version().number;
    assert_eq!(version(&cluster), limits::OLDEST_PROTOCOL);
    cluster.crash_host(pids[0]);
    cluster.run_for(secs(20));
    assert_eq!(version(&cluster), limits::PROTOCOL);
}

#[test]
fn an_ephemeral_voter_keeps_its_slot_until_it_is_replaced() {
    let mut cluster = Cluster::new(1, options());
    cluster.set_tolerance(ephemeral());
    let pids = agree(&mut cluster, 5, Launch::numbered);
    let name = cluster.launched(pids[4]).name.clone();
    cluster.crash_host(pids[4]);
    cluster.run_for(secs(120));
    let votes = |cluster: &Cluster| {
        let leader = coordinator(cluster).expect("one decides");
        assert_eq!(voters(cluster, leader), 5);
        cluster
            .node(leader)
            .agreement(cluster.clock(leader))
            .voters
            .contains(&name)
    };
    assert!(votes(&cluster));
    cluster.launch(Launch::numbered(5).seed(cluster.launched(pids[0]).addr));
    cluster.run_for(secs(15));
    assert!(!votes(&cluster));
}

#[test]
fn voters_that_stop_in_turns_exit_promptly() {
    for seed in all_seeds(0..20) {
        let mut cluster = Cluster::new(seed, options());
        let mut pids = agree(&mut cluster, 3, Launch::numbered);
        cluster.run_for(secs(10));
        pids.sort_by_key(|pid| coordinator(&cluster) == Some(*pid));
        for pid in &pids {
            cluster.leave(*pid);
            cluster.run_for(ms(25 * (seed % 20)));
        }
        let have_exited = |cluster: &Cluster| {
            let has_exited = |pid: &Pid| matches!(cluster.condition(*pid), Condition::Stopped(..));
            pids.iter().all(has_exited)
        };
        must(&mut cluster, secs(2), "all exit", have_exited);
    }
}

#[test]
fn a_retirement_keeps_the_time_of_death() {
    let (mut cluster, servers, workers) = with_workers(1, ProtocolSettings::default());
    cluster.crash_host(workers[0]);
    cluster.run_for(secs(20));
    let name = cluster.launched(workers[0]).name.clone();
    let times = |cluster: &Cluster| -> Vec<_> {
        let member = |pid: &Pid| cluster.node(*pid).member(name.as_str());
        servers
            .iter()
            .filter_map(member)
            .map(|member| (member.state, member.since))
            .collect()
    };
    let before = times(&cluster);
    cluster.remove(servers[0], name.as_str(), false);
    cluster.run_for(secs(5));
    assert!(!is_missing(&cluster, servers[1], workers[0]));
    assert_eq!(times(&cluster), before);
}
