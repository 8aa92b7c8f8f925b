//! The listener that serves only the health checks and the metrics.

use std::io::{Read, Write};
use std::net::TcpStream;

use muster_tests::{Agent, Running, TestDir, muster, stdout, wait_for};

fn get(addr: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(addr).expect("the agent listens");
    let request = format!("GET {path} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("it is text");
    response
}

#[test]
fn the_monitoring_address_reveals_no_tags_or_values_and_serves_no_other_route() {
    let flags = [
        "--monitoring-http=127.0.0.1:0",
        "--http=127.0.0.1:0",
        "--tag=customer=s3cret",
    ];
    let agent = Agent::start_with(&TestDir::new(), "n1", &flags);
    agent.wait_until_ready();
    let is_start = |line: &str| line.contains(" monitoring-started ");
    let line = agent.running.stdout.line("the listener", is_start);
    let (_, addr) = line.split_once("addr=").expect("it logs its address");
    let lock = ["lock", "db", "--value=s3cret", "--", "sleep", "600"];
    let _holder = Running::start(muster(&lock).env("MUSTER_SOCKET", &agent.socket));
    wait_for("the lock's value", String::new, || {
        let locks = stdout(&mut agent.ask(&["locks", "--output=json"]));
        locks.contains("s3cret").then_some(())
    });

    let api = agent.status_field("http");
    let description = get(&api, "/v1/openapi.json");
    let (_, description) = description.split_once("\r\n\r\n").expect("it has a body");
    let description: serde_json::Value = serde_json::from_str(description).expect("it is JSON");
    let routes = description["paths"].as_object().expect("it has paths");
    let mut served = Vec::new();
    for path in routes.keys().map(String::as_str).chain(["/", "/ui/"]) {
        let response = get(addr, &path.replace(['{', '}'], ""));
        assert!(!response.contains("s3cret"), "{path}: {response}");
        if !response.starts_with("HTTP/1.1 403 ") {
            assert!(response.starts_with("HTTP/1.1 200 "), "{path}: {response}");
            served.push(path);
        }
    }
    served.sort_unstable();
    assert_eq!(served, ["/healthz", "/metrics", "/readyz"]);
    assert!(get(&api, "/v1/members").contains("s3cret"));
}
