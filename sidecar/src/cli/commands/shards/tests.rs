use muster_client::shapes::ShardTable;
use serde_json::{Value, json};

use super::{history_lines, table_lines};
use crate::cli::output::table::Style;

fn time(seconds: &str) -> String {
    format!("2026-01-02T03:04:{seconds}Z")
}

fn shard(number: u32, state: &str, worker: Option<&str>) -> Value {
    let is_owned = ["owned", "moving"].contains(&state);
    json!({
        "shard": number, "state": state, "worker": worker, "member": is_owned.then_some("n1"),
        "token": is_owned.then_some(9), "since": time("30.000"),
    })
}

fn table(workers: &[Value], shards: &[Value]) -> ShardTable {
    let table = json!({
        "name": "orders", "count": shards.len(), "workers": workers, "shards": shards,
        "known_since": time("00.000"),
    });
    serde_json::from_value(table).expect("a valid table")
}

#[test]
fn the_table_has_ranges_for_each_worker_and_lists_what_is_not_at_rest() {
    let worker = |name, state, shards| json!({"name": name, "member": "n1", "state": state, "shards": shards});
    let workers = [worker("a", "active", 4), worker("a", "name-in-use", 0)];
    let shards = [
        shard(0, "owned", Some("a")),
        shard(1, "owned", Some("a")),
        shard(2, "moving", Some("a")),
        shard(3, "reserved", Some("b\x1b[2J")),
        shard(4, "owned", Some("a")),
        shard(5, "free", None),
        shard(6, "free", None),
    ];
    assert_eq!(
        table_lines(&table(&workers, &shards), Style::PLAIN),
        [
            "WORKER  MEMBER  STATE        COUNT  SHARDS",
            "a       n1      active           4  0-2,4",
            "a       n1      name-in-use      0  -",
            "Moving from a: 2",
            "Reserved for b\u{fffd}[2J: 3",
            "Unowned: 5-6",
        ]
    );
}

#[test]
fn the_history_has_each_reason_and_each_time_without_an_owner() {
    let past = |worker, since, until, reason| {
        json!({
            "worker": worker, "member": "n2", "token": 7, "since": time(since),
            "until": time(until), "reason": reason,
        })
    };
    let now = humantime::parse_rfc3339(&time("35.000")).expect("a time");
    let history = |mut shard: Value| {
        shard["past"] = json!([
            past("b\n", "10.020", "26.500", "not-renewed"),
            past("c", "01.000", "10.000", "rebalanced"),
        ]);
        history_lines(&table(&[], &[shard]), now)
    };
    let lines = history(shard(3, "owned", Some("a")));
    assert_eq!(
        lines[0],
        "orders/3 has been owned by a on n1 since 2026-01-02T03:04:30.000Z, 5s ago, with token 9."
    );
    assert!(lines[1].contains("by b\u{fffd} on n2 with token 7, until its last renewal"));
    assert!(lines[1].ends_with("had no owner for 3.5 s."), "{lines:?}");
    assert!(lines[2].ends_with("balance the group. It then had no owner for 20 ms."));

    let lines = history(shard(3, "reserved", Some("b")));
    assert!(lines[0].ends_with("5s ago; it is reserved for b."));
    assert!(lines[1].ends_with("down or cut off."), "{lines:?}");
}
