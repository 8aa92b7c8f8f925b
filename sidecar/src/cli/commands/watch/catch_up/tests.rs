use std::time::Instant;

use serde_json::{Value, from_value, json};

use super::Change;
use super::tracker::{MISSING_WAIT, Tracker};
use super::verdicts::{End, Verdicts};

const NOTHING: [&str; 0] = [];

/// An entry whose verdict is from the view with the instance's number.
fn member(name: &str, instance: u64, verdict: &str) -> Value {
    let state = if matches!(verdict, "up" | "") {
        "alive"
    } else {
        verdict
    };
    json!({
        "name": name, "addr": "10.0.0.1:7946", "instance": instance, "incarnation": 0,
        "state": state, "verdict": (!verdict.is_empty()).then_some(verdict), "view": instance,
        "since": "", "tags": {}, "voter": false, "self": name == "me",
    })
}

fn with_app(attachment: u64, health: &str) -> Value {
    let mut entry = member("a", 1, "up");
    entry["apps"] = json!({"web": {"state": "up", "attachment": attachment, "health": health}});
    entry
}

struct Watch {
    tracker: Tracker,
    verdicts: Verdicts,
    now: Instant,
    me: Value,
}

impl Watch {
    fn of(members: &[Value]) -> Watch {
        let mut watch = Watch {
            tracker: Tracker::default(),
            verdicts: Verdicts::default(),
            now: Instant::now(),
            me: member("me", 1, "up"),
        };
        watch.list(members);
        watch
    }

    fn record(&mut self, name: &str, instance: u64, is_death: bool) {
        self.verdicts.0.insert(
            (name.to_owned(), instance),
            End {
                is_death,
                cause: None,
            },
        );
    }

    fn list(&mut self, members: &[Value]) -> Vec<String> {
        let members = Vec::from_iter(members.iter().chain([&self.me]));
        let list = json!({
            "cursor": "1.1", "time": "", "type": "reset", "view": 5, "epoch": 1, "reason": "",
            "members": members,
        });
        let list = from_value(list).expect("a reset");
        words(&self.tracker.on_list(&list, &self.verdicts, self.now))
    }

    fn event(&mut self, kind: &'static str, member: &Value) -> Vec<String> {
        let web = &member["apps"]["web"];
        let event = json!({
            "cursor": "1.1", "time": "", "type": kind, "view": 5, "epoch": 1, "member": member,
            "app": kind.starts_with("app-").then_some("web"),
            "attachment": web["attachment"], "health": web["health"],
        });
        let event = from_value(event).expect("an event");
        let (mut changes, is_new) = self.tracker.on_event(&event, &self.verdicts);
        changes.extend(is_new.then(|| Change::new(kind, &event.member, None)));
        words(&changes)
    }
}

fn words(changes: &[Change]) -> Vec<String> {
    let word = |Change { kind, member, .. }: &Change| {
        format!(
            "{} {}{}",
            kind.trim_start_matches("member-"),
            member.name,
            member.instance
        )
    };
    changes.iter().map(word).collect()
}

#[test]
fn a_death_is_reported_once_even_if_an_old_view_comes_in_between() {
    let (up, dead) = ([member("a", 1, "up")], [member("a", 1, "dead")]);
    let mut watch = Watch::of(&up);
    assert_eq!(watch.list(&dead), ["dead a1"]);
    watch.me = member("me", 2, "");
    assert_eq!(watch.list(&up), NOTHING);
    assert_eq!(watch.event("member-up", &up[0]), NOTHING);
    assert_eq!(watch.event("member-dead", &dead[0]), NOTHING);
    assert_eq!(watch.list(&dead), NOTHING);
}

#[test]
fn an_unknown_dead_member_is_reported_only_if_it_died_in_the_gap() {
    let list = [member("new", 6, "dead"), member("old", 4, "dead")];
    assert_eq!(Watch::of(&[]).list(&list), ["up new6", "dead new6"]);
}

#[test]
fn a_replaced_instance_is_dead_only_if_that_is_on_record() {
    let mut watch = Watch::of(&[member("a", 1, "up")]);
    watch.record("a", 2, true);
    let expected = ["left a1", "up a2", "dead a2", "reachable a3", "up a3"];
    assert_eq!(watch.list(&[member("a", 3, "up")]), expected);
    assert_eq!(watch.list(&[member("a", 4, "")]), ["reachable a4"]);
    watch.record("a", 3, true);
    assert_eq!(
        watch.event("member-up", &member("a", 4, "up")),
        ["dead a3", "up a4"]
    );
}

#[test]
fn a_missing_member_ends_only_after_a_wait_with_a_current_view() {
    let mut watch = Watch::of(&[with_app(1, "passing")]);
    watch.me = member("me", 2, "");
    for _ in 0..2 {
        assert_eq!(watch.list(&[]), NOTHING);
        watch.now += MISSING_WAIT;
    }
    watch.me = member("me", 2, "up");
    assert_eq!(watch.list(&[]), ["up me2"]);
    assert!(!watch.tracker.is_settled());
    watch.now += MISSING_WAIT;
    assert_eq!(watch.list(&[]), ["left a1", "app-down a1"]);
    assert!(watch.tracker.is_settled());
}

#[test]
fn a_forgotten_member_is_dead_if_that_is_on_record() {
    let mut watch = Watch::of(&[member("a", 1, "up")]);
    watch.record("a", 1, true);
    assert_eq!(watch.list(&[]), ["dead a1"]);
}

#[test]
fn of_a_member_that_the_agent_finds_late_only_the_changes_are_reported() {
    let mut watch = Watch::of(&[with_app(1, "passing")]);
    assert_eq!(watch.list(&[]), NOTHING);
    let mut found = with_app(1, "failing");
    found["tags"]["role"] = json!("db");
    assert_eq!(watch.event("member-reachable", &found), ["updated a1"]);
    assert_eq!(watch.event("member-up", &found), NOTHING);
    assert_eq!(watch.event("app-up", &found), ["app-health a1"]);
}

#[test]
fn apps_are_compared_by_attachment_and_health() {
    let mut watch = Watch::of(&[with_app(1, "passing")]);
    assert_eq!(watch.list(&[with_app(1, "failing")]), ["app-health a1"]);
    assert_eq!(
        watch.list(&[with_app(2, "failing")]),
        ["app-down a1", "app-up a1"]
    );
    assert_eq!(watch.list(&[member("a", 1, "up")]), NOTHING);
    watch.now += MISSING_WAIT;
    assert_eq!(watch.list(&[member("a", 1, "up")]), ["app-down a1"]);
}

#[test]
fn a_gap_may_begin_between_a_death_and_the_end_of_its_apps() {
    let mut watch = Watch::of(&[with_app(1, "passing")]);
    let dead = member("a", 1, "dead");
    assert_eq!(watch.event("member-dead", &dead), ["dead a1"]);
    assert_eq!(watch.list(&[dead]), ["app-down a1"]);
}

#[test]
fn an_old_view_does_not_report_an_instance_from_before_the_watch() {
    let mut watch = Watch::of(&[member("a", 2, "up")]);
    watch.me = member("me", 2, "");
    assert_eq!(watch.list(&[member("a", 1, "dead")]), NOTHING);
    assert_eq!(watch.event("app-up", &with_app(1, "passing")), NOTHING);
    assert_eq!(watch.event("app-down", &with_app(1, "passing")), NOTHING);
}
