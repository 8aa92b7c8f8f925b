//! `muster downgrade`, and agents of the previous release that arrive without it.

use std::time::Duration;

use muster_tests::{Cluster, Exit, Options, Release};

use crate::mixed::{TIMEOUT, VERSION, five, replace, wait_held_back_by, wait_version};

pub(crate) fn late_agent(old: &Release) {
    let mut cluster = Cluster::new(Options::of(4));
    (1..=3).for_each(|number| cluster.start(number));
    cluster.wait_voters(3);
    wait_version(&cluster, VERSION);
    cluster.host_mut(4).run_release(old);
    cluster.start(4);
    joins_only_after_the_step(&cluster, 4);
}

/// A member misses the upgrade, and is removed so that the version can rise.
pub(crate) fn returning_agent(old: &Release) {
    let mut cluster = five(old);
    cluster.host_mut(5).kill();
    cluster.wait(TIMEOUT, "it is dead", |cluster| {
        cluster.others_agree(&[5], "dead")
    });
    for number in 1..=4 {
        replace(&mut cluster, number, &Release::current());
    }
    wait_held_back_by(&cluster, 1, &[5]);
    cluster
        .host(1)
        .muster(&["remove", "n5"])
        .expect("it is dead");
    wait_version(&cluster, VERSION);
    cluster.start(5);
    joins_only_after_the_step(&cluster, 5);
}

fn joins_only_after_the_step(cluster: &Cluster, number: usize) {
    let peer = cluster.address(number, false).ip().to_string();
    let advises = |line: &str| line.contains(&peer) && line.contains("run `muster downgrade`");
    cluster.wait(TIMEOUT, "the peer and the step are named", |cluster| {
        let host = cluster.host(1);
        let texts = [host.request("GET", "/v1/problems")?, host.log_text()];
        let silent = texts.into_iter().find(|text| !text.lines().any(advises));
        silent.map_or(Ok(()), Err)
    });
    cluster.hold(Duration::from_secs(3), "it stays outside", |cluster| {
        let status = cluster.host(number).muster(&["status", "--quiet"]);
        status.map_or(Ok(()), |_| Err("it is ready".to_owned()))
    });
    cluster
        .host(1)
        .muster(&["downgrade"])
        .expect("it has a quorum");
    cluster.wait_all_agree();
    cluster.assert_one_history();
    let problems = cluster
        .host(1)
        .request("GET", "/v1/problems")
        .expect("it runs");
    assert!(!problems.contains("unsupported-release"), "{problems}");
}

pub(crate) fn absent_member(old: &Release) {
    let mut cluster = five(&Release::current());
    wait_version(&cluster, VERSION);
    cluster.host(5).terminate();
    cluster.host_mut(5).wait_exit(TIMEOUT).expect("it stops");
    cluster.wait(TIMEOUT, "it has left", |cluster| {
        cluster.others_agree(&[5], "left")
    });
    let refusal = cluster.host(1).muster(&["downgrade"]);
    let refusal = refusal.expect_err("n5 is absent");
    assert!(refusal.contains("absent: n5."), "{refusal}");
    cluster.host_mut(5).run_release(old);
    cluster.start(5);
    let exit = cluster
        .host_mut(5)
        .wait_exit(TIMEOUT)
        .expect("it refuses the directory");
    assert_ne!(exit, Exit::Code(0));
    let log = cluster.host(5).log_text();
    assert!(
        log.contains("`muster downgrade` while this member runs 0.8"),
        "{log}"
    );
    cluster.host_mut(5).run_release(&Release::current());
    cluster.start(5);
    cluster.wait_all_agree();
    replace(&mut cluster, 5, old);
    cluster.assert_one_history();
}

/// A coordinator of the previous release begins and ends the hold, which outlasts its upgrade.
pub(crate) fn older_coordinator(old: &Release) {
    let (mut options, new) = (Options::of(2), Release::current());
    (options.expect, options.non_voting) = (Some(1), vec![2]);
    let mut cluster = Cluster::new(options);
    cluster.host_mut(1).run_release(old);
    cluster.start_with(1, "n1", false, &[]);
    cluster.start(2);
    cluster.wait_all_agree();
    let run = |cluster: &Cluster, arguments| cluster.host(2).muster(arguments).expect("n1 decides");
    let is_held =
        |cluster: &Cluster| cluster.host(1).status().expect("it runs")["downgrade_held"] == true;
    run(&cluster, &["downgrade"]);
    replace(&mut cluster, 1, &new);
    assert!(is_held(&cluster));
    replace(&mut cluster, 1, old);
    run(&cluster, &["downgrade", "--cancel"]);
    assert!(!is_held(&cluster));
    replace(&mut cluster, 1, &new);
    wait_version(&cluster, VERSION);
}
