//! Reloading the settings and the key file.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use muster_tests::{Agent, Running, TestDir, muster, output, stdout, wait_for};
use serde_json::Value;

const FIRST: &str = "q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k=\n";
const SECOND: &str = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=\n";

fn write_private(path: &str, text: &str) {
    fs::write(path, text).expect("the folder is writable");
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).expect("it is ours");
}

/// The ids of the agent's keys, the primary one first.
fn key_ids(agent: &Agent) -> Vec<String> {
    let text = stdout(&mut agent.ask(&["keys", "list", "--output", "json"]));
    let keys: Value = serde_json::from_str(&text).expect("a document");
    let keys = keys["keys"].as_array().expect("a list").iter();
    keys.map(|key| key["id"].as_str().expect("an id").to_owned())
        .collect()
}

fn wait_for_keys_of(agent: &Agent, file: &str) {
    let listed = stdout(&mut muster(&["keys", "list", file]));
    let ids = listed.lines().filter_map(|line| line.split(' ').next());
    let ids: Vec<&str> = ids.collect();
    let log = || agent.running.stdout.get();
    wait_for("the new keys", log, || {
        (key_ids(agent) == ids).then_some(())
    });
}

#[test]
fn reload_reports_whether_it_succeeded() {
    let dir = TestDir::new();
    let (config, keys) = (dir.join("muster.toml"), dir.join("keys"));
    write_private(&config, "");
    write_private(&keys, FIRST);
    let agent = Agent::start_with(&dir, "n1", &["--config", &config, "--key-file", &keys]);
    let tags = || stdout(&mut agent.ask(&["tag", "list"]));
    let refusal = || {
        let refused = output(&mut agent.ask(&["reload"]));
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
        String::from_utf8_lossy(&refused.stderr).into_owned()
    };

    write_private(&config, "[tags]\nrole = \"old\"\n");
    write_private(&keys, &[FIRST, SECOND].concat());
    assert_eq!(stdout(&mut agent.ask(&["reload"])), "Reloaded.\n");
    assert!(tags().contains("old"));
    assert_eq!(key_ids(&agent).len(), 2);

    write_private(&config, "log_levl = \"debug\"\n[tags]\nrole = \"new\"\n");
    assert!(refusal().contains("log_levl"), "{}", refusal());
    write_private(&config, "rings = 2\n[tags]\nrole = \"new\"\n");
    write_private(&keys, "half a k");
    assert!(refusal().contains(&format!("{keys}:1")), "{}", refusal());
    assert!(tags().contains("old"));

    write_private(&keys, FIRST);
    let reported = stdout(&mut agent.ask(&["reload"]));
    assert_eq!(reported, "Reloaded. Restart the agent to apply: rings.\n");
    assert!(tags().contains("new"));
}

#[test]
fn reload_is_refused_while_the_agent_waits_for_its_app() {
    let dir = TestDir::new();
    let socket = dir.join("n1.sock");
    let mut command = muster(&["agent", "--bind", "127.0.0.1:0", "--require", "web"]);
    let agent = Running::start(command.args(["--socket", &socket]));
    let waits = |line: &str| line.contains("waiting-for-app");
    agent.stdout.line("its start", waits);
    let refused = output(&mut muster(&["reload", "--socket", &socket]));
    let text = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && text.contains("web"), "{text}");
}

#[test]
fn an_edited_key_file_is_loaded_without_a_signal() {
    let dir = TestDir::new();
    let keys = dir.join("keys");
    write_private(&keys, FIRST);
    let agent = Agent::start_with(&dir, "n1", &["--key-file", &keys]);
    write_private(&keys, &[FIRST, SECOND].concat());
    wait_for_keys_of(&agent, &keys);
}

/// The kubelet writes a new directory, and renames a symbolic link to it over `..data`.
#[test]
fn a_secret_that_the_kubelet_updates_is_loaded() {
    let dir = TestDir::new();
    let project = |version: &str, text: &str| {
        fs::create_dir(dir.join(version)).expect("a folder");
        write_private(&dir.join(&format!("{version}/keys")), text);
        symlink(version, dir.join("..data_tmp")).expect("a link");
        fs::rename(dir.join("..data_tmp"), dir.join("..data")).expect("it is replaced");
    };
    project("..1", FIRST);
    let keys = dir.join("keys");
    symlink("..data/keys", &keys).expect("a link");
    let agent = Agent::start_with(&dir, "n1", &["--key-file", &keys]);
    project("..2", &[SECOND, FIRST].concat());
    fs::remove_dir_all(dir.join("..1")).expect("it is ours");
    wait_for_keys_of(&agent, &keys);
}
