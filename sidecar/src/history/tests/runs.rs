//! The records of cron jobs, and of what operators do to locks.

use super::*;

fn exit(ms: Millis, lock: &str, token: u64, status: u8) -> Record {
    record(
        ms,
        "run-exited",
        "n1",
        json!({"lock": lock, "token": token, "status": status}),
    )
}

#[test]
fn a_late_report_replaces_an_interruption() {
    let interrupted = |ms| of_lock(ms, "run-interrupted", "n1", 1);
    let mut store = store_of([interrupted(5000), interrupted(90_000)]);
    assert_eq!(
        summaries(&store, Query::default()),
        ["the job of lock db was interrupted on n1"]
    );
    store.add(&exit(6000, "db", 1, 0));
    assert_eq!(
        summaries(&store, with_routine()),
        ["the job of lock db exited with status 0 on n1"]
    );
    assert!(summaries(&store, Query::default()).is_empty());
}

#[test]
fn a_candidate_that_is_passed_over_is_an_incident_only_if_no_host_runs_the_job() {
    let more = json!({"lock": "db", "id": 1, "cause": "passed-over", "note": "drained"});
    let mut store = store_of([
        of_lock(0, "run-started", "n1", 1),
        record(60_000, "run-missed", "n2", more),
    ]);
    let missed = "the job of lock db was not started on n2: drained";
    assert_eq!(summaries(&store, Query::default()), [missed]);
    for minute in 1..100 {
        store.add(&of_lock(minute * 60_000, "run-started", "n1", minute + 1));
        assert!(summaries(&store, Query::default()).is_empty());
    }
}

#[test]
fn successful_runs_displace_no_failure_and_no_revocation() {
    let revoked = json!({"lock": "db", "token": 2, "user": "ann"});
    let mut store = store_of([
        exit(0, "db", 1, 3),
        record(1, "lock-revoked", "n2", revoked),
    ]);
    for run in 10..10_000 {
        store.add(&exit(run * 60, &format!("job{}", run % 1000), run, 0));
    }
    let query = Query {
        lock: Some("db".into()),
        ..with_routine()
    };
    let kept = [
        "the job of lock db exited with status 3 on n1",
        "lock db was revoked by ann on n2",
    ];
    assert_eq!(summaries(&store, query), kept);
}

#[test]
fn a_lease_that_expires_does_not_hide_the_exit_status() {
    let lost = json!({"lock": "db", "token": 1, "cause": "not-renewed"});
    let store = store_of([
        exit(1000, "db", 1, 7),
        record(4000, "lock-lost", "n1", lost),
    ]);
    assert_eq!(
        summaries(&store, Query::default()),
        ["the job of lock db exited with status 7 on n1"]
    );
}

#[test]
fn a_move_off_a_degraded_member_is_an_effect_of_its_loss() {
    let moved = |ms, member, token: u64| {
        let more = json!({"lock": "leader", "token": token, "to": "n1"});
        record(ms, "lock-moved", member, more)
    };
    let loss = json!({"instance": 1, "loss_percent": 70});
    let store = store_of([
        record(0, "member-degraded", "n3", loss),
        moved(6000, "n3", 1),
        moved(20_000, "n2", 2),
        of_member(40_000, "member-reachable", "n3", 1),
        moved(90_000, "n3", 3),
    ]);
    let found = incidents(&store, Query::default());
    assert_eq!(found.len(), 2, "{found:?}");
    assert_eq!(found[1].summary, "lock leader was moved from n3 to n1");
    assert_eq!(found[1].cause.as_ref(), Some(&found[0].id));
}
