//! Reused connections, and consumers whose calls begin on delivery.

use std::io::{Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::pin::pin;
use std::task::{Context, Waker};
use std::thread;
use std::time::Duration;

use muster_client::{AsyncClient, AsyncConsumer, Call, Client, Error, Line, Request};
use tempfile::TempDir;

use crate::peer::{Peer, Step, block_on, json, problem, request};

const KEEP: &str = "HTTP/1.1 204 No Content\r\nmuster-reuse: 3600\r\n\r\n";
const LINES: &str = "HTTP/1.1 200 OK\r\ncontent-type: application/x-ndjson\r\n";

/// A mock agent whose connections the test drives.
struct Agent {
    listener: UnixListener,
    client: Client,
    _folder: TempDir,
}

impl Agent {
    fn new() -> Agent {
        let folder = TempDir::new().expect("create a directory");
        let socket = folder.path().join("a.sock");
        Agent {
            listener: UnixListener::bind(&socket).expect("bind the socket"),
            client: Client::at(socket).with_reuse(),
            _folder: folder,
        }
    }

    /// The next connection, which the client must have opened already.
    fn accept(&self) -> Option<UnixStream> {
        self.listener.set_nonblocking(true).expect("set the mode");
        let (stream, _) = self.listener.accept().ok()?;
        let timeout = Some(Duration::from_secs(20));
        stream.set_read_timeout(timeout).expect("set the timeout");
        Some(stream)
    }

    /// Completes a request on a new connection, and returns the agent's end of it.
    fn exchange(&self, response: &str) -> UnixStream {
        let pending = self.client.begin(&Request::new("POST", "/first"));
        let mut pending = pending.expect("connect").expect("the queue has room");
        let mut stream = self.accept().expect("a new connection");
        respond(&mut stream, "/first", response);
        assert!(pending.take().expect("a response").is_some());
        stream
    }
}

fn respond(stream: &mut UnixStream, path: &str, response: &str) {
    let request = request(stream);
    assert!(request.starts_with(&format!("POST {path}")), "{request:?}");
    stream.write_all(response.as_bytes()).expect("respond");
}

fn is_closed(mut stream: UnixStream) -> bool {
    stream.read(&mut [0]).is_ok_and(|count| count == 0)
}

fn summary() -> String {
    let line = "{\"asked\":0,\"answered\":0,\"not_done\":0,\"unknown\":0}\n";
    let length = line.len();
    format!("{LINES}muster-reuse: 3600\r\ncontent-length: {length}\r\n\r\n{line}")
}

#[test]
fn requests_and_calls_share_a_connection_until_the_client_is_dropped() {
    let agent = Agent::new();
    let mut stream = agent.exchange(KEEP);
    thread::scope(|scope| {
        scope.spawn(|| {
            respond(&mut stream, "/v1/calls/m3/stop", &summary());
            respond(&mut stream, "/v1/inbox/7/begin", KEEP);
        });
        let outcomes = agent.client.call(&Call::new("m3", "stop"));
        assert_eq!(outcomes.expect("it is accepted").count(), 0);
        agent.client.clone().begin_call(7).expect("it begins");
    });
    assert!(agent.accept().is_none());
    drop(agent);
    assert!(is_closed(stream));
}

#[test]
fn the_async_client_reuses_its_connection() {
    let agent = Agent::new();
    let client = AsyncClient::at(agent.client.socket());
    thread::scope(|scope| {
        scope.spawn(|| {
            let (mut stream, _) = agent.listener.accept().expect("a connection");
            respond(&mut stream, "/v1/inbox/7/begin", KEEP);
            respond(&mut stream, "/v1/calls/m3/stop", &summary());
        });
        block_on(client.begin_call(7)).expect("it begins");
        block_on(client.call(&Call::new("m3", "stop"))).expect("it is accepted");
    });
    assert!(agent.accept().is_none());
}

#[test]
fn a_connection_is_not_reused_without_the_agents_consent_or_after_its_timeout() {
    let agent = Agent::new();
    assert!(is_closed(agent.exchange(&json("200 OK", "{}"))));
    let expired = agent.exchange(&KEEP.replace("3600", "0"));
    agent.exchange(KEEP);
    assert!(is_closed(expired));
}

#[test]
fn a_connection_that_the_agent_has_closed_is_replaced() {
    let agent = Agent::new();
    drop(agent.exchange(KEEP));
    agent.exchange(KEEP);
    assert!(agent.accept().is_none());
}

#[test]
fn a_request_that_may_have_arrived_is_never_sent_again() {
    let agent = Agent::new();
    let mut stream = agent.exchange(KEEP);
    thread::scope(|scope| {
        scope.spawn(move || respond(&mut stream, "/v1/calls/m3/stop", ""));
        let failed = agent.client.call(&Call::new("m3", "stop"));
        assert!(matches!(failed, Err(Error::Broken { .. })), "{failed:?}");
    });
    assert!(agent.accept().is_none());
}

#[test]
fn dropping_a_call_closes_its_connection_but_a_late_cancel_does_not() {
    let agent = Agent::new();
    let mut stream = agent.exchange(KEEP);
    let call = || {
        let request = Request::new("POST", "/v1/calls/m3/stop");
        let lines = agent.client.begin_lines(&request).expect("connect");
        lines.expect("the queue has room")
    };
    let mut first = call();
    respond(&mut stream, "/v1/calls/m3/stop", &summary());
    assert!(matches!(first.try_next(), Ok(Some(Line::Is(_)))));
    let canceller = first.canceller();
    drop(first);
    let mut second = call();
    canceller.cancel();
    let head = format!("{LINES}muster-reuse: 3600\r\ntransfer-encoding: chunked\r\n\r\n");
    respond(&mut stream, "/v1/calls/m3/stop", &head);
    assert!(matches!(second.try_next(), Ok(None)));
    drop(second);
    assert!(is_closed(stream));
}

fn offer(id: u64, more: &str) -> String {
    format!("{{\"id\":{id},\"from\":\"m1\",\"topic\":\"stop\",\"left_ms\":5000{more}}}\n")
}

#[test]
fn a_consumer_sends_begin_unless_it_has_read_the_call_in_time() {
    let late = [1, 2].map(|id| offer(id, ",\"begin_by\":0.5")).concat();
    let offers = format!("{LINES}\r\n{late}{}", offer(3, ",\"begin_by\":1e12"));
    let gone = problem("404 Not Found", "no-such-call");
    let peer = Peer::new([offers, gone, json("200 OK", "{}")].map(Step::Sends));
    let consumer = Client::at(peer.socket()).consume("stop").expect("it opens");
    let ids = consumer.take(2).map(|call| call.expect("a call").id);
    assert_eq!(ids.collect::<Vec<_>>(), [2, 3]);
    assert!(peer.requests()[2].starts_with("POST /v1/inbox/2/begin "));
}

/// Opens a consumer on another thread, and returns it with the agent's end of its connection.
fn consumer(agent: &Agent, lines: &str) -> (AsyncConsumer, UnixStream) {
    let client = AsyncClient::at(agent.client.socket());
    let opening = std::thread::spawn(move || block_on(client.consume("stop")));
    agent.listener.set_nonblocking(false).expect("set the mode");
    let (mut stream, _) = agent.listener.accept().expect("a connection");
    respond(
        &mut stream,
        "/v1/inbox/stop?",
        &format!("{LINES}\r\n{lines}"),
    );
    let consumer = opening.join().expect("join the thread");
    (consumer.expect("it opens"), stream)
}

#[test]
fn a_consumer_answers_on_its_connection_and_leaves_the_next_call_unread() {
    let agent = Agent::new();
    let begun = |id| offer(id, ",\"begin_by\":1e12");
    let (mut consumer, mut stream) = consumer(&agent, &begun(1));
    assert_eq!(block_on(consumer.next()).expect("a call").id, 1);
    let gone = "{\"answered\":1,\"problem\":{\"status\":404}}\n";
    stream.write_all(gone.as_bytes()).expect("respond");
    let refused = block_on(consumer.answer(1, 3, b"\0\xff"));
    assert!(matches!(refused, Err(Error::Refused(problem)) if problem.status == 404));
    let expected = "29\r\n{\"id\":1,\"status\":3,\"body_base64\":\"AP8=\"}\n\r\n";
    let mut sent = vec![0; expected.len()];
    stream.read_exact(&mut sent).expect("the answer");
    assert_eq!(String::from_utf8_lossy(&sent), expected);
    for id in [1, 2] {
        let lines = format!("\n{{\"answered\":{id}}}\n{}", begun(id + 1));
        stream.write_all(lines.as_bytes()).expect("respond");
        block_on(consumer.answer(id, 0, b"")).expect("it is accepted");
        assert!(muster_peer::unread(&stream).expect("a socket") > 0);
        assert_eq!(block_on(consumer.next()).expect("a call").id, id + 1);
    }
    assert!(agent.accept().is_none());
}

#[test]
fn a_call_whose_begin_request_was_sent_is_not_lost_when_the_consumer_stops() {
    let agent = Agent::new();
    let (mut consumer, _inbox) = consumer(&agent, &[offer(1, ""), offer(2, "")].concat());
    let mut context = Context::from_waker(Waker::noop());
    assert!(pin!(consumer.next()).poll(&mut context).is_pending());
    let mut begin = agent.accept().expect("the request");
    respond(&mut begin, "/v1/inbox/1/begin", &json("200 OK", "{}"));
    let mut finish = || block_on(consumer.finish_begin()).expect("no error");
    assert_eq!(finish().map(|call| call.id), Some(1));
    assert_eq!(finish(), None);
}

#[test]
fn call_one_returns_the_only_outcome() {
    let outcome = "{\"member\":\"m3\",\"instance\":1,\"outcome\":\"told\"}\n";
    let responses = [outcome, outcome, ""].map(|lines| format!("{LINES}\r\n{lines}"));
    let peer = Peer::new(responses.map(Step::Sends));
    let (client, call) = (Client::at(peer.socket()), Call::new("m3", "stop"));
    assert_eq!(client.call_one(&call).expect("an outcome").outcome, "told");
    let called = block_on(AsyncClient::at(peer.socket()).call_one(&call));
    assert_eq!(called.expect("an outcome").member, "m3");
    assert!(matches!(client.call_one(&call), Err(Error::Broken { .. })));
    for target in ["@all", "@all.role=worker"] {
        let refused = client.call_one(&Call::new(target, "stop"));
        assert!(matches!(refused, Err(Error::Invalid(_))), "{refused:?}");
    }
    assert!(peer.requests()[0].contains("muster-buffer: true\r\n"));
}
