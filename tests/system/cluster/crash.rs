//! Agents crash.

use muster_tests::{Cluster, Options};

use crate::TIMEOUT;

#[test]
fn a_killed_member_is_declared_dead_everywhere() {
    let cluster = Cluster::formed(Options::default());
    killed_and_noticed(cluster, &[7]);
}

#[test]
fn killing_a_third_of_the_members_causes_no_false_positives() {
    let cluster = Cluster::formed(Options::of(30));
    let voters = cluster.wait_voters(5);
    // Keep a majority of the voters alive.
    let (some, others): (Vec<usize>, Vec<usize>) =
        (1..=30).rev().partition(|number| voters.contains(number));
    let victims: Vec<usize> = some
        .into_iter()
        .take(2)
        .chain(others.into_iter().take(8))
        .collect();
    killed_and_noticed(cluster, &victims);
}

fn killed_and_noticed(mut cluster: Cluster, victims: &[usize]) {
    let marks = cluster.marks();
    for &victim in victims {
        cluster.host_mut(victim).kill();
    }
    cluster.wait(
        TIMEOUT,
        "all survivors have the verdict on the dead",
        |cluster| {
            cluster.logged_only_for(&marks, "member-unreachable", victims)?;
            cluster.others_agree(victims, "dead")?;
            cluster.others_see(victims, "dead")
        },
    );
    // The verdict usually arrives before the hint has reached every member.
    cluster.wait(TIMEOUT, "the verdict is logged by all", |cluster| {
        cluster.others_logged(&marks, "member-dead", victims)
    });
    cluster.wait(
        TIMEOUT,
        "all survivors see each other",
        Cluster::all_see_all,
    );
    cluster.wait_all_agree();
    for accusation in ["member-suspect", "member-unreachable", "member-dead"] {
        if let Err(accused) = cluster.logged_only_for(&marks, accusation, victims) {
            cluster.fail(&accused);
        }
    }
}
