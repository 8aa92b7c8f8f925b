//! Agents that restart without leaving.

use super::*;

fn crash(ms: Millis, member: &str, instance: u64) -> Record {
    let more = json!({"instance": instance, "id": ms});
    record(ms, "agent-crashed", member, more)
}

#[test]
fn members_that_restart_together_are_one_incident_with_or_without_a_verdict() {
    let store = store_of([
        of_member(1000, "member-suspect", "n2", 1),
        of_member(1000, "member-suspect", "n3", 1),
        record(
            5000,
            "member-dead",
            "n2",
            json!({"instance": 1, "cause": "replaced"}),
        ),
        of_member(5000, "member-up", "n2", 2),
        of_member(5500, "member-up", "n3", 2),
    ]);
    let found = summaries(&store, Query::default());
    assert!(
        found.len() == 1 && found[0].contains("n2 and n3"),
        "{found:?}"
    );
}

#[test]
fn a_crash_soon_after_a_graceful_restart_is_an_incident() {
    let store = store_of([
        of_member(0, "member-left", "n1", 1),
        of_member(400, "member-up", "n1", 2),
        crash(3000, "n1", 3),
        of_member(3200, "member-up", "n1", 3),
    ]);
    let found = incidents(&store, Query::default());
    let types: Vec<&str> = found.iter().map(|incident| &*incident.what).collect();
    assert_eq!(types, ["restarted"]);
}

/// After a power failure, no agent has seen the end of another. Each reports its own.
#[test]
fn members_that_restart_together_are_one_incident_without_a_witness() {
    let store = store_of([
        crash(0, "n1", 2),
        crash(300, "n2", 2),
        crash(4000, "n3", 2),
        crash(4500, "n1", 3),
        crash(20_000, "n2", 3),
    ]);
    assert_eq!(
        summaries(&store, Query::default()),
        ["n1, n2 and n3", "n1", "n2"].map(|names| format!("{names} restarted without leaving"))
    );
}

#[test]
fn a_lock_is_lost_with_any_of_the_members_that_restart_together() {
    let store = store_of([
        of_lock(0, "lock-held", "n2", 1),
        crash(60_000, "n1", 2),
        crash(60_300, "n2", 2),
        of_lock(60_400, "lock-lost", "n2", 1),
    ]);
    let found = incidents(&store, Query::default());
    let types = Vec::from_iter(found.iter().map(|incident| &*incident.what));
    assert_eq!(types, ["restarted", "lock-lost"]);
    assert_eq!(found[1].cause.as_ref(), Some(&found[0].id));
}
