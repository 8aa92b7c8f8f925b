//! Operator commands: `muster remove` and `muster explain`.

use muster_tests::{Cluster, Options};

use crate::TIMEOUT;

#[test]
fn removing_a_live_member_needs_force_and_it_rejoins() {
    let cluster = Cluster::formed(Options::of(4));
    let before = cluster.wait_all_agree();
    let marks = cluster.marks();
    let n1 = cluster.host(1);
    let refused = n1.muster(&["remove", "n4"]).expect_err("it answers");
    assert!(refused.contains("answers"), "{refused}");
    let done = n1.muster(&["remove", "n4", "--force"]);
    let done = done.unwrap_or_else(|error| cluster.fail(&error));
    assert!(done.starts_with("Removed n4 in view "), "{done}");
    cluster.wait(TIMEOUT, "its status says what it waits for", |cluster| {
        let status = cluster.host(4).muster(&["status"])?;
        let waits = status.contains("for admission to the agreed view");
        waits.then_some(()).ok_or(status)
    });
    cluster.wait(
        TIMEOUT,
        "it is notified and rejoins as a new instance",
        |cluster| {
            cluster.others_logged(&marks, "member-dead", &[4])?;
            cluster.all_see_all()?;
            cluster.all_agree().map(|_| ())
        },
    );
    let reported = cluster.host(4).self_event_kinds(marks[3]);
    assert_eq!(reported, ["self-removed", "self-readmitted"]);
    let after = cluster.wait_all_agree();
    assert!(after.up["n4"].0 > before.up["n4"].0);
    for host in cluster.others(&[4]) {
        let story = host
            .muster(&["explain", "n4"])
            .expect("it is explained everywhere");
        assert!(
            story.contains("REMOVED n4 in view"),
            "{}: {story}",
            host.name()
        );
        assert!(
            story.contains("an operator requested the removal"),
            "{}: {story}",
            host.name()
        );
    }
}

#[test]
fn a_removal_is_explained_by_every_member() {
    let mut cluster = Cluster::formed(Options::of(4));
    // The links must be up, because their closing shows that the process is gone.
    cluster.wait(TIMEOUT, "all links are up", Cluster::all_linked);
    cluster.host_mut(4).kill();
    cluster.wait(TIMEOUT, "all agree that it is dead", |cluster| {
        cluster.others_agree(&[4], "dead")
    });
    let stories: Vec<String> = cluster
        .running()
        .map(|host| {
            host.muster(&["explain", "n4"])
                .expect("it is explained everywhere")
        })
        .collect();
    for story in &stories {
        println!("{story}");
        assert!(story.contains("n4 has been dead"), "{story}");
        assert!(story.contains("REMOVED n4 in view"), "{story}");
        assert!(story.contains("refused: host up, process gone"), "{story}");
        assert!(
            story.contains("(accuser)") && story.contains("verdict: dead"),
            "{story}"
        );
    }
    let unknown = cluster
        .host(1)
        .muster(&["explain", "n9"])
        .expect_err("no member has that name");
    assert!(unknown.contains("n9"), "{unknown}");
}
