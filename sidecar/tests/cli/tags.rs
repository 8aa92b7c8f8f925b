//! Tags that were changed through the API, across restarts of the agent.

use std::fs;
use std::os::unix::fs::MetadataExt;

use muster_tests::{Agent, TestDir, stdout, wait_for};
use serde_json::Value;

fn configure(dir: &TestDir, tags: &str) -> String {
    let config = dir.join("muster.toml");
    fs::write(&config, format!("tags = {{ {tags} }}")).expect("the folder is writable");
    config
}

fn start(dir: &TestDir, tags: &str) -> Agent {
    let (config, data) = (configure(dir, tags), dir.join("data"));
    Agent::start_with(dir, "n1", &["--config", &config, "--data-dir", &data])
}

fn run(agent: &Agent, command: &str) -> String {
    stdout(&mut agent.ask(&command.split(' ').collect::<Vec<_>>()))
}

fn listed(agent: &Agent) -> Vec<String> {
    let row = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
    run(agent, "tag list").lines().skip(1).map(row).collect()
}

fn crash_and_start(agent: &mut Agent) {
    agent.running.kill();
    agent.start_again();
}

fn logged(agent: &Agent, event: &str) -> String {
    agent
        .running
        .stdout
        .line(event, |line| line.contains(event))
}

#[test]
fn changes_survive_a_crash_a_reload_and_a_restart() {
    let dir = TestDir::new();
    let mut agent = start(&dir, "kept = '1', removed = '1', replaced = '1'");
    run(&agent, "tag set added=2 replaced=2 brief=2");
    run(&agent, "tag remove removed brief");
    let expected = ["added 2 api", "kept 1 settings", "replaced 2 api"];
    crash_and_start(&mut agent);
    assert_eq!(listed(&agent), expected);
    run(&agent, "reload");
    agent.restart();
    assert_eq!(listed(&agent), expected);
}

#[test]
fn changes_survive_without_a_data_directory() {
    let dir = TestDir::new();
    let mut agent = Agent::start(&dir, "n1");
    run(&agent, "tag set role=db");
    crash_and_start(&mut agent);
    assert_eq!(listed(&agent), ["role db api"]);
    run(&agent, "tag remove role");
    assert!(!dir.path().join("n1.sock.tags").exists());
}

#[test]
fn changed_settings_win_permanently() {
    let reload: fn(&mut Agent) = |agent| drop(run(agent, "reload"));
    for apply in [reload, Agent::restart] {
        let (dir, original) = (TestDir::new(), "a = '1', b = '1', c = '1'");
        let mut agent = start(&dir, original);
        run(&agent, "tag set a=2 b=2 d=2 e=2");
        run(&agent, "tag remove c");
        configure(&dir, "a = '3', c = '3', d = '3'");
        apply(&mut agent);
        let expected = ["a 3 settings", "c 3 settings", "d 3 settings", "e 2 api"];
        assert_eq!(listed(&agent), expected);
        configure(&dir, original);
        crash_and_start(&mut agent);
        let expected = ["a 1 settings", "b 1 settings", "c 1 settings", "e 2 api"];
        assert_eq!(listed(&agent), expected);
    }
}

#[test]
fn only_changes_that_no_longer_fit_are_dropped() {
    let (dir, long) = (TestDir::new(), "v".repeat(600));
    let mut agent = start(&dir, &format!("z = '{long}'"));
    run(&agent, &format!("tag set z=1 a={long} b=1"));
    agent.restart();
    assert_eq!(
        listed(&agent),
        [&format!("a {long} api"), "b 1 api", "z 1 api"]
    );
    configure(&dir, &format!("y = '{long}'"));
    agent.refusal(&["reload"]);
    agent.restart();
    assert_eq!(listed(&agent), ["b 1 api", &format!("y {long} settings")]);
    assert!(logged(&agent, "tags-not-restored").contains("key=a"));
}

#[test]
fn a_file_of_another_boot_or_member_or_a_corrupt_one_is_discarded() {
    let dir = TestDir::new();
    let (mut agent, file) = (start(&dir, "zone = 'a'"), dir.path().join("data/tags"));
    for field in ["boot_id", "cluster", "member", "published"] {
        run(&agent, "tag set role=db");
        let bytes = fs::read(&file).expect("it was stored");
        let mut stored: Value = serde_json::from_slice(&bytes).expect("a document");
        stored[field] = "other".into();
        fs::write(&file, stored.to_string()).expect("it is ours");
        agent.restart();
        assert_eq!(listed(&agent), ["zone a settings"], "{field}");
        assert!(!file.exists(), "{field}");
    }
    logged(&agent, "tags-not-restored");
}

#[test]
fn a_change_that_cannot_be_stored_fails_and_changes_nothing() {
    let dir = TestDir::new();
    let (mut agent, obstacle) = (start(&dir, "role = 'a'"), dir.join("data/tags.new"));
    fs::create_dir(&obstacle).expect("the folder is writable");
    for command in [["tag", "set", "role=b"], ["tag", "remove", "role"]] {
        let refusal = agent.refusal(&command);
        assert!(refusal.contains("cannot store the tags"), "{refusal}");
        assert_eq!(listed(&agent), ["role a settings"]);
    }
    fs::remove_dir(&obstacle).expect("it is empty");
    run(&agent, "tag set role=b");
    crash_and_start(&mut agent);
    assert_eq!(listed(&agent), ["role b api"]);
}

/// Makes the creation of `tags.new` wait while the file `$HANG` exists.
const HANGING_DISK: &str = r#"
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int unlink(const char *path) {
    while (strstr(path, "/tags.new") && !access(getenv("HANG"), F_OK)) usleep(1000);
    return unlinkat(AT_FDCWD, path, 0);
}
"#;

#[test]
fn a_write_that_finishes_after_its_request_has_failed_is_undone() {
    let dir = TestDir::new();
    let library = dir.path().join("disk.so");
    muster_tests::compile(HANGING_DISK, &["-shared", "-fPIC"], &library);
    let mut agent = Agent::start_custom(&dir, "n1", |command| {
        command.args(["--bind=127.0.0.1:0", "--data-dir", &dir.join("data")]);
        command
            .env("LD_PRELOAD", &library)
            .env("HANG", dir.join("hang"))
    });
    run(&agent, "tag set role=a");
    // An open file keeps its inode number from being reused.
    let first = fs::File::open(dir.join("data/tags")).expect("it was stored");
    let hang = dir.script("hang", "");
    let refusal = agent.refusal(&["tag", "set", "role=late"]);
    assert!(refusal.contains("not responding"), "{refusal}");
    fs::remove_file(hang).expect("it is ours");
    let inode = |file: &fs::File| file.metadata().expect("it is open").ino();
    wait_for("the rewritten file", String::new, || {
        let file = fs::File::open(dir.join("data/tags")).ok()?;
        let text = std::io::read_to_string(&file).ok()?;
        (inode(&file) != inode(&first) && !text.contains("late")).then_some(())
    });
    assert_eq!(listed(&agent), ["role a api"]);
    crash_and_start(&mut agent);
    assert_eq!(listed(&agent), ["role a api"]);
}

#[test]
fn several_tags_change_together_or_not_at_all() {
    let long = "v".repeat(600);
    let agent = start(&TestDir::new(), &format!("role = 'a', z = '{long}'"));
    let before = listed(&agent);
    agent.refusal(&["tag", "set", "role=b", &format!("note={long}"), "shard=2"]);
    agent.refusal(&["tag", "remove", "role", "unknown"]);
    assert_eq!(listed(&agent), before);

    let incarnation = || agent.client().member("n1").expect("a member").incarnation;
    let first = incarnation();
    run(&agent, &format!("tag set a={long} role=b z=1"));
    assert_eq!(
        listed(&agent),
        [&format!("a {long} api"), "role b api", "z 1 api"]
    );
    assert_eq!(incarnation(), first + 1);
}

#[test]
fn several_tags_in_one_word_are_refused() {
    let agent = start(&TestDir::new(), "");
    let set = muster_tests::output(&mut agent.ask(&["tag", "set", "zone=a,role=db"]));
    assert_eq!(set.status.code(), Some(2), "{set:?}");
    run(&agent, "tag set dn=literal:cn=a,ou=b");
    assert_eq!(listed(&agent), ["dn cn=a,ou=b api"]);
}
