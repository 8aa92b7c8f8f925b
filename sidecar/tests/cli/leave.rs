//! Leaving the cluster.

use muster_tests::{Agent, TestDir, muster, output, signal, stdout, wait_for};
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

/// A supervisor restarts the agent after every status but 0.
#[test]
fn with_the_policy_on_failure_only_leave_ends_the_agent_with_status_0() {
    let status_after = |flags: &[&str], command: Option<&[&str]>| {
        let mut agent = Agent::start_with(&TestDir::new(), "n1", flags);
        match command {
            Some(command) => drop(stdout(muster(command).env("MUSTER_SOCKET", &agent.socket))),
            None => agent.running.signal(Signal::TERM),
        }
        agent.running.wait().code()
    };
    let (policy, require) = ("--restart-policy=on-failure", "--require=web");
    let (leave, app) = (&["leave"][..], &["attach", "--name=web", "--", "true"][..]);
    for (flags, command, status) in [
        (&[policy][..], Some(leave), 0),
        (&[policy, require], Some(leave), 0),
        (&[policy], None, 75),
        (&[policy, require], None, 75),
        (&[policy, require], Some(app), 75),
        (&[], Some(leave), 0),
        (&[require], Some(app), 0),
    ] {
        let found = status_after(flags, command);
        assert_eq!(found, Some(status), "{flags:?} {command:?}");
    }
}

#[test]
fn an_agent_that_is_always_restarted_refuses_to_leave() {
    let mut agent = Agent::start_with(&TestDir::new(), "n1", &["--restart-policy=always"]);
    let refusal = agent.refusal(&["leave"]);
    assert!(refusal.contains("muster remove n1"), "{refusal}");
    agent.wait_until_ready();
    agent.running.signal(Signal::TERM);
    assert!(agent.running.wait().success());
}
