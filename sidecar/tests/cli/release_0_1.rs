//! Tests of the deprecated Rust API of release 0.1.

#![allow(deprecated, reason = "the deprecated API is under test")]

use std::time::Duration;

use muster_sidecar::api::model;
use muster_sidecar::cli::client::{Client, ClientError, EventStream};
use muster_sidecar::cli::sse::{Message, Parser};
use muster_tests::{Agent, TestDir};

/// A generous timeout, even for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

fn run(test: impl Future<Output = ()>) {
    smol::block_on(smol::future::or(test, async {
        smol::Timer::after(TIMEOUT).await;
        panic!("the test timed out");
    }));
}

fn client(agent: &Agent) -> Client {
    let client = Client::find(Some(&agent.socket)).expect("the agent runs");
    client.with_patience(TIMEOUT)
}

async fn next_type(events: &mut EventStream) -> String {
    let message = events.next().await.expect("the stream is open");
    message.expect("an event").event
}

#[test]
fn the_client_reads_and_changes_a_member() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    run(async {
        let client = client(&agent);
        let status: model::Status = client.status().await.expect("the status");
        assert_eq!((&*status.name, status.stats.probes_failed), ("n1", 0));
        client.set_tag("role", "a b").await.expect("the tag is set");
        let member: model::Member = client.myself().await.expect("the member");
        assert_eq!(member.tags["role"], "a b");
        let filter = [("name".to_owned(), "n2".to_owned())];
        assert_eq!(client.members(&filter).await.expect("a list").members, []);
        assert!(matches!(
            client.member("n2").await,
            Err(ClientError::Refused(problem)) if problem.status == 404
        ));
        assert!(matches!(
            client.events(None, &["no-such-type".to_owned()]).await,
            Err(ClientError::Refused(problem)) if problem.status == 400
        ));
    });
}

#[test]
fn a_stream_and_an_app_end_with_their_agent() {
    let dir = TestDir::new();
    let mut agent = Agent::start(&dir, "n1");
    run(async {
        let client = client(&agent);
        let types = ["app-up".to_owned(), "app-down".to_owned()];
        let mut events = client.events(None, &types).await.expect("a stream");
        let mut web = client.attach("web").await.expect("it attaches");
        assert_eq!(next_type(&mut events).await, "app-up");
        let ended = model::Ended::default();
        client.end_app("web", &ended).await.expect("it detaches");
        web.ended().await;
        assert_eq!(next_type(&mut events).await, "app-down");

        let mut worker = client.attach("worker").await.expect("it attaches");
        assert_ne!(worker.attachment(), web.attachment());
        assert_eq!(next_type(&mut events).await, "app-up");
        agent.running.kill();
        worker.ended().await;
        let lost = events.next().await;
        assert!(
            matches!(lost, Some(Err(ClientError::Broken { .. }))),
            "{lost:?}"
        );
        assert!(events.next().await.is_none());
        assert!(matches!(
            Client::find(Some(&agent.socket)),
            Err(ClientError::NoAgent(attempts)) if attempts[0].socket == agent.socket
        ));
    });
}

#[test]
fn the_parser_assembles_a_message_from_pieces() {
    let mut parser = Parser::new();
    parser.push(b"id: 1.2\nevent: joined\ndata: {");
    assert_eq!((parser.take(), parser.pending()), (None, 7));
    parser.push(b"}\n\n");
    let expected = Message {
        id: Some("1.2".to_owned()),
        event: "joined".to_owned(),
        data: "{}".to_owned(),
    };
    assert_eq!(parser.take(), Some(expected));
    assert_eq!(parser.last_id(), Some("1.2"));
}
