use super::plan;
use crate::cli::output::table::Style;
use crate::shapes::{Member, Status};

fn member(name: &str, state: &str) -> Member {
    let json = format!(
        r#"{{"name":"{name}","addr":"127.0.0.1:7001","instance":1,"incarnation":0,
        "state":"{state}","verdict":"up","view":4,"since":"1970-01-01T00:00:00.000Z","zone":null,
        "tags":{{}},"voter":true,"self":false,"rtt_us":null}}"#
    );
    serde_json::from_str(&json).expect("valid member JSON")
}

#[test]
fn plan_lists_survivors_abandoned_members_and_objections() {
    let status: Status = serde_json::from_str(
        r#"{"name":"n1","addr":"127.0.0.1:7946","instance":17,"incarnation":2,"cluster":"prod",
            "fault_tolerance":1,"outage_tolerance_ms":2000,"lease_ms":3000,"longest_lease_ms":3000,
            "sessions":0,
            "version":"0.1.0","view":17,"epoch":3,"coordinator":null,"quorum":"lost",
            "role":"voter","voters":["n1","n4","n5"],"members":{},"health":0,
            "lifecycle":"member","pid":99,"uptime_ms":1,"digest":"00000000000000ab","seeds":[],
            "stats":{}}"#,
    )
    .expect("valid status JSON");
    let members = [
        member("n1", "alive"),
        member("n2", "alive"),
        member("n3", "unreachable"),
        member("n4", "suspect"),
    ];
    let survivors = ["n1", "n3", "n9"].map(str::to_owned);
    assert_eq!(
        plan(&status, &members, &survivors, Style::PLAIN),
        [
            "RECOVER LOST QUORUM of cluster prod, on n1",
            "Quorum is lost, at view 17 and epoch 3; the current voters are n1, n4, n5.",
            "n1 would become the only voter at first, and remove the abandoned members.",
            "",
            "NAME  ADDR            STATE        VERDICT  WOULD BE",
            "n1    127.0.0.1:7001  alive        up       a survivor",
            "n2    127.0.0.1:7001  alive        up       abandoned, but is responding: rejected",
            "n3    127.0.0.1:7001  unreachable  up       a survivor, but is not responding: rejected",
            "n4    127.0.0.1:7001  suspect      up       abandoned",
            "n9 is not a known member, so recovery would be rejected.",
            "",
        ]
    );
}
