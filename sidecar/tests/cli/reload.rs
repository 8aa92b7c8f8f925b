//! Reloading the settings and the key file.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::time::Duration;

use muster_tests::{Agent, Running, TestDir, muster, output, stdout, wait_for};
use rustix::process::Signal;
use serde_json::Value;

use crate::consul::send;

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
    assert!(refusal().contains("cannot change rings"), "{}", refusal());
    assert!(tags().contains("new"));
}

#[test]
fn reload_changes_who_may_use_the_network_listeners() {
    let dir = TestDir::new();
    let config = dir.script("muster.toml", "");
    let flags = ["--http=127.0.0.1:0", "--consul-http=127.0.0.1:0"];
    let agent = Agent::start_with(&dir, "n1", &[&flags[..], &["--config", &config]].concat());
    agent.wait_until_ready();
    let (http, consul) = (
        agent.status_field("http"),
        agent.status_field("consul_http"),
    );
    let open = |address: &str, request: &str| {
        let mut stream = TcpStream::connect(address).expect("the agent listens");
        let patience = Some(Duration::from_secs(10));
        stream.set_read_timeout(patience).expect("it is valid");
        write!(stream, "{request} HTTP/1.0\r\nHost: ops.example\r\n\r\n").expect("it reads");
        let mut start = [0; 12];
        stream.read_exact(&mut start).expect("it responds");
        (start.ends_with(b"200"), stream)
    };
    let allowed = || {
        let write = send(&consul, "PUT /v1/agent/maintenance?enable=false", "", "");
        let named = [
            (&http, "GET /v1/members"),
            (&consul, "GET /v1/status/peers"),
        ];
        (
            named.map(|(address, request)| open(address, request).0),
            write.0 == 200,
        )
    };
    let reload = |text: &str| {
        dir.script("muster.toml", text);
        stdout(&mut agent.ask(&["reload"]));
    };
    assert_eq!(allowed(), ([false; 2], false));
    reload("http_hosts = 'ops.example'\nconsul_write_from = '127.0.0.1'");
    assert_eq!(allowed(), ([true; 2], true));
    let (is_open, mut events) = open(&http, "GET /v1/events");
    reload("");
    assert_eq!(allowed(), ([false; 2], false));
    assert!(is_open && events.read_to_end(&mut Vec::new()).is_ok());
}

/// The agent starts a new instance without exiting when its name is free again.
#[test]
fn a_new_instance_keeps_the_reloaded_settings() {
    let (dir, other_dir) = (TestDir::new(), TestDir::new());
    let seed = Agent::start(&dir, "n1");
    let addr = seed.status_field("addr");
    let flags = ["--non-voting", "--readmission=100ms", "--join", &addr];
    let config = dir.script("muster.toml", "consul_write_from = '127.0.0.1'");
    let own = ["--config", &config, "--consul-http=127.0.0.1:0"];
    let agent = Agent::start_with(&dir, "twin", &[&flags[..], &own].concat());
    agent.wait_until_ready();
    dir.script("muster.toml", "");
    stdout(&mut agent.ask(&["reload"]));
    let instance = agent.status()["instance"].clone();

    agent.running.signal(Signal::STOP);
    stdout(&mut seed.ask(&["remove", "twin", "--force"]));
    let mut usurper = Agent::start_with(&other_dir, "twin", &flags);
    usurper.wait_until_ready();
    agent.running.signal(Signal::CONT);
    let logged = |event: &str| {
        agent
            .running
            .stdout
            .line(event, |line| line.contains(event))
    };
    logged("name-taken");
    usurper.stop();
    logged("name-free");

    assert_ne!(agent.status()["instance"], instance);
    let consul = agent.status_field("consul_http");
    let write = send(&consul, "PUT /v1/agent/maintenance?enable=false", "", "");
    assert_eq!(write.0, 405, "{write:?}");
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
