//! What a restarted agent accepts from the clients of its earlier process.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use base64ct::{Base64UrlUnpadded, Encoding};
use muster_swim::LockSecret;
use muster_tests::{Agent, TestDir, wait_for};
use serde_json::{Value, json};

/// A request for a lease, which lasts until it is dropped.
struct Lease(BufReader<UnixStream>);

impl Lease {
    fn request(agent: &Agent, target: &str, body: &str) -> Lease {
        let mut stream = UnixStream::connect(&agent.socket).expect("the agent listens");
        stream
            .set_read_timeout(Some(Duration::from_secs(60)))
            .expect("it is valid");
        let head = format!("POST /v1/{target} HTTP/1.0\r\nMuster-Resume: new");
        let request = format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream
            .write_all(request.as_bytes())
            .expect("it is connected");
        Lease(BufReader::new(stream))
    }

    /// The next line with one of these states, or a problem.
    fn until(&mut self, states: &[&str]) -> Value {
        let lines = (&mut self.0)
            .lines()
            .map(|line| line.expect("the agent responds"));
        let mut lines = lines.filter_map(|line| serde_json::from_str::<Value>(&line).ok());
        let is_wanted = |line: &Value| {
            line["state"]
                .as_str()
                .is_none_or(|state| states.contains(&state))
        };
        lines.find(is_wanted).expect("the response has such a line")
    }
}

/// It coordinates, so after a restart it believes the first claim for each lock and shard.
fn start(dir: &TestDir) -> Agent {
    let flags = ["--data-dir", &dir.join("data"), "--outage-tolerance=10s"];
    let agent = Agent::start_with(dir, "n1", &flags);
    let version = || agent.status()["cluster_version"].to_string();
    wait_for("the latest cluster version", version, || {
        (version() == muster_swim::limits::PROTOCOL.to_string()).then_some(())
    });
    agent
}

fn crash_and_start(agent: &mut Agent) {
    agent.running.kill();
    agent.start_again();
}

#[track_caller]
fn assert_refused(mut lease: Lease) {
    let line = lease.until(&["held", "acquired", "renewed", "lost"]);
    assert_eq!(line["type"], "urn:muster:problem:stale-token", "{line}");
}

#[test]
fn a_lock_is_resumed_only_with_the_secret_that_its_holder_was_sent() {
    let dir = TestDir::new();
    let mut agent = start(&dir);
    let mut holder = Lease::request(&agent, "locks/my", "");
    let held = holder.until(&["held"]);
    let (secret, until) = (held["secret"].as_str().expect("a secret"), &held["until"]);
    let resume = |agent: &Agent, lock: &str, secret: &str| {
        Lease::request(
            agent,
            &format!("locks/{lock}?resume={secret}&until={until}"),
            "",
        )
    };
    let renamed = |secret: &str| {
        let mut bytes = Base64UrlUnpadded::decode_vec(secret).expect("it is base64url");
        let at = bytes
            .windows(3)
            .position(|part| part == b"\x02my")
            .expect("it has the name");
        bytes[at..at + 3].copy_from_slice(b"\x02db");
        Base64UrlUnpadded::encode_string(&bytes)
    };
    let unsigned = secret
        .parse::<LockSecret>()
        .expect("the core reads it")
        .to_string();

    crash_and_start(&mut agent);
    assert_refused(resume(&agent, "db", &renamed(secret)));
    assert_refused(resume(&agent, "db", &renamed(&unsigned)));
    assert_refused(resume(&agent, "my", &unsigned));
    assert_eq!(
        resume(&agent, "my", secret).until(&["held", "lost"])["token"],
        held["token"]
    );
}

#[test]
fn a_secret_ends_with_its_lease() {
    let dir = TestDir::new();
    let mut agent = Agent::start_with(&dir, "n1", &["--data-dir", &dir.join("data")]);
    let mut holder = Lease::request(&agent, "locks/my", "");
    let first = holder.until(&["held"]);
    let end = |line: &Value| line["until"].as_f64().expect("a time");
    let lease = first["lease_ms"].as_f64().expect("a length") / 1000.0;
    let last = std::iter::repeat_with(|| holder.until(&["held"]))
        .find(|line| end(line) > end(&first) + lease)
        .expect("it is renewed");
    crash_and_start(&mut agent);
    let secret = first["secret"].as_str().expect("a secret");
    let target = format!("locks/my?resume={secret}&until={}", end(&last) + 60.0);
    assert_refused(Lease::request(&agent, &target, ""));
}

#[test]
fn a_worker_resumes_only_its_own_shards() {
    let dir = TestDir::new();
    let mut agent = start(&dir);
    let mut worker = Lease::request(&agent, "shards/orders?count=2", "");
    let session = worker.until(&["joined"])["session"].clone();
    let acquired = worker.until(&["acquired"]);
    let _other = Lease::request(&agent, "shards/orders?count=2", "");
    let revoked = worker.until(&["revoke"])["shards"].clone();
    let release = format!(
        "shards/orders/release?session={}",
        session.as_str().expect("text")
    );
    let mut releasing = Lease::request(&agent, &release, &json!({"shards": revoked}).to_string());
    let mut status = String::new();
    releasing
        .0
        .read_line(&mut status)
        .expect("the agent responds");
    assert!(status.contains(" 204 "), "{status}");
    // The first may have been written before the release.
    let renewed = [(); 2].map(|()| worker.until(&["renewed"]));
    let (secret, until) = (
        renewed[1]["secret"].as_str().expect("a secret"),
        &renewed[1]["until"],
    );

    crash_and_start(&mut agent);
    let all = acquired["shards"].as_array().expect("a list");
    let own: Vec<_> = all.iter().filter(|shard| **shard != revoked[0]).collect();
    let target = format!("shards/orders?count=2&resume={secret}&until={until}");
    assert_refused(Lease::request(
        &agent,
        &target,
        &json!({"shards": all}).to_string(),
    ));
    assert_eq!(
        Lease::request(&agent, &target, "").until(&[])["status"],
        400,
        "without a list"
    );
    let mut resumed = Lease::request(&agent, &target, &json!({"shards": own}).to_string());
    assert_eq!(resumed.until(&["renewed", "lost"])["state"], "renewed");
}
