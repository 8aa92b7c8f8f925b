//! `muster join` reports the real outcome.

use std::net::TcpListener;

use muster_tests::{Agent, Running, TestDir, muster, output, stdout, wait_for};
use serde_json::Value;

/// An address on which nothing listens, with a loopback IP that no other test uses.
fn unused_address(ip: &str) -> String {
    let listener = TcpListener::bind((ip, 0)).expect("a free port");
    listener.local_addr().expect("it is bound").to_string()
}

/// The error of a join that must fail.
fn failure(agent: &Agent, seeds: &[&str], timeout: &str) -> String {
    let result = output(agent.ask(&["join", "--timeout", timeout]).args(seeds));
    assert_eq!(result.status.code(), Some(1), "{result:?}");
    assert!(result.stdout.is_empty(), "{result:?}");
    String::from_utf8_lossy(&result.stderr).into_owned()
}

/// Starts a cluster of two and waits until both are in its view.
fn pair(dir: &TestDir, first: &str, second: &str) -> [Agent; 2] {
    let first = Agent::start(dir, first);
    let second = Agent::start_with(dir, second, &["--join", &first.status_field("addr")]);
    second.wait_until_ready();
    [first, second]
}

#[test]
fn a_failed_join_names_the_cause_for_each_seed() {
    let dir = TestDir::new();
    let keys = ["a.keys", "b.keys"].map(|name| dir.join(name));
    for file in &keys {
        stdout(&mut muster(&["keys", "generate", file]));
    }
    let plain = Agent::start_with(&dir, "plain", &["--plaintext", "send"]);
    let other_cluster = ["--plaintext", "send", "--cluster", "other"];
    let other_cluster = Agent::start_with(&dir, "other", &other_cluster);
    let encrypted = Agent::start_with(&dir, "encrypted", &["--key-file", &keys[0]]);
    let other_key = Agent::start_with(&dir, "rekeyed", &["--key-file", &keys[1]]);
    for (agent, seed, cause) in [
        (&plain, unused_address("127.77.0.2"), "refuses connections"),
        // The resolver rejects an empty label without asking a name server.
        (&plain, "nowhere..invalid:1".to_owned(), "does not resolve"),
        (
            &plain,
            other_cluster.status_field("addr"),
            "another cluster",
        ),
        (&encrypted, other_key.status_field("addr"), "key"),
    ] {
        // The agent keeps the seed and its last error, so the second command need not wait for one.
        failure(agent, &[&seed], "1ms");
        let seeds = || agent.status()["seeds"].clone();
        let has_failed = |known: &Value| known["seed"] == seed && known["last_error"].is_string();
        wait_for(
            "a failed attempt",
            || seeds().to_string(),
            || seeds().as_array()?.iter().any(has_failed).then_some(()),
        );
        assert_cause(&failure(agent, &[&seed], "1ms"), &seed, cause);
    }
    let own = plain.status_field("addr");
    assert_cause(&failure(&plain, &[&own], "2s"), &own, "this member itself");
}

fn assert_cause(error: &str, seed: &str, cause: &str) {
    let first_line = error.lines().next().unwrap_or_default();
    let (_, after_seed) = first_line.split_once(seed).unwrap_or_default();
    assert!(after_seed.contains(cause), "{error}");
}

#[test]
fn a_seed_that_never_answers_fails_the_join() {
    let dir = TestDir::new();
    let [agent, _other] = pair(&dir, "n1", "n2");
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let seed = silent.local_addr().expect("it is bound").to_string();
    // Neither the existing membership nor the agent's own address counts as success.
    let error = failure(&agent, &[&agent.status_field("addr"), &seed], "500ms");
    assert!(error.contains("not joined after 500ms"), "{error}");
    assert!(error.contains(&format!("{seed}: no answer")), "{error}");
}

#[test]
fn one_working_seed_is_enough_and_may_start_late() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let (dead, late) = (unused_address("127.77.0.3"), unused_address("127.77.0.4"));
    let mut join = Running::start(&mut agent.ask(&["join", "--timeout", "1m", &dead, &late]));
    let failed = |line: &str| line.contains("seed-failed") && line.contains(&late);
    agent.running.stdout.line("a failed attempt", failed);
    let _seed = Agent::start_with(&dir, "n2", &["--bind", &late]);
    assert!(join.wait().success(), "{}", join.stderr.get());
    let expected = format!("Joined through {late};");
    join.stdout.line("success", |line| line.contains(&expected));
    assert!(stdout(&mut agent.ask(&["members"])).contains("n2"));
    // Joining again succeeds too.
    stdout(&mut agent.ask(&["join", &late]));
}

#[test]
fn clusters_that_cannot_merge_fail_the_join() {
    let dir = TestDir::new();
    let (ours, theirs) = (pair(&dir, "a1", "a2"), pair(&dir, "b1", "b2"));
    let error = failure(&ours[1], &[&theirs[0].status_field("addr")], "1m");
    assert!(error.contains("cannot merge"), "{error}");
    let describe = |agent: &Agent| {
        let [id, addr] = ["lineage", "addr"].map(|field| agent.status_field(field));
        format!("(ID {id}) at {addr}")
    };
    assert!(error.contains(&describe(&theirs[0])), "{error}");
    assert!(stdout(&mut theirs[0].ask(&["status"])).contains(&describe(&ours[1])));
}

#[test]
fn a_duplicate_member_name_fails_the_join() {
    let (dir, elsewhere) = (TestDir::new(), TestDir::new());
    let cluster = pair(&dir, "n1", "n2");
    let duplicate = Agent::start(&elsewhere, "n1");
    let error = failure(&duplicate, &[&cluster[1].status_field("addr")], "1m");
    assert!(error.contains("name"), "{error}");
}
