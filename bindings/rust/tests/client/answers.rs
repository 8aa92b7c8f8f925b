//! Requests, and responses that are fragmented, malformed, late or errors.

use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::thread;
use std::time::Duration;

use muster_client::shapes::Members;
use muster_client::{AsyncClient, Client, Error, Request, operations};
use tempfile::TempDir;

use crate::peer::{Peer, Step, block_on, json, problem};

const EMPTY_LIST: &str = r#"{"view":1,"epoch":2,"cursor":"7.1","members":[],"new":{"a":[1]}}"#;

/// The timeout for a mock agent that does not respond.
const SHORT: Duration = Duration::from_millis(100);

/// Lists the members with the blocking and the async client, against the same scripted responses.
fn members(answers: &[Step]) -> [Result<Members, Error>; 2] {
    members_within(Duration::from_secs(60), answers)
}

/// As `members`, with the given timeout.
fn members_within(timeout: Duration, answers: &[Step]) -> [Result<Members, Error>; 2] {
    let peer = || Peer::new(answers.iter().cloned());
    let (one, other) = (peer(), peer());
    let blocking = Client::at(one.socket()).with_timeout(timeout);
    let task = AsyncClient::at(other.socket()).with_timeout(timeout);
    let answers = [blocking.members(&[]), block_on(task.members(&[]))];
    for peer in [one, other] {
        let requests = peer.requests();
        assert!(
            requests[0].starts_with("GET /v1/members HTTP/1.1\r\n"),
            "{requests:?}"
        );
    }
    answers
}

#[test]
fn a_response_may_be_fragmented_chunked_or_close_delimited() {
    let head = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n";
    let (left, right) = EMPTY_LIST.split_at(20);
    let chunked = format!(
        "{head}transfer-encoding: chunked\r\n\r\n14\r\n{left}\r\n{:x}\r\n{right}\r\n0\r\n\r\n",
        right.len()
    );
    for answer in [
        json("200 OK", EMPTY_LIST),
        chunked,
        format!("{head}\r\n{EMPTY_LIST}"),
    ] {
        for step in [Step::Sends(answer.clone()), Step::SendsBytewise(answer)] {
            for answered in members(&[step]) {
                assert_eq!(answered.expect("the response is valid").cursor, "7.1");
            }
        }
    }
}

#[test]
fn a_bad_response_is_an_error_with_its_cause() {
    let says = |answer: &str| Step::Sends(answer.to_owned());
    let other = json("200 OK", r#"{"version":"9.1.0"}"#);
    let page = "HTTP/1.1 200 OK\r\ncontent-type: text/html\r\n\r\n<html>";
    for (answers, wanted) in [
        (
            vec![says("")],
            "incomplete; check that the agent is running",
        ),
        (
            vec![says("HTTP/1.1 200 OK\r\ncontent-le")],
            "incomplete; check that the agent is running",
        ),
        (
            vec![says("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{")],
            "incomplete; check that the agent is running",
        ),
        (
            vec![says("220 mail.example ESMTP\r\n")],
            "is not a Muster agent (its response is not HTTP)",
        ),
        (
            vec![says(page)],
            "is not a Muster agent (its response is not JSON)",
        ),
        (
            vec![says(&json("404 No", "<html>"))],
            "(HTTP status 404 without a problem document)",
        ),
        (
            vec![says(&problem("503 No", "stopping"))],
            "the agent rejected the request: this is why",
        ),
        (
            vec![says(&json("403 No", r#"{"detail":"not you"}"#))],
            "the agent rejected the request: not you",
        ),
        // After a version mismatch, the client requests the agent's version.
        (
            vec![says(&problem("404 No", "no-such-route")), says(&other)],
            "(version 9.1.0)",
        ),
        (
            vec![says(&json("200 OK", r#"{"members":[]}"#)), says(&other)],
            "(version 9.1.0)",
        ),
        (
            vec![says(&json("200 OK", "{")), says("")],
            "(`muster status` shows its version)",
        ),
    ] {
        for answered in members(&answers) {
            let message = answered.expect_err("the request fails").to_string();
            assert!(message.contains(wanted), "{wanted}: {message}");
        }
    }
}

#[test]
fn a_silent_agent_times_out() {
    for answered in members_within(
        SHORT * 10,
        &[Step::SendsAndWaits("HTTP/1.1 200 OK\r\n".to_owned())],
    ) {
        let error = answered.expect_err("the response is incomplete");
        assert!(
            error.to_string().contains("did not respond within 1000 ms"),
            "{error}"
        );
        assert!(error.is_passing());
    }
}

/// A listener whose queue is full, and the connection that fills it.
fn full_listener(folder: &Path) -> (UnixListener, UnixStream) {
    let path = folder.join("a.sock");
    let listener = UnixListener::bind(&path).expect("bind the socket");
    rustix::net::listen(&listener, 0).expect("shrink the queue");
    let first = UnixStream::connect(&path).expect("fill the queue");
    (listener, first)
}

#[test]
fn a_full_listen_queue_is_retried() {
    let ask = |client: &Client| client.status().map(drop);
    let ask_in_task = |client: &Client| {
        let client = AsyncClient::at(client.socket()).with_timeout(client.timeout());
        block_on(client.status()).map(drop)
    };
    for ask in [ask, ask_in_task] {
        let folder = TempDir::new().expect("create a directory");
        let (listener, first) = full_listener(folder.path());
        let client = Client::find(Some(&folder.path().join("a.sock"))).expect("find the agent");
        let nothing = client.begin(&Request::new("GET", "/"));
        assert!(nothing.expect("a full queue is not an error").is_none());
        let late = ask(&client.clone().with_timeout(SHORT));
        assert!(matches!(late, Err(Error::Silent { waited, .. }) if waited == SHORT));
        let serving = thread::spawn(move || {
            for _ in 0..2 {
                // The first connection is the one that filled the queue.
                drop(listener.accept());
            }
        });
        drop(first);
        assert!(matches!(ask(&client), Err(Error::Broken { .. })));
        serving.join().expect("join the thread");
    }
}

#[test]
fn a_request_may_exceed_the_socket_buffer() {
    let names: Vec<String> = (0..200_000).map(|number| format!("n{number}")).collect();
    let done = || Step::Sends("HTTP/1.1 202 Accepted\r\ncontent-length: 0\r\n\r\n".to_owned());
    let peer = Peer::new([done(), done()]);
    let socket = peer.socket();
    Client::at(&socket)
        .recover(&names)
        .expect("the request succeeds");
    block_on(AsyncClient::at(&socket).recover(&names)).expect("the request succeeds");
    for requests in peer.requests() {
        assert!(
            requests.ends_with(r#","n199999"]}"#),
            "{} bytes",
            requests.len()
        );
    }
}

#[test]
fn a_rejection_before_the_request_is_complete_is_reported() {
    let folder = TempDir::new().expect("create a directory");
    let path = folder.path().join("a.sock");
    let listener = UnixListener::bind(&path).expect("bind the socket");
    let refusing = thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("accept a connection");
        let refusal = problem("413 No", "body-too-large");
        std::io::Write::write_all(&mut stream, refusal.as_bytes()).expect("send the response");
    });
    let names = vec!["n".repeat(1000); 1000];
    let refused = Client::at(&path).recover(&names);
    refusing.join().expect("join the thread");
    let refused = refused.expect_err("the request is rejected");
    assert!(
        matches!(&refused, Error::Refused(why) if why.word() == "body-too-large"),
        "{refused}"
    );
}

#[test]
fn a_tag_change_returns_its_incarnation() {
    let head = "HTTP/1.1 204 No Content\r\n";
    let with = Step::Sends(format!("{head}Muster-Incarnation: 17.2\r\n\r\n"));
    let peer = Peer::new([with, Step::Sends(format!("{head}\r\n"))]);
    let client = Client::at(peer.socket());
    assert_eq!(
        client
            .set_tag("a b", "ü")
            .expect("the request succeeds")
            .as_deref(),
        Some("17.2")
    );
    assert_eq!(
        client.remove_tag("a b").expect("the request succeeds"),
        None
    );
    let requests = peer.requests();
    assert!(
        requests[0].starts_with("PUT /v1/tags/a%20b HTTP/1.1\r\n"),
        "{requests:?}"
    );
    assert!(requests[0].ends_with("content-type: text/plain\r\ncontent-length: 2\r\n\r\nü"));
}

#[test]
fn the_agent_times_out_slightly_before_the_client() {
    let cases = [
        ("", 5000, "/v1/members"),
        ("state=alive", 5000, "/v1/members?state=alive"),
        (
            "at_least=7",
            14_000,
            "/v1/members?at_least=7&timeout=13500ms",
        ),
        ("at_least=7", 100, "/v1/members?at_least=7&timeout=90ms"),
        ("at_least=7", 0, "/v1/members?at_least=7&timeout=0ms"),
        (
            "state=alive&consistent=true",
            u64::MAX,
            "/v1/members?state=alive&consistent=true&timeout=300000ms",
        ),
        (
            "timeout=1s&at_least=7",
            5000,
            "/v1/members?timeout=1s&at_least=7",
        ),
    ];
    for (query, millis, target) in cases {
        let operation = operations::members(query, Duration::from_millis(millis));
        assert_eq!(operation.request().target(), target);
    }
}

#[test]
fn find_within_waits_for_an_agent_to_start() {
    let folder = TempDir::new().expect("create a directory");
    let path = folder.path().join("a.sock");
    let find = |timeout| Client::find_within(Some(&path), timeout);
    thread::scope(|scope| {
        let waiter = scope.spawn(|| find(Duration::from_secs(60)));
        let nobody = scope.spawn(|| find(SHORT)).join().expect("no panic");
        let nobody = nobody.expect_err("no agent starts").to_string();
        assert!(nobody.contains("there is no such file"), "{nobody}");
        assert!(!waiter.is_finished(), "the longer wait ends later");
        let _agent = UnixListener::bind(&path).expect("bind the socket");
        waiter.join().expect("no panic").expect("the agent starts");
    });
}

/// Multi-threaded runtimes need futures that are `Send`.
#[test]
fn futures_are_send() {
    fn check<T: Send>(_: T) {}
    let client = AsyncClient::at("/nowhere");
    check(client.members(&[]));
    check(client.join(&["a:1"]));
    check(client.attach("web", None));
    check(async {
        let mut events = client.events(None, &[]).await?;
        events.next().await
    });
}
