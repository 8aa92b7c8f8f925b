//! Leaving the cluster.

use muster_tests::{Agent, TestDir, output, signal, wait_for};
use rustix::process::Signal;

/// Without the setting the stopped voter would keep its slot for a second, and the two would be a
/// majority.
#[test]
fn with_leave_on_terminate_another_voter_may_fail_as_soon_as_one_has_stopped() {
    let dir = TestDir::new();
    let first = Agent::start_with(&dir, "n1", &["--leave-on-terminate"]);
    let seed = first.status()["addr"].clone();
    let flags = [
        "--leave-on-terminate",
        "--join",
        seed.as_str().expect("an address"),
    ];
    let others = ["n2", "n3", "n4"].map(|name| Agent::start_with(&dir, name, &flags));
    let mut agents: Vec<Agent> = [first].into_iter().chain(others).collect();
    let is_settled = |agent: &Agent| {
        let status = agent.status();
        status["fault_tolerance"] == 1 && status["members"]["alive"] == 4
    };
    wait_for("three voters and a spare", String::new, || {
        agents.iter().all(is_settled).then_some(())
    });
    agents.sort_by_cached_key(|agent| agent.status()["role"] == "voter");

    let mut stopped = agents.pop().expect("a voter");
    let mut killed = agents.pop().expect("another voter");
    signal(stopped.running.pid(), Signal::TERM);
    assert!(stopped.running.wait().success());
    killed.running.kill();

    let survivor = &agents[0];
    wait_for(
        "a verdict on the killed voter",
        || survivor.status().to_string(),
        || (survivor.status()["members"]["dead"] == 1).then_some(()),
    );
}

#[test]
fn the_only_voter_warns_if_it_leaves_members_without_a_quorum() {
    let warns = |flags: &[&str]| {
        let dir = TestDir::new();
        let first = Agent::start(&dir, "n1");
        let join = format!("--join={}", first.status_field("addr"));
        let second = Agent::start_with(&dir, "n2", &[&[&*join], flags].concat());
        second.wait_until_ready();
        let left = output(&mut first.ask(&["leave"]));
        assert!(left.status.success(), "{left:?}");
        String::from_utf8_lossy(&left.stderr).contains("muster recover")
    };
    assert_eq!([warns(&[]), warns(&["--non-voting"])], [false, true]);
}
