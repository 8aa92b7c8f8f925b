//! Tests of `muster call` and `muster answer` between two members.

use std::process::{Command, Output, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use crate::harness::{Agent, Place, Running, muster, output, signal, stdout, wait_for};

/// Two members. The consumers run on `callee`.
struct Pair {
    callee: Agent,
    caller: Agent,
    place: Place,
}

impl Pair {
    fn start() -> Pair {
        let place = Place::new();
        let callee = Agent::start(&place, "n1");
        let status: Value =
            serde_json::from_str(&stdout(&mut callee.ask(&["status", "--output", "json"])))
                .expect("valid JSON");
        let seed = status["addr"].as_str().expect("an address").to_owned();
        let caller = Agent::start_with(&place, "n2", &["--join", &seed]);
        let pair = Pair {
            callee,
            caller,
            place,
        };
        let is_there = || pair.call(&["n1", "hello"]).status.code() == Some(125);
        wait_for(
            "a member to call",
            || format!("{:?}", pair.call(&["n1", "hello"])),
            || {
                is_there()
                    .then_some(())
                    .filter(|()| !pair.said("hello").contains("no member"))
            },
        );
        pair
    }

    fn said(&self, topic: &str) -> String {
        text(&self.call(&["n1", topic]).stderr)
    }

    fn call(&self, arguments: &[&str]) -> Output {
        output(self.caller.ask(&["call"]).args(arguments))
    }

    /// Starts `muster answer` with a script, and waits until it accepts calls.
    fn answer(&self, topic: &str, script: &str) -> Running {
        let mut command = muster(&["answer", topic, "--", "sh", "-c", script]);
        let running = Running::start(command.env("MUSTER_SOCKET", &self.callee.socket));
        wait_for(
            "a consumer",
            || self.said(topic),
            || (!self.said(topic).contains("has no consumer")).then_some(()),
        );
        running
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn the_answer_and_the_status_are_those_of_the_command() {
    let pair = Pair::start();
    let _answers = pair.answer(
        "job",
        "read n; echo \"$n for $MUSTER_CALL_FROM\"; exit ${n:-0}",
    );
    for (body, code) in [("0", 0), ("3", 3), ("124", 1), ("125", 1)] {
        let called = pair.call(&["n1", "job", body]);
        assert_eq!(called.status.code(), Some(code), "{called:?}");
        assert_eq!(text(&called.stdout), format!("{body} for n2\n"));
        assert_eq!(text(&called.stderr), "");
    }
    let all = pair.call(&["@all", "job", "0"]);
    assert_eq!(all.status.code(), Some(1), "n2 has no consumer: {all:?}");
    let lines = text(&all.stdout);
    assert!(lines.contains("n1: 0 for n2\n"), "{lines}");
    assert!(
        lines.contains("n2: not-done, the topic has no consumer"),
        "{lines}"
    );
}

#[test]
fn what_was_not_done_and_what_is_unknown_have_their_own_status() {
    let pair = Pair::start();
    let none = pair.call(&["n1", "job"]);
    assert_eq!(none.status.code(), Some(125));
    let why = text(&none.stderr);
    assert!(
        why.contains("n1 did not execute the call") && why.contains("muster answer"),
        "{why}"
    );
    let nobody = pair.call(&["n9", "job"]);
    assert_eq!(nobody.status.code(), Some(125));
    let slow = pair.answer("slow", "read n; [ -z \"$n\" ] || { kill -KILL $PPID; }");
    let killed = pair.call(&["n1", "slow", "now", "--deadline", "50s"]);
    assert_eq!(killed.status.code(), Some(124), "{killed:?}");
    assert!(
        text(&killed.stderr).contains("may have done the work"),
        "{killed:?}"
    );
    drop(slow);
}

#[test]
fn a_body_comes_from_standard_input_and_may_be_no_text() {
    let pair = Pair::start();
    let _answers = pair.answer("echo", "cat");
    for length in [0, 1, 65_536] {
        let body = vec![0xff_u8; length];
        std::fs::write(pair.place.join("body"), &body).expect("it is written");
        let file = std::fs::File::open(pair.place.join("body")).expect("it exists");
        let mut call: Command = pair.caller.ask(&["call", "n1", "echo", "-"]);
        let answer = output(call.stdin(Stdio::from(file)));
        assert!(answer.status.success(), "{:?}", answer.status);
        assert!(answer.stdout == body, "{length} bytes");
    }
    std::fs::write(pair.place.join("body"), vec![b'x'; 65_537]).expect("it is written");
    let file = std::fs::File::open(pair.place.join("body")).expect("it exists");
    let mut call: Command = pair.caller.ask(&["call", "n1", "echo", "-"]);
    let refused = output(call.stdin(Stdio::from(file)));
    assert_eq!(refused.status.code(), Some(2));
    assert!(text(&refused.stderr).contains("65536"), "{refused:?}");
}

#[test]
fn who_answers_ends_after_the_command_that_runs() {
    let pair = Pair::start();
    let told = pair.place.join("told");
    let waits = format!(
        "read n; [ -z \"$n\" ] || {{ echo > {told}; while [ -e {told} ]; do sleep 0.02; done; }}; echo done"
    );
    let mut answers = pair.answer("job", &waits);
    let called = Running::start(
        pair.caller
            .ask(&["call", "n1", "job", "x"])
            .stdin(Stdio::null()),
    );
    let has_begun = || std::path::Path::new(&told).exists().then_some(());
    wait_for("the command", String::new, has_begun);
    signal(answers.pid(), Signal::TERM);
    std::fs::remove_file(&told).expect("it exists");
    called.stdout.line("the answer", |line| line == "done");
    assert!(answers.wait().success());
}

#[test]
fn what_goes_on_in_the_background_keeps_nobody_waiting() {
    let pair = Pair::start();
    let told = pair.place.join("told");
    std::fs::write(&told, "").expect("it is written");
    let goes_on =
        format!("read n; while [ -n \"$n\" -a -e {told} ]; do sleep 0.02; done & echo started");
    let _answers = pair.answer("start", &goes_on);
    let called = pair.call(&["n1", "start", "x", "--deadline", "50s"]);
    assert_eq!(
        (called.status.code(), text(&called.stdout)),
        (Some(0), "started\n".to_owned())
    );
    std::fs::remove_file(&told).expect("it exists");
}

#[test]
fn an_answer_that_is_too_long_is_refused_not_cut() {
    let pair = Pair::start();
    let _answers = pair.answer("much", "head -c ${n:-70000} /dev/zero");
    let called = pair.call(&["n1", "much"]);
    assert_eq!(called.status.code(), Some(1));
    assert!(
        text(&called.stdout).contains("printed 70000 bytes"),
        "{called:?}"
    );
}

/// The deadline counts from when the client sent the call, not from when the agent read it.
#[test]
fn a_stopped_agent_begins_nothing_late() {
    let pair = Pair::start();
    let trace = pair.place.join("trace");
    let _answers = pair.answer("job", &format!("read n; [ -z \"$n\" ] || touch {trace}"));
    signal(pair.caller.running.pid(), Signal::STOP);
    let called = pair.call(&["n1", "job", "x", "--deadline", "100ms"]);
    signal(pair.caller.running.pid(), Signal::CONT);
    assert_eq!(called.status.code(), Some(124), "{called:?}");
    let again = pair.call(&["n1", "job"]);
    assert!(again.status.success(), "{again:?}");
    assert!(!std::path::Path::new(&trace).exists());
}
