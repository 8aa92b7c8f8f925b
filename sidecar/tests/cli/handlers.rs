//! Handlers: `muster watch --catch-up` and `muster services --exec`.

use std::sync::atomic::Ordering;

use muster_tests::{Agent, Running, TestDir, stdout, wait_for, wait_for_metrics};
use rustix::process::Signal;

use crate::services::backend;

const ECHO: &str = "echo $MUSTER_EVENT_TYPE $MUSTER_MEMBER_NAME $MUSTER_APP";
const TYPES: &str = "--types=member-up,member-dead,member-left,member-updated,app-up,app-down";

fn join(voter: &Agent, name: &str) -> Agent {
    let flags = [
        "--non-voting",
        "--readmission=100ms",
        "--restart-grace=0s",
        "--join",
        &voter.status_field("addr"),
    ];
    let agent = Agent::start_with(&voter.dir, name, &flags);
    agent.wait_until_ready();
    agent
}

fn stop(agent: &mut Agent) {
    agent.running.signal(Signal::TERM);
    assert!(agent.running.wait().success());
}

pub(crate) fn await_verdict(voter: &Agent, name: &str, verdict: &str) {
    wait_for(
        verdict,
        || voter.running.log(),
        || (voter.client().member(name).ok()?.verdict? == verdict).then_some(()),
    );
}

/// Waits for a number of runs, and returns all of them.
pub(crate) fn runs(handler: &Running, count: usize) -> Vec<String> {
    wait_for(
        "the runs",
        || handler.stdout.get() + &handler.stderr.get(),
        || {
            let lines = Vec::from_iter(handler.stdout.get().lines().map(str::to_owned));
            (lines.len() >= count).then_some(lines)
        },
    )
}

#[test]
fn a_handler_that_fails_is_no_success() {
    let agent = Agent::start(&TestDir::new(), "n1");
    agent.wait_until_ready();
    for (command, status) in [("true", 0), ("./no-such-handler", 1)] {
        let arguments = ["watch", TYPES, "--initial", "--count=1", "--exec", command];
        let ended = muster_tests::output(&mut agent.ask(&arguments));
        assert_eq!(ended.status.code(), Some(status), "{ended:?}");
    }
}

#[test]
fn the_handler_runs_once_for_each_event_that_a_restart_has_hidden() {
    let voter = Agent::start(&TestDir::new(), "voter");
    let [mut local, mut dead, mut back, mut polite] =
        ["local", "dead", "back", "polite"].map(|name| join(&voter, name));
    let handler = Running::start(&mut local.ask(&["watch", TYPES, "--initial", "--exec", ECHO]));
    assert!(
        runs(&handler, 5)
            .iter()
            .all(|run| run.starts_with("member-up "))
    );

    stop(&mut local);
    dead.crash();
    await_verdict(&voter, "dead", "dead");
    back.crash();
    await_verdict(&voter, "back", "dead");
    back.start_again();
    stop(&mut polite);
    await_verdict(&voter, "polite", "left");
    polite.start_again();
    let _web = voter.client().attach("web", None).unwrap();
    local.start_again();

    runs(&handler, 12);
    stdout(&mut voter.ask(&["tag", "set", "last=1"]));
    handler
        .stdout
        .line("the last run", |run| run == "member-updated voter");
    let mut missed = runs(&handler, 13).split_off(5);
    missed.sort_by_key(|run| run.split(' ').nth(1).map(str::to_owned));
    let expected = [
        "member-dead back",
        "member-up back",
        "member-dead dead",
        "member-up local",
        "member-left polite",
        "member-up polite",
        "app-up voter web",
        "member-updated voter",
    ];
    assert_eq!(missed, expected);
}

#[test]
fn a_member_that_is_late_after_all_have_restarted_is_not_dead() {
    let mut voter = Agent::start(&TestDir::new(), "voter");
    let mut late = join(&voter, "late");
    let handler = Running::start(&mut voter.ask(&["watch", TYPES, "--initial", "--exec", ECHO]));
    runs(&handler, 2);
    voter.running.kill();
    late.running.kill();
    voter.start_again();
    for _ in 0..2 {
        let lists = || handler.stderr.get().matches("catching up").count();
        let before = lists();
        wait_for(
            "another list",
            || handler.log(),
            || (lists() > before).then_some(()),
        );
    }
    assert_eq!(runs(&handler, 3)[2..], ["member-up voter"]);
    let _late = join(&voter, "late");
    assert_eq!(
        runs(&handler, 5)[3..],
        ["member-left late", "member-up late"]
    );
}

#[test]
fn derived_events_are_marked_and_counted() {
    let agent = Agent::start(&TestDir::new(), "n1");
    agent.wait_until_ready();
    let line = stdout(&mut agent.ask(&["watch", "--initial", "--count=1", "--output=json"]));
    let event: serde_json::Value = serde_json::from_str(&line).unwrap();
    assert!(
        event["type"] == "member-up" && event["derived"] == true,
        "{line}"
    );
}

#[test]
fn a_handler_runs_for_a_reset_only_if_it_asks_for_one() {
    let mut agent = Agent::start(&TestDir::new(), "n1");
    agent.wait_until_ready();
    let handlers = [
        ("--types=member-up,reset", "reset"),
        ("--types=member-up", "member-up n1"),
    ]
    .map(|(types, run)| {
        let mut watch = agent.ask(&["watch", types, "--exec", ECHO]);
        (Running::start(&mut watch), run)
    });
    wait_for_metrics(&agent.socket, &["muster_subscribers 2"]);
    agent.restart();
    for (handler, run) in handlers {
        assert_eq!(runs(&handler, 1)[0], run);
    }
}

#[test]
fn types_that_cannot_be_derived_need_the_reset() {
    let agent = Agent::start(&TestDir::new(), "n1");
    for flags in [
        &["--catch-up", "--types=quorum-lost"][..],
        &["--exec=true", "--types=quorum-lost"],
        &["--exec=true", "--types=member-dead", "--since=1.1"],
    ] {
        let refusal = agent.refusal(&[&["watch"], flags].concat());
        assert!(refusal.contains("add `reset` to --types"), "{refusal}");
    }
    let arguments = [
        "watch",
        "--initial",
        "--types=quorum-lost,reset",
        "--exec",
        ECHO,
    ];
    assert_eq!(
        runs(&Running::start(&mut agent.ask(&arguments)), 1),
        ["reset"]
    );
}

#[test]
fn a_service_handler_follows_health_and_drains_across_a_restart() {
    let voter = Agent::start_with(&TestDir::new(), "voter", &["--restart-grace=0s"]);
    let mut local = join(&voter, "local");
    let (port, status) = backend();
    status.store(200, Ordering::Relaxed);
    let mut attach = voter.ask(&["attach", "--name=web", "--port", &port, "--check=http:/"]);
    let _web = Running::start(attach.args(["--check-timeout=1m", "--", "sleep", "600"]));
    wait_for("the endpoint", String::new, || {
        local.client().service("web", &[]).ok()?.endpoints.pop()
    });
    let script = "case $(cat) in *voter*) echo in;; *) echo out;; esac";
    let handler = Running::start(&mut local.ask(&["services", "web", "--exec", script]));
    runs(&handler, 1);
    stdout(&mut voter.ask(&["drain"]));
    runs(&handler, 2);
    stdout(&mut voter.ask(&["drain", "--off"]));
    runs(&handler, 3);
    local.restart();
    status.store(503, Ordering::Relaxed);
    assert_eq!(runs(&handler, 4), ["in", "out", "in", "out"]);
}

#[test]
fn a_service_handler_that_fails_runs_again() {
    let agent = Agent::start_with(&TestDir::new(), "n1", &["--restart-grace=0s"]);
    let handler = Running::start(&mut agent.ask(&["services", "web", "--exec", "cat; exit 3"]));
    assert!(runs(&handler, 2)[1].contains(r#""endpoints":[]"#));
    handler
        .stderr
        .line("the status", |line| line.contains("exit status: 3"));
}
