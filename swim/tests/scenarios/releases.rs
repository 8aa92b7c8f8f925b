//! The protocol versions of the members. `tests/compat/upgrade` mixes real releases.

use muster_swim::limits;
use muster_swim::sim::{Cluster, Launch, Pid};

use crate::jobs::Jobs;
use crate::support::*;
use crate::verdicts::{agree, agreed_with};

#[test]
fn every_value_of_the_protocol_setting_gives_a_full_member() {
    let (cluster, pids) = agreed_with(1, limits::PROTOCOL.into(), |at| {
        let mut launch = Launch::numbered(at);
        launch.config.protocol = at + 1;
        launch
    });
    let mut jobs = Jobs::on(cluster, pids.clone());
    jobs.run(secs(10));
    jobs.assert_no_harm("with any setting");
    assert!(has_version(&jobs.cluster, limits::OLDEST_PROTOCOL));
    assert_eq!(
        jobs.cluster
            .node(pids[0])
            .cluster_version()
            .held_back_by
            .len(),
        9
    );
    let voters = jobs.cluster.node(pids[0]).speakers();
    let versions: Vec<_> = voters.iter().map(|of| of.protocol).collect();
    assert_eq!(versions, [Some(limits::PROTOCOL); 5]);
}

pub(crate) fn has_version(cluster: &Cluster, number: u8) -> bool {
    cluster
        .up()
        .iter()
        .all(|pid| cluster.node(*pid).cluster_version().number == number)
}

pub(crate) fn is_prepared(cluster: &Cluster) -> bool {
    let mut all = cluster
        .up()
        .into_iter()
        .map(|pid| cluster.node(pid).cluster_version());
    all.all(|of| of.is_held && of.unprepared.is_empty())
}

fn restart_as(cluster: &mut Cluster, pid: Pid, is_previous: bool) -> Pid {
    if cluster.up().contains(&pid) {
        cluster.leave(pid);
        must(cluster, secs(5), "it exits", |cluster| {
            !cluster.up().contains(&pid)
        });
    }
    cluster.set_previous_release(is_previous);
    let pid = cluster.restart(pid);
    cluster.run_for(secs(3));
    pid
}

fn downgrade(cluster: &mut Cluster, pid: Pid) {
    cluster.set_downgrade(pid, true);
    must(cluster, secs(5), "all are prepared", is_prepared);
}

/// The last member fails, and the others are upgraded.
fn upgraded_without_the_last(count: usize) -> (Cluster, Vec<Pid>, Pid) {
    let mut cluster = Cluster::new(1, options());
    cluster.set_previous_release(true);
    let mut pids = agree(&mut cluster, count, Launch::numbered);
    let last = pids.pop().expect("there are members");
    pids = pids
        .into_iter()
        .map(|pid| restart_as(&mut cluster, pid, false))
        .collect();
    cluster.crash_host(last);
    cluster.run_for(secs(40));
    assert!(has_version(&cluster, limits::OLDEST_PROTOCOL));
    let name = cluster.launched(last).name.clone();
    assert_eq!(
        cluster.node(pids[0]).cluster_version().held_back_by,
        std::slice::from_ref(&name)
    );

    (cluster, pids, last)
}

#[test]
fn an_absent_voter_holds_the_version_back_until_it_is_upgraded() {
    let (mut cluster, pids, last) = upgraded_without_the_last(3);
    // After a long power failure, nobody has its record.
    pids.iter().for_each(|pid| cluster.crash_host(*pid));
    cluster.run_for(muster_swim::Config::lan().forget_after);
    pids.iter().for_each(|pid| _ = cluster.restart(*pid));
    cluster.run_for(secs(60));
    assert!(has_version(&cluster, limits::OLDEST_PROTOCOL));
    restart_as(&mut cluster, last, false);
    assert!(has_version(&cluster, limits::PROTOCOL));
    cluster.check();
}

#[test]
fn a_removed_member_of_the_previous_release_returns_only_after_a_downgrade() {
    let (mut cluster, pids, last) = upgraded_without_the_last(4);
    cluster.remove(pids[0], "n3", false);
    cluster.run_for(secs(1));
    assert!(has_version(&cluster, limits::PROTOCOL));
    let mut jobs = Jobs::on(cluster, pids.clone());
    jobs.cluster.set_previous_release(true);
    let late = jobs.cluster.restart(last);
    jobs.run(secs(20));
    jobs.assert_no_harm("with a refused peer");
    let cluster = &mut jobs.cluster;
    let refused = |cluster: &Cluster| {
        cluster
            .node(pids[0])
            .unsupported_peers(cluster.clock(pids[0]))
    };
    let peers = refused(cluster)
        .into_iter()
        .map(|of| (of.name, of.is_previous_release));
    assert!(peers.eq([(Some(cluster.launched(late).name.clone()), true)]));
    cluster.set_downgrade(pids[1], true);
    must(cluster, secs(60), "it joins", Cluster::is_unanimous);
    assert_eq!(refused(cluster), []);
}

/// The peers' records can arrive before the cut that lowers the version.
#[test]
fn a_member_that_has_missed_the_downgrade_refuses_no_peer_while_it_catches_up() {
    for seed in seeds(0..40) {
        let (mut cluster, pids) = agreed_with(seed, 7, Launch::numbered);
        cluster.crash_host(pids[6]);
        cluster.run_for(secs(10));
        downgrade(&mut cluster, pids[0]);
        for pid in &pids[..6] {
            restart_as(&mut cluster, *pid, true);
        }
        let late = restart_as(&mut cluster, pids[6], false);
        assert!(cluster.is_unanimous());
        assert_eq!(cluster.node(late).stats().dropped.version, 0, "seed {seed}");
    }
}

#[test]
fn a_member_that_has_missed_the_downgrade_follows_members_of_the_previous_release() {
    let (mut cluster, pids) = agreed_with(1, 4, Launch::numbered);
    cluster.crash_host(pids[3]);
    cluster.run_for(secs(10));
    downgrade(&mut cluster, pids[0]);
    for pid in &pids[..3] {
        restart_as(&mut cluster, *pid, true);
    }
    let late = restart_as(&mut cluster, pids[3], false);
    assert!(cluster.is_unanimous() && is_prepared(&cluster));
    restart_as(&mut cluster, late, true);
    assert!(cluster.is_unanimous());
    cluster.check();
}

#[test]
fn a_downgrade_is_confirmed_only_when_it_is_stored() {
    let (mut cluster, pids) = agreed_with(1, 3, Launch::numbered);
    cluster.slow_disk(pids[2], secs(1));
    cluster.set_downgrade(pids[0], true);
    cluster.run_for(ms(800));
    assert_eq!(
        cluster.node(pids[0]).cluster_version().unprepared,
        [cluster.launched(pids[2]).name.clone()]
    );
}

#[test]
fn a_power_failure_at_any_moment_of_a_change_of_the_version_loses_nothing() {
    for (is_downgrade, after) in [true, false]
        .into_iter()
        .flat_map(|of| (0..15).map(move |step| (of, ms(4 * step))))
    {
        let (mut cluster, pids) = agreed_with(1, 3, Launch::numbered);
        if !is_downgrade {
            downgrade(&mut cluster, pids[0]);
        }
        pids.iter().for_each(|pid| cluster.slow_disk(*pid, ms(5)));
        cluster.set_downgrade(pids[0], is_downgrade);
        cluster.run_for(after);
        pids.iter().for_each(|pid| cluster.crash_host(*pid));
        cluster.run_for(secs(1));
        let pids: Vec<Pid> = pids.iter().map(|pid| cluster.restart(*pid)).collect();
        must(&mut cluster, secs(20), "one view", Cluster::is_unanimous);
        downgrade(&mut cluster, pids[0]);
        for pid in pids {
            restart_as(&mut cluster, pid, true);
        }
        cluster.check();
    }
}

#[test]
fn a_removed_voter_does_not_hold_the_version_back() {
    let (mut cluster, pids, _) = upgraded_without_the_last(3);
    cluster.remove(pids[0], "n2", false);
    must(&mut cluster, secs(1), "it rises", |cluster| {
        has_version(cluster, limits::PROTOCOL)
    });
}

#[test]
fn a_single_member_of_the_previous_release_keeps_its_cluster_until_it_can_merge() {
    let (mut cluster, pids) = agreed_with(1, 3, Launch::numbered);
    cluster.set_previous_release(true);
    let single = cluster.launch(Launch::numbered(3));
    cluster.run_for(secs(6));
    cluster.join(single, &[cluster.launched(pids[0]).addr.to_string()]);
    cluster.run_for(secs(20));
    assert!(cluster.node(single).decides(cluster.clock(single)));
    assert_eq!(
        cluster
            .node(pids[0])
            .unsupported_peers(cluster.clock(pids[0]))
            .len(),
        1
    );
    cluster.set_downgrade(pids[0], true);
    must(&mut cluster, secs(90), "it merges", Cluster::is_unanimous);
}
