//! `muster settings`, and the commands that refuse a mistake in the settings.

use std::fs;
use std::net::TcpListener;

use muster_sidecar::internal::AgentSettings;
use muster_tests::{Agent, TestDir, muster, output, stdout, wait_for};
use serde_json::{Value, json};

/// A value other than the default for each setting that is not a plain number or duration.
const FILE: &str = r#"
cluster = "c"
name = "it's \"n1\""
bind = "10.0.0.1"
advertise = "[fd00::1]:8000"
join = "db1, db2:1"
tags = { zone = "a", "a.b 'c' \"d\"" = "x # y", "ü" = "" }
key_file = "/etc/keys\nname = 1"
key_grace = "36h"
plaintext = "accept"
data_dir = 'C:\data'
require = "web"
socket = "/run/s"
socket_mode = 0o600
socket_group = "0"
read_users = ["0"]
read_groups = ["0"]
allow_users = ["root", "1"]
allow_groups = ["1"]
http = "127.0.0.1"
http_hosts = ["DB1"]
log_level = "debug"
log_format = "json"
preset = "wan"
period = "1s 500ms"
voters = 3
"#;

/// The loaded settings, without the record of where they came from.
fn loaded(text: &str) -> String {
    let settings = AgentSettings::from_toml("muster.toml", text);
    let settings = settings.unwrap_or_else(|error| panic!("{error}\n{text}"));
    let shown = format!("{settings:?}");
    let (values, _) = shown
        .split_once("given: Layers")
        .expect("the sources follow the values");
    format!("{values}{:?}", settings.protocol())
}

/// An agent that accepts its settings then exits with status 1, because the socket is in use.
fn with_socket_of(agent: &Agent, command: &str) -> std::process::Command {
    agent.ask(&[command, "--bind=127.0.0.1:0"])
}

/// The texts of the findings of one check of `muster doctor`.
fn findings(command: &mut std::process::Command, check: &str) -> Vec<String> {
    let report = output(command.args(["--output", "json"]));
    let report: Value = serde_json::from_slice(&report.stdout).expect("JSON");
    let all = report["findings"].as_array().expect("a list").iter();
    all.filter(|finding| finding["check"] == check)
        .map(|finding| format!("{} {}", finding["grade"], finding["found"]))
        .collect()
}

#[test]
fn the_output_is_a_settings_file_with_the_same_effect() {
    let dir = TestDir::new();
    let path = dir.join("muster.toml");
    let marked = "name = 'literal:$A'\njoin = ['literal:$B']\n[tags]\nlease = 'literal:1s'\n\
                  dn = 'literal:cn=a,ou=b'\nmark = 'literal:literal:'\n[[service]]\nname = 'web'\n\
                  port = 1\ntags = ['literal:$C']\ncheck.exec = 'test $D'\nmeta.check = 'literal:~'";
    for text in ["", FILE, "non_voting = true", marked] {
        fs::write(&path, text).expect("the folder is writable");
        let printed = stdout(&mut muster(&["settings", "--config", &path]));
        assert_eq!(loaded(&printed), loaded(text), "{printed}");
        for name in AgentSettings::names() {
            let mut lines = printed.lines().map(|line| line.trim_start_matches("# "));
            let is_listed = lines.any(|line| line.split([' ', '.']).next() == Some(name));
            assert!(is_listed, "{name} is missing:\n{printed}");
        }
    }
}

#[test]
fn each_setting_is_printed_with_its_source() {
    let dir = TestDir::new();
    let path = dir.join("muster.toml");
    let text = "rings = 2\nperiod = \"2s\"\njoin = [\"a\"]\ntags = { x = \"1\", y = \"1\" }\n";
    fs::write(&path, text).expect("the folder is writable");
    let settings = |format: &str| {
        let mut command = muster(&["settings", "--output", format, "--socket", "/s"]);
        command.args(["--period", "3s", "--tag", "y=2", "--preset", "wan"]);
        command.env("MUSTER_CONFIG", &path);
        stdout(command.envs([("MUSTER_PERIOD", "4s"), ("MUSTER_JOIN", "b,c")]))
    };
    let printed: Value = serde_json::from_str(&settings("json")).expect("JSON");
    for (name, value, source) in [
        ("rings", json!(2), format!("{path}:1:9").as_str()),
        ("period", json!("3s"), "--period"),
        ("join", json!(["b:7946", "c:7946"]), "MUSTER_JOIN"),
        ("tags.x", json!("1"), format!("{path}:4:14").as_str()),
        ("tags.y", json!("2"), "--tag"),
        ("socket", json!("/s"), "--socket"),
        ("lease", json!("8s"), "preset wan"),
        ("cluster", json!("muster"), "default"),
        ("http", Value::Null, "default"),
    ] {
        let expected = json!({"value": value, "source": source});
        assert_eq!(printed["settings"][name], expected, "{name}");
    }
    let toml = settings("toml");
    let is_period =
        |line: &str| line.starts_with("period = \"3s\"") && line.ends_with("# --period");
    assert!(toml.lines().any(is_period), "{toml}");
    let invalid = output(&mut muster(&["settings", "--period", "soon"]));
    assert_eq!(invalid.status.code(), Some(2), "{invalid:?}");
}

#[test]
fn a_misplaced_key_is_refused_everywhere() {
    let dir = TestDir::new();
    fs::create_dir(dir.join("services")).expect("the folder is writable");
    let (settings, service) = (dir.join("muster.toml"), dir.join("services/web.toml"));
    let valid = [
        (
            &settings,
            format!("service_dir = '{}'\n[tags]\n", dir.join("services")),
        ),
        (&service, "port = 80\n[meta]\n".to_owned()),
    ];
    let write = |path: &str, text: &str| fs::write(path, text).expect("the folder is writable");
    valid.iter().for_each(|(path, text)| write(path, text));
    let agent = Agent::start_with(&dir, "n1", &["--config", &settings]);
    let mistakes = [
        ("lease = '10s'", "muster.toml:3:9: lease is below [tags]"),
        ("check = 'http:/up'", "web.toml:3:9: check is below [meta]"),
    ];
    for ((path, text), (line, expected)) in valid.iter().zip(mistakes) {
        write(path, &format!("{text}{line}"));
        for command in ["agent", "settings"] {
            let refused = output(with_socket_of(&agent, command).args(["--config", &settings]));
            assert_eq!(refused.status.code(), Some(2), "{refused:?}");
            assert!(String::from_utf8_lossy(&refused.stderr).contains(expected));
        }
        assert!(agent.refusal(&["reload"]).contains(expected));
        let found = findings(&mut agent.ask(&["doctor"]), "config").join("\n");
        assert!(
            found.starts_with("\"fail\"") && found.contains(expected),
            "{found}"
        );
        write(path, text);
    }
}

#[test]
fn an_agent_does_not_start_with_its_seeds_in_another_variable() {
    let seed = Agent::start(&TestDir::new(), "n1");
    let refused =
        output(with_socket_of(&seed, "agent").env("MUSTER_SEEDS", seed.status_field("addr")));
    assert_eq!(refused.status.code(), Some(2), "{refused:?}");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("MUSTER_JOIN"));
}

#[test]
fn doctor_tells_loopback_seeds_with_the_same_port_apart() {
    let dir = TestDir::new();
    let free = TcpListener::bind("127.77.1.1:0").expect("a free port");
    let port = free.local_addr().expect("it is bound").port();
    drop(free);
    let seeds = [1, 2, 3].map(|host| format!("127.77.1.{host}:{port}"));
    let start = |name: &str, bind: &str| {
        Agent::start_with(&dir, name, &["--bind", bind, "--join", &seeds.join(",")])
    };
    let _agents = [start("n1", &seeds[0]), start("n2", &seeds[1])];
    let socket = dir.join("n1.sock");
    let doctor = || findings(&mut muster(&["doctor", "--socket", &socket]), "seeds");
    let found = wait_for(
        "one working and one failed seed",
        || doctor().join("\n"),
        || {
            let found = doctor();
            let is_settled = found.get(1)?.starts_with("\"ok\"") && found[2].contains("refuses");
            is_settled.then_some(found)
        },
    );
    let is_itself = found.iter().map(|text| text.contains("this member itself"));
    assert_eq!(is_itself.collect::<Vec<_>>(), [true, false, false]);
}
