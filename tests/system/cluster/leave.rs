//! Members leave gracefully.

use muster_tests::{Cluster, Exit, Options};

use crate::TIMEOUT;

#[test]
fn members_that_leave_are_not_declared_dead() {
    let mut cluster = Cluster::formed(Options::default());
    let marks = cluster.marks();
    // A seed, a single member, and two at once.
    for leavers in [vec![2], vec![7], vec![10, 11]] {
        for &leaver in &leavers {
            cluster.host(leaver).terminate();
        }
        for &leaver in &leavers {
            let ended = cluster.host_mut(leaver).wait_exit(TIMEOUT);
            if ended != Ok(Exit::Code(0)) {
                cluster.fail(&format!("n{leaver} must exit with status 0: {ended:?}"));
            }
        }
        cluster.wait(TIMEOUT, "all see that they left", |cluster| {
            cluster.others_see(&leavers, "left")
        });
        cluster.wait(TIMEOUT, "all agree that they left", |cluster| {
            cluster.others_agree(&leavers, "left")?;
            cluster.others_logged(&marks, "member-left", &leavers)
        });
    }
    // A member that receives the view before the leave message logs only the verdict. At least one
    // must have received the leave message first.
    for leaver in [2, 7, 10, 11] {
        let lacks = cluster.missing_events(&marks, "member-unreachable", &[leaver]);
        if lacks.len() >= cluster.running_numbers().len() {
            cluster.fail(&format!(
                "no member received the leave message of n{leaver}"
            ));
        }
    }
    cluster.wait(TIMEOUT, "the others see each other", Cluster::all_see_all);
    cluster.wait_all_agree();
    for accusation in ["member-suspect", "member-dead"] {
        if let Err(lost) = cluster.logged_only_for(&marks, accusation, &[]) {
            cluster.fail(&lost);
        }
    }
    for number in cluster.running_numbers() {
        let host = cluster.host(number);
        let events = host.events(marks[number - 1]);
        let mut lost = events
            .iter()
            .filter(|line| line.kind == "member-unreachable");
        let lost = lost.find(|line| !line.text.contains(" cause=goodbye"));
        if let Some(line) = lost {
            cluster.fail(&format!("{} logged: {}", host.name(), line.text));
        }
    }
}

#[test]
fn clients_see_exactly_one_coordinator_during_a_handover() {
    let mut cluster = Cluster::formed(Options::of(5));
    cluster.wait_voters(5);
    let handover = cluster.stop_coordinator();
    assert_eq!(handover.refusals.first(), None);
    assert!(handover.gap.is_some(), "the old one ended first");
}
