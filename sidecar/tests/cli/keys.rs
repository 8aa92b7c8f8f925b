//! Tests of `muster keys`.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::process::{Command, Output, Stdio};

use muster_tests::{Agent, Running, TestDir, muster, output, signal, stdout, wait_for};
use serde_json::Value;

use rustix::process::Signal;

const SECRET: &str = "q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k=";

fn generate(path: &str) {
    stdout(&mut muster(&["keys", "generate", path]));
}

/// A single agent whose key file is in a separate directory, which a test can move away.
fn encrypted_agent(dir: &TestDir) -> (Agent, String) {
    fs::create_dir(dir.join("etc")).expect("a temporary directory");
    let file = dir.join("etc/keys");
    generate(&file);
    (Agent::start_with(dir, "n1", &["--key-file", &file]), file)
}

fn list(agent: &Agent) -> Value {
    let text = stdout(&mut agent.ask(&["keys", "list", "--output", "json"]));
    serde_json::from_str(&text).expect("valid JSON")
}

fn states(keys: &Value) -> Vec<String> {
    let keys = keys["keys"].as_array().expect("a list");
    keys.iter()
        .map(|key| key["state"].as_str().expect("a string").to_owned())
        .collect()
}

fn id(keys: &Value, at: usize) -> String {
    keys["keys"][at]["id"].as_str().expect("an id").to_owned()
}

fn refused(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success(), "{text}");
    text
}

fn with_input(command: &mut Command, text: &str) -> Output {
    let command = command.stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.stdout(Stdio::piped()).spawn().expect("it starts");
    let mut stdin = process.stdin.take().expect("it was requested");
    stdin.write_all(text.as_bytes()).expect("it reads");
    drop(stdin);
    process.wait_with_output().expect("it ends")
}

#[test]
fn add_use_and_remove_update_the_key_file() {
    let dir = TestDir::new();
    let (agent, file) = encrypted_agent(&dir);
    let before = fs::read_to_string(&file).expect("a key file");
    let added = with_input(&mut agent.ask(&["keys", "add", "-"]), SECRET);
    let printed = String::from_utf8_lossy(&added.stdout).into_owned();
    assert!(
        added.status.success() && printed.contains("new      1 of 1"),
        "{added:?}"
    );
    let keys = list(&agent);
    assert_eq!(states(&keys), ["primary", "new"]);
    assert_eq!(keys["encrypted"], true);
    let (old, new) = (id(&keys, 0), id(&keys, 1));
    stdout(&mut agent.ask(&["keys", "use", &new]));
    let refusal = refused(&output(&mut agent.ask(&["keys", "remove", &new])));
    assert!(refusal.contains("is the primary key"), "{refusal}");
    stdout(&mut agent.ask(&["keys", "remove", &old, "--grace", "1h"]));
    assert_eq!(states(&list(&agent)), ["primary", "retired"]);
    let text = fs::read_to_string(&file).expect("a key file");
    assert!(text.contains(SECRET) && text.contains(before.trim()) && text.contains("until="));
    let mode = fs::metadata(&file).expect("it exists").mode() & 0o777;
    assert_eq!(mode, 0o600);
    stdout(&mut agent.ask(&["keys", "remove", &old, "--grace", "0s"]));
    let text = fs::read_to_string(&file).expect("a key file");
    assert!(text.contains(SECRET) && !text.contains(before.trim()));
    let listed = stdout(&mut muster(&["keys", "list", &file]));
    assert_eq!(listed, format!("{new}  encrypts and decrypts\n"));
    let log = agent.running.stdout.get() + &agent.running.stderr.get();
    assert!(
        !log.contains(SECRET) && !log.contains(before.trim()),
        "{log}"
    );
    assert!(log.contains("keys-kept") && log.contains(&new), "{log}");
}

#[test]
fn rotation_replaces_the_key_and_resumes_after_an_interruption() {
    let dir = TestDir::new();
    let (agent, _) = encrypted_agent(&dir);
    let first = id(&list(&agent), 0);
    let printed = stdout(&mut agent.ask(&["keys", "rotate", "--grace", "1h"]));
    for line in [
        "1/3 added: all 1",
        "2/3 used: all 1",
        "3/3 removed: members that are offline",
    ] {
        assert!(printed.contains(line), "{printed}");
    }
    let keys = list(&agent);
    assert_eq!(states(&keys), ["primary", "retired"]);
    let second = id(&keys, 0);
    assert_eq!(id(&keys, 1), first);
    // Simulate an interruption after the first step, and then after the second.
    with_input(&mut agent.ask(&["keys", "add", "-"]), SECRET);
    let third = id(&list(&agent), 1);
    let third = if third == first {
        id(&list(&agent), 2)
    } else {
        third
    };
    let printed = stdout(&mut agent.ask(&["keys", "rotate", "--grace", "2h"]));
    assert!(
        printed.starts_with(&format!("Resuming the rotation to key {third}")),
        "{printed}"
    );
    let keys = list(&agent);
    assert_eq!(id(&keys, 0), third);
    assert_eq!(states(&keys), ["primary", "retired", "retired"]);
    stdout(&mut agent.ask(&["keys", "use", &second]));
    let printed = stdout(&mut agent.ask(&["keys", "rotate"]));
    assert!(
        printed.starts_with(&format!("Resuming the rotation to key {second}")),
        "{printed}"
    );
    // No member is absent, so the last key got no grace.
    assert_eq!(states(&list(&agent)), ["primary", "retired"]);
    assert_eq!(id(&list(&agent), 1), first);
}

/// A cluster of two agents, each with its own copy of the key file.
fn two_encrypted_agents(dir: &TestDir) -> [Agent; 2] {
    let files = ["one", "two"].map(|name| {
        fs::create_dir(dir.join(name)).expect("a temporary directory");
        dir.join(&format!("{name}/keys"))
    });
    generate(&files[0]);
    fs::copy(&files[0], &files[1]).expect("the test owns the directory");
    let first = Agent::start_with(dir, "n1", &["--key-file", &files[0]]);
    let status = stdout(&mut first.ask(&["status", "--output", "json"]));
    let status: Value = serde_json::from_str(&status).expect("valid JSON");
    let seed = status["addr"].as_str().expect("an address");
    let more = ["--key-file", &files[1], "--join", seed];
    let second = Agent::start_with(dir, "n2", &more);
    let both = || list(&first)["members"].as_array().map(Vec::len) == Some(2);
    wait_for("a cluster of two", String::new, || both().then_some(()));
    [first, second]
}

#[test]
fn concurrent_rotations_converge_on_one_key() {
    let dir = TestDir::new();
    let agents = two_encrypted_agents(&dir);
    for _ in 0..4 {
        let before = id(&list(&agents[0]), 0);
        let running = agents
            .each_ref()
            .map(|agent| Running::start(&mut agent.ask(&["keys", "rotate", "--grace", "0s"])));
        for mut rotation in running {
            let status = rotation.wait();
            let printed = rotation.stdout.complete() + &rotation.stderr.complete();
            assert!(status.success() && printed.contains("key"), "{printed}");
        }
        let after = agents.each_ref().map(list);
        let ids = after.each_ref().map(|keys| id(keys, 0));
        assert!(ids[0] == ids[1] && ids[0] != before, "{after:?}");
        stdout(&mut agents[1].ask(&["keys", "rotate", "--grace", "0s"]));
        assert_eq!(states(&list(&agents[0])), ["primary"]);
    }
}

#[test]
fn a_file_that_an_operator_edits_is_not_overwritten() {
    let dir = TestDir::new();
    let (agent, file) = encrypted_agent(&dir);
    let edited = fs::read_to_string(&file).expect("a key file") + SECRET;
    // The agent would load a finished edit by itself.
    let unfinished = &edited[..edited.len() - 8];
    fs::write(&file, unfinished).expect("the test owns the file");
    let refusal = refused(&output(&mut agent.ask(&["keys", "rotate"])));
    assert!(refusal.contains("could not be written"), "{refusal}");
    let line = |word: &str| {
        let log = &agent.running.stdout;
        log.line("its log", |line| line.contains(word))
    };
    assert!(line("keys-not-kept").contains("muster reload"));
    assert_eq!(fs::read_to_string(&file).expect("a key file"), unfinished);
    fs::write(&file, &edited).expect("it is ours");
    signal(agent.running.pid(), Signal::HUP);
    line("settings-reloaded");
    assert_eq!(states(&list(&agent)), ["primary", "old"]);
    stdout(&mut agent.ask(&["keys", "rotate", "--grace", "1h"]));
    let text = fs::read_to_string(&file).expect("a key file");
    assert!(text.contains(SECRET), "the edited key still decrypts");
    // A named pipe in place of the file is reported, and does not block the agent.
    fs::remove_file(&file).expect("the test owns the file");
    let mode = rustix::fs::Mode::RUSR | rustix::fs::Mode::WUSR;
    let pipe = rustix::fs::FileType::Fifo;
    rustix::fs::mknodat(rustix::fs::CWD, &file, pipe, mode, 0).expect("a pipe");
    signal(agent.running.pid(), Signal::HUP);
    assert!(line("is a named pipe").contains("settings-refused"));
    stdout(&mut agent.ask(&["keys", "list"]));
}

#[test]
fn unwritable_key_file_fails_and_changes_nothing() {
    let dir = TestDir::new();
    let (agent, file) = encrypted_agent(&dir);
    let before = list(&agent);
    fs::rename(dir.join("etc"), dir.join("elsewhere")).expect("it can be moved");
    let refusal = refused(&output(&mut agent.ask(&["keys", "rotate"])));
    assert!(
        refusal.contains("the key file could not be written"),
        "{refusal}"
    );
    assert_eq!(list(&agent), before);
    let line = agent
        .running
        .stdout
        .line("its log", |line| line.contains("keys-not-kept"));
    assert!(
        line.contains(&file) && line.contains("write access to the file"),
        "{line}"
    );
    fs::rename(dir.join("elsewhere"), dir.join("etc")).expect("it can be moved");
    stdout(&mut agent.ask(&["keys", "rotate"]));
}

#[test]
fn the_key_that_a_users_agents_share_cannot_be_changed() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let before = list(&agent);
    assert_eq!(before["encrypted"], true);
    let refusal = refused(&output(&mut agent.ask(&["keys", "rotate"])));
    assert!(refusal.contains("--key-file"), "{refusal}");
    assert_eq!(list(&agent)["keys"], before["keys"]);
}

#[test]
fn cluster_without_keys_gets_instructions() {
    let dir = TestDir::new();
    let agent = Agent::start_with(&dir, "n1", &["--plaintext", "send"]);
    assert!(stdout(&mut agent.ask(&["keys", "list"])).contains("plaintext = \"send\""));
    assert_eq!(list(&agent)["keys"], serde_json::json!([]));
    let refusal = refused(&output(&mut agent.ask(&["keys", "rotate"])));
    assert!(refusal.contains("Encryption is off"), "{refusal}");
    let refusal = refused(&with_input(&mut agent.ask(&["keys", "add", "-"]), SECRET));
    assert!(
        refusal.contains("has no key") && !refusal.contains(SECRET),
        "{refusal}"
    );
}

#[test]
fn keys_in_arguments_and_bad_files_are_rejected_and_not_echoed() {
    let dir = TestDir::new();
    for line in [
        "keys generate",
        "keys add",
        "keys rotate",
        "keys list",
        "keys use",
        "keys remove",
        "agent --key-file",
    ] {
        let mut arguments: Vec<&str> = line.split(' ').collect();
        arguments.push(SECRET);
        let text = refused(&output(&mut muster(&arguments)));
        assert!(
            text.contains("ther users") && !text.contains(SECRET),
            "{line}: {text}"
        );
    }
    let open = dir.join("open");
    fs::write(&open, SECRET).expect("it can be written");
    fs::set_permissions(&open, fs::Permissions::from_mode(0o644)).expect("the test owns the file");
    let text = refused(&output(&mut muster(&["keys", "add", &open])));
    assert!(
        text.contains("chmod 600") && !text.contains(SECRET),
        "{text}"
    );
    let (one, two) = (dir.join("one"), dir.join("two"));
    generate(&one);
    let both = fs::read_to_string(&one).expect("a key") + SECRET;
    fs::write(&two, both).expect("it can be written");
    fs::set_permissions(&two, fs::Permissions::from_mode(0o600)).expect("the test owns the file");
    let text = refused(&output(&mut muster(&["keys", "rotate", &two])));
    assert!(text.contains("contains 2 keys"), "{text}");
}

#[test]
fn a_key_in_place_of_its_id_is_not_logged() {
    let dir = TestDir::new();
    let (agent, _) = encrypted_agent(&dir);
    let key = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";
    let mut socket = std::os::unix::net::UnixStream::connect(&agent.socket).expect("it listens");
    let request = format!("DELETE /v1/keys/{key} HTTP/1.1\r\nHost: muster\r\n\r\n");
    std::io::Write::write_all(&mut socket, request.as_bytes()).expect("it reads");
    let log = &agent.running.stdout;
    let line = log.line("the request", |line| line.contains("api-change"));
    assert!(line.contains("status=400") && !line.contains(key), "{line}");
}

#[test]
fn generate_if_missing_keeps_an_existing_key() {
    let dir = TestDir::new();
    let path = dir.join("keys");
    let generate = || {
        stdout(&mut muster(&["keys", "generate", "--if-missing", &path]));
        std::fs::read_to_string(&path).expect("the file exists")
    };
    assert_eq!(generate(), generate());
}
