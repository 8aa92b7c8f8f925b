use serde_json::{Value, json};

use super::*;
use crate::shapes::{Member, Status};

fn found(changes: &Value, unready: Option<&str>) -> OpenProblems {
    let mut status = json!({"name":"n1","addr":"127.0.0.1:7946","instance":17,"incarnation":2,"cluster":"dev",
        "version":"0.1.0","view":17,"epoch":3,"coordinator":"n2","quorum":"held","role":"voter",
        "members":{"alive":1},"health":0,"lifecycle":"member","pid":99,
        "uptime_ms":1000,"digest":"00000000000000ab","seeds":[],"stats":{}});
    for (key, value) in changes.as_object().into_iter().flatten() {
        status[key] = value.clone();
    }
    let status: Status = serde_json::from_value(status).expect("a status");
    list(of_agent(&status.into(), unready), true)
}

#[test]
fn an_agent_that_cannot_work_has_a_critical_problem() {
    let forming = |error: &str, uptime_ms: u64| json!({"quorum": "forming", "uptime_ms": uptime_ms, "seeds": [{"seed": "a:1", "joined": false, "last_error": error}]});
    let wrong_key = muster_swim::SeedError::OtherKey.to_string();
    for (changes, unready, expected) in [
        (json!({}), None, ""),
        (forming("it does not answer", 1000), None, "forming warning"),
        (
            forming("it does not answer", 60_000),
            None,
            "cannot-join critical",
        ),
        (forming(&wrong_key, 1000), None, "cannot-join critical"),
        (json!({"quorum": "lost"}), None, "quorum-lost critical"),
        (json!({"conflict": "00ab"}), None, "conflict critical"),
        (
            json!({}),
            Some("it is not in the view"),
            "not-admitted critical",
        ),
    ] {
        let problems = found(&changes, unready).problems.into_iter();
        let problems: Vec<_> = problems
            .map(|of| format!("{} {}", of.what, of.severity))
            .collect();
        assert_eq!(problems.join(", "), expected, "{changes}");
    }
}

#[test]
fn the_headline_counts_members_unless_the_quorum_is_lost() {
    let member = |number: usize| -> Member {
        let fields = json!({"name": format!("n{number}"), "addr": "10.0.0.3:7946", "instance": 17, "incarnation": 2,
            "state": "dead", "verdict": "dead", "view": 5, "since": "1970-01-01T00:00:05.000Z", "zone": null,
            "tags": {}, "voter": true, "self": false, "rtt_us": null});
        serde_json::from_value(fields).expect("a member")
    };
    let one = of_members(&[member(3)], 12_000);
    assert_eq!(
        one[0].summary,
        "n3 at 10.0.0.3:7946 has been dead for 7.0 s"
    );
    let mut many = of_members(&(0..1200).map(member).collect::<Vec<_>>(), 12_000);
    assert!(many[0].summary.ends_with(", and 1196 more"));
    many.push(of_failing_app(("web".to_owned(), vec!["n1".to_owned()])));
    assert_eq!(headline(&many), "1,200 members dead");
    assert_eq!(headline(&many[1..]), "An app is failing on 1 member");
    many.extend(found(&json!({"quorum": "lost"}), None).problems);
    assert_eq!(headline(&many), "Quorum lost");
}
