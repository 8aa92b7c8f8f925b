//! I/O errors on the files that an agent stores. None is reported as damage, and none loses data.

use std::fs;
use std::process::Command;

use muster_tests::{Agent, Running, TestDir, compile, muster, stdout};
use rustix::process::Signal;

use crate::consul::send;

/// Lets `$SUCCESSES` operations on the file `$FAILING_FILE` succeed, and fails all later ones.
const FAILING_DISK: &str = r#"
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int fails(int file) {
    static int count;
    char link[32], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) < 0 || !strrchr(path, '/')) return 0;
    if (strcmp(strrchr(path, '/') + 1, getenv("FAILING_FILE"))) return 0;
    if (count++ < atoi(getenv("SUCCESSES"))) return 0;
    errno = EIO;
    return 1;
}

ssize_t read(int file, void *bytes, size_t size) {
    return fails(file) ? -1 : syscall(SYS_read, file, bytes, size);
}

ssize_t pread64(int file, void *bytes, size_t size, off64_t offset) {
    return fails(file) ? -1 : syscall(SYS_pread64, file, bytes, size, offset);
}

ssize_t pwrite64(int file, const void *bytes, size_t size, off64_t offset) {
    return fails(file) ? -1 : syscall(SYS_pwrite64, file, bytes, size, offset);
}

int fdatasync(int file) { return fails(file) ? -1 : syscall(SYS_fdatasync, file); }
"#;

/// A stopped agent that has stored votes, a registration, a tag and a drain.
fn stopped_agent(dir: &TestDir) -> Agent {
    compile(
        FAILING_DISK,
        &["-shared", "-fPIC"],
        &dir.path().join("failing.so"),
    );
    let consul = ["--consul-http=127.0.0.1:0", "--consul-write-from=127.0.0.1"];
    let data = ["--data-dir", &dir.join("data")];
    let mut agent = Agent::start_with(dir, "n1", &[consul, data].concat());
    agent.wait_until_ready();
    let (addr, register) = (
        agent.status_field("consul_http"),
        "PUT /v1/agent/service/register",
    );
    assert_eq!(send(&addr, register, "", r#"{"Name":"shop"}"#).0, 200);
    stdout(&mut agent.ask(&["tag", "set", "role=db"]));
    stdout(&mut agent.ask(&["drain", "--locks"]));
    agent.running.signal(Signal::TERM);
    agent.running.wait();
    agent
}

fn on_failing_disk<'a>(
    command: &'a mut Command,
    dir: &TestDir,
    file: &str,
    successes: u32,
) -> &'a mut Command {
    command.args(["--bind=127.0.0.1:0", "--data-dir", &dir.join("data")]);
    command.env("LD_PRELOAD", dir.join("failing.so"));
    command
        .env("FAILING_FILE", file)
        .env("SUCCESSES", successes.to_string())
}

/// The error of an agent that must not start.
fn refusal(command: &mut Command) -> String {
    let mut agent = Running::start(command);
    assert_eq!(agent.wait().code(), Some(1), "{}", agent.log());
    agent.stderr.complete()
}

fn voter(agent: &Agent) -> String {
    let line = (agent.running.stdout).line("the voter", |line| line.contains("memory-opened"));
    line.split_once("voter=").expect("its ID").1.to_owned()
}

#[test]
fn an_error_at_any_step_of_opening_the_store_is_reported_as_such() {
    let dir = TestDir::new();
    let mut agent = stopped_agent(&dir);
    let (before, file) = (voter(&agent), dir.join("data/voter.redb"));
    let intact = fs::read(&file).expect("it was stored");
    let mut has_failed_to_write = false;
    for successes in 0.. {
        fs::write(&file, &intact).expect("it is ours");
        // This socket ends the start that has opened the store.
        let mut command = muster(&["agent", "--name=n1", "--socket=/dev/null/socket"]);
        let text = refusal(on_failing_disk(&mut command, &dir, "voter.redb", successes));
        if text.contains("/dev/null") {
            break;
        }
        assert!(text.contains("Input/output error"), "{text}");
        assert!(
            !text.contains("damaged") && !text.contains("--data-dir"),
            "{text}"
        );
        has_failed_to_write |= text.contains("cannot write to its database");
        let retry = refusal(command.env_remove("LD_PRELOAD"));
        assert!(retry.contains("/dev/null"), "{retry}");
    }
    assert!(has_failed_to_write);
    agent.start_again();
    assert_eq!(voter(&agent), before);
}

#[test]
fn unreadable_registrations_tags_or_drains_prevent_the_start_and_are_kept() {
    let dir = TestDir::new();
    let mut agent = stopped_agent(&dir);
    for file in ["registrations", "tags", "draining"] {
        let mut command = muster(&["agent", "--name=n1", "--socket", &dir.join("other.sock")]);
        let text = refusal(on_failing_disk(&mut command, &dir, file, 0));
        assert!(
            text.contains(&format!("data/{file}: Input/output error")),
            "{text}"
        );
        assert!(text.contains("fix this error and start again"), "{text}");
    }
    agent.start_again();
    agent.wait_for_endpoints("shop member-draining");
    assert!(stdout(&mut agent.ask(&["tag", "list"])).contains("role"));
    assert_eq!(agent.status()["draining_locks"], true);
}

#[test]
fn an_unreadable_history_is_kept_and_prevents_no_start() {
    let dir = TestDir::new();
    drop(stopped_agent(&dir));
    let file = dir.join("data/history.log");
    let before = fs::read(&file).expect("it was stored");
    let mut agent = Agent::start_custom(&dir, "n1", |command| {
        on_failing_disk(command, &dir, "history.log", 0)
    });
    agent.running.signal(Signal::TERM);
    agent.running.wait();
    let log = agent.running.stdout.complete();
    assert!(
        log.contains("history-not-stored") && !log.contains("damaged"),
        "{log}"
    );
    assert_eq!(fs::read(&file).expect("it still exists"), before);
}

#[test]
fn an_append_that_a_full_disk_has_cut_short_is_not_damage() {
    let dir = TestDir::new();
    let mut agent = stopped_agent(&dir);
    let file = dir.join("data/history.log");
    for (tail, is_damage) in [("0badc0de {\"time\":", false), ("0badc0de {}\n", true)] {
        let whole = fs::read_to_string(&file).expect("it was stored");
        fs::write(&file, whole + tail).expect("it is ours");
        agent.start_again();
        agent.running.signal(Signal::TERM);
        agent.running.wait();
        let log = agent.running.stdout.complete();
        assert_eq!(log.contains("history-damaged"), is_damage, "{log}");
    }
}
