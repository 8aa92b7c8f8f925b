//! Network partitions, symmetric and asymmetric.

use muster_tests::{Cluster, Cut, Options};

use crate::{LONG_TIMEOUT, TIMEOUT};

#[test]
fn a_member_that_cannot_receive_is_removed_and_readmitted() {
    cut_off_and_healed(Cut::Incoming(vec![7]));
}

#[test]
fn a_member_that_cannot_send_is_removed_and_readmitted() {
    cut_off_and_healed(Cut::Outgoing(vec![7]));
}

/// The other members remove only the member that is cut off, whatever that member reports.
fn cut_off_and_healed(cut: Cut) {
    let cluster = Cluster::formed(Options::default());
    let marks = cluster.marks();
    cluster.network().impose(&[cut]);
    cluster.wait(
        TIMEOUT,
        "the others have lost n7, and agree on that",
        |cluster| {
            cluster.logged_only_for(&marks, "member-unreachable", &[7])?;
            cluster.others_see(&[7], "dead")?;
            cluster.others_agree(&[7], "dead")
        },
    );
    cluster.wait(TIMEOUT, "the verdict is logged by all", |cluster| {
        cluster.others_logged_death(&marks, 7)
    });
    let reported = cluster.host(1).muster(&["explain", "n7"]);
    let reported = reported.expect("it explains");
    assert!(
        reported.contains("cut off: no response from the host"),
        "{reported}"
    );
    cluster.network().heal();
    cluster.wait(LONG_TIMEOUT, "all see all again", |cluster| {
        cluster.logged_only_for(&marks, "member-unreachable", &[7])?;
        cluster.all_see_all()
    });
    cluster.wait_all_agree();
    if let Err(convicted) = cluster.logged_only_for(&marks, "member-dead", &[7]) {
        cluster.fail(&convicted);
    }
    let reported = cluster.host(7).self_event_kinds(marks[6]);
    assert!(
        reported
            .windows(2)
            .any(|pair| pair == ["self-removed", "self-readmitted"]),
        "it must log its removal and readmission: {reported:?}"
    );
}

#[test]
fn two_halves_reunite_after_a_partition() {
    let cluster = Cluster::formed(Options::default());
    let marks = cluster.marks();
    let voters = cluster.wait_voters(5);
    let (even, odd): (Vec<usize>, Vec<usize>) = (1..=12).partition(|number| number % 2 == 0);
    let of_even = voters.iter().filter(|&voter| even.contains(voter)).count();
    let (most, rest) = if of_even > 2 {
        (even, odd)
    } else {
        (odd, even)
    };
    cluster
        .network()
        .impose(&[Cut::Between(most.clone(), rest.clone())]);
    cluster.wait(
        LONG_TIMEOUT,
        "the half with most voters has removed the other, which sees it as unreachable",
        |cluster| {
            half_sees(cluster, &most, &rest, "dead")?;
            half_sees(cluster, &rest, &most, "unreachable")
        },
    );
    cluster.network().heal();
    cluster.wait(LONG_TIMEOUT, "all see all again", Cluster::all_see_all);
    cluster.wait_all_agree();
    let lost = |number: &usize| {
        let events = cluster.host(*number).events(marks[number - 1]);
        events
            .iter()
            .filter(|line| line.kind == "member-unreachable")
            .count()
    };
    let losses: usize = (1..=12).map(|number| lost(&number)).sum();
    println!("{losses} losses were logged; each member lost 6");
}

/// Checks that `half` sees itself as alive and `other` in the given state.
fn half_sees(
    cluster: &Cluster,
    half: &[usize],
    other: &[usize],
    state: &str,
) -> Result<(), String> {
    for &number in half {
        let view = cluster.host(number).view()?;
        let wrong_state = |numbers: &[usize], state: &str| {
            let names = numbers.iter().map(|&number| cluster.host(number).name());
            names.filter(|name| view.state(name) != state).count()
        };
        if wrong_state(half, "alive") + wrong_state(other, state) > 0 {
            return Err(format!("n{number} sees {view}"));
        }
    }
    Ok(())
}
