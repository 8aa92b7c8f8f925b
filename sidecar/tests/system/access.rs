//! The commands as users with limited access. These tests need root, to run as other users.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use muster_tests::{
    Agent, Running, TestDir, compile, muster_binary, output, signal, stdout, wait_for,
};
use rustix::process::Signal;

use crate::seccomp::on_old_kernel;

const ROOT: u32 = 0;
const NOBODY: u32 = 4000;
const READER: u32 = 4001;
const APP: u32 = 4002;
const OTHER_APP: u32 = 4003;

fn start(dir: &TestDir, name: &str, more: &[&str]) -> Agent {
    let open = Permissions::from_mode(0o755);
    fs::set_permissions(dir.path(), open).expect("the test owns the directory");
    let access = format!("--socket-mode=0666 --read-users={READER} --app-users={APP}");
    let other = format!("--app-users={OTHER_APP}");
    let flags: Vec<&str> = access.split(' ').chain([&*other]).collect();
    Agent::start_with(dir, name, &[&flags, more].concat())
}

/// The exit status, and all that the command has printed.
fn run_as(user: u32, agent: &Agent, arguments: &str) -> (Option<i32>, String) {
    let mut command = Command::new("setpriv");
    command.args([format!("--reuid={user}"), format!("--regid={user}")]);
    command.arg("--clear-groups").arg(muster_binary());
    command.env("MUSTER_SOCKET", &agent.socket);
    let ended = output(command.args(arguments.split(' ')));
    let text = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
    (ended.status.code(), text)
}

#[track_caller]
fn assert_allowed(user: u32, agent: &Agent, arguments: &str) {
    let (status, text) = run_as(user, agent, arguments);
    assert_eq!(status, Some(0), "{text}");
}

#[track_caller]
fn assert_needs_admin(user: u32, agent: &Agent, arguments: &str) {
    let (status, text) = run_as(user, agent, arguments);
    assert!(status != Some(0) && text.contains("allow_users"), "{text}");
}

#[test]
fn a_ledger_without_an_app_belongs_to_its_user_until_it_is_deleted_or_orphaned() {
    let dir = TestDir::new();
    let first = start(&dir, "n1", &[]);
    let seed = first.status()["addr"].clone();
    let mut second = start(&dir, "n2", &["--join", seed.as_str().expect("an address")]);
    let is_member = || run_as(APP, &second, "status --quiet").0 == Some(0);
    wait_for("the join", String::new, || is_member().then_some(()));
    let instance = second.status()["instance"].clone();
    let (put, done) = (
        "ledger put jobs",
        format!("ledger done n2 jobs --instance {instance}"),
    );

    assert_allowed(APP, &second, put);
    assert_needs_admin(OTHER_APP, &second, put);
    assert_needs_admin(OTHER_APP, &second, &done);
    assert_needs_admin(OTHER_APP, &first, &done);
    // An app of the same name has a separate ledger.
    let as_app = format!("attach --name jobs -- /proc/self/exe {done} --attachment 0");
    assert_needs_admin(OTHER_APP, &second, &as_app);
    // An administrator's write does not change the owner.
    assert_allowed(ROOT, &second, put);
    assert_allowed(APP, &second, put);

    assert_allowed(APP, &second, &done);
    assert_allowed(OTHER_APP, &second, put);
    assert_needs_admin(APP, &second, put);
    assert_allowed(ROOT, &first, &done);
    assert_allowed(APP, &second, put);

    signal(second.running.pid(), Signal::TERM);
    second.running.wait();
    let list = || run_as(OTHER_APP, &first, "ledger list").1;
    wait_for("the orphan", list, || list().contains("jobs").then_some(()));
    assert_allowed(OTHER_APP, &first, "ledger done n2 jobs");
}

#[test]
fn the_key_of_a_call_belongs_to_its_user_and_body() {
    let dir = TestDir::new();
    let agent = start(&dir, "n1", &[]);
    let mut answer = Command::new(muster_binary());
    answer.env("MUSTER_SOCKET", &agent.socket);
    let _consumer = Running::start(answer.args(["answer", "echo", "--", "cat"]));
    let is_served = || run_as(APP, &agent, "call n1 echo any").0 == Some(0);
    wait_for("the consumer", String::new, || is_served().then_some(()));
    let instance = &agent.status()["instance"];
    let call = |user, body| {
        let arguments = format!("call n1 echo {body} --instance {instance} --key 1");
        run_as(user, &agent, &arguments)
    };

    assert_eq!(call(APP, "billing"), (Some(0), "billing".to_owned()));
    for (user, body) in [(APP, "shop"), (OTHER_APP, "billing"), (ROOT, "billing")] {
        let (status, text) = call(user, body);
        assert_eq!(status, Some(124), "{text}");
        assert!(text.contains("use a new key"), "{text}");
    }
    assert_eq!(call(APP, "billing"), (Some(0), "billing".to_owned()));
}

#[test]
fn leave_on_exit_is_refused_before_the_command_starts() {
    let dir = TestDir::new();
    let agent = start(&dir, "n1", &[]);
    for user in [NOBODY, APP] {
        let (status, text) = run_as(user, &agent, "attach --leave-on-exit -- echo RAN");
        assert_eq!(status, Some(125), "{text}");
        assert!(
            text.contains("allow_users") && !text.contains("RAN"),
            "{text}"
        );
    }
    assert!(!stdout(&mut agent.ask(&["members"])).contains("echo"));
}

#[test]
fn a_refused_call_is_not_worth_a_retry() {
    let dir = TestDir::new();
    let agent = start(&dir, "n1", &[]);
    let (status, text) = run_as(NOBODY, &agent, "call n1 topic");
    assert_eq!(status, Some(2), "{text}");
    assert!(text.contains("app_users"), "{text}");
}

#[test]
fn doctor_tells_a_refusal_from_a_missing_agent() {
    let dir = TestDir::new();
    let agent = start(&dir, "n1", &[]);
    let (status, text) = run_as(NOBODY, &agent, "doctor");
    assert_eq!(status, Some(1), "{text}");
    assert!(
        text.contains("an agent is running") && text.contains("read_users"),
        "{text}"
    );
    assert!(
        !text.contains("no longer running") && !text.contains("restart"),
        "{text}"
    );

    let closed = Permissions::from_mode(0o660);
    fs::set_permissions(&agent.socket, closed).expect("the test owns the socket");
    let (_, text) = run_as(NOBODY, &agent, "doctor");
    assert!(
        text.contains("permission denied") && !text.contains("no longer running"),
        "{text}"
    );
}

#[test]
fn doctor_warns_about_an_open_socket_only_without_a_list_of_readers() {
    let dir = TestDir::new();
    let listed = start(&dir, "n1", &[]);
    let open = Agent::start_with(&dir, "n2", &["--socket-mode=0666"]);
    for (agent, warns) in [(listed, false), (open, true)] {
        let (_, text) = run_as(ROOT, &agent, "doctor");
        assert_eq!(text.contains("every user on this host"), warns, "{text}");
    }
}

#[test]
fn supplementary_groups_grant_access_on_an_old_kernel() {
    let dir = TestDir::new();
    let open = Permissions::from_mode(0o755);
    fs::set_permissions(dir.path(), open).expect("the test owns the directory");
    let flags = ["--socket-mode", "0666", "--allow-groups", "4242"];
    on_old_kernel(nix::libc::ENOSYS, || {
        let agent = Agent::start_with(&dir, "n1", &flags);
        for (groups, expected) in [("4242", "tag was set"), ("4243", "tag was refused")] {
            let mut client = Command::new("setpriv");
            client.args(["--reuid=4000", "--regid=4000", "--groups", groups, "curl"]);
            client.args(["--silent", "--fail", "--request", "PUT", "--data", "1"]);
            client.arg("--unix-socket").arg(&agent.socket);
            let status = client.arg("http://muster/v1/tags/a").output();
            let outcome = match status.expect("setpriv is installed").status.code() {
                Some(0) => "tag was set",
                Some(22) => "tag was refused",
                other => panic!("setpriv needs root and curl: exit status {other:?}"),
            };
            assert_eq!(outcome, expected, "with group {groups}");
        }
    });
}

/// A directory service with the user `ann`, whose answer is in the file `$DIRECTORY`: an ID,
/// `down`, `gone` or `hung`. Each lookup adds the answer that it has found to the file `$LOOKUPS`.
const DIRECTORY: &str = r#"
#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int answer_is(const char *wanted, char answer[16]) {
    FILE *file = fopen(getenv("DIRECTORY"), "re");
    if (fscanf(file, "%15s", answer) != 1) abort();
    fclose(file);
    return !strcmp(answer, wanted);
}

int getpwnam_r(const char *name, struct passwd *user, char *buffer, size_t size,
               struct passwd **found) {
    char answer[16];
    answer_is("", answer);
    FILE *log = fopen(getenv("LOOKUPS"), "ae");
    fprintf(log, "%s\n", answer);
    fclose(log);
    *found = NULL;
    if (!strcmp(answer, "down")) return errno = EIO;
    while (answer_is("hung", answer)) usleep(1000);
    if (!strcmp(answer, "gone") || strcmp(name, "ann")) return 0;
    *user = (struct passwd){.pw_name = "ann", .pw_uid = atoi(answer)};
    *found = user;
    return 0;
}
"#;

#[test]
fn a_user_of_a_directory_service_keeps_its_access_in_an_outage_and_loses_it_when_deleted() {
    let dir = TestDir::new();
    fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).expect("the test owns it");
    let (library, lookups) = (dir.path().join("directory.so"), dir.join("lookups"));
    compile(DIRECTORY, &["-shared", "-fPIC"], &library);
    let answer = |text: &str| {
        fs::write(dir.join("next"), text).expect("the folder is writable");
        fs::rename(dir.join("next"), dir.join("directory")).expect("it is replaced");
    };
    let wait_for_lookups = |text: &str, count: usize| {
        let log = || fs::read_to_string(&lookups).expect("the start has created it");
        wait_for(text, log, || {
            (log().matches(text).count() >= count).then_some(())
        });
    };
    answer(&APP.to_string());
    let agent = Agent::start_custom(&dir, "n1", |command| {
        command.args([
            "--bind=127.0.0.1:0",
            "--socket-mode=0666",
            "--allow-users=ann",
        ]);
        command.env("LD_PRELOAD", &library).env("LOOKUPS", &lookups);
        command.env("DIRECTORY", dir.join("directory"))
    });
    assert_allowed(APP, &agent, "tag set a=1");
    assert_needs_admin(OTHER_APP, &agent, "tag set a=1");

    answer("down");
    wait_for_lookups("down", 1);
    stdout(&mut agent.ask(&["reload"]));
    assert_allowed(APP, &agent, "tag set a=1");
    answer("hung");
    wait_for_lookups("hung", 1);
    // A reload looks the name up too.
    let mut reload = Running::start(&mut agent.ask(&["reload"]));
    wait_for_lookups("hung", 2);
    assert_allowed(APP, &agent, "tag set a=2");

    answer("gone");
    assert!(!reload.wait().success());
    let attempt = || run_as(APP, &agent, "tag set a=3").1;
    wait_for("the refusal", attempt, || {
        attempt().contains("allow_users").then_some(())
    });
}

#[test]
fn an_agent_of_another_user_cannot_join_one_without_a_key_file() {
    let dir = TestDir::new();
    let own = start(&dir, "n1", &[]);
    fs::set_permissions(dir.path(), Permissions::from_mode(0o777)).expect("the test owns it");
    let mut command = Command::new("setpriv");
    command.args([format!("--reuid={NOBODY}"), format!("--regid={NOBODY}")]);
    command.arg("--clear-groups").arg(muster_binary());
    command.args(["agent", "--name=other", "--bind=127.0.0.1:0"]);
    command.args(["--join", &own.status_field("addr")]);
    let other = Running::start(command.args(["--socket", &dir.join("other.sock")]));
    let is_refused = || other.log().contains("uses a different key").then_some(());
    wait_for("the refusal", || other.log(), is_refused);
    assert_eq!(own.status()["members"]["alive"], 1);
}
