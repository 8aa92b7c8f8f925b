//! Tests of a real agent's data directory.

use std::fs;
use std::process::Output;

use muster_tests::{Agent, TestDir, compile, muster, output, signal, stdout, wait_for};
use rustix::process::Signal;

/// Runs an agent that must fail to start on the directory `data`, and returns its error.
fn refused(dir: &TestDir, cluster: &str, name: &str, more: &[&str]) -> (Output, String) {
    let (socket, data) = (dir.join("other.sock"), dir.join("data"));
    let arguments = [
        "agent",
        "--cluster",
        cluster,
        "--name",
        name,
        "--bind",
        "127.0.0.1:0",
        "--socket",
        &socket,
        "--data-dir",
        &data,
    ];
    let output = output(muster(&arguments).args(more));
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    (output, text)
}

/// Starts agent `n1` with the data directory `data`.
fn started(dir: &TestDir) -> Agent {
    Agent::start_with(dir, "n1", &["--data-dir", &dir.join("data")])
}

#[test]
fn second_agent_on_a_directory_fails_and_the_first_keeps_running() {
    let dir = TestDir::new();
    let mut one = started(&dir);
    let (output, text) = refused(&dir, "muster", "n1", &[]);
    assert_eq!(output.status.code(), Some(1), "{text}");
    let holder = format!("is in use by another agent (process {})", one.running.pid());
    assert!(text.contains(&holder), "{text}");
    assert!(text.contains("--data-dir"), "{text}");
    assert!(stdout(&mut one.ask(&["status"])).contains("n1 at "));
    // The lock is released however the process exits.
    signal(one.running.pid(), Signal::KILL);
    one.running.wait();
    drop(started(&dir));
}

#[test]
fn voter_keeps_its_id_across_restarts() {
    let dir = TestDir::new();
    let voter = || {
        let agent = started(&dir);
        let line = agent
            .running
            .stdout
            .line("the voter", |line| line.contains("memory-opened"));
        let (_, voter) = line.split_once("voter=").expect("the voter's id");
        voter.to_owned()
    };
    assert_eq!(voter(), voter());
}

#[test]
fn directory_of_another_member_or_cluster_is_rejected() {
    let dir = TestDir::new();
    drop(started(&dir));
    for ((cluster, name), expected) in [
        (
            ("prod", "n1"),
            "belongs to cluster \"muster\", not to cluster \"prod\"",
        ),
        (
            ("muster", "n2"),
            "belongs to member \"n1\", not to member \"n2\"",
        ),
    ] {
        let (output, text) = refused(&dir, cluster, name, &[]);
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn corrupt_store_fails_without_a_panic_and_is_left_unchanged() {
    let dir = TestDir::new();
    drop(started(&dir));
    let file = dir.path().join("data/voter.redb");
    let whole = fs::read(&file).expect("the store is there");
    let damaged = [
        whole[..whole.len() / 3].to_vec(),
        b"garbage".to_vec(),
        Vec::new(),
    ];
    for bytes in damaged {
        fs::write(&file, &bytes).expect("written");
        let (output, text) = refused(&dir, "muster", "n1", &[]);
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert!(text.contains("voter.redb is damaged ("), "{text}");
        assert!(!text.contains("panicked"), "{text}");
        assert_eq!(fs::read(&file).expect("still there"), bytes);
    }
}

/// Blocks the syncs of the storage thread while the file `$HELD_DISK` exists.
const HELD_DISK: &str = r#"
#define _GNU_SOURCE
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) {
    char thread[16] = "";
    prctl(PR_GET_NAME, thread);
    while (!strcmp(thread, "muster-memory") && !access(getenv("HELD_DISK"), F_OK)) usleep(1000);
    return syscall(SYS_fdatasync, file);
}
"#;

#[test]
fn status_blames_the_disk_while_an_election_waits_for_a_save() {
    let dir = TestDir::new();
    let (library, mark) = (dir.path().join("held.so"), dir.path().join("held"));
    compile(HELD_DISK, &["-shared", "-fPIC"], &library);
    fs::write(&mark, "").expect("written");
    let agent = Agent::start_custom(&dir, "n1", |command| {
        command.args(["--bind", "127.0.0.1:0", "--data-dir", &dir.join("data")]);
        command.env("LD_PRELOAD", &library).env("HELD_DISK", &mark)
    });
    let status = || stdout(&mut agent.ask(&["status"]));
    let text = wait_for("the slow save", status, || {
        Some(status()).filter(|text| text.contains("disk is slow"))
    });
    for label in ["  waits ", "  storage "] {
        let line = text.lines().find(|line| line.starts_with(label));
        let blames = |line: &str| line.contains("has taken") && line.contains("reduce other I/O");
        assert!(line.is_some_and(blames), "{text}");
    }
    let open = agent.client().problems().expect("it answers").problems;
    assert!(open.iter().any(|of| of.what == "storage-slow"), "{open:?}");
    assert!(agent.status()["slow_save_ms"].as_u64() >= Some(400));
    fs::remove_file(&mark).expect("it is there");
    wait_for("a fast save", status, || {
        (!status().contains("disk is slow")).then_some(())
    });
}

#[test]
fn non_voting_member_finds_its_cluster_again_without_seeds() {
    let dir = TestDir::new();
    let voter = Agent::start(&dir, "n1");
    let (data, seed) = (dir.join("spot"), voter.status_field("addr"));
    for join in [&["--join", &seed][..], &[]] {
        let flags = [&["--non-voting", "--data-dir", &data], join].concat();
        let mut agent = Agent::start_with(&dir, "n2", &flags);
        let status = || stdout(&mut agent.ask(&["status"]));
        wait_for("its admission", status, || {
            output(&mut agent.ask(&["status", "--quiet"]))
                .status
                .success()
                .then_some(())
        });
        assert!(status().contains("non-voting"));
        signal(agent.running.pid(), Signal::TERM);
        agent.running.wait();
    }
}
