//! Agents are paused, as by a long garbage collection or a starved virtual machine.

use std::time::{Duration, Instant, SystemTime};

use muster_tests::{Cluster, Mark, Options};

use crate::TIMEOUT;
use crate::curl::follow;

/// The default `stall_timeout`.
const STALL_TIMEOUT: Duration = Duration::from_secs(6);

#[test]
fn a_pause_of_a_second_is_harmless() {
    let cluster = Cluster::formed(Options::default());
    let marks = cluster.marks();
    let nobody_is_lost = |cluster: &Cluster| {
        cluster.logged_only_for(&marks, "member-unreachable", &[])?;
        cluster.logged_only_for(&marks, "member-dead", &[])
    };
    cluster.host(11).pause();
    cluster.hold(
        Duration::from_secs(1),
        "while a member is paused",
        nobody_is_lost,
    );
    cluster.host(11).resume();
    // Long enough for any suspicion caused by the pause to time out.
    cluster.hold(Duration::from_secs(15), "after the pause", nobody_is_lost);
    cluster.wait(TIMEOUT, "all see all again", Cluster::all_see_all);
}

#[test]
fn a_member_removed_during_a_long_pause_rejoins_as_a_new_instance() {
    let cluster = Cluster::formed(Options::default());
    let marks = cluster.marks();
    let instance = |number: usize| {
        let view = cluster.host(number).view().expect("a member answers");
        view.member("n11").expect("n11 is known").instance
    };
    let old = instance(1);
    cluster.host(11).pause();
    cluster.wait(
        TIMEOUT,
        "all agree that the paused member is dead",
        |cluster| {
            cluster.others_see(&[11], "dead")?;
            cluster.others_agree(&[11], "dead")?;
            cluster.others_logged_hint_then_death(&marks, &[11])
        },
    );
    cluster.host(11).resume();
    cluster.wait(TIMEOUT, "all see all again", Cluster::all_see_all);
    cluster.wait_all_agree();
    for accusation in ["member-unreachable", "member-dead"] {
        if let Err(accused) = cluster.logged_only_for(&marks, accusation, &[11]) {
            cluster.fail(&accused);
        }
    }
    let reported = cluster.host(11).self_event_kinds(marks[10]);
    assert_eq!(reported, ["self-removed", "self-readmitted"]);
    assert!(instance(11) > old, "a verdict is final for an instance");
    assert_eq!(instance(1), instance(11), "all know its new one");
}

/// The coordinator is paused for one second, a second member for three, and a third for thirty.
#[test]
fn only_a_pause_beyond_stall_timeout_removes_a_member() {
    let cluster = Cluster::formed(Options::of(10));
    cluster.wait_voters(5);
    let brief = cluster.coordinator();
    let (middle, long) = (brief % 10 + 1, (brief + 4) % 10 + 1);
    let before = cluster.wait_all_agree();
    let marks = cluster.marks();
    let path = "/v1/events?types=self-removed,self-readmitted";
    let (mut client, lines) = follow(cluster.host(long), path);
    let greeted = |_: &Cluster| lines.try_recv().map(drop).map_err(|none| none.to_string());
    cluster.wait(TIMEOUT, "its client listens", greeted);

    let (began, since) = (SystemTime::now(), Instant::now());
    for number in [brief, middle, long] {
        cluster.host(number).pause();
    }
    for (number, seconds) in [(brief, 1), (middle, 3)] {
        let left = Duration::from_secs(seconds).saturating_sub(since.elapsed());
        cluster.hold(left, "during the pauses", |cluster| {
            cluster.logged_only_for(&marks, "member-dead", &[])
        });
        cluster.host(number).resume();
    }
    cluster.wait(TIMEOUT, "all agree on the third one", |cluster| {
        cluster.logged_only_for(&marks, "member-dead", &[long])?;
        cluster.others_agree(&[long], "dead")?;
        cluster.others_logged(&marks, "member-dead", &[long])
    });
    assert_no_early_death(&cluster, &marks, began);
    let name = cluster.host(long).name();
    for host in cluster.others(&[long]) {
        let reported = host.muster(&["explain", name]);
        let reported = reported.unwrap_or_else(|error| cluster.fail(&error));
        assert!(
            reported.contains("stalled: host up, process silent"),
            "{reported}"
        );
    }
    let left = Duration::from_secs(30).saturating_sub(since.elapsed());
    cluster.hold(left, "until its end", |cluster| {
        cluster.logged_only_for(&marks, "member-dead", &[long])
    });
    cluster.host(long).resume();
    cluster.wait(TIMEOUT, "all see all again", Cluster::all_see_all);
    let after = cluster.wait_all_agree();
    for (name, admitted) in &before.up {
        let is_new = name == cluster.host(long).name();
        assert_eq!(
            after.up[name].0 > admitted.0,
            is_new,
            "the instance of {name}"
        );
    }
    let expected_kinds = ["self-removed", "self-readmitted"];
    let reported = cluster.host(long).self_event_kinds(marks[long - 1]);
    assert_eq!(reported, expected_kinds, "its log");
    let mut reported: Vec<String> = Vec::new();
    cluster.wait(TIMEOUT, "its client was notified", |_| {
        reported.extend(lines.try_iter());
        let kinds = reported
            .iter()
            .filter_map(|line| line.strip_prefix("event: "));
        let is_reported = kinds.eq(expected_kinds);
        is_reported
            .then_some(())
            .ok_or_else(|| format!("{reported:?}"))
    });
    client.kill().expect("it follows until it is killed");
    client.wait().expect("it was started");
    // The second member may have had a hint, which was then withdrawn.
    let accused = [
        ("member-unreachable", vec![middle, long]),
        ("member-dead", vec![long]),
    ];
    for (accusation, expected) in accused {
        if let Err(accused) = cluster.logged_only_for(&marks, accusation, &expected) {
            cluster.fail(&accused);
        }
    }
}

/// Checks that no member logged a death before the stall timeout.
fn assert_no_early_death(cluster: &Cluster, marks: &[Mark], began: SystemTime) {
    for (host, mark) in (1..=10).map(|number| (cluster.host(number), marks[number - 1])) {
        for line in host.events(mark) {
            let after = line.time().and_then(|time| time.duration_since(began).ok());
            if line.kind == "member-dead" && after.is_none_or(|after| after < STALL_TIMEOUT) {
                cluster.fail(&format!("after {after:?}: {}", line.text));
            }
        }
    }
}
