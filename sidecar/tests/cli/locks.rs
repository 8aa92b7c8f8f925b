//! Tests of `muster lock`.

use std::io::{Read, Write};
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::Duration;

use rustix::process::Signal;
use rustix::time::{ClockId, clock_gettime};
use serde_json::json;

use crate::harness::{Agent, Running, TestDir, muster, output, signal, stdout};
use crate::terminal::Terminal;

/// A script that prints `runs`, and loops until it gets a signal or its parent exits.
const RUN_FOREVER: &str = "echo runs; while kill -0 $PPID 2>/dev/null; do sleep 0.05; done";

impl Agent {
    /// A `muster lock web` command for this agent.
    fn lock(&self, arguments: &[&str]) -> Command {
        let mut command = muster(&["lock", "web"]);
        command.env("MUSTER_SOCKET", &self.socket).args(arguments);
        command
    }
}

#[test]
fn exit_status_is_the_commands_and_a_released_lock_is_not_lost() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let script = "echo $MUSTER_LOCK $(test $MUSTER_TOKEN -gt 0 && echo token); exit 3";
    let ended = output(&mut agent.lock(&["--", "sh", "-c", script]));
    assert_eq!(ended.status.code(), Some(3), "{ended:?}");
    assert_eq!(ended.stdout, b"web token\n", "{ended:?}");
    assert_eq!(ended.stderr, b"", "{ended:?}");

    let traps = format!("trap 'exit 7' TERM; {RUN_FOREVER}");
    let mut running = Running::start(&mut agent.lock(&["--", "sh", "-c", &traps]));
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
    let mut holder = Running::start(&mut agent.lock(&["--", "sh", "-c", RUN_FOREVER]));
    holder
        .stdout
        .line("the first output", |line| line == "runs");
    let late = output(&mut agent.lock(&["--timeout", "0s", "--", "true"]));
    assert_eq!(late.status.code(), Some(124), "{late:?}");
    let why = String::from_utf8_lossy(&late.stderr);
    assert!(
        why.contains("n1") && why.contains("was not started"),
        "{why}"
    );
    let listed = stdout(&mut agent.ask(&["locks"]));
    assert!(listed.contains("web") && listed.contains("n1"), "{listed}");
    holder.kill();
    let next = output(&mut agent.lock(&["--timeout", "10s", "--", "true"]));
    assert_eq!(next.status.code(), Some(0), "{next:?}");
}

#[test]
fn missing_command_or_agent_takes_no_lock() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let none = output(&mut agent.lock(&["--", "no-such-command-here"]));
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
        setsid sh -c 'echo daemon $$; exec sleep 600' &
        timeout 600 sh -c 'echo slow $$; exec sleep 600'";
    let mut first = Running::start(&mut agent.lock(&["--", "sh", "-c", starts]));
    let started = ["daemon ", "slow "].map(|name| {
        let printed = first.stdout.line("its pid", |line| line.starts_with(name));
        printed.trim_start_matches(name).to_owned()
    });
    stdout(&mut agent.ask(&["locks", "--take", "web"]));
    let [daemon, slow] = started;
    // A zombie stays in /proc until it is reaped, but has no `exe`.
    let check = format!("test -e /proc/{daemon}/exe -o -e /proc/{slow}/exe || echo alone");
    let next = output(&mut agent.lock(&["--", "sh", "-c", &check]));
    let printed = String::from_utf8_lossy(&next.stdout);
    assert_eq!(printed, "alone\n", "{next:?}");
    assert!(!first.wait().success());
}

/// When the paused waiter resumes, its lease has expired and another waiter holds the lock.
#[test]
fn waiter_paused_during_its_turn_queues_again() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let start = |script: &str| {
        let running = Running::start(&mut agent.lock(&["--", "sh", "-c", script]));
        running
            .stderr
            .line("the first output", |line| line.contains("waiting for web"));
        running
    };
    let mut first = Running::start(&mut agent.lock(&["--", "sh", "-c", RUN_FOREVER]));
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
            let line = json!({"state": "held", "token": token, "until": until, "lease_ms": 3000});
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

/// The wrapper runs under a shell with job control, as in an interactive session.
#[test]
fn ctrl_z_suspends_and_resumes_wrapper_and_command_together() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let mut terminal = Terminal::open();
    let prompt = "echo runs; read -r line; echo read $line; exit 3";
    let typed = agent.lock(&["--", "sh", "-c", prompt]);
    let program = typed.get_program().to_str().expect("a path in UTF-8");
    let script = format!(
        "set -m; {program} lock web -- sh -c '{prompt}'; echo stopped: $?; fg; echo ended: $?"
    );
    let mut shell = Command::new("setsid");
    shell.args(["--ctty", "--wait", "bash", "-c", &script]);
    shell.env("MUSTER_SOCKET", &agent.socket);
    shell.stdin(terminal.end());
    shell.stdout(terminal.end()).stderr(terminal.end());
    let mut shell = shell.spawn().expect("util-linux and bash are installed");
    terminal.wait_until_drawn("runs");
    terminal.type_keys("\x1a");
    terminal.wait_until_drawn("stopped: 148");
    terminal.type_keys("on\n");
    terminal.wait_until_drawn("read on");
    terminal.wait_until_drawn("ended: 3");
    assert!(shell.wait().expect("it is our child").success());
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
