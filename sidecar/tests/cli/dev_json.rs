//! Tests of `muster dev --output json`.

use muster_client::Client;
use muster_tests::{Running, TestDir, muster};
use serde_json::Value;

fn start(dir: &TestDir, arguments: &[&str]) -> Running {
    let mut command = muster(&["dev", "--output", "json"]);
    Running::start(command.args(arguments).env("TMPDIR", dir.path()))
}

fn first_socket(dev: &Running) -> String {
    let line = dev.stdout.line("the cluster", |line| line.ends_with('}'));
    let ready: Value = line.parse().expect("JSON");
    assert_eq!(ready["type"], "ready");
    ready["members"][0]["socket"]
        .as_str()
        .expect("a path")
        .to_owned()
}

#[test]
fn each_command_is_answered_after_its_effect_and_the_end_of_input_cleans_up() {
    let dir = TestDir::new();
    let mut dev = start(&dir, &["--members=3"]);
    let steps = [
        ("pause n2", "done", 1, "paused"),
        ("resume n2", "done", 1, "running"),
        ("restart n2", "done", 1, "running"),
        ("kill n2", "done", 1, "exited"),
        ("kill n2", "error", 1, "exited"),
        ("explode", "error", 1, "exited"),
        ("restart n2", "done", 1, "running"),
        ("add", "done", 3, "running"),
        ("leave n4", "done", 3, "exited"),
        ("pause n1 n3", "done", 2, "paused"),
    ];
    steps.iter().for_each(|step| dev.type_line(step.0));
    dev.close_stdin();
    assert!(dev.wait().success(), "{}", dev.log());
    let text = dev.stdout.complete();
    let lines: Vec<Value> = text
        .lines()
        .map(|line| line.parse().expect("JSON"))
        .collect();
    assert_eq!(lines.len(), 1 + steps.len(), "{text}");
    for (line, (command, kind, member, process)) in lines[1..].iter().zip(steps) {
        assert_eq!([&line["command"], &line["type"]], [command, kind], "{line}");
        assert_eq!(line["members"][member]["process"], process, "{line}");
    }
    assert_ne!(lines[2]["members"][1]["pid"], lines[3]["members"][1]["pid"]);
    dir.wait_until_empty();
}

#[test]
fn parallel_clusters_are_separate_and_ready_with_their_voters() {
    let dir = TestDir::new();
    let clusters = ["auto", "1"].map(|voters| start(&dir, &["-n3", "--", "--voters", voters]));
    let status = |dev| Client::at(first_socket(dev)).status().expect("it answers");
    let [first, second] = clusters.each_ref().map(status);
    assert_eq!([first.voters.len(), second.voters.len()], [3, 1]);
    assert_ne!(first.cluster, second.cluster);
    assert_ne!(first.addr.ip(), second.addr.ip());
}

#[test]
fn a_restart_that_fails_is_answered_with_the_cause() {
    let dir = TestDir::new();
    let mut dev = start(&dir, &["--members=1"]);
    let socket = first_socket(&dev);
    std::fs::remove_file(&socket).expect("it exists");
    std::fs::write(&socket, "").expect("the path is free");
    dev.type_line("restart n1");
    dev.stdout
        .line("the error", |line| line.contains("not a socket"));
}
