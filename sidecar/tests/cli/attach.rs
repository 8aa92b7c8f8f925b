//! Tests of `muster attach` and of the `require` setting.

use std::path::Path;
use std::process::Command;

use muster_tests::{Agent, Running, TestDir, is_alive, muster, output, signal, stdout, wait_for};
use rustix::process::Signal;
use serde_json::Value;

/// The apps of this member.
fn apps(agent: &Agent) -> Value {
    let text = stdout(&mut agent.ask(&["members", "--output", "json"]));
    let members: Value = serde_json::from_str(&text).expect("valid JSON");
    members["members"][0]["apps"].clone()
}

/// Waits until `holds` is true for an app.
fn wait_for_app(agent: &Agent, app: &str, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    wait_for(
        what,
        || apps(agent).to_string(),
        || Some(apps(agent)[app].clone()).filter(&holds),
    )
}

fn wait_until_up(agent: &Agent, app: &str) -> Value {
    wait_for_app(agent, app, "an app that is up", |app| app["state"] == "up")
}

fn attach(socket: &Path, arguments: &[&str]) -> Command {
    let mut command = muster(&["attach"]);
    command.env("MUSTER_SOCKET", socket).args(arguments);
    command
}

/// A script that prints `runs`, and loops until it gets a signal or its parent exits, so that no
/// test leaves it behind.
const RUN_FOREVER: &str = "echo runs; while kill -0 $PPID 2>/dev/null; do sleep 0.05; done";

#[test]
fn exit_status_is_reported_and_returned() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let ended = output(&mut attach(
        &agent.socket,
        &["--name", "web", "--", "sh", "-c", "exit 3"],
    ));
    assert_eq!(ended.status.code(), Some(3), "{ended:?}");
    assert_eq!(
        (ended.stdout.len(), ended.stderr.len()),
        (0, 0),
        "{ended:?}"
    );
    // The exit is reported before `muster attach` returns.
    let web = &apps(&agent)["web"];
    assert_eq!(
        (&web["ended"], &web["status"]),
        (&"exited".into(), &3.into())
    );
    let ended = output(&mut attach(
        &agent.socket,
        &["--", "sh", "-c", "kill -KILL $$"],
    ));
    assert_eq!(ended.status.code(), Some(128 + 9));
    let sh = &apps(&agent)["sh"];
    assert_eq!(
        (&sh["ended"], &sh["signal"]),
        (&"signalled".into(), &"SIGKILL".into())
    );
    let listed = stdout(&mut agent.ask(&["members"]));
    assert!(
        listed.contains("sh (signalled SIGKILL), web (exited 3)"),
        "{listed}"
    );
}

#[test]
fn command_inherits_stdin_and_gets_its_environment() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let script = "read line; echo \"$line of $MUSTER_APP at $MUSTER_SOCKET\"";
    let mut running = Running::start(&mut attach(
        &agent.socket,
        &["--name", "a b", "--", "sh", "-c", script],
    ));
    running.type_line("input");
    assert!(running.wait().success());
    let expected = format!("input of a b at {}", agent.socket.display());
    running.stdout.line("the line", |line| line == expected);
}

#[test]
fn signals_go_to_the_command() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let number = [
        (Signal::TERM, "TERM"),
        (Signal::HUP, "HUP"),
        (Signal::USR1, "USR1"),
    ];
    for (sent, word) in number {
        let traps = format!("trap 'exit 7' {word}; {RUN_FOREVER}");
        let mut running = Running::start(&mut attach(&agent.socket, &["--", "sh", "-c", &traps]));
        running
            .stdout
            .line("the first output", |line| line == "runs");
        signal(running.pid(), sent);
        assert_eq!(running.wait().code(), Some(7), "{word}");
    }
}

#[test]
fn command_that_cannot_run_exits_as_in_a_shell() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let folder = dir.path().display().to_string();
    let script = dir.script("job", "#!/no/such/shell\necho\n");
    for (command, code, words) in [
        ("no-such-command-here", 127, "not found: check its name"),
        (folder.as_str(), 126, "cannot be run"),
        (script.as_str(), 127, "the interpreter \"/no/such/shell\""),
    ] {
        let ended = output(&mut attach(
            &agent.socket,
            &["--name", "web", "--", command],
        ));
        let stderr = String::from_utf8_lossy(&ended.stderr).into_owned();
        assert_eq!(ended.status.code(), Some(code), "{stderr}");
        assert!(stderr.contains(words), "{stderr}");
        let apps = apps(&agent);
        assert!(apps["web"].is_null(), "the app was never attached: {apps}");
    }
    let ended = output(&mut attach(&agent.socket, &["--name", "web"]));
    assert_eq!(ended.status.code(), Some(2), "a command is required");
}

#[test]
fn script_without_a_shebang_runs_as_in_a_shell() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let script = dir.script("job", "exit $1\n");
    let ended = output(&mut attach(&agent.socket, &["--", &script, "7"]));
    assert_eq!(ended.status.code(), Some(7), "{ended:?}");
    assert_eq!(apps(&agent,)["job"]["status"], 7);
}

#[test]
fn missing_agent_fails_unless_wait_is_given() {
    let dir = TestDir::new();
    let (socket, trace) = (dir.path().join("n1.sock"), dir.join("trace"));
    let touch = format!("touch {trace}; exit 5");
    let ended = output(&mut attach(&socket, &["--", "sh", "-c", &touch]));
    let stderr = String::from_utf8_lossy(&ended.stderr).into_owned();
    assert_eq!(ended.status.code(), Some(125), "{stderr}");
    assert!(stderr.contains("no agent answers"), "{stderr}");
    assert!(stderr.contains("the command was not started: "), "{stderr}");
    assert!(!Path::new(&trace).exists());
    let waits = ["--wait", "60s", "--", "sh", "-c", &touch];
    let mut waiting = Running::start(&mut attach(&socket, &waits));
    let agent = Agent::start(&dir, "n1");
    assert_eq!(waiting.wait().code(), Some(5));
    assert!(Path::new(&trace).exists());
    assert_eq!(apps(&agent,)["sh"]["status"], 5);
}

#[test]
fn a_name_that_is_taken_is_an_error_before_the_command_is_started() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let first = Running::start(&mut attach(
        &agent.socket,
        &["--name", "web", "--", "sh", "-c", RUN_FOREVER],
    ));
    first.stdout.line("the first output", |line| line == "runs");
    let ended = output(&mut attach(
        &agent.socket,
        &["--name", "web", "--", "sh", "-c", "echo started"],
    ));
    let stderr = String::from_utf8_lossy(&ended.stderr).into_owned();
    assert_eq!(
        (ended.status.code(), ended.stdout.len()),
        (Some(125), 0),
        "{stderr}"
    );
    assert!(stderr.contains("\"web\" is already attached"), "{stderr}");
    wait_until_up(&agent, "web");
}

#[test]
fn the_command_and_its_descendants_die_with_a_killed_wrapper() {
    let agent = Agent::start(&TestDir::new(), "n1");
    let script = "trap '' TERM; sleep 600 & echo $$ $!; wait";
    let arguments = ["--name", "web", "--", "sh", "-c", script];
    let wrapper = Running::start(&mut attach(&agent.socket, &arguments));
    let pids = wrapper.stdout.line("the process IDs", |_| true);
    signal(wrapper.pid(), Signal::KILL);
    wait_for_app(&agent, "web", "a lost app", |app| app["ended"] == "lost");
    for pid in pids.split(' ').map(|pid| pid.parse().unwrap()) {
        let has_ended = || (!is_alive(pid)).then_some(());
        wait_for("the end of the command", || wrapper.log(), has_ended);
    }
}

#[test]
fn the_command_outlives_its_agent_and_is_attached_again() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let script = format!("trap 'exit 9' TERM; {RUN_FOREVER}");
    let mut running = Running::start(&mut attach(
        &agent.socket,
        &["--name", "web", "--", "sh", "-c", &script],
    ));
    running
        .stdout
        .line("the first output", |line| line == "runs");
    signal(agent.running.pid(), Signal::KILL);
    drop(agent);
    running.stderr.line("the message", |line| {
        line.contains("dropped the attachment of \"web\"; the command keeps running")
    });
    let agent = Agent::start(&dir, "n1");
    running.stderr.line("the reattach message", |line| {
        line.contains("attached again") && !line.contains("dropped")
    });
    wait_until_up(&agent, "web");
    let words = running.stderr.get();
    assert_eq!(
        words.lines().count(),
        2,
        "each message is printed once: {words}"
    );
    signal(running.pid(), Signal::TERM);
    assert_eq!(running.wait().code(), Some(9));
    assert_eq!(apps(&agent,)["web"]["status"], 9);
}

#[test]
fn exit_status_is_returned_after_the_agent_is_gone() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let script = format!("trap 'exit 9' TERM; {RUN_FOREVER}");
    let mut running = Running::start(&mut attach(&agent.socket, &["--", "sh", "-c", &script]));
    running
        .stdout
        .line("the first output", |line| line == "runs");
    drop(agent);
    running
        .stderr
        .line("the message", |line| line.contains("dropped"));
    signal(running.pid(), Signal::TERM);
    assert_eq!(running.wait().code(), Some(9));
    running
        .stderr
        .line("the message", |line| line.contains("cannot report"));
}

#[test]
fn the_member_leaves_with_its_app() {
    let dir = TestDir::new();
    let mut agent = Agent::start(&dir, "n1");
    let arguments = ["--leave-on-exit", "--", "sh", "-c", "exit 4"];
    let ended = output(&mut attach(&agent.socket, &arguments));
    assert_eq!(ended.status.code(), Some(4), "{ended:?}");
    assert!(agent.running.wait().success(), "it left");
    let log = agent.running.stdout.complete();
    let (down, left) = (log.find("app-down"), log.find(" left"));
    assert!(down.is_some() && down < left, "{log}");
}

#[test]
fn a_leave_that_the_agent_refuses_is_no_success() {
    let agent = Agent::start_with(&TestDir::new(), "n1", &["--restart-policy", "always"]);
    for (script, status) in [("exit 0", 125), ("exit 4", 4)] {
        let arguments = ["--leave-on-exit", "--", "sh", "-c", script];
        let ended = output(&mut attach(&agent.socket, &arguments));
        assert_eq!(ended.status.code(), Some(status), "{ended:?}");
    }
}

#[test]
fn member_is_in_the_cluster_only_while_its_required_app_runs() {
    let dir = TestDir::new();
    let mut agent = Agent::start_with(&dir, "n1", &["--require", "web"]);
    let status = stdout(&mut agent.ask(&["status"]));
    assert!(status.contains("for the app \"web\""), "{status}");
    let refused = output(&mut agent.ask(&["tag", "set", "a=b"]));
    let stderr = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(stderr.contains("muster attach --name web"), "{stderr}");
    // Another app does not satisfy the requirement.
    let other = output(&mut attach(&agent.socket, &["--name", "db", "--", "true"]));
    assert!(other.status.success(), "{other:?}");
    let log = agent.running.stdout.clone();
    assert!(!log.get().contains("member-up"), "{}", log.get());
    let script = format!("trap 'exit 3' TERM; {RUN_FOREVER}");
    let mut web = Running::start(&mut attach(
        &agent.socket,
        &["--name", "web", "--", "sh", "-c", &script],
    ));
    log.line("a member", |line| line.contains("member-up"));
    let status = stdout(&mut agent.ask(&["status"]));
    assert!(!status.contains("for the app"), "{status}");
    signal(web.pid(), Signal::TERM);
    assert_eq!(web.wait().code(), Some(3));
    assert!(agent.running.wait().success(), "it left");
    let log = log.complete();
    assert!(log.contains("leaving reason=app-down app=web"), "{log}");
    let down = log.find("cause=exited status=3");
    assert!(down.is_some() && down < log.find(" left"), "{log}");
}

#[test]
fn agent_waiting_for_its_app_can_be_stopped() {
    let dir = TestDir::new();
    for by_signal in [true, false] {
        let mut agent = Agent::start_with(&dir, "n1", &["--require", "web"]);
        if by_signal {
            signal(agent.running.pid(), Signal::TERM);
        } else {
            stdout(&mut agent.ask(&["leave"]));
        }
        assert!(agent.running.wait().success());
    }
}
