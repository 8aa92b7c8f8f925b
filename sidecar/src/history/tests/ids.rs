//! The IDs of incidents, which users keep in tickets and links.

use super::*;

/// The ID that `GET /v1/history` of release 0.6 gives to the incident of each stored record.
/// Together, the records use every field that is hashed.
const OF_RELEASE_0_6: [(&str, &str); 9] = [
    (
        "1790000000000-7c17937f",
        r#"{"time":"2026-09-21T14:13:20.000Z","type":"member-dead","member":"n2","instance":7,"incarnation":3}"#,
    ),
    (
        "1790086400000-adbaebb7",
        r#"{"time":"2026-09-22T14:13:20.000Z","type":"member-dead","member":"n3","instance":8,"cause":"verdict"}"#,
    ),
    (
        "1790172800000-1c9d26e3",
        r#"{"time":"2026-09-23T14:13:20.000Z","type":"app-down","member":"né","instance":1,"app":"web","attachment":5,"cause":"exited","status":3,"by":"n2"}"#,
    ),
    (
        "1790259200000-61d014ab",
        r#"{"time":"2026-09-24T14:13:20.000Z","type":"app-health","member":"n4","instance":1,"app":"api","attachment":6,"health":"failing","note":"refused"}"#,
    ),
    (
        "1790345600000-981b50db",
        r#"{"time":"2026-09-25T14:13:20.000Z","type":"lock-lost","member":"n5","lock":"db","by":"n2","token":1099511627776}"#,
    ),
    (
        "1790432000000-25efc5d7",
        r#"{"time":"2026-09-26T14:13:20.000Z","type":"shard-lost","member":"n6","group":"jobs","shards":[1,70000],"tokens":[4,5]}"#,
    ),
    (
        "1790518400000-7a590945",
        r#"{"time":"2026-09-27T14:13:20.000Z","type":"lock-failed","member":"n7","lock":"cron","token":9,"id":12345678901234}"#,
    ),
    (
        "1790604800000-f2ec6e7e",
        r#"{"time":"2026-09-28T14:13:20.000Z","type":"coordinator-changed","member":"n8","instance":2,"epoch":11}"#,
    ),
    (
        "1790691200000-d4dd3a35",
        r#"{"time":"2026-09-29T14:13:20.000Z","type":"quorum-lost","member":"n1","instance":1}"#,
    ),
];

#[test]
fn incidents_keep_their_ids() {
    for (id, line) in OF_RELEASE_0_6 {
        let store = store_of([serde_json::from_str(line).unwrap()]);
        let found = incidents(&store, with_routine());
        assert_eq!(
            Vec::from_iter(found.iter().map(|incident| &incident.id)),
            [id],
            "{line}"
        );
    }
}
