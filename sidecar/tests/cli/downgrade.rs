//! Tests of the cluster version and `muster downgrade`, among agents of this release.

use muster_tests::{Agent, TestDir, attempt, signal, stdout, wait_for};
use rustix::process::Signal;

/// Waits until the command prints `text`, with any exit status.
fn wait_for_text(agent: &Agent, arguments: &[&str], text: &str) {
    let printed = || {
        let output = muster_tests::output(&mut agent.ask(arguments));
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    wait_for(text, printed, || printed().contains(text).then_some(()));
}

fn join(dir: &TestDir, seed: &Agent, flags: &[&str]) -> Agent {
    let addr = seed.status_field("addr");
    let agent = Agent::start_with(
        dir,
        "n2",
        &[&["--join", &addr, "--non-voting"], flags].concat(),
    );
    let is_up = || {
        let member = agent.client().member("n2").ok()?;
        (member.verdict.as_deref() == Some("up")).then_some(())
    };
    wait_for("its admission", || agent.running.log(), is_up);
    agent
}

#[test]
fn the_hold_outlasts_a_restart_and_the_setting_holds_the_version_back() {
    let dir = TestDir::new();
    let mut first = Agent::start_with(&dir, "n1", &["--data-dir", &dir.join("data")]);
    wait_for_text(&first, &["status"], "version 10\n");
    stdout(&mut first.ask(&["downgrade"]));
    first.restart();
    wait_for_text(&first, &["status"], "version 9, held until");
    let second = join(&dir, &first, &["--protocol=9"]);
    assert!(!second.running.log().contains("counts as"));
    stdout(&mut second.ask(&["downgrade", "--cancel"]));
    wait_for_text(&first, &["status"], "version 9\n  held back   by n2\n");
    signal(second.running.pid(), Signal::TERM);
    wait_for_text(&first, &["status"], "1 left");
    assert_eq!(first.status()["cluster_version"], 9);
    let refusal = attempt(&mut first.ask(&["downgrade"])).expect_err("n2 may return");
    assert!(refusal.contains("absent: n2."), "{refusal}");
    stdout(&mut first.ask(&["remove", "n2"]));
    stdout(&mut first.ask(&["downgrade"]));
    stdout(&mut first.ask(&["downgrade", "--cancel"]));
    wait_for_text(&first, &["status"], "version 10\n");
}

#[test]
fn a_member_that_does_not_confirm_is_named() {
    let dir = TestDir::new();
    let first = Agent::start_with(&dir, "n1", &["--outage-tolerance=30s"]);
    let second = join(&dir, &first, &[]);
    signal(second.running.pid(), Signal::STOP);
    let late = attempt(&mut first.ask(&["downgrade", "--timeout=200ms"]));
    signal(second.running.pid(), Signal::CONT);
    let late = late.expect_err("n2 cannot confirm");
    assert!(late.contains("n2. Check `muster status`"), "{late}");
    stdout(&mut first.ask(&["downgrade"]));
}
