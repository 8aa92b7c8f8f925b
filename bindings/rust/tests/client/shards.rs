//! A worker's requests and lines, against a mock agent that the test controls step by step.

use std::io::Write;
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

use muster_client::shapes::{ShardLine, ShardToken};
use muster_client::{AsyncClient, Client, Error, ShardHandle, ShardRunner, WantedShards};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::peer::{block_on, problem, request};
use crate::resume::{lines, now};

const TIMEOUT: Duration = Duration::from_secs(60);
const DONE: &str = "HTTP/1.1 204 No Content\r\n\r\n";
const JOIN: &str = "/v1/shards/orders?count=4";
const RELEASE: &str = "/v1/shards/orders/release?session=s1";
const LEAVE: &str = "/v1/shards/orders/leave?session=s1";

struct Mock {
    client: Client,
    requests: Receiver<(String, UnixStream)>,
    _folder: TempDir,
}

/// A connection whose request was read.
struct Open(UnixStream);

impl Open {
    fn send(mut self, text: &str) -> Open {
        self.0.write_all(text.as_bytes()).expect("the client reads");
        self
    }

    fn line(self, line: &Value) -> Open {
        self.send(&format!("{line}\n"))
    }
}

impl Mock {
    fn new() -> Mock {
        let folder = TempDir::new().expect("create a directory");
        let socket = folder.path().join("a.sock");
        let listener = UnixListener::bind(&socket).expect("bind the socket");
        let (sender, requests) = mpsc::channel();
        let mut streams = std::iter::from_fn(move || Some(listener.accept().ok()?.0));
        thread::spawn(move || streams.try_for_each(|mut is| sender.send((request(&mut is), is))));
        Mock {
            client: Client::at(socket),
            requests,
            _folder: folder,
        }
    }

    /// Asserts the target of the next request, and the shards in its body.
    #[track_caller]
    fn expect(&self, target: &str, shards: Option<&[u32]>) -> Open {
        let (text, stream) = self.requests.recv_timeout(TIMEOUT).expect("a request");
        let (head, body) = text.split_once("\r\n\r\n").expect("it has a head");
        assert!(head.starts_with(&format!("POST {target} ")), "{text}");
        let wanted = shards.map(|shards| json!({"shards": tokens(shards)}));
        assert_eq!(serde_json::from_str::<Value>(body).ok(), wanted, "{text}");
        Open(stream)
    }

    /// Joins with the async client, and reads the lines in another thread.
    fn join(&self) -> Worker {
        let client = AsyncClient::at(self.client.socket());
        let ((sender, lines), (handles, handle)) = (mpsc::channel(), mpsc::channel());
        let read = async move {
            let joined = client.join_shards(&WantedShards::new("orders", 4)).await;
            let mut lines = joined.expect("it is accepted");
            handles.send(lines.handle()).expect("the test waits");
            while let Some(line) = lines.next().await.transpose() {
                let _ = sender.send(line);
            }
        };
        thread::spawn(move || block_on(read));
        Worker { lines, handle }
    }
}

struct Worker {
    lines: Receiver<Result<ShardLine, Error>>,
    handle: Receiver<ShardHandle>,
}

impl Worker {
    #[track_caller]
    fn expect(&self, state: &str, shards: &[u32]) -> ShardLine {
        let line = self.lines.recv_timeout(TIMEOUT).expect("a line");
        let line = line.expect("it is not an error");
        assert_eq!((&*line.state, &line.shards), (state, &tokens(shards)));
        line
    }
}

fn tokens(shards: &[u32]) -> Vec<ShardToken> {
    let token = |&shard| ShardToken { shard, token: 7 };
    shards.iter().map(token).collect()
}

fn joined() -> Value {
    json!({"state": "joined", "session": "s1", "worker": "w"})
}

fn acquired(shards: &[u32], until: f64) -> Value {
    let shards = tokens(shards);
    json!({"state": "acquired", "shards": shards, "until": until, "grace_ms": 1000, "secret": "x"})
}

fn revoke(shards: &[u32]) -> Value {
    json!({"state": "revoke", "shards": tokens(shards), "deadline": now() + 30.0})
}

/// A worker that owns all four shards.
fn owner(mock: &Mock, until: f64) -> (Worker, ShardHandle, Open) {
    let worker = mock.join();
    let first = lines(&[joined(), acquired(&[0, 1, 2, 3], until)]);
    let stream = mock.expect(JOIN, None).send(&first);
    worker.expect("joined", &[]);
    assert_eq!(worker.expect("acquired", &[0, 1, 2, 3]).secret, None);
    let handle = worker.handle.recv().expect("it has joined");
    (worker, handle, stream)
}

#[test]
fn releases_are_batched_behind_the_one_in_flight_and_retried() {
    let mock = Mock::new();
    let (_worker, handle, _stream) = owner(&mock, now() + 600.0);
    handle.release(&tokens(&[0]));
    let first = mock.expect(RELEASE, Some(&[0]));
    handle.release(&tokens(&[1, 0, 9]));
    handle.release(&[ShardToken { shard: 3, token: 6 }]);
    handle.release(&tokens(&[2]));
    first.send(DONE);
    let busy = problem("503 Service Unavailable", "too-many-connections");
    mock.expect(RELEASE, Some(&[1, 2])).send(&busy);
    mock.expect(RELEASE, Some(&[1, 2])).send(DONE);
    assert_eq!(handle.owned(), tokens(&[3]));
}

#[test]
fn a_resume_omits_released_shards_and_repeats_the_requests() {
    let (mock, until) = (Mock::new(), now().floor() + 600.0);
    let (worker, handle, stream) = owner(&mock, until);
    handle.leave();
    mock.expect(LEAVE, None).send(DONE);
    let stream = stream.line(&revoke(&[0, 1]));
    worker.expect("revoke", &[0, 1]);
    handle.release(&tokens(&[0]));
    let _unanswered = mock.expect(RELEASE, Some(&[0]));
    drop(stream);

    let stream = mock.expect(&format!("{JOIN}&resume=x&until={until}"), Some(&[1, 2, 3]));
    handle.release(&tokens(&[1]));
    let again = [
        joined(),
        acquired(&[0, 1, 2], until),
        revoke(&[0, 1]),
        revoke(&[1, 2]),
    ];
    let stream = stream.send(&lines(&again));
    worker.expect("joined", &[]);
    worker.expect("renewed", &[]);
    worker.expect("revoke", &[2]);
    mock.expect(LEAVE, None).send(DONE);
    // The rejection of a release that the resume has done must not include a later release.
    let done = problem("409 Conflict", "not-owner");
    mock.expect(RELEASE, Some(&[0])).send(&done);
    mock.expect(RELEASE, Some(&[1])).send(DONE);
    stream.line(&json!({"state": "left"}));
    worker.expect("left", &[]);
    assert!(worker.lines.recv().is_err(), "it is not resumed again");
}

#[test]
fn a_silent_agent_causes_a_lost_line_when_a_third_of_the_lease_is_left() {
    let (mock, until) = (Mock::new(), now() + 1.3);
    let (worker, handle, _stream) = owner(&mock, until);
    let lost = worker.expect("lost", &[]);
    assert_eq!(lost.reason.as_deref(), Some("not-renewed"));
    assert!(now() >= until - 1.0 && handle.owned().is_empty());
}

#[test]
fn a_rejected_resume_ends_the_worker() {
    let (mock, until) = (Mock::new(), now().floor() + 600.0);
    let (worker, handle, stream) = owner(&mock, until);
    assert!(handle.is_active(tokens(&[0])[0]));
    drop(stream);
    let resume = mock.expect(
        &format!("{JOIN}&resume=x&until={until}"),
        Some(&[0, 1, 2, 3]),
    );
    resume.send(&problem("409 Conflict", "stale-token"));
    let error = worker.lines.recv().expect("an item").expect_err("it fails");
    assert!(error.to_string().contains("cannot resume"), "{error}");
    assert!(!handle.is_active(tokens(&[0])[0]));
}

#[test]
fn after_lost_the_request_stays_open_until_the_work_has_ended() {
    let mock = Mock::new();
    let runner = ShardRunner::new(&mock.client, WantedShards::new("orders", 4));
    let runner = runner.expect("it has descriptors");
    let (sender, progress) = mpsc::sync_channel(0);
    let running = thread::spawn(move || {
        runner.run(|shard| {
            let _ = sender.send("started");
            shard.wait_for_stop(TIMEOUT);
            let _ = (sender.send("stopping"), sender.send("stopped"));
        })
    });
    let first = lines(&[joined(), acquired(&[0], now() + 600.0)]);
    let stream = mock.expect(JOIN, None).send(&first);
    assert_eq!(progress.recv_timeout(TIMEOUT), Ok("started"));
    let stream = stream.line(&json!({"state": "lost", "reason": "not-known"}));
    assert_eq!(progress.recv_timeout(TIMEOUT), Ok("stopping"));
    let early = mock.requests.recv_timeout(Duration::from_millis(300));
    assert!(early.is_err(), "{early:?}");
    let _stream = stream.send("\n"); // fails if the worker has closed its request
    assert_eq!(progress.recv_timeout(TIMEOUT), Ok("stopped"));

    let refused = json!({"state": "refused", "reason": "shard-count", "detail": "it has 8"});
    let _stream = mock.expect(JOIN, None).send(&lines(&[joined(), refused]));
    let ended = running.join().expect("it does not panic");
    assert!(
        matches!(&ended, Err(Error::Refused(problem)) if problem.word() == "shard-count"),
        "{ended:?}"
    );
}
