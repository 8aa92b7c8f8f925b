//! Consul's JSON and HCL files in `service_dir`.

use std::fs;

use muster_tests::{Agent, TestDir, muster, output, stdout};

const WEB: &str = r#"service { id = "web-1", name = "web", port = 80, meta { rack = "r1" } }"#;

/// Writes files into the service directory, and returns its path.
fn write(dir: &TestDir, files: &[(&str, &str)]) -> String {
    let path = dir.join("consul.d");
    fs::create_dir_all(&path).expect("it is created");
    for (name, text) in files {
        fs::write(format!("{path}/{name}"), text).expect("it is written");
    }
    path
}

fn doctor(path: &str) -> (Option<i32>, String) {
    let report = output(&mut muster(&["doctor", "--service-dir", path]));
    (
        report.status.code(),
        String::from_utf8_lossy(&report.stdout).into_owned(),
    )
}

#[test]
fn a_separate_check_applies_to_the_service_of_a_later_file() {
    let dir = TestDir::new();
    let json = r#"{"services": [{"name": "bastion"}, {"Name": "db", "Port": 5432}]}"#;
    let path = write(
        &dir,
        &[
            ("web.hcl", WEB),
            ("more.json", json),
            ("consul.hcl", "server = false"),
        ],
    );
    let agent = Agent::start_with(&dir, "n1", &["--service-dir", &path]);
    let endpoints = agent.wait_for_endpoints("bastion passing, db passing, web-1 passing");
    assert_eq!(endpoints[2].meta["rack"], "r1");

    let check = r#"check {
        name = "broken", service_id = "web-1", args = ["sh", "-c", "exit 2"], interval = "1s"
    }"#;
    write(&dir, &[("a.hcl", check)]);
    stdout(&mut agent.ask(&["reload"]));
    agent.wait_for_endpoints("bastion passing, db passing, web-1 check-failed");

    write(&dir, &[("b.hcl", check)]);
    let refusal = agent.refusal(&["reload"]);
    assert!(
        refusal.contains("b.hcl:1:1") && refusal.contains("already has"),
        "{refusal}"
    );
}

#[test]
fn the_settings_of_consuls_agent_are_named_without_their_values() {
    let dir = TestDir::new();
    let settings = "# Agent\nencrypt = \"hush\"\nports { dns = -1 }";
    let path = write(
        &dir,
        &[
            ("web.hcl", WEB),
            ("consul.hcl", settings),
            ("consul.env", ""),
            ("old.hcl", "# none"),
        ],
    );
    let (status, report) = doctor(&path);
    assert!(
        status == Some(0) && report.contains("1 ok, 1 warn, 0 fail"),
        "{report}"
    );
    for text in [
        report,
        stdout(&mut muster(&["settings", "--service-dir", &path])),
    ] {
        assert!(text.contains("consul.hcl:2:1"), "{text}");
        assert!(
            text.contains("ignores encrypt, ports") && !text.contains("hush"),
            "{text}"
        );
    }
}

#[test]
fn a_listener_does_not_serve_what_consuls_settings_withhold() {
    let (dns, http) = ("--dns=127.0.0.1", "--consul-http=127.0.0.1");
    let only_passing = "dns_config { only_passing = true }";
    let acl = r#"{"acl": [{"enabled": true, "default_policy": "deny"}]}"#;
    let blocked = r#"http_config { block_endpoints = ["/v1/agent"] }"#;
    for (text, flags, is_refused) in [
        (only_passing, &[dns][..], true),
        (only_passing, &[dns, "--dns-only-passing=false"], false),
        (only_passing, &[http], false),
        (acl, &[http], true),
        (acl, &[dns], true),
        (acl, &["--http=127.0.0.1"], true),
        (acl, &[], false),
        (&acl.replace("deny", "allow"), &[dns, http], false),
        (blocked, &[http], true),
        (
            r#"service { name = "a", tags = ["${TEXT}"] }"#,
            &[dns],
            false,
        ),
    ] {
        let dir = TestDir::new();
        let path = write(&dir, &[("consul.hcl", text)]);
        let ended = output(muster(&["settings", "--service-dir", &path]).args(flags));
        let error = String::from_utf8_lossy(&ended.stderr);
        let expected = (Some(if is_refused { 2 } else { 0 }), is_refused);
        let found = (ended.status.code(), error.contains("consul.hcl:1:"));
        assert_eq!(found, expected, "{text} {flags:?}: {error}");
    }
}

#[test]
fn doctor_names_the_file_and_the_line_of_a_mistake() {
    let grpc = r#"{"service": {"name": "a", "checks": [{"ttl": "9s"}, {"interval": "1s",
        "grpc": "localhost:1"}]}}"#;
    let mesh = "service { name = \"a\"\n connect { sidecar_service {} } }";
    let orphan = "\ncheck { name = \"c\", ttl = \"9s\", service_id = \"web\" }";
    for (name, text, cause) in [
        ("x.json", grpc, "grpc"),
        ("x.json", "\n[]", "expected an object"),
        ("x.hcl", mesh, "connect"),
        ("x.hcl", orphan, "no file defines"),
        ("x.hcl", "service { name = \"a\"\n port = 80000 }", "65535"),
        ("x.hcl", "\nservice { name = \"web-1\" }", "another id"),
    ] {
        let dir = TestDir::new();
        let (status, report) = doctor(&write(&dir, &[("web.hcl", WEB), (name, text)]));
        let failure = report.lines().find(|line| line.starts_with("fail"));
        let place = format!("{name}:2:");
        assert!(
            failure.is_some_and(|line| line.contains(&place) && line.contains(cause)),
            "{report}"
        );
        assert_eq!(status, Some(1));
    }
}
