//! The wrappers as the main process of a unit. `tests/system/systemd` runs them under systemd.

use std::os::unix::net::UnixDatagram;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use muster_tests::{Agent, Running, TestDir, muster_binary, output, signal, stdout};
use rustix::process::Signal;

const ATTACH: &str = "attach --name app";
const LOCK: &str = "lock app";
const NESTED: &str = "lock app -- \"$0\" attach --name app";

/// An agent and a service manager.
struct Host {
    agent: Agent,
    manager: UnixDatagram,
    dir: TestDir,
}

impl Host {
    fn new() -> Host {
        let dir = TestDir::new();
        let manager = UnixDatagram::bind(dir.join("manager")).expect("a free path");
        let limit = Some(Duration::from_secs(60));
        manager.set_read_timeout(limit).expect("a valid timeout");
        let agent = Agent::start(&dir, "n1");
        Host {
            agent,
            manager,
            dir,
        }
    }

    /// Runs `script` under a wrapper, with the variables that a shell assigns in `assignments`.
    fn wrap(&self, assignments: &str, wrapper: &str, script: &str) -> Command {
        let mut command = Command::new("sh");
        let line = format!("{assignments} exec \"$0\" {wrapper} -- sh -c \"$1\"");
        command.arg("-c").arg(line).arg(muster_binary()).arg(script);
        command.env("MUSTER_SOCKET", &self.agent.socket);
        // A killed wrapper leaves its notification socket behind.
        command.env("TMPDIR", self.dir.path());
        command.current_dir(self.dir.path());
        command
    }

    fn unit(&self, assignments: &str, wrapper: &str, script: &str) -> Command {
        let mut command = self.wrap(
            &format!("SYSTEMD_EXEC_PID=$$ {assignments}"),
            wrapper,
            script,
        );
        command.env("NOTIFY_SOCKET", self.dir.join("manager"));
        command
    }

    /// All notifications up to the first that contains `text`.
    fn notifications_until(&self, text: &str) -> String {
        let mut all = String::new();
        while !all.contains(text) {
            let mut bytes = [0; 4096];
            let count = self.manager.recv(&mut bytes).expect(text);
            all += &String::from_utf8_lossy(&bytes[..count]);
        }
        all
    }
}

#[test]
fn the_last_notifications_of_a_command_are_repeated_without_its_main_pid() {
    let host = Host::new();
    let script = "[ $NOTIFY_SOCKET != $PWD/manager ] && \
        exec systemd-notify --no-block --ready MAINPID=$$ STATUS=serving";
    for wrapper in [ATTACH, LOCK, NESTED] {
        stdout(&mut host.unit("", wrapper, script));
        let all = host.notifications_until("STATUS=serving");
        assert!(
            all.ends_with("READY=1\nSTATUS=serving\n"),
            "{wrapper}: {all}"
        );
    }
}

#[test]
fn sockets_are_addressed_to_the_command_if_they_were_to_the_wrapper() {
    let host = Host::new();
    for wrapper in [ATTACH, LOCK, NESTED, "shard app --count 1"] {
        for (owner, expected) in [("$$", "0 0"), ("1", "1 0")] {
            let script = "echo $((LISTEN_PID != $$)) $((SYSTEMD_EXEC_PID != $$)); exec sleep 600";
            let mut unit = host.unit(&format!("LISTEN_PID={owner}"), wrapper, script);
            let mut unit = Running::start(unit.env_remove("NOTIFY_SOCKET"));
            assert_eq!(unit.stdout.line("a line", |_| true), expected, "{wrapper}");
            signal(unit.pid(), Signal::TERM);
            unit.wait();
        }
    }
}

#[test]
fn a_wrapper_dies_by_the_term_that_it_forwarded() {
    let host = Host::new();
    for wrapper in [ATTACH, LOCK, NESTED] {
        let mut run = Running::start(&mut host.wrap("", wrapper, "echo runs; exec sleep 600"));
        run.stdout.line("the start", |line| line == "runs");
        signal(run.pid(), Signal::TERM);
        assert_eq!(run.wait().signal(), Some(15), "{wrapper}");
    }
}

#[test]
fn only_the_main_process_of_a_unit_dies_by_any_signal_of_its_command() {
    let host = Host::new();
    for wrapper in [ATTACH, LOCK, NESTED] {
        let unit = output(&mut host.unit("", wrapper, "kill -USR1 $$")).status;
        let plain = output(&mut host.wrap("", wrapper, "kill -USR1 $$")).status;
        assert_eq!(
            (unit.signal(), plain.code()),
            (Some(10), Some(138)),
            "{wrapper}"
        );
    }
}

#[test]
fn a_leader_that_starves_the_watchdog_of_its_unit_fails() {
    let host = Host::new();
    let watchdog = "WATCHDOG_PID=$$ WATCHDOG_USEC=200000";
    let script = "systemd-notify --ready; exec sleep 600";
    let mut unit = Running::start(&mut host.unit(watchdog, LOCK, script));
    host.notifications_until("WATCHDOG=trigger");
    assert_eq!(unit.wait().code(), Some(143));
    let history = stdout(&mut host.agent.ask(&["explain", "--lock", "app"]));
    assert!(history.contains("no WATCHDOG=1 for 200ms"), "{history}");
}

#[test]
fn a_wrapper_in_a_script_of_a_unit_does_not_speak_for_it() {
    let host = Host::new();
    let script = "echo $NOTIFY_SOCKET; systemd-notify --no-block STATUS=own";
    let printed = stdout(&mut host.unit("SYSTEMD_EXEC_PID=1", LOCK, script));
    assert_eq!(printed.trim(), host.dir.join("manager"));
    assert_eq!(host.notifications_until("STATUS=own").trim(), "STATUS=own");
}

#[test]
fn wrappers_wait_for_an_agent_that_starts_after_them() {
    for wrapper in [ATTACH, "answer topic", "shard app --count 1"] {
        let mut host = Host::new();
        signal(host.agent.running.pid(), Signal::TERM);
        host.agent.running.wait();
        let script = "systemd-notify --ready; exec sleep 600";
        let mut unit = Running::start(&mut host.unit("", wrapper, script));
        let before = host.notifications_until("EXTEND_TIMEOUT_USEC=");
        assert!(
            before.starts_with("STATUS=waiting for the agent"),
            "{before}"
        );
        host.agent = Agent::start(&host.dir, "n1");
        host.notifications_until("READY=1");
        signal(unit.pid(), Signal::TERM);
        unit.wait();
    }
}

#[test]
fn the_agent_of_a_host_that_shuts_down_waits_for_its_clients() {
    let host = Host::new();
    let mut job = Running::start(&mut host.wrap("", NESTED, "echo runs; exec sleep 600"));
    job.stdout.line("the start", |line| line == "runs");
    let mut stop = Running::start(&mut host.agent.ask(&["await-clients"]));
    stop.stderr
        .line("the wait", |line| line.ends_with("open requests: 2"));
    signal(job.pid(), Signal::TERM);
    job.wait();
    assert!(stop.wait().success());
}

#[test]
fn attach_forwards_the_abort_of_a_watchdog_and_removes_its_socket() {
    let (host, temporary) = (Host::new(), TestDir::new());
    let script = "ulimit -c 0; trap 'echo trace; trap - ABRT; kill -ABRT $$' ABRT; echo runs; \
        read line";
    let mut unit = host.unit("", ATTACH, script);
    let mut unit = Running::start(unit.env("TMPDIR", temporary.path()));
    unit.stdout.line("the start", |line| line == "runs");
    signal(unit.pid(), Signal::ABORT);
    assert_eq!(unit.wait().signal(), Some(6));
    assert_eq!(temporary.files(), [""; 0]);
    assert_eq!(unit.stdout.complete(), "runs\ntrace\n");
}

#[test]
fn a_wrapper_removes_only_the_sockets_of_killed_wrappers() {
    let (host, temporary) = (Host::new(), TestDir::new());
    let start = |wrapper| {
        let mut unit = host.unit("", wrapper, "echo $NOTIFY_SOCKET; read line");
        let unit = Running::start(unit.env("TMPDIR", temporary.path()));
        let socket = PathBuf::from(unit.stdout.line("the socket", |_| true));
        (unit, socket)
    };
    let ((_alive, used), (mut killed, stale)) = (start(LOCK), start(ATTACH));
    killed.kill();
    assert!(stale.exists());
    let _next = start("lock other");
    assert!(used.exists() && !stale.exists());
    assert_eq!(temporary.files().len(), 2);
}

#[test]
fn only_a_standby_that_is_the_main_process_of_a_unit_ignores_a_reload() {
    let host = Host::new();
    let mut leader = Running::start(&mut host.wrap("", LOCK, "echo runs; read line"));
    leader.stdout.line("the start", |line| line == "runs");
    let mut unit = Running::start(&mut host.unit("", LOCK, "true"));
    let mut plain = Running::start(&mut host.wrap("", LOCK, "true"));
    for standby in [&unit, &plain] {
        standby
            .stderr
            .line("the wait", |line| line.contains("waiting for app"));
    }
    host.notifications_until("READY=1");
    signal(plain.pid(), Signal::HUP);
    assert_eq!(plain.wait().signal(), Some(1));
    for reload in [Signal::HUP, Signal::USR2] {
        signal(unit.pid(), reload);
        host.notifications_until("RELOADING=1\nMONOTONIC_USEC=");
        host.notifications_until("READY=1");
    }
    leader.type_line("");
    assert_eq!(unit.wait().code(), Some(0));
}

#[test]
fn the_watchdog_is_addressed_to_the_command() {
    let host = Host::new();
    let of_unit = "WATCHDOG_PID=$$ WATCHDOG_USEC=60000000";
    for (assignments, wrapper) in [
        (of_unit, ATTACH),
        (of_unit, NESTED),
        (of_unit, "lock app --start-timeout 30m"),
        ("", "lock app --watchdog 1m"),
    ] {
        let script = "echo $((WATCHDOG_PID == $$)) $WATCHDOG_USEC";
        let printed = stdout(&mut host.unit(assignments, wrapper, script));
        assert_eq!(printed, "1 60000000\n", "{wrapper}");
    }
}

#[test]
fn a_reload_waits_until_the_command_of_a_former_standby_is_ready() {
    let host = Host::new();
    let mut leader = Running::start(&mut host.wrap("", LOCK, "echo runs; read line"));
    leader.stdout.line("the start", |line| line == "runs");
    let script = "echo starts; read line; trap 'exit 7' HUP; systemd-notify --ready; \
        while :; do sleep 0.05; done";
    let mut unit = Running::start(&mut host.unit("", LOCK, script));
    host.notifications_until("READY=1");
    leader.type_line("");
    unit.stdout.line("the start", |line| line == "starts");
    signal(unit.pid(), Signal::HUP);
    // This takes longer than forwarding a signal.
    stdout(&mut host.wrap("", "lock other --min-hold 500ms", "true"));
    unit.type_line("");
    assert_eq!(unit.wait().code(), Some(7));
}

#[test]
fn the_cleaning_of_temporary_files_spares_the_socket() {
    let (host, temporary) = (Host::new(), TestDir::new());
    let mut unit = host.unit("", LOCK, "echo $NOTIFY_SOCKET; read line");
    let unit = Running::start(unit.env("TMPDIR", temporary.path()));
    let socket = PathBuf::from(unit.stdout.line("the socket", |_| true));
    std::fs::write(temporary.join("old"), "").unwrap();
    let rules = host.dir.join("rules.conf");
    std::fs::write(
        &rules,
        format!("e {} - - - 0\n", temporary.path().display()),
    )
    .unwrap();
    // In another network namespace, systemd-tmpfiles would not see that the socket is in use.
    let locking = [
        "--nonblock",
        &socket.parent().unwrap().to_string_lossy(),
        "true",
    ]
    .map(str::to_owned);
    assert_eq!(
        output(Command::new("flock").args(locking)).status.code(),
        Some(1)
    );
    stdout(Command::new("systemd-tmpfiles").arg("--clean").arg(rules));
    assert!(socket.exists() && temporary.files().len() == 1);
}
