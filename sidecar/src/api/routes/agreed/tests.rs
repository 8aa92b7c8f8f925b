use std::time::Duration;

use muster_swim::{Agreement, Epoch, Name, Quorum, Role, View};

use super::without_coordinator;
use crate::api::advice;

fn detail(quorum: Quorum, waited: Option<Duration>) -> String {
    detail_with(quorum, Some(false), waited)
}

fn detail_with(quorum: Quorum, paused: Option<bool>, waited: Option<Duration>) -> String {
    let known = |name| Name::new(name).expect("a name");
    let agreement = Agreement {
        lineage: None,
        view: View(9),
        epoch: Epoch(4),
        coordinator: None,
        coordinator_addr: None,
        lease_left: None,
        quorum,
        role: Role::Voter,
        voters: vec![known("n1"), known("n2"), known("n3")],
        conflict: None,
        memory_failed: false,
    };
    without_coordinator(&agreement, paused, waited, &advice::API)
}

#[test]
fn while_the_quorum_is_held_another_coordinator_is_soon_elected() {
    assert_eq!(
        detail(Quorum::Held, None),
        "there is no coordinator now (quorum: held): the term of the last one (epoch 4) has \
         ended, and a new one is usually elected within 3 s; `GET /v1/coordinator?wait=true` waits for one"
    );
}

/// A coordinator that briefly loses contact with the voters stops deciding, but may resume.
#[test]
fn a_paused_coordinator_is_not_reported_as_ended() {
    let text = detail_with(Quorum::Held, Some(true), None);
    assert!(
        text.contains("(epoch 4) has paused, and usually resumes or is replaced"),
        "{text}"
    );
}

#[test]
fn a_lost_quorum_lists_the_voters_and_the_remedies() {
    let text = detail(Quorum::Lost, None);
    assert!(text.contains("(quorum: lost)"), "{text}");
    assert!(text.contains("the voters (n1, n2, n3)"), "{text}");
    let place = |word| text.find(word).expect("it is named");
    assert!(place("network") < place("`muster recover`"), "{text}");
    assert!(!detail(Quorum::Forming, None).contains("recover"));
}

#[test]
fn a_timeout_reports_how_long_the_request_waited() {
    let text = detail(Quorum::Forming, Some(Duration::from_secs(1)));
    assert!(text.contains("none was elected within 1s"), "{text}");
    assert!(text.ends_with("wait longer with `timeout`"), "{text}");
    assert!(!text.contains("wait=true"), "{text}");
    let text = detail(Quorum::Held, Some(Duration::ZERO));
    assert!(text.contains("none was elected within 0s"), "{text}");
}
