//! The `reset` of a starting agent has the full list of members.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use muster_client::shapes::Reset;
use muster_tests::{Agent, TestDir, wait_for};
use rustix::process::Signal;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Opens a stream, runs `then`, and returns the names in the `reset`, unless the stream ends first.
fn reset_after(agent: &Agent, then: impl FnOnce()) -> Option<String> {
    let mut stream = UnixStream::connect(&agent.socket).expect("it listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    stream
        .write_all(b"GET /v1/events?since=0.0 HTTP/1.0\r\n\r\n")
        .expect("it reads");
    let mut lines = BufReader::new(stream)
        .lines()
        .map(|line| line.expect("a line"));
    lines
        .find(|line| line.starts_with("retry:"))
        .expect("the greeting");
    // After another request, the agent has had its chance to send a partial list.
    agent.status();
    then();
    // The limit keeps keep-alives from prolonging a failing test forever.
    let data = lines.take(8).find(|line| line.starts_with("data:"))?;
    let reset: Reset = serde_json::from_str(&data["data:".len()..]).expect("a reset");
    let names: Vec<_> = reset
        .members
        .into_iter()
        .map(|member| member.name)
        .collect();
    Some(names.join(" "))
}

#[test]
fn it_waits_for_the_seed_whether_or_not_a_cluster_has_formed() {
    for flags in [&[][..], &["--expect=3"], &["--non-voting"]] {
        let dir = TestDir::new();
        let seed = Agent::start_with(&dir, "n1", flags);
        let join = format!("--join={}", seed.status_field("addr"));
        seed.running.pause();
        let agent = Agent::start_with(&dir, "n2", &[flags, &[&join]].concat());
        let names = reset_after(&agent, || seed.running.signal(Signal::CONT));
        assert_eq!(names.as_deref(), Some("n1 n2"), "{flags:?}");
    }
}

#[test]
fn a_voter_without_seeds_waits_for_a_peer_but_not_for_a_quorum() {
    let dir = TestDir::new();
    let data = format!("--data-dir={}", dir.path().join("data").display());
    let mut first = Agent::start_with(&dir, "n1", &[&data]);
    let addr = first.status_field("addr");
    let mut voters = ["n2", "n3"].map(|name| Agent::start_with(&dir, name, &["--join", &addr]));
    let peer = Agent::start_with(&dir, "n4", &["--join", &addr, "--non-voting"]);
    peer.wait_until_ready();
    wait_for("three voters", String::new, || {
        let is_settled = |agent: &Agent| agent.status()["fault_tolerance"] == 1;
        (is_settled(&first) && is_settled(&peer)).then_some(())
    });
    peer.running.pause();
    first.running.kill();
    voters.iter_mut().for_each(|voter| voter.running.kill());
    let first = Agent::start_with(&dir, "n1", &[&data, "--bind", &addr]);
    let names = reset_after(&first, || peer.running.signal(Signal::CONT));
    assert_eq!(names.as_deref(), Some("n1 n2 n3 n4"));
}

#[test]
fn a_lone_member_lists_itself() {
    for flags in [&[][..], &["--non-voting"]] {
        let agent = Agent::start_with(&TestDir::new(), "n1", flags);
        assert_eq!(reset_after(&agent, || ()).as_deref(), Some("n1"));
    }
}

#[test]
fn an_agent_that_stops_before_it_has_joined_sends_none() {
    let agent = Agent::start_with(&TestDir::new(), "n1", &["--require=web"]);
    assert_eq!(
        reset_after(&agent, || agent.running.signal(Signal::TERM)),
        None
    );
}
