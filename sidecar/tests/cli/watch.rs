//! Tests of `muster watch`.

use std::io::{Read, Write};
use std::os::unix::net::UnixListener;

use muster_tests::{Agent, Running, TestDir, muster, signal, stdout, wait_for_metrics};
use rustix::process::Signal;

#[test]
fn events_are_printed_as_text_or_json() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let cursor = cursor(&agent);
    let watch = |arguments: &[&str]| {
        let since = ["watch", "--since", &cursor];
        Running::start(&mut agent.ask(&[&since, arguments].concat()))
    };
    let (text, json) = (watch(&[]), watch(&["--output", "json"]));
    let other = watch(&["--types", "app-up", "--count", "1"]);
    stdout(&mut agent.ask(&["tag", "set", "zone=a"]));
    text.stdout.line("an event", |line| {
        line.contains("member-updated      n1 127.0.0.1:")
    });
    let line = json
        .stdout
        .line("an event", |line| line.contains("member-updated"));
    let event: serde_json::Value = serde_json::from_str(&line).expect("one document per line");
    assert_eq!(event["member"]["tags"]["zone"], "a");
    let mut attach = muster(&["attach", "--name", "web", "--", "true"]);
    stdout(attach.env("MUSTER_SOCKET", &agent.socket));
    let filtered = other.stdout.complete();
    assert!(filtered.contains(" app-up "), "{filtered}");
}

#[test]
fn without_a_cursor_only_new_events_are_shown() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    stdout(&mut agent.ask(&["tag", "set", "before=1"]));
    let arguments = ["watch", "--types", "member-updated", "--output", "json"];
    let watch = Running::start(&mut agent.ask(&arguments));
    wait_for_metrics(&agent.socket, &["muster_subscribers 1"]);
    stdout(&mut agent.ask(&["tag", "set", "after=1"]));
    watch
        .stdout
        .line("the event", |line| line.contains("\"after\""));
    let first = watch.stdout.get().lines().next().map(str::to_owned);
    assert!(first.is_some_and(|first| first.contains("\"after\"")));
}

#[test]
fn closed_stdout_exits_without_another_event() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    // No app exits in this test, so the command never has anything to write.
    let mut watch = Running::start_unread(&mut agent.ask(&["watch", "--types", "app-down"]));
    assert!(watch.wait().success());
}

#[test]
fn waits_for_an_agent_and_exits_after_count_events() {
    let dir = TestDir::new();
    let socket = dir.join("n1.sock");
    let watch = [
        "watch",
        "--wait",
        "--count",
        "2",
        "--types",
        "member-updated",
    ];
    let mut watch = Running::start(muster(&watch).args(["--socket", &socket]));
    watch
        .stderr
        .line("the message", |line| line == "muster: waiting for an agent");
    let agent = Agent::start(&dir, "n1");
    wait_for_metrics(&agent.socket, &["muster_subscribers 1"]);
    for tag in ["number=1", "number=2", "number=3"] {
        stdout(&mut agent.ask(&["tag", "set", tag]));
    }
    assert!(watch.wait().success());
    assert_eq!(watch.stdout.complete().lines().count(), 2);
}

#[test]
fn reconnects_after_a_restart_and_prints_a_reset() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let watch = Running::start(&mut agent.ask(&["watch", "--since", &cursor(&agent)]));
    stdout(&mut agent.ask(&["tag", "set", "zone=a"]));
    watch
        .stdout
        .line("an event", |line| line.contains("member-updated"));
    signal(agent.running.pid(), Signal::KILL);
    watch
        .stderr
        .line("the message", |line| line.contains("waiting to reconnect"));
    let agent = Agent::start(&dir, "n1");
    watch
        .stderr
        .line("the message", |line| line.contains("reconnected"));
    watch.stdout.line("the gap", |line| {
        line.contains("reset") && line.contains("other-origin")
    });
    watch
        .stdout
        .line("the snapshot", |line| line.starts_with("  n1 127.0.0.1:"));
    stdout(&mut agent.ask(&["tag", "set", "zone=b"]));
    watch
        .stdout
        .line("the next event", |line| line.contains("member-updated"));
}

#[test]
fn reconnects_with_the_last_cursor() {
    let dir = TestDir::new();
    let socket = dir.join("a.sock");
    let listener = UnixListener::bind(&socket).expect("a socket can be bound");
    let watch = Running::start(&mut muster(&[
        "watch", "--since", "7.0", "--socket", &socket,
    ]));
    let asked = |answer: &str| {
        loop {
            let (mut stream, _) = listener.accept().expect("it connects");
            let mut request = [0; 4096];
            let count = stream.read(&mut request).expect("it asks");
            // A connection without a request is only a check that the agent is listening.
            if count > 0 {
                stream.write_all(answer.as_bytes()).expect("it reads");
                return String::from_utf8_lossy(&request[..count]).into_owned();
            }
        }
    };
    let head = "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\n";
    let first = asked(&format!(
        "{head}id: 7.1\nevent: member-left\ndata: {{}}\n\n"
    ));
    assert!(first.starts_with("GET /v1/events?since=7.0 "), "{first}");
    let second = asked(head);
    assert!(second.starts_with("GET /v1/events?since=7.1 "), "{second}");
    watch
        .stdout
        .line("the event", |line| line == "member-left {}");
}

#[test]
fn a_command_runs_for_each_event_in_order() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let cursor = cursor(&agent);
    for number in 0..5 {
        stdout(&mut agent.ask(&["tag", "set", &format!("number={number}")]));
    }
    let command = r#"event=$(cat); rest=${event##*'"number":"'}
        echo $MUSTER_EVENT_TYPE $MUSTER_MEMBER_NAME $MUSTER_MEMBER_ADDR \
        $MUSTER_CURSOR number ${rest%%'"'*}; exit 3"#;
    let watch = Running::start(&mut agent.ask(&["watch", "--since", &cursor, "--exec", command]));
    watch
        .stdout
        .line("the last event", |line| line.ends_with("number 4"));
    let text = watch.stdout.get();
    let numbers: Vec<&str> = text
        .lines()
        .filter_map(|line| line.split(' ').next_back())
        .collect();
    assert_eq!(numbers, ["0", "1", "2", "3", "4"], "{text}");
    assert!(
        text.lines()
            .all(|line| line.starts_with("member-updated n1 127.0.0.1:")),
        "{text}"
    );
    watch
        .stderr
        .line("the exit status", |line| line.contains("exit status: 3"));
}

#[test]
fn invalid_cursor_is_rejected() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let mut watch = Running::start(&mut agent.ask(&["watch", "--since", "yesterday"]));
    assert_eq!(watch.wait().code(), Some(1));
    watch
        .stderr
        .line("the reason", |line| line.contains("cursor"));
}

/// The cursor of the agent's latest event.
fn cursor(agent: &Agent) -> String {
    let json = stdout(&mut agent.ask(&["members", "--output", "json"]));
    let members: serde_json::Value = serde_json::from_str(&json).expect("valid JSON");
    members["cursor"].as_str().expect("a cursor").to_owned()
}
