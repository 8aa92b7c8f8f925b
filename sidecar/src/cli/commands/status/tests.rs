use super::status_lines;
use crate::cli::output::table::Style;
use crate::shapes::Status;

const STATUS: &str = r#"{"name":"n1","addr":"127.0.0.1:7946","instance":17,"incarnation":2,"cluster":"dev",
    "fault_tolerance":1,"outage_tolerance_ms":2000,"lease_ms":3000,"longest_lease_ms":3000,
    "sessions":0,
    "version":"0.1.0","view":17,"epoch":3,"coordinator":"n2","quorum":"held","role":"voter",
    "voters":["n1","n2","n3"],"lineage":"00000000000000ab0000","conflict":null,
    "memory_failed":false,"members":{"alive":4,"suspect":1,"unreachable":0,"left":0,"dead":2},
    "health":2,"lifecycle":"member","pid":99,"uptime_ms":192000,
    "digest":"00000000000000ab",
    "seeds":[{"seed":"a:1","joined":true,"last_error":null},
             {"seed":"b:2","joined":false,"last_error":"refused"}],
    "stats":{"datagrams_received":10,"bytes_received":2500,"probes_answered":7,
             "dropped":{"cluster":3}}}"#;

fn status() -> Status {
    serde_json::from_str(STATUS).expect("valid status JSON")
}

#[test]
fn status_shows_identity_quorum_and_counters() {
    assert_eq!(
        status_lines(&status(), Style::PLAIN),
        [
            "n1 at 127.0.0.1:7946 in cluster dev",
            "  phase       member, voter",
            "  quorum      held, 3 voters: n1, n2, n3",
            "  tolerance   1 voter may fail",
            "  coordinator n2, epoch 3",
            "  view        17 of the cluster with ID 00000000000000ab0000",
            "  members     7: 4 alive, 1 suspect, 2 dead",
            "  health      this agent is sometimes slow, so it waits longer before it suspects \
             others",
            "  agent       muster 0.1.0, pid 99, up 3m 12s",
            "  instance    17, incarnation 2",
            "  table       digest 00000000000000ab",
            "  seeds       a:1 joined",
            "              b:2 refused",
            "  received    10 datagrams, 2 kB",
            "  sent        0 datagrams, 0 kB",
            "  probes      7 answered, 0 failed, 0 void; 0 suspicions of this member refuted",
            "  dropped     3 from another cluster",
        ]
    );
}

#[test]
fn health_describes_only_the_agent_when_the_quorum_is_lost() {
    let lost = Status {
        quorum: "lost".into(),
        health: 0,
        ..status()
    };
    let lines = status_lines(&lost, Style::PLAIN);
    assert_eq!(lines[6], "  health      this agent is responsive");
}

#[test]
fn forming_cluster_shows_no_coordinator_and_no_view() {
    let forming = Status {
        quorum: "forming".into(),
        voters: Vec::new(),
        coordinator: None,
        lineage: None,
        view: 0,
        epoch: 0,
        ..status()
    };
    let lines = status_lines(&forming, Style::PLAIN);
    assert_eq!(
        lines[2..5],
        [
            "  quorum      forming, no voters known",
            "  coordinator none yet",
            "  view        none yet",
        ]
    );
}

#[test]
fn status_shows_lost_quorum_conflict_and_storage_failure() {
    let lost = Status {
        quorum: "lost".into(),
        coordinator: None,
        conflict: Some("00000000000000cd0000".to_owned()),
        memory_failed: true,
        ..status()
    };
    let lines = status_lines(&lost, Style::PLAIN);
    assert_eq!(lines[3], "  coordinator none; the last epoch was 3");
    assert_eq!(
        lines[5..7],
        [
            &format!(
                "  conflict    found a separate cluster with the same name (ID \
             00000000000000cd0000); {}",
                crate::shapes::CONFLICT_ADVICE
            ),
            "  storage     a write to the data directory failed; this member does not vote until \
             the disk works again (see its log)",
        ]
    );
}
