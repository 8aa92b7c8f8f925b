//! The HTTP listener of a real agent.

use std::net::TcpListener;
use std::process::Command;

use muster_tests::{Agent, muster_binary};

use crate::agents;

/// The HTTP status that `curl` gets with these arguments.
fn status(agent: &Agent, path: &str, more: &[&str]) -> String {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--output", "/dev/null", "--max-time", "10"]);
    curl.args(["--write-out", "%{http_code}"]).args(more);
    let output = curl
        .arg(format!("http://{}{path}", agent.status_field("http")))
        .output();
    String::from_utf8_lossy(&output.expect("curl is installed").stdout).into_owned()
}

#[test]
fn tcp_allows_reads_but_refuses_writes_and_cross_site_requests() {
    let agent = agents::monitored("n1", &[]);
    for path in ["/v1/status", "/metrics", "/healthz", "/readyz"] {
        assert_eq!(status(&agent, path, &[]), "200", "{path}");
        let rebound = status(&agent, path, &["--header", "Host: evil.example"]);
        assert_eq!(rebound, "421", "{path}");
        let foreign = status(&agent, path, &["--header", "Origin: http://evil.example"]);
        assert_eq!(foreign, "403", "{path}");
    }
    let change = ["--request", "PUT", "--data", "1"];
    assert_eq!(status(&agent, "/v1/tags/a", &change), "403");
    assert_eq!(status(&agent, "/v1/leave", &["--request", "POST"]), "403");
}

#[test]
fn a_non_loopback_address_logs_a_warning() {
    let loopback = agents::monitored("n1", &[]);
    let log = &loopback.running.stdout;
    log.line("the formation", |line| line.contains(" member-up "));
    assert!(!log.get().contains("http-open-to-network"));
    let open = Agent::start_with(&loopback.dir, "n2", &["--http", "0.0.0.0:0"]);
    let is_warning = |line: &str| line.contains(" WARN http-open-to-network ");
    open.running.stdout.line("the warning", is_warning);
}

#[test]
fn an_address_in_use_is_an_error_that_names_the_flag() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let addr = taken.local_addr().expect("it is bound").to_string();
    let folder = tempfile::tempdir().expect("the temporary folder can be written");
    let output = Command::new(muster_binary())
        .args([
            "agent",
            "--bind",
            "127.0.0.1:0",
            "--http",
            &addr,
            "--socket",
        ])
        .arg(folder.path().join("s"))
        .output()
        .expect("the binary can be started");
    let reported = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{reported}");
    assert!(
        reported.contains(&addr) && reported.contains("--http"),
        "{reported}"
    );
    assert!(!folder.path().join("s").exists(), "the socket file stays");
}
