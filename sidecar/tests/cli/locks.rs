//! Tests of `muster lock`.

use std::io::{Read, Write};
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::Duration;

use muster_tests::{Agent, Running, SHORT_TOLERANCE, TestDir, muster, output, signal, stdout};
use rustix::process::Signal;
use rustix::time::{ClockId, clock_gettime};
use serde_json::json;

/// A script that prints `runs`, and loops until it gets a signal or its parent exits.
const RUN_FOREVER: &str = "echo runs; while kill -0 $PPID 2>/dev/null; do sleep 0.05; done";

/// A `muster lock web` command for this agent.
fn lock(agent: &Agent, arguments: &[&str]) -> Command {
    let mut command = muster(&["lock", "web"]);
    command.env("MUSTER_SOCKET", &agent.socket).args(arguments);
    command
}

#[test]
fn exit_status_is_the_commands_and_a_released_lock_is_not_lost() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let script = "echo $MUSTER_LOCK $(test $MUSTER_TOKEN -gt 0 && echo token); exit 3";
    let ended = output(&mut lock(&agent, &["--", "sh", "-c", script]));
    assert_eq!(ended.status.code(), Some(3), "{ended:?}");
    assert_eq!(ended.stdout, b"web token\n", "{ended:?}");
    assert_eq!(ended.stderr, b"", "{ended:?}");

    let traps = format!("trap 'exit 7' TERM; {RUN_FOREVER}");
    let mut running = Running::start(&mut lock(&agent, &["--", "sh", "-c", &traps]));
    running
        .stdout
        .line("the first output", |line| line == "runs");
    signal(running.pid(), Signal::TERM);
    assert_eq!(running.wait().code(), Some(7));
    let stderr = running.stderr.complete();
    assert!(!stderr.contains("lost"), "{stderr}");
}

#[test]
fn timeout_names_the_holder() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let mut holder = Running::start(&mut lock(&agent, &["--", "sh", "-c", RUN_FOREVER]));
    holder
        .stdout
        .line("the first output", |line| line == "runs");
    let late = output(&mut lock(&agent, &["--timeout", "0s", "--", "true"]));
    assert_eq!(late.status.code(), Some(124), "{late:?}");
    let why = String::from_utf8_lossy(&late.stderr);
    assert!(
        why.contains("n1") && why.contains("was not started"),
        "{why}"
    );
    let listed = stdout(&mut agent.ask(&["locks"]));
    assert!(listed.contains("web") && listed.contains("n1"), "{listed}");
    holder.kill();
    let next = output(&mut lock(&agent, &["--timeout", "10s", "--", "true"]));
    assert_eq!(next.status.code(), Some(0), "{next:?}");
}

#[test]
fn missing_command_or_agent_takes_no_lock() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let none = output(&mut lock(&agent, &["--", "no-such-command-here"]));
    assert_eq!(none.status.code(), Some(127), "{none:?}");
    let nowhere = output(
        muster(&["lock", "web", "--timeout", "0s", "--", "true"])
            .env("MUSTER_SOCKET", dir.join("no-socket")),
    );
    assert_eq!(nowhere.status.code(), Some(125), "{nowhere:?}");
    let why = String::from_utf8_lossy(&nowhere.stderr);
    assert!(why.contains("no agent answers"), "{why}");
}

/// An agent that was killed may be restarted within a few seconds.
#[test]
fn agent_that_starts_late_is_waited_for() {
    let dir = TestDir::new();
    let mut early = muster(&["lock", "web", "--", "echo", "leads"]);
    let mut early = Running::start(early.env("MUSTER_SOCKET", dir.join("n1.sock")));
    early.stderr.line("the waiting message", |line| {
        line.contains("waiting a few seconds")
    });
    let _agent = Agent::start(&dir, "n1");
    early
        .stdout
        .line("the command's output", |line| line == "leads");
    assert!(early.wait().success());
}

/// `timeout` and `setsid` leave the process group.
#[test]
fn all_descendants_are_terminated_with_the_lock() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let starts = "
        ./tool setsid sh -c 'echo daemon $$; exec sleep 600' &
        timeout 600 sh -c 'echo slow $$; exec sleep 600'";
    crate::tool::install(&dir);
    let mut first = lock(&agent, &["--", "sh", "-c", starts]);
    let mut first = Running::start(first.current_dir(dir.path()));
    let started = ["daemon ", "slow "].map(|name| {
        let printed = first.stdout.line("its pid", |line| line.starts_with(name));
        printed.trim_start_matches(name).to_owned()
    });
    stdout(&mut agent.ask(&["locks", "--take", "web"]));
    let [daemon, slow] = started;
    // A zombie stays in /proc until it is reaped, but has no `exe`.
    let check = format!("test -e /proc/{daemon}/exe -o -e /proc/{slow}/exe || echo alone");
    let next = output(&mut lock(&agent, &["--", "sh", "-c", &check]));
    let printed = String::from_utf8_lossy(&next.stdout);
    assert_eq!(printed, "alone\n", "{next:?}");
    assert!(!first.wait().success());
}

/// When the paused waiter resumes, its lease has expired and another waiter holds the lock.
#[test]
fn waiter_paused_during_its_turn_queues_again() {
    let dir = TestDir::new();
    let agent = Agent::start_with(&dir, "n1", &[SHORT_TOLERANCE]);
    let start = |script: &str| {
        let running = Running::start(&mut lock(&agent, &["--", "sh", "-c", script]));
        running
            .stderr
            .line("the first output", |line| line.contains("waiting for web"));
        running
    };
    let mut first = Running::start(&mut lock(&agent, &["--", "sh", "-c", RUN_FOREVER]));
    first.stdout.line("the first output", |line| line == "runs");
    let mut stopped = start("echo $MUSTER_TOKEN");
    let mut third = start(&format!("echo $MUSTER_TOKEN; {RUN_FOREVER}"));
    signal(stopped.pid(), Signal::STOP);
    first.kill();
    let token = third
        .stdout
        .line("its token", |line| line.parse::<u64>().is_ok());
    signal(stopped.pid(), Signal::CONT);
    third.kill();
    let later = stopped
        .stdout
        .line("its token", |line| line.parse::<u64>().is_ok());
    let number = |text: &str| text.parse::<u64>().expect("a token");
    assert!(number(&later) > number(&token), "{later} after {token}");
    assert!(stopped.wait().success());
}

/// A fake agent that only grants locks. Each request gets the next token and lease in `leases`.
fn fake_agent(leases: Vec<(u64, Duration)>) -> (TestDir, PathBuf) {
    let dir = TestDir::new();
    let socket = dir.path().join("gives.sock");
    let listener = UnixListener::bind(&socket).expect("a socket can be bound");
    thread::spawn(move || {
        let mut given = Vec::new();
        for (token, lease) in leases {
            let mut stream = loop {
                let (mut stream, _) = listener.accept().expect("it connects");
                // A connection without a request is only a check that the agent is listening.
                if stream.read(&mut [0; 4096]).expect("it asks") > 0 {
                    break stream;
                }
            };
            let now = clock_gettime(ClockId::Boottime);
            let now = Duration::new(now.tv_sec as u64, now.tv_nsec as u32);
            let until = (now + lease).as_secs_f64();
            let head = "HTTP/1.1 200 OK\r\ncontent-type: application/x-ndjson\r\n\r\n";
            let line = json!({"state": "held", "token": token, "until": until, "grace_ms": 1000});
            writeln!(stream, "{head}{line}").expect("it reads");
            given.push(stream);
        }
        // Keep the connections open until the test process exits.
        let _ = listener.accept();
    });
    (dir, socket)
}

/// Two clusters that formed in the same second issue the same tokens.
#[test]
fn exit_does_not_affect_a_command_with_the_same_token() {
    let (_dir, socket) = fake_agent(vec![(7, Duration::from_secs(60)); 2]);
    let lock = |script: &str| {
        let mut command = muster(&["lock", "web", "--", "sh", "-c", script]);
        Running::start(command.env("MUSTER_SOCKET", &socket))
    };
    let mut first = lock("echo runs; read -r line; echo $line");
    first.stdout.line("the first output", |line| line == "runs");
    assert!(lock("exit 0").wait().success());
    first.type_line("goes on");
    first.stdout.line("its last line", |line| line == "goes on");
    assert!(first.wait().success());
}

/// The wrapper can be paused at any point, and may resume after another process has the lock.
#[test]
fn command_does_not_start_after_its_lease_has_expired() {
    // The last third of the lease is reserved for shutdown, so this one expires while the guard
    // starts.
    let soon = Duration::from_micros(1_000_150);
    let mut leases = vec![(7, soon); 20];
    leases.push((8, Duration::from_secs(60)));
    let (_dir, socket) = fake_agent(leases);
    let mut command = muster(&["lock", "web", "--", "sh", "-c", "echo $MUSTER_TOKEN"]);
    assert_eq!(stdout(command.env("MUSTER_SOCKET", &socket)), "8\n");
}

/// Such a command often ends while its endpoint is being attached.
#[test]
fn the_endpoint_of_a_short_command_is_not_lost() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    for number in 0..30 {
        stdout(
            agent
                .ask(&["lock", "job", "--port", "2"])
                .args(["--", "true"]),
        );
        let members = stdout(&mut agent.ask(&["members"]));
        assert!(!members.contains("lost"), "run {number}: {members}");
    }
}
