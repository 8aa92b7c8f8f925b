//! Cluster formation.

use std::collections::BTreeSet;

use muster_tests::{Cluster, Family, Options};

use crate::TIMEOUT;

#[test]
fn thirty_members_form_a_cluster_over_ipv4() {
    let cluster = Cluster::formed(Options::of(30));
    every_address_is_its_own(&cluster);
}

#[test]
fn thirty_members_form_a_cluster_over_ipv6() {
    let cluster = Cluster::formed(Options {
        family: Family::V6,
        ..Options::of(30)
    });
    every_address_is_its_own(&cluster);
}

fn every_address_is_its_own(cluster: &Cluster) {
    let expected: BTreeSet<String> = (1..=30)
        .map(|number| cluster.address(number, false).to_string())
        .collect();
    for host in cluster.running() {
        let view = host.view().expect("a member of a formed cluster answers");
        let seen: BTreeSet<String> = view
            .members
            .iter()
            .map(|member| member.addr.clone())
            .collect();
        assert_eq!(seen, expected, "as {} sees it", host.name());
    }
}

#[test]
fn a_seed_may_be_a_name_that_resolves_only_later() {
    let mut cluster = Cluster::new(Options::of(30));
    let first = cluster.address(1, false);
    let nowhere = "127.0.0.1 localhost\n";
    let resolving = format!("{nowhere}{} seed.muster.test\n", first.ip());
    cluster.start_with(1, "n1", false, &[]);
    for number in 2..=30 {
        let known = if number <= 15 { &resolving } else { nowhere };
        cluster.network().namespace(number).set_hosts_file(known);
        let seed = format!("seed.muster.test:{}", first.port());
        cluster.start_with(number, &format!("n{number}"), false, &[seed]);
    }
    let early: Vec<usize> = (2..=15).collect();
    cluster.wait(
        TIMEOUT,
        "those whose name resolves have joined",
        |cluster| {
            let view = cluster.host(1).view()?;
            let missing = early
                .iter()
                .find(|&number| view.state(cluster.host(*number).name()) != "alive");
            missing.map_or(Ok(()), |number| {
                Err(format!("n{number} is missing; n1 sees {view}"))
            })
        },
    );
    cluster.wait(TIMEOUT, "the others know why they are alone", |cluster| {
        for number in 16..=30 {
            let status = cluster.host(number).status()?;
            if status["seeds"][0]["last_error"].is_null() || status["members"]["alive"] != 1 {
                return Err(format!("n{number} says {status}"));
            }
        }
        Ok(())
    });
    for number in 16..=30 {
        cluster
            .network()
            .namespace(number)
            .set_hosts_file(&resolving);
    }
    cluster.wait_all_see_all();
    cluster.wait_all_agree();
}

#[test]
fn the_only_seed_rejoins_after_a_reinstallation_although_its_link_comes_up_late() {
    let mut options = Options::of(3);
    options.expect = Some(1);
    let mut cluster = Cluster::new(options);
    let seeds = [cluster.address(1, false).to_string()];
    (1..=3).for_each(|number| cluster.start_with(number, &format!("n{number}"), false, &seeds));
    cluster.wait_voters(3);
    let before = cluster.lineages();
    cluster.network().set_cable(1, false);
    cluster.host_mut(1).kill();
    std::fs::remove_dir_all(cluster.host(1).data()).expect("it is there");
    cluster.start_with(1, "n1", false, &seeds);
    let waits_for_link = |cluster: &Cluster| {
        let status = cluster.host(1).status()?.to_string();
        status
            .contains("for its network link")
            .then_some(())
            .ok_or(status)
    };
    cluster.wait(TIMEOUT, "it waits for its link", waits_for_link);
    cluster.hold(
        std::time::Duration::from_secs(5),
        "it forms no cluster",
        waits_for_link,
    );
    cluster.network().set_cable(1, true);
    cluster.wait_all_agree();
    assert_eq!(cluster.lineages(), before);
    let log = cluster.host(1).log_text();
    let (_, reinstalled) = log.rsplit_once("agent-started").expect("it has started");
    assert!(
        !reinstalled.contains("coordinator-changed member=n1"),
        "{log}"
    );
}
