//! Tags that were changed through the API, across restarts of the agent.

use std::fs;

use muster_tests::{Agent, TestDir, stdout};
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
fn a_change_is_published_while_writes_fail_and_stored_afterwards() {
    let dir = TestDir::new();
    let (mut agent, obstacle) = (start(&dir, ""), dir.join("data/tags.new"));
    fs::create_dir(&obstacle).expect("the folder is writable");
    run(&agent, "tag set disk=bad");
    assert_eq!(listed(&agent), ["disk bad api"]);
    logged(&agent, "tags-not-stored");
    fs::remove_dir(&obstacle).expect("it is empty");
    logged(&agent, "tags-stored");
    crash_and_start(&mut agent);
    assert_eq!(listed(&agent), ["disk bad api"]);
}

#[test]
fn several_tags_in_one_word_are_refused() {
    let agent = start(&TestDir::new(), "");
    let set = muster_tests::output(&mut agent.ask(&["tag", "set", "zone=a,role=db"]));
    assert_eq!(set.status.code(), Some(2), "{set:?}");
    run(&agent, "tag set dn=literal:cn=a,ou=b");
    assert_eq!(listed(&agent), ["dn cn=a,ou=b api"]);
}
