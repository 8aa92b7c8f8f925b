//! When a lock is resumed after its connection has ended, and when it must not be.

use muster_client::{Client, Error, LockLines, WantedLock};
use rustix::time::{ClockId, clock_gettime};
use serde_json::{Value, json};

use crate::peer::{Peer, Step, problem};

pub(crate) fn now() -> f64 {
    let now = clock_gettime(ClockId::Boottime);
    now.tv_sec as f64 + now.tv_nsec as f64 / 1e9
}

fn held(until: f64, secret: Option<&str>) -> Value {
    json!({"state": "held", "token": 7, "until": until, "grace_ms": 1000, "secret": secret})
}

pub(crate) fn lines(lines: &[Value]) -> String {
    let body: String = lines.iter().map(|line| line.to_string() + "\n").collect();
    format!("HTTP/1.1 200 OK\r\ncontent-type: application/x-ndjson\r\n\r\n{body}")
}

fn lock(peer: &Peer) -> LockLines {
    let wanted = WantedLock::new("job").for_app("web").for_cron_job();
    let lines = Client::at(peer.socket()).lock_lines(&wanted);
    lines.expect("it is accepted")
}

/// The state of each line, or the text of the error.
fn states(lines: LockLines) -> Vec<String> {
    let state = |line: Result<muster_client::shapes::LockLine, Error>| match line {
        Ok(line) => line.state.to_string(),
        Err(error) => error.to_string(),
    };
    lines.map(state).collect()
}

#[test]
fn it_is_resumed_with_the_last_secret_and_lease_once_the_agent_is_ready() {
    let until = now().floor() + 600.0;
    let first = [
        held(until, Some("one")),
        held(until + 1.0, Some("two")),
        held(until + 2.5, None),
    ];
    let peer = Peer::new([
        Step::Sends(lines(&first)),
        Step::Sends(problem("503 Service Unavailable", "stopping")),
        Step::Sends(String::new()),
        Step::SendsAndWaits(lines(&[held(until + 3.0, None), json!({"state": "lost"})])),
    ]);
    assert_eq!(
        states(lock(&peer)),
        ["held", "held", "held", "held", "lost"]
    );
    let requests = peer.requests();
    assert!(
        requests[0].contains("\r\nmuster-resume: new\r\n"),
        "{requests:?}"
    );
    let resume = format!(
        "POST /v1/locks/job?app=web&cron=true&resume=two&until={} ",
        until + 2.5
    );
    assert!(
        requests[1..]
            .iter()
            .all(|request| request.starts_with(&resume)),
        "{requests:?}"
    );
}

/// A second connection would be granted the lock, which the states would show.
fn states_after(first: &[Value], act: impl FnOnce(&LockLines)) -> Vec<String> {
    let again = lines(&[held(now() + 600.0, None), json!({"state": "resumed"})]);
    let peer = Peer::new([Step::Sends(lines(first)), Step::Sends(again)]);
    let lines = lock(&peer);
    // On an open connection, a lease near its end would be reported as lost.
    peer.await_close();
    act(&lines);
    states(lines)
}

#[test]
fn it_is_not_resumed_without_a_secret_near_its_end_or_after_a_release() {
    let later = now() + 600.0;
    let cases = [
        (
            states_after(&[held(later, None)], |_| ()),
            "lock request was closed",
        ),
        (
            states_after(&[held(now() + 0.9, Some("s"))], |_| ()),
            "did not restart in time",
        ),
        (
            states_after(&[held(later, Some("s"))], LockLines::release),
            "lock request was closed",
        ),
    ];
    for (states, reason) in cases {
        assert!(
            states.len() == 2 && states[1].contains(reason),
            "{states:?}"
        );
    }
}

#[test]
fn it_is_not_resumed_after_a_lost_line() {
    let first = [held(now() + 600.0, Some("s")), json!({"state": "lost"})];
    let peer = Peer::new([Step::Sends(lines(&first))]);
    let request = muster_client::Request::new("POST", "/v1/locks/job");
    let pending = Client::at(peer.socket()).begin_lines(&request);
    let mut pending = pending.expect("it connects").expect("the queue has room");
    peer.requests();
    let mut next = || pending.try_next().expect("it is well-formed");
    assert!(next().is_some() && next().is_some());
    assert_eq!(next(), Some(muster_client::Line::End));
}

#[test]
fn an_agent_that_cannot_resume_locks_ends_the_lock() {
    let peer = Peer::new([
        Step::Sends(lines(&[held(now() + 600.0, Some("s"))])),
        Step::Sends(problem("400 Bad Request", "invalid-request")),
    ]);
    let states = states(lock(&peer));
    assert!(states[1].contains("cannot resume the lock"), "{states:?}");
}
