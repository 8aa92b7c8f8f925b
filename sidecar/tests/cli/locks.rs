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

use crate::harness::{Agent, Place, Running, muster, output, signal, stdout};
use crate::terminal::Terminal;

/// A script that prints `runs`, and loops until it gets a signal or its parent exits.
const GOES_ON: &str = "echo runs; while kill -0 $PPID 2>/dev/null; do sleep 0.05; done";

impl Agent {
    /// A `muster lock web` command for this agent.
    fn lock(&self, arguments: &[&str]) -> Command {
        let mut command = muster(&["lock", "web"]);
        command.env("MUSTER_SOCKET", &self.socket).args(arguments);
        command
    }
}

#[test]
fn its_status_is_that_of_the_command_and_a_lock_that_is_let_go_is_not_lost() {
    let place = Place::new();
    let agent = Agent::start(&place, "n1");
    let says = "echo $MUSTER_LOCK $(test $MUSTER_TOKEN -gt 0 && echo token); exit 3";
    let ended = output(&mut agent.lock(&["--", "sh", "-c", says]));
    assert_eq!(ended.status.code(), Some(3), "{ended:?}");
    assert_eq!(ended.stdout, b"web token\n", "{ended:?}");
    assert_eq!(ended.stderr, b"", "{ended:?}");

    let traps = format!("trap 'exit 7' TERM; {GOES_ON}");
    let mut running = Running::start(&mut agent.lock(&["--", "sh", "-c", &traps]));
    running
        .stdout
        .line("the first output", |line| line == "runs");
    signal(running.pid(), Signal::TERM);
    assert_eq!(running.wait().code(), Some(7));
    let told = running.stderr.get();
    assert!(!told.contains("lost"), "{told}");
}

#[test]
fn who_does_not_get_it_in_time_is_told_who_has_it() {
    let place = Place::new();
    let agent = Agent::start(&place, "n1");
    let mut holder = Running::start(&mut agent.lock(&["--", "sh", "-c", GOES_ON]));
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
fn what_cannot_be_run_takes_no_lock() {
    let place = Place::new();
    let agent = Agent::start(&place, "n1");
    let none = output(&mut agent.lock(&["--", "no-such-command-here"]));
    assert_eq!(none.status.code(), Some(127), "{none:?}");
    let nowhere = output(
        muster(&["lock", "web", "--timeout", "0s", "--", "true"])
            .env("MUSTER_SOCKET", place.join("no-socket")),
    );
    assert_eq!(nowhere.status.code(), Some(125), "{nowhere:?}");
    let why = String::from_utf8_lossy(&nowhere.stderr);
    assert!(why.contains("no agent answers"), "{why}");
}

/// An agent that was killed may be restarted within a few seconds.
#[test]
fn an_agent_that_is_not_there_yet_is_waited_for() {
    let place = Place::new();
    let mut early = muster(&["lock", "web", "--", "echo", "leads"]);
    let mut early = Running::start(early.env("MUSTER_SOCKET", place.join("n1.sock")));
    early.stderr.line("the waiting message", |line| {
        line.contains("waiting a few seconds")
    });
    let _agent = Agent::start(&place, "n1");
    early
        .stdout
        .line("the command's output", |line| line == "leads");
    assert!(early.wait().success());
}

/// `timeout` and `setsid` leave the process group.
#[test]
fn all_that_the_command_started_ends_with_the_lock() {
    let place = Place::new();
    let agent = Agent::start(&place, "n1");
    let starts = "
        setsid sh -c 'echo daemon $$; exec sleep 600' &
        timeout 600 sh -c 'echo slow $$; exec sleep 600'";
    let mut first = Running::start(&mut agent.lock(&["--", "sh", "-c", starts]));
    let started = ["daemon ", "slow "].map(|name| {
        let said = first.stdout.line("its pid", |line| line.starts_with(name));
        said.trim_start_matches(name).to_owned()
    });
    stdout(&mut agent.ask(&["locks", "--take", "web"]));
    let [daemon, slow] = started;
    // A zombie stays in /proc until it is reaped, but has no `exe`.
    let looks = format!("test -e /proc/{daemon}/exe -o -e /proc/{slow}/exe || echo alone");
    let next = output(&mut agent.lock(&["--", "sh", "-c", &looks]));
    let said = String::from_utf8_lossy(&next.stdout);
    assert_eq!(said, "alone\n", "{next:?}");
    assert!(!first.wait().success());
}

/// When the paused waiter resumes, its lease has expired and another waiter holds the lock.
#[test]
fn who_was_stopped_in_its_turn_waits_again() {
    let place = Place::new();
    let agent = Agent::start(&place, "n1");
    let start = |says: &str| {
        let running = Running::start(&mut agent.lock(&["--", "sh", "-c", says]));
        running
            .stderr
            .line("the first output", |line| line.contains("waiting for web"));
        running
    };
    let mut first = Running::start(&mut agent.lock(&["--", "sh", "-c", GOES_ON]));
    first.stdout.line("the first output", |line| line == "runs");
    let mut stopped = start("echo $MUSTER_TOKEN");
    let mut third = start(&format!("echo $MUSTER_TOKEN; {GOES_ON}"));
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
fn gives(leases: Vec<(u64, Duration)>) -> (Place, PathBuf) {
    let place = Place::new();
    let socket = place.path().join("gives.sock");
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
    (place, socket)
}

/// Two clusters that formed in the same second issue the same tokens.
#[test]
fn the_end_of_a_command_ends_none_of_another_cluster() {
    let (_place, socket) = gives(vec![(7, Duration::from_secs(60)); 2]);
    let lock = |says: &str| {
        let mut command = muster(&["lock", "web", "--", "sh", "-c", says]);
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
fn no_command_is_started_once_its_lease_is_over() {
    // The last third of the lease is reserved for shutdown, so this one expires while the guard
    // starts.
    let soon = Duration::from_micros(1_000_150);
    let mut leases = vec![(7, soon); 20];
    leases.push((8, Duration::from_secs(60)));
    let (_place, socket) = gives(leases);
    let mut command = muster(&["lock", "web", "--", "sh", "-c", "echo $MUSTER_TOKEN"]);
    assert_eq!(stdout(command.env("MUSTER_SOCKET", &socket)), "8\n");
}

/// The wrapper runs under a shell with job control, as in an interactive session.
#[test]
fn ctrl_z_stops_it_with_its_command_and_both_go_on_together() {
    let place = Place::new();
    let agent = Agent::start(&place, "n1");
    let mut terminal = Terminal::open();
    let asks = "echo runs; read -r line; echo read $line; exit 3";
    let typed = agent.lock(&["--", "sh", "-c", asks]);
    let program = typed.get_program().to_str().expect("a path in UTF-8");
    let says = format!(
        "set -m; {program} lock web -- sh -c '{asks}'; echo stopped: $?; fg; echo ended: $?"
    );
    let mut shell = Command::new("setsid");
    shell.args(["--ctty", "--wait", "bash", "-c", &says]);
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
