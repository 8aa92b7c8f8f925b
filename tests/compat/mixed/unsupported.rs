//! A release before the previous one, which is refused.

use std::time::Duration;

use muster_tests::{Cluster, Release};

use crate::earlier;
use crate::mixed::{TIMEOUT, VERSION, five, prepare_downgrade, replace, wait_version};

/// Restarts the last of five voters with a release that does not fit, and then with the right one.
fn skips_a_release(
    mut cluster: Cluster,
    theirs: &Release,
    own: &Release,
    reporter: usize,
    refused: usize,
) {
    let has_new_format = cluster.host(5).status().expect("it runs")["protocol"] == VERSION;
    cluster.host(5).terminate();
    cluster.host_mut(5).wait_exit(TIMEOUT).expect("it stops");
    let has_left = |cluster: &Cluster| cluster.others_agree(&[5], "left");
    cluster.wait(TIMEOUT, "it has left", has_left);
    if has_new_format {
        // The old agent would refuse the directory, and never reach the others.
        std::fs::remove_dir_all(cluster.host(5).data()).expect("it is there");
    }
    cluster.host_mut(5).run_release(own);
    cluster.start(5);
    let peer = cluster.address(refused, false).ip().to_string();
    cluster.wait(TIMEOUT, "the peer is named", |cluster| {
        let host = cluster.host(reporter);
        let names_peer = |line: &str| line.contains("unsupported-release") && line.contains(&peer);
        let texts = [host.request("GET", "/v1/problems")?, host.log_text()];
        texts
            .into_iter()
            .find(|text| !text.lines().any(names_peer))
            .map_or(Ok(()), Err)
    });
    cluster.hold(Duration::from_secs(10), "it stays outside", |cluster| {
        let is_ready = cluster.host(5).muster(&["status", "--quiet"]).is_ok();
        if is_ready {
            Err("it is ready".to_owned())
        } else {
            has_left(cluster)
        }
    });
    replace(&mut cluster, 5, theirs);
    cluster.assert_one_history();
}

#[test]
fn an_old_agent_is_refused_and_named() {
    let cluster = five(&Release::current());
    wait_version(&cluster, VERSION);
    skips_a_release(cluster, &Release::current(), &earlier(), 1, 5);
}

#[test]
fn an_old_agent_is_refused_after_a_downgrade_too() {
    let cluster = five(&Release::current());
    prepare_downgrade(&cluster);
    skips_a_release(cluster, &Release::current(), &earlier(), 1, 5);
}

#[test]
fn a_new_agent_stays_out_of_an_old_cluster_and_names_its_members() {
    skips_a_release(five(&earlier()), &earlier(), &Release::current(), 5, 1);
}
