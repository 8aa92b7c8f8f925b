//! `muster downgrade`, and agents of the previous release that arrive without it.

use std::time::Duration;

use muster_client::Client;
use muster_client::shapes::Registration;
use muster_tests::{Cluster, Exit, Options, Release};

use crate::mixed::{TIMEOUT, five, prepare_downgrade, replace, wait_held_back_by, wait_version};

pub(crate) fn late_agent(old: &Release) {
    let mut cluster = Cluster::new(Options::of(4));
    (1..=3).for_each(|number| cluster.start(number));
    cluster.wait_voters(3);
    wait_version(&cluster, 8);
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
    wait_version(&cluster, 8);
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
        .expect("all records fit");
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
    wait_version(&cluster, 8);
    cluster.host(5).terminate();
    cluster.host_mut(5).wait_exit(TIMEOUT).expect("it stops");
    cluster.wait(TIMEOUT, "it has left", |cluster| {
        cluster.others_agree(&[5], "left")
    });
    let printed = prepare_downgrade(&cluster);
    assert!(printed.contains("absent: n5."), "{printed}");
    cluster.host_mut(5).run_release(old);
    cluster.start(5);
    let exit = cluster
        .host_mut(5)
        .wait_exit(TIMEOUT)
        .expect("it refuses the directory");
    assert_ne!(exit, Exit::Code(0));
    let log = cluster.host(5).log_text();
    assert!(
        log.contains("`muster downgrade` while this member runs 0.6"),
        "{log}"
    );
    cluster.host_mut(5).run_release(&Release::current());
    cluster.start(5);
    cluster.wait_all_agree();
    replace(&mut cluster, 5, old);
    cluster.assert_one_history();
}

pub(crate) fn too_many_tags(old: &Release) {
    let mut cluster = Cluster::formed(Options::of(3));
    let client = Client::at(cluster.host(2).socket());
    let set_tags = |bytes: usize| {
        client
            .set_tag("f", &"x".repeat(bytes - 1))
            .expect("it fits")
    };
    wait_version(&cluster, 8);
    set_tags(1024);
    let mut registration = Registration::new(80);
    registration.check = "none".parse().ok();
    let _web = client
        .attach_service("web", &registration)
        .expect("it needs no room");
    let wait_tags = |bytes: usize| {
        cluster.wait(TIMEOUT, "all know the tags and the service", |cluster| {
            cluster.running().try_for_each(|host| {
                let member: muster_client::shapes::Member = host.get("/v1/members/n2")?;
                let is_known =
                    member.apps.contains_key("web") && member.tags["f"].len() == bytes - 1;
                is_known.then_some(()).ok_or(format!("{member:?}"))
            })
        });
    };
    wait_tags(1024);
    let refusal = cluster
        .host(1)
        .muster(&["downgrade"])
        .expect_err("n2 does not fit");
    assert!(refusal.contains("these members: n2."), "{refusal}");
    set_tags(924);
    wait_tags(924);
    prepare_downgrade(&cluster);
    replace(&mut cluster, 2, old);
}

/// The hold can neither begin nor end under a coordinator of the previous release, and outlasts it.
pub(crate) fn older_coordinator(old: &Release, flags: &[&str]) {
    let (mut options, new) = (Options::of(2).with(flags), Release::current());
    (options.expect, options.non_voting) = (Some(1), vec![2]);
    let mut cluster = Cluster::new(options);
    cluster.host_mut(1).run_release(old);
    cluster.start_with(1, "n1", false, &[]);
    cluster.start(2);
    cluster.wait_all_agree();
    let printed = cluster
        .host(2)
        .muster(&["downgrade"])
        .expect("the version is low");
    assert!(printed.contains("nothing to prepare"), "{printed}");
    replace(&mut cluster, 1, &new);
    prepare_downgrade(&cluster);
    replace(&mut cluster, 1, old);
    let cancel = ["downgrade", "--cancel"];
    let refusal = cluster
        .host(2)
        .muster(&cancel)
        .expect_err("n1 cannot do that");
    assert!(refusal.contains("after the upgrade"), "{refusal}");
    replace(&mut cluster, 1, &new);
    assert_eq!(
        cluster.host(1).status().expect("it runs")["downgrade_held"],
        true
    );
    cluster.host(2).muster(&cancel).expect("n1 is upgraded");
    wait_version(&cluster, 8);
}
