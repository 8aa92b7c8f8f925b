//! Links between buddies, and what happens when they break.

use std::time::Duration;

use muster_tests::{Cluster, Cut, Options, PORT};

use crate::TIMEOUT;

#[test]
fn resetting_every_connection_removes_no_member() {
    let cluster = Cluster::formed(Options::default());
    cluster.wait(TIMEOUT, "all links are up", Cluster::all_linked);
    let marks = cluster.marks();
    let broken = |host: &muster_tests::Host| {
        let status = host.status().expect("it answers");
        status["stats"]["links_broken"].as_u64().expect("a count")
    };
    let all_broken = || cluster.running().map(broken).sum::<u64>();
    for _ in 0..3 {
        let (ends, before) = (cluster.link_ends(), all_broken());
        for host in cluster.running_numbers() {
            cluster.network().reset_streams(host, PORT);
        }
        cluster.wait(TIMEOUT, "nearly all links broke, at both ends", |_| {
            let broken = all_broken() - before;
            let enough = broken * 10 >= ends * 9;
            enough
                .then_some(())
                .ok_or_else(|| format!("{broken} of {ends}"))
        });
        cluster.hold(Duration::from_secs(3), "nobody is lost", |cluster| {
            cluster.logged_only_for(&marks, "member-unreachable", &[])?;
            cluster.logged_only_for(&marks, "member-dead", &[])
        });
        cluster.wait(TIMEOUT, "all links are up again", Cluster::all_linked);
        cluster.all_see_all().expect("no suspicion lasts");
    }
}

#[test]
fn a_killed_process_is_detected_by_refused_connections() {
    let mut cluster = Cluster::formed(Options::of(10));
    cluster.wait(TIMEOUT, "all links are up", Cluster::all_linked);
    let marks = cluster.marks();
    cluster.host_mut(7).kill();
    cluster.wait(TIMEOUT, "all have the verdict", |cluster| {
        cluster.others_logged(&marks, "member-dead", &[7])
    });
    let reported = cluster.host(1).muster(&["explain", "n7"]);
    let reported = reported.expect("it explains");
    assert!(
        reported.contains("refused: host up, process gone"),
        "{reported}"
    );
    cluster.wait(TIMEOUT, "links follow the rings", Cluster::all_linked);
}

/// A link can be idle for hours, so a middlebox may silently forget it.
#[test]
fn silently_dropped_links_cause_no_false_or_missed_deaths() {
    let mut cluster = Cluster::formed(Options::of(10));
    cluster.wait(TIMEOUT, "all links are up", Cluster::all_linked);
    let marks = cluster.marks();
    cluster.network().impose(&[Cut::Forgotten(PORT)]);
    cluster.hold(Duration::from_secs(10), "nobody is lost", |cluster| {
        cluster.logged_only_for(&marks, "member-unreachable", &[])?;
        cluster.logged_only_for(&marks, "member-dead", &[])
    });
    cluster.host_mut(7).kill();
    cluster.wait(TIMEOUT, "all have the verdict", |cluster| {
        cluster.others_logged(&marks, "member-dead", &[7])
    });
    assert!(
        cluster.network().dropped_packets() > 0,
        "packets of the old links are dropped"
    );
    cluster.hold(Duration::from_secs(3), "nobody else is lost", |cluster| {
        cluster.logged_only_for(&marks, "member-dead", &[7])
    });
    cluster.wait(TIMEOUT, "links follow the rings", Cluster::all_linked);
}
