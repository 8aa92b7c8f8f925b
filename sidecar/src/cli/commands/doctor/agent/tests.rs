use muster_client::{Attempt, Error};

use super::{answers, drops, silent, timers};
use crate::cli::commands::doctor::finding::{Finding, Grade};
use crate::shapes::{Seed, Status};

fn status() -> Status {
    let text = r#"{"name":"n1","addr":"127.0.0.1:7946","instance":17,"incarnation":2,"cluster":"dev",
        "fault_tolerance":1,"outage_tolerance_ms":2000,"lease_ms":3000,"longest_lease_ms":3000,
        "sessions":0,
        "version":"0.1.0","view":17,"epoch":3,"coordinator":"n2","quorum":"held","role":"voter",
        "members":{"alive":4,"suspect":1,"dead":2},"health":0,"lifecycle":"member","pid":99,
        "uptime_ms":192000,"digest":"00000000000000ab","seeds":[],"stats":{"late":3}}"#;
    serde_json::from_str(text).expect("valid status JSON")
}

fn grades(findings: &[Finding]) -> Vec<(&str, Grade)> {
    let each = findings.iter();
    each.map(|finding| (finding.check, finding.grade)).collect()
}

#[test]
fn different_agent_version_warns() {
    let same = Status {
        version: env!("CARGO_PKG_VERSION").into(),
        ..status()
    };
    assert_eq!(answers(&same, "/s").grade, Grade::Ok);
    let other = Status {
        version: "0.0.9".into(),
        ..status()
    };
    let finding = answers(&other, "/s");
    assert_eq!(finding.grade, Grade::Warn);
    assert!(finding.found.contains("0.0.9"), "{finding:?}");
}

#[test]
fn missing_agent_lists_the_sockets_and_how_to_start_one() {
    let nobody = Error::NoAgent(vec![Attempt {
        socket: "/nowhere/muster.sock".into(),
        error: std::io::ErrorKind::NotFound.into(),
    }]);
    let finding = silent(&nobody);
    assert_eq!(finding.grade, Grade::Fail);
    assert_eq!(
        finding.found,
        "no agent answers; tried these sockets: /nowhere/muster.sock: no such file"
    );
    assert!(finding.advice.expect("advice").contains("`muster agent`"));
    let hangs = Error::Silent {
        socket: "/s".into(),
        waited: std::time::Duration::from_secs(10),
    };
    assert!(silent(&hangs).found.contains("did not answer within 10s"));
}

#[test]
fn late_timers_warn_and_starvation_fails() {
    let of = |health| timers(&Status { health, ..status() }, false).grade;
    let grades: Vec<Grade> = [0, 1, 3, 4, 8].into_iter().map(of).collect();
    let (ok, warn, fail) = (Grade::Ok, Grade::Warn, Grade::Fail);
    assert_eq!(grades, [ok, warn, warn, fail, fail]);
    assert!(
        timers(&status(), false)
            .found
            .contains("fired late 3 times")
    );
}

/// Timers that were late long ago do not explain why the buddies are silent now.
#[test]
fn silent_buddies_point_to_the_network_first() {
    let warning = Status {
        health: 5,
        ..status()
    };
    for (is_unheard, first) in [
        (true, "other members respond late"),
        (false, "give the agent"),
    ] {
        let advice = timers(&warning, is_unheard).advice.expect("advice");
        assert!(advice.starts_with(first), "{advice}");
    }
}

#[test]
fn dropped_messages_are_reported_by_reason() {
    let all_ok = [
        ("name", Grade::Ok),
        ("version", Grade::Ok),
        ("strangers", Grade::Ok),
        ("key", Grade::Ok),
    ];
    assert_eq!(grades(&drops(&status())), all_ok);
    let mut bad = status();
    bad.stats.dropped.cluster = 5;
    bad.stats.dropped.version = 6;
    bad.stats.dropped.malformed = 7;
    bad.stats.dropped.key = 3;
    bad.stats.dropped.unsealed = 3;
    bad.stats.dropped.forged = 2;
    // The network may duplicate packets, so replays need no action.
    bad.stats.dropped.replayed = 100;
    let found = drops(&bad);
    let warning = [
        ("name", Grade::Warn),
        ("version", Grade::Warn),
        ("strangers", Grade::Warn),
        ("key", Grade::Warn),
    ];
    assert_eq!(grades(&found), warning);
    for (finding, count) in found.iter().zip(["5 ", "6 ", "7 ", "8 "]) {
        assert!(finding.found.contains(count), "{finding:?}");
    }
}

#[test]
fn seed_of_another_cluster_fails_the_name_check() {
    let seed = |joined| Seed {
        seed: "db1:7946".to_owned(),
        joined,
        last_error: Some("it belongs to another cluster".to_owned()),
    };
    let of = |joined| {
        drops(&Status {
            seeds: vec![seed(joined)],
            ..status()
        })
    };
    assert_eq!(of(false)[0].grade, Grade::Fail);
    assert!(
        of(false)[0]
            .found
            .contains("another cluster answers at db1:7946")
    );
    assert_eq!(
        of(true)[0].grade,
        Grade::Ok,
        "the error predates the successful join"
    );
}
