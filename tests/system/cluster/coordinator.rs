//! The coordinator is killed or paused.

use std::time::{Duration, Instant};

use muster_tests::{Cluster, CoordinatorView, Options, View};

use crate::TIMEOUT;

/// The `lan` preset's lease plus an election, doubled for a busy machine.
const LEASE_AND_ELECTION: Duration = Duration::from_secs(8);

#[test]
fn a_killed_coordinator_is_removed_by_its_successor() {
    let mut cluster = Cluster::formed(Options::of(5));
    cluster.wait_voters(5);
    let before = cluster.wait_all_agree();
    let old = cluster.coordinator();
    let marks = cluster.marks();
    let start = Instant::now();
    cluster.host_mut(old).kill();
    cluster.wait(
        LEASE_AND_ELECTION,
        "all others report a new coordinator",
        |cluster| {
            let new = cluster.same_coordinator()?;
            if new.epoch > before.epoch && new.name != cluster.host(old).name() {
                Ok(())
            } else {
                Err(format!("{new:?}"))
            }
        },
    );
    cluster.wait(
        TIMEOUT,
        "all others have the verdict on the old one",
        |cluster| {
            cluster.others_agree(&[old], "dead")?;
            cluster.others_logged_death(&marks, old)
        },
    );
    println!(
        "killed coordinator: verdict on it everywhere after {:.1?}",
        start.elapsed()
    );
    let after = cluster.wait_all_agree();
    assert!(after.epoch > before.epoch, "{after:?} after {before:?}");
    cluster.assert_one_history();
}

/// Requests queue up while the coordinator is paused. After it resumes, it must not answer them
/// from its stale state.
#[test]
fn a_paused_coordinator_serves_no_stale_state_after_it_is_deposed() {
    let cluster = Cluster::formed(Options::of(5));
    cluster.wait_voters(5);
    let before = cluster.wait_all_agree();
    let old = cluster.coordinator();
    cluster.host(old).pause();
    let mut committed = 0;
    cluster.wait(
        LEASE_AND_ELECTION,
        "all others report a new coordinator",
        |cluster| {
            for host in cluster.others(&[old]) {
                let (coordinator, view) = (host.coordinator()?, host.view()?);
                if coordinator.epoch <= before.epoch || view.epoch < coordinator.epoch {
                    return Err(format!("{} says {coordinator:?}", host.name()));
                }
                committed = committed.max(view.view);
            }
            Ok(())
        },
    );
    let paths = ["/v1/coordinator", "/v1/members?consistent=true&timeout=3s"];
    let ask = |path: &str| {
        cluster
            .host(old)
            .ask(path)
            .expect("it listens, paused or not")
    };
    let asked: Vec<_> = (0..10).map(|_| paths.map(ask)).collect();
    cluster.host(old).resume();
    for [coordinator, members] in asked {
        if let (200, body) = coordinator.answer().expect("it answers when it resumes") {
            let reported: CoordinatorView = serde_json::from_str(&body).expect("a coordinator");
            assert!(
                reported.epoch > before.epoch,
                "the deposed coordinator returned {reported:?}"
            );
        }
        if let (200, body) = members.answer().expect("it answers when it resumes") {
            let reported: View = serde_json::from_str(&body).expect("members");
            assert!(
                reported.view >= committed,
                "view {committed} was committed, but it returned {reported}"
            );
        }
    }
    cluster.wait(TIMEOUT, "it agrees with the others", |cluster| {
        if let Ok(reported) = cluster.host(old).coordinator()
            && reported.epoch <= before.epoch
        {
            cluster.fail(&format!("the deposed coordinator returned {reported:?}"));
        }
        cluster.all_see_all()?;
        cluster.all_agree().map(|_| ())
    });
    cluster.assert_one_history();
}
