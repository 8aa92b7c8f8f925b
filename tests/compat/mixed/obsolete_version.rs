//! Clusters of release 0.7 that are at the version of 0.6: a new one for a moment, and one after
//! `muster downgrade`.

use std::process::Command;
use std::time::Duration;

use muster_tests::{Cluster, Options, Release, attempt};

use crate::mixed::{TIMEOUT, five, replace, wait_version};

/// Either release may be the founder, and full tags hide the profile of an old agent at first.
pub(crate) fn form_together(old: &Release) {
    let full = format!("f={}", "x".repeat(1023));
    for flags in [&[][..], &["--tag", &full]] {
        for older in [[1, 2], [2, 3]] {
            let mut options = Options::of(3).with(flags);
            options.expect = Some(3);
            let mut cluster = Cluster::new(options);
            for number in 1..=3 {
                if older.contains(&number) {
                    cluster.host_mut(number).run_release(old);
                }
                cluster.start(number);
            }
            cluster.wait_voters(3);
            wait_version(&cluster, 9);
        }
    }
}

fn held_at_8(old: &Release) -> Cluster {
    let cluster = five(old);
    wait_version(&cluster, 9);
    let host = cluster.host(1);
    let refusal = host.muster(&["downgrade"]).expect_err("it runs 0.7");
    assert!(refusal.contains("on a member of 0.8"), "{refusal}");
    let mut downgrade = Command::new(&old.program);
    attempt(
        downgrade
            .arg("downgrade")
            .arg("--socket")
            .arg(host.socket()),
    )
    .expect("it fits");
    cluster
}

fn restart_upgraded(cluster: &mut Cluster, number: usize) {
    cluster.host_mut(number).kill();
    cluster.host_mut(number).run_release(&Release::current());
    cluster.start(number);
}

pub(crate) fn wait_for_the_rise(old: &Release) {
    let mut cluster = held_at_8(old);
    restart_upgraded(&mut cluster, 5);
    let advises = |line: &str| line.contains("still at version 8, and must rise to 9");
    cluster.wait(TIMEOUT, "the agent names the next step", |cluster| {
        let host = cluster.host(5);
        let texts = [host.request("GET", "/v1/problems")?, host.log_text()];
        let silent = texts.into_iter().find(|text| !text.lines().any(advises));
        silent.map_or(Ok(()), Err)
    });
    cluster.hold(Duration::from_secs(5), "it stays outside", |cluster| {
        let status = cluster.host(5).muster(&["status", "--quiet"]);
        status.map_or(Ok(()), |_| Err("it is ready".to_owned()))
    });
    let survivor = cluster.host(5).name().to_owned();
    let recover = ["recover", "--yes", "--survivors", &survivor];
    let refusal = cluster.host(5).muster(&recover).expect_err("they answer");
    assert!(refusal.contains("stop or upgrade"), "{refusal}");
    let cancel = ["downgrade", "--cancel"];
    cluster.host(1).muster(&cancel).expect("four voters work");
    cluster.wait_all_agree();
    wait_version(&cluster, 9);
    cluster.assert_one_history();
    let problems = cluster.host(5).request("GET", "/v1/problems");
    let problems = problems.expect("it runs");
    assert!(!problems.contains("unsupported-release"), "{problems}");
    replace(&mut cluster, 5, old);
}

pub(crate) fn upgrade_a_majority(old: &Release) {
    let mut cluster = held_at_8(old);
    (1..=3).for_each(|number| restart_upgraded(&mut cluster, number));
    wait_version(&cluster, 9);
    cluster.wait_all_agree();
    cluster.assert_one_history();
}
