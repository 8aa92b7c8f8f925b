//! Tests the agent's systemd notifications and the shipped units.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use muster_tests::{Agent, TestDir};
use rustix::process::Signal;

use crate::{TIMEOUT, root, succeed};

/// Reads the notification socket continuously, as systemd does. A full socket blocks the agent.
fn listen(path: &Path) -> mpsc::Receiver<String> {
    let socket = UnixDatagram::bind(path).expect("a socket can be bound");
    let (sender, notifications) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = [0; 256];
        while let Ok(length) = socket.recv(&mut buffer) {
            let text = String::from_utf8_lossy(&buffer[..length]).trim().to_owned();
            if sender.send(text).is_err() {
                break;
            }
        }
    });
    notifications
}

#[test]
fn the_agent_sends_ready_watchdog_and_stopping_notifications() {
    let folder = tempfile::tempdir().expect("the temporary folder can be written");
    let path = folder.path().join("notify");
    let notifications = listen(&path);
    let next = || {
        let next = notifications.recv_timeout(TIMEOUT);
        next.expect("the agent sends a notification in time")
    };
    let interval = Duration::from_millis(400);
    let mut agent = Agent::start_custom(&TestDir::new(), "n1", |command| {
        command.args(["--preset", "local", "--bind", "127.0.0.1:0"]);
        command.env("NOTIFY_SOCKET", &path);
        command.env("WATCHDOG_USEC", interval.as_micros().to_string())
    });
    let mut words = vec![next()];
    while words.iter().filter(|word| *word == "WATCHDOG=1").count() < 3 {
        words.push(next());
    }
    assert_eq!(words[0], "READY=1", "{words:?}");
    // A paused agent stops sending watchdog notifications, so systemd would kill it.
    agent.running.pause();
    // The socket is a queue, so the marker follows all that the agent sent before the pause.
    let marked = UnixDatagram::unbound().and_then(|socket| socket.send_to(b"PAUSED", &path));
    marked.expect("the socket accepts a datagram");
    while next() != "PAUSED" {}
    let late = notifications.recv_timeout(interval * 3).ok();
    assert_eq!(late, None, "a paused agent still notifies");
    agent.running.signal(Signal::CONT);
    assert_eq!(next(), "WATCHDOG=1");
    agent.running.signal(Signal::TERM);
    while next() != "STOPPING=1" {}
    assert_eq!(agent.running.wait().code(), Some(0));
}

/// The agent's unit.
const UNIT: &str = "systemd/muster.service";

/// A copy of a unit that points to an existing binary.
fn unit(shipped: &str) -> (tempfile::TempDir, std::path::PathBuf) {
    let folder = tempfile::tempdir().expect("the temporary folder can be written");
    let binary = folder.path().join("muster");
    fs::write(&binary, "").expect("the folder can be written");
    fs::set_permissions(&binary, fs::Permissions::from_mode(0o755)).expect("it is ours");
    let path = root().join("sidecar/deploy").join(shipped);
    let unit = folder
        .path()
        .join(path.file_name().expect("a unit has a name"));
    let shipped = fs::read_to_string(path).expect("there is a unit");
    let named = shipped.replace("/usr/bin/muster", &binary.display().to_string());
    assert_ne!(shipped, named, "the unit starts another binary");
    fs::write(&unit, named).expect("the folder can be written");
    (folder, unit)
}

#[test]
fn systemd_finds_nothing_wrong_with_the_unit() {
    let (_folder, unit) = unit(UNIT);
    let mut verify = Command::new("systemd-analyze");
    let text = succeed(verify.args(["verify", "--man=no"]).arg(&unit));
    let own: Vec<&str> = text
        .lines()
        .filter(|line| line.contains("muster"))
        .collect();
    assert!(own.is_empty(), "{own:?}");
}

#[test]
fn the_unit_has_a_low_exposure_score() {
    let (_folder, unit) = unit(UNIT);
    let mut security = Command::new("systemd-analyze");
    security.args(["security", "--offline=true", "--threshold=20", "--no-pager"]);
    let report = succeed(security.arg(&unit));
    let level = report
        .lines()
        .find(|line| line.contains("Overall exposure level"));
    println!("{}", level.unwrap_or_default().trim());
}

/// A setting that the agent does not know would keep the unit from starting.
#[test]
fn the_unit_uses_only_existing_flags() {
    let unit = fs::read_to_string(root().join("sidecar/deploy/systemd/muster.service"));
    let unit = unit.expect("there is a unit");
    let start = unit
        .lines()
        .find_map(|line| line.strip_prefix("ExecStart="));
    let help = succeed(Command::new(muster_tests::muster_binary()).args(["agent", "--help"]));
    let flags: Vec<&str> = start
        .expect("it starts something")
        .split(' ')
        .filter(|word| word.starts_with("--"))
        .collect();
    assert!(flags.len() > 2, "{flags:?}");
    for flag in flags {
        assert!(
            help.contains(&format!("{flag} <")),
            "{flag} is not a flag of `muster agent`"
        );
    }
}

/// The system calls in a filter set, including those of nested sets.
fn calls(set: &str) -> BTreeSet<String> {
    let text = succeed(Command::new("systemd-analyze").args(["syscall-filter", set]));
    let words = text.lines().map(str::trim).skip(1);
    let words = words.filter(|word| !word.is_empty() && !word.starts_with('#'));
    words
        .flat_map(|word| match word.strip_prefix('@') {
            Some(_) => calls(word),
            None => BTreeSet::from([word.to_owned()]),
        })
        .collect()
}

/// The socket's group is configurable, and the agent exits if it cannot set it.
#[test]
fn the_unit_lets_the_agent_give_its_socket_to_a_group() {
    let unit = fs::read_to_string(root().join("sidecar/deploy/systemd/muster.service"));
    let unit = unit.expect("there is a unit");
    let filters = unit
        .lines()
        .filter_map(|line| line.strip_prefix("SystemCallFilter="));
    let mut allowed = BTreeSet::new();
    for filter in filters {
        let sets = filter.trim_start_matches('~').split(' ');
        let named: BTreeSet<String> = sets.flat_map(calls).collect();
        if filter.starts_with('~') {
            allowed.retain(|call| !named.contains(call));
        } else {
            allowed.extend(named);
        }
    }
    for call in ["chown", "fchownat", "chmod", "bind"] {
        assert!(allowed.contains(call), "{call} is forbidden");
    }
    assert!(!allowed.contains("setuid"), "the filter must forbid setuid");
}

/// With `--require`, the agent exits after its app does. It must then be restarted, to wait for the
/// app again.
#[test]
fn an_agent_that_exits_gracefully_is_restarted_unless_it_has_left() {
    let shipped = |path| fs::read_to_string(root().join("sidecar/deploy").join(path));
    assert_eq!(unit_setting("Restart"), "always");
    assert_eq!(unit_setting("RestartSec"), "100ms");
    assert_eq!(unit_setting("RestartPreventExitStatus"), "0 2 3");
    let policy = "MUSTER_RESTART_POLICY=on-failure";
    assert_eq!(unit_setting("Environment"), policy);
    assert_eq!(unit_setting("SuccessExitStatus"), "75");
    let compose = shipped("compose/compose.yaml").expect("there is a compose file");
    let (_, sidecar) = compose.split_once("x-sidecar:").expect("a sidecar");
    let (sidecar, _) = sidecar.split_once("\n\n").expect("an app after it");
    assert!(
        sidecar.contains("\n  restart: unless-stopped\n"),
        "{sidecar}"
    );
}

fn unit_setting(name: &str) -> String {
    let unit = fs::read_to_string(root().join("sidecar/deploy").join(UNIT));
    let (unit, prefix) = (unit.expect("there is a unit"), format!("{name}="));
    let value = unit.lines().find_map(|line| line.strip_prefix(&prefix));
    value.unwrap_or_default().to_owned()
}

/// `restart` would not do: it still removes the directory between `stop` and `start`.
#[test]
fn the_unit_preserves_the_directory_of_the_socket() {
    assert_eq!(unit_setting("RuntimeDirectoryPreserve"), "yes");
}

#[test]
fn the_unit_reloads_through_the_socket_that_it_serves() {
    let reload = unit_setting("ExecReload");
    let socket = reload.strip_prefix("/usr/bin/muster reload ");
    let socket = socket.expect("a signal would not report failures");
    assert!(socket.starts_with("--socket /"), "{reload}");
    assert!(unit_setting("ExecStart").contains(&format!(" {socket} ")));
}
