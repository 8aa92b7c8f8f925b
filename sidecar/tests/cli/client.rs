//! Tests of the `muster-client` crate against real agents.

use std::time::Duration;

use muster_client::shapes::{App, Ended, Event};
use muster_client::{AsyncClient, Client, Error, Events, StreamData};
use muster_tests::{Agent, TestDir, muster, signal, stdout};
use rustix::process::Signal;

/// A generous timeout, even for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

fn client(agent: &Agent) -> Client {
    let client = Client::find(Some(&agent.socket)).expect("it runs");
    client.with_timeout(TIMEOUT)
}

/// The problem type of a rejected request.
fn refused<T: std::fmt::Debug>(answer: Result<T, Error>) -> String {
    match answer {
        Err(Error::Refused(problem)) => problem.word().to_owned(),
        other => panic!("expected a rejection: {other:?}"),
    }
}

fn next_event(events: &mut Events) -> Event {
    match events.next() {
        Some(Ok(StreamData::Event(event))) => *event,
        other => panic!("expected an event: {other:?}"),
    }
}

#[test]
fn client_reads_the_agents_state() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let client = client(&agent);
    let coordinator = client.coordinator(Some(TIMEOUT)).expect("a coordinator");
    assert!(coordinator.is_self && coordinator.epoch > 0);
    let status = client.status().expect("it answers");
    assert_eq!((status.name.as_str(), &*status.quorum), ("n1", "held"));
    assert_eq!(status.members["alive"], 1);
    assert_eq!(status.stats.get("dropped.malformed"), 0);
    assert_eq!(client.version().expect("it answers"), status.version);
    assert!(client.ring().expect("it answers").buddies.is_empty());
    client.healthy().expect("it is healthy");
    client.ready().expect("the quorum is held");
    let members = client.members(&[("state", "alive"), ("name", "n1")]);
    let members = members.expect("it answers").members;
    assert_eq!(members, [client.member("n1").expect("it is a member")]);
    let waited = client.members(&[("at_least", "1"), ("consistent", "true")]);
    assert!(waited.expect("there is a view").view > 0);
    assert_eq!(refused(client.member("nobody")), "no-such-member");
    assert_eq!(refused(client.evidence("n1")), "no-evidence");
    assert!(client.keys().expect("it answers").encrypted);
}

#[test]
fn client_changes_the_agents_state() {
    let dir = TestDir::new();
    let file = dir.join("keys");
    stdout(&mut muster(&["keys", "generate", &file]));
    let mut agent = Agent::start_with(&dir, "n1", &["--key-file", &file]);
    let client = client(&agent);
    client.coordinator(Some(TIMEOUT)).expect("a coordinator");
    let has = client.set_tag("role", "wörker").expect("the tag fits");
    let member = client.member_since("n1", &has.expect("an incarnation"));
    assert_eq!(member.expect("it is known").tags["role"], "wörker");
    assert!(client.remove_tag("role").expect("it exists").is_some());
    assert_eq!(refused(client.remove_tag("role")), "no-such-tag");

    let old = client.keys().expect("it has one").keys[0].id.clone();
    let new = client.add_key(None).expect("it generates a key").keys[1]
        .id
        .clone();
    client.spread_key(&new).expect("all have it");
    let used = client.use_key(&new).expect("all have it");
    assert_eq!(
        (used.keys[0].id.as_str(), &*used.keys[0].state),
        (new.as_str(), "primary")
    );
    let left = client.remove_key(&old, Some(Duration::ZERO), true);
    assert_eq!(left.expect("it is not used").keys.len(), 1);

    client.join(&["127.0.0.1:1"]).expect("the seed is accepted");
    assert_eq!(refused(client.join(&["no port"])), "invalid-request");
    assert_eq!(refused(client.remove("nobody", false)), "no-such-member");
    assert_eq!(refused(client.recover(&["n1"])), "quorum-held");
    client.leave().expect("it leaves");
    assert!(agent.running.wait().success());
}

#[test]
fn client_attaches_an_app_and_reports_its_health_and_exit() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let client = client(&agent);
    let now = client.members(&[]).expect("it answers").cursor;
    let types = ["app-up", "app-health", "app-down"];
    let mut events = client.watch(Some(&now), &types).expect("it exists");
    let mut web = client.attach("web", None).expect("the name is free");
    assert_eq!(refused(client.attach("web", None)), "app-attached");
    assert_eq!(next_event(&mut events).kind, "app-up");
    client
        .report_app("web", "warning", "queue long")
        .expect("it is up");
    let health = next_event(&mut events).details;
    assert_eq!(health.note.as_deref(), Some("queue long"));
    assert_eq!(client.apps().expect("it answers").apps["web"].state, "up");
    let ended = Ended {
        status: Some(3),
        attachment: Some(web.attachment()),
        ..Ended::default()
    };
    client.end_app("web", &ended).expect("it is up");
    let is_over = |app: &App| (app.ended.as_deref(), app.status) == (Some("exited"), Some(3));
    assert!(is_over(&web.ended().expect("it is reported")));
    assert_eq!(next_event(&mut events).details.status, Some(3));
    // An attachment that is dropped without a report ends as `lost`.
    drop(client.attach("web", None));
    assert_eq!(next_event(&mut events).kind, "app-up");
    assert_eq!(
        next_event(&mut events).details.cause.as_deref(),
        Some("lost")
    );
}

#[test]
fn async_event_stream_survives_a_restart_of_the_agent() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let socket = agent.socket.clone();
    let task = AsyncClient::find(Some(&socket)).expect("it runs");
    let task = task.with_timeout(TIMEOUT);
    let set = async |value: &str| task.set_tag("n", value).await.expect("the tag fits");
    smol::block_on(async {
        let now = task.members(&[]).await.expect("it answers").cursor;
        let types = ["member-updated", "reset"];
        let mut events = task.events(Some(&now), &types).await.expect("it exists");
        set("1").await;
        let item = events.next().await.expect("it is connected");
        assert!(matches!(item, StreamData::Event(item) if item.member.tags["n"] == "1"));
        signal(agent.running.pid(), Signal::KILL);
        let _agent = Agent::start(&dir, "n1");
        let item = events.next().await.expect("it is connected again");
        assert!(matches!(item, StreamData::Reset(item) if item.reason == "other-origin"));
        set("2").await;
        let item = events.next().await.expect("it is connected");
        assert!(matches!(item, StreamData::Event(item) if item.member.tags["n"] == "2"));
    });
}

#[test]
fn the_status_report_has_the_fault_tolerance() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let client = client(&agent);
    client.coordinator(Some(TIMEOUT)).expect("it is elected");
    let report = client.status().expect("the status");
    assert_eq!(report.name, "n1");
    assert_eq!(report.fault_tolerance, 0);
    assert!(stdout(&mut agent.ask(&["status"])).contains("0 voters may fail"));
    let json = stdout(&mut agent.ask(&["status", "--output", "json"]));
    let json: serde_json::Value = serde_json::from_str(&json).expect("valid JSON");
    assert_eq!(json["fault_tolerance"], 0);
    assert_eq!(json["name"], "n1");
}
