//! Consul's read API. `tests/system/services` compares it with that of a real Consul.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread;

use muster_client::Request;
use muster_tests::{Agent, TestDir, stdout, wait_for};
use serde_json::{Value, json};

const LISTEN: [&str; 2] = ["--consul-http", "127.0.0.1:0"];

/// Returns the status, `X-Consul-Index` and the body.
pub(crate) fn consul(addr: &str, request: &str) -> (u16, u64, String) {
    send(addr, request, "", "")
}

pub(crate) fn send(addr: &str, request: &str, headers: &str, body: &str) -> (u16, u64, String) {
    let mut stream = TcpStream::connect(addr).expect("it listens");
    let headers = format!(
        "{headers}Connection: close\r\nContent-Length: {}",
        body.len()
    );
    let request = format!("{request} HTTP/1.1\r\nHost: {addr}\r\n{headers}\r\n\r\n{body}");
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head");
    let index = head
        .lines()
        .find_map(|line| line.strip_prefix("X-Consul-Index: ")?.parse().ok());
    (
        head[9..12].parse().expect("a status"),
        index.unwrap_or(0),
        body.to_owned(),
    )
}

/// Waits until one field of all elements of a list reads as expected.
fn wait_for_list(agent: &Agent, route: &str, field: &str, expected: &Value) {
    let addr = agent.status_field("consul_http");
    let get = || consul(&addr, &format!("GET /v1/{route}")).2;
    wait_for(&format!("{expected} in {route}"), get, || {
        let list: Vec<Value> = serde_json::from_str(&get()).ok()?;
        let fields: Value = list.iter().map(|one| one.pointer(field).cloned()).collect();
        (fields == *expected).then_some(())
    });
}

/// Two members, each with an endpoint of `web`. The first has the only vote.
fn pair(dir: &TestDir) -> (Agent, Agent) {
    let service = r#"service = [{ name = "web", port = 80, check = "none" }]"#;
    let config = dir.script("muster.toml", service);
    let flags = [&LISTEN[..], &["--restart-grace", "0s", "--config", &config]].concat();
    let first = Agent::start_with(dir, "n1", &flags);
    let seed = first.status_field("addr");
    let join = ["--non-voting", "--join", &seed];
    let second = Agent::start_with(dir, "n2", &[&flags[..], &join].concat());
    first.wait_for_endpoints("web passing, web passing");
    (first, second)
}

#[test]
fn consuls_api_has_an_index_per_service_and_refuses_what_it_cannot_answer() {
    let dir = TestDir::new();
    let flags = ["--consul-http", "127.0.0.1:0", "--restart-grace", "0s"];
    let agent = Agent::start_with(&dir, "n1", &flags);
    let addr = agent.status_field("consul_http");
    let _web = [
        agent.register("a", "web", &["x", "y"]),
        agent.register("b", "web", &["x"]),
    ];
    agent.wait_for_endpoints("a passing, b passing");
    let get = |query: &str| consul(&addr, &format!("GET /v1/health/service/web?{query}"));
    let statuses = |query: &str| -> Vec<Value> {
        let entries: Vec<Value> = serde_json::from_str(&get(query).2).expect("a list");
        entries
            .iter()
            .map(|entry| entry["Checks"][1]["Status"].clone())
            .collect()
    };
    assert_eq!(statuses("tag=x&tag=y&stale&cached&dc=muster"), ["passing"]);

    let (_, index, _) = get("");
    let _db = agent.register("db", "db", &[]);
    assert_eq!(get(&format!("index={index}&wait=50ms")).1, index);
    thread::scope(|scope| {
        let changed = scope.spawn(|| statuses(&format!("index={index}&wait=1m")));
        agent
            .client()
            .drain(Some("b"), true)
            .expect("it is a service");
        assert_eq!(changed.join().expect("no panic"), ["passing", "critical"]);
    });
    assert_eq!(statuses("passing"), ["passing"]);

    let refusals = [
        ("GET /v1/session/list", 501, "no sessions"),
        ("GET /v1/kv/x?recurse", 501, "no KV store"),
        ("GET /v1/query", 501, "does not serve"),
        ("GET /v1/catalog/services?consistent", 200, "web"),
        ("PUT /v1/agent/service/register", 405, "read-only"),
        (
            "GET /v1/catalog/services?consistent&stale",
            400,
            "consistent",
        ),
        ("GET /v1/catalog/services?filter=x", 400, "filter"),
        ("GET /v1/catalog/services?dc=other", 400, "datacenter"),
    ];
    for (request, expected, hint) in refusals {
        let (status, _, text) = consul(&addr, request);
        assert!(
            status == expected && text.contains(hint),
            "{request}: {status} {text}"
        );
    }

    let (_, index, _) = get("");
    drop(agent);
    let agent = Agent::start_with(&dir, "n1", &flags);
    let addr = agent.status_field("consul_http");
    let answered =
        || Some(consul(&addr, "GET /v1/health/service/web")).filter(|answer| answer.0 == 200);
    assert!(wait_for("an answer", String::new, answered).1 > index);
}

#[test]
fn a_dead_member_is_critical_until_an_operator_removes_it() {
    let dir = TestDir::new();
    let (first, mut second) = pair(&dir);
    let seed = first.status_field("addr");
    let join = ["--non-voting", "--join", &seed];
    let third = Agent::start_with(&dir, "n3", &[&LISTEN[..], &join].concat());
    third.wait_for_endpoints("web passing, web passing");
    let targets = |query: &str| {
        let path = format!("/v1/sd/prometheus?{query}");
        let request = Request::new("GET", &path);
        let response = first.client().request(&request).expect("a response");
        String::from_utf8_lossy(response.body())
            .matches("\"n2\"")
            .count()
    };
    second.crash();
    first.wait_for_endpoints("web passing");
    let checks = json!(["serfHealth", "service:web"]);
    wait_for_list(&first, "health/state/critical", "/CheckID", &checks);
    wait_for_list(
        &first,
        "health/service/web",
        "/Checks/0/Status",
        &json!(["passing", "critical"]),
    );
    wait_for_list(
        &first,
        "health/service/web?passing",
        "/Node/Node",
        &json!(["n1"]),
    );
    wait_for_list(&first, "agent/members", "/Status", &json!([1, 4, 1]));
    assert_eq!([targets("all=true"), targets("")], [1, 0]);
    stdout(&mut third.ask(&["remove", "n2"]));
    wait_for_list(&first, "health/state/critical", "/CheckID", &json!([]));
    assert_eq!(targets("all=true"), 0);
}

#[test]
fn a_member_that_is_stopped_raises_no_alert() {
    let dir = TestDir::new();
    let (first, second) = pair(&dir);
    stdout(&mut second.ask(&["leave"]));
    wait_for_list(&first, "agent/members", "/Status", &json!([1, 3]));
    wait_for_list(&first, "health/state/any", "/Node", &json!(["n1", "n1"]));
}

#[test]
fn each_agent_is_nearest_to_itself_and_a_consistent_read_needs_the_coordinator() {
    let dir = TestDir::new();
    let (mut first, second) = pair(&dir);
    let route = "catalog/service/web?consistent&near=_agent";
    wait_for_list(&first, route, "/Node", &json!(["n1", "n2"]));
    wait_for_list(&second, route, "/Node", &json!(["n2", "n1"]));
    wait_for_list(
        &second,
        "status/peers",
        "",
        &json!([first.status_field("addr")]),
    );
    first.running.kill();
    let addr = second.status_field("consul_http");
    assert_eq!(consul(&addr, &format!("GET /v1/{route}")).0, 500);
    assert_eq!(consul(&addr, "GET /v1/catalog/service/web").0, 200);
}

#[test]
fn failing_endpoints_are_an_answer_just_after_the_cluster_has_formed() {
    let dir = TestDir::new();
    let service = r#"service = [{ name = "web", port = 80, check = { exec = "exit 2" } }]"#;
    let flags = [
        "--restart-grace",
        "5m",
        "--config",
        &dir.script("muster.toml", service),
    ];
    let agent = Agent::start_with(&dir, "n1", &[&LISTEN[..], &flags].concat());
    agent.wait_for_endpoints("web check-failed");
    let addr = agent.status_field("consul_http");
    let routes = [
        "catalog/service/web",
        "health/service/web?passing",
        "health/service/new",
    ];
    let statuses = routes.map(|route| consul(&addr, &format!("GET /v1/{route}")).0);
    assert_eq!(statuses, [200, 200, 503]);
}

#[test]
fn a_query_by_hash_waits_until_the_service_changes() {
    let dir = TestDir::new();
    let agent = Agent::start_with(
        &dir,
        "n1",
        &[&LISTEN[..], &["--restart-grace", "0s"]].concat(),
    );
    let (addr, web) = (
        agent.status_field("consul_http"),
        agent.register("a", "web", &[]),
    );
    agent.wait_for_endpoints("a passing");
    let get = |query: &str| consul(&addr, &format!("GET /v1/agent/service/a?{query}"));
    let first: Value = serde_json::from_str(&get("hash=other&wait=10m").2).unwrap();
    let hash = first["ContentHash"].as_str().unwrap();
    let began = std::time::Instant::now();
    assert_eq!(get(&format!("hash={hash}&wait=200ms")).0, 200);
    assert!(began.elapsed().as_millis() >= 200);
    thread::scope(|scope| {
        let changed = scope.spawn(|| get(&format!("hash={hash}&wait=10m")));
        drop(web);
        assert_eq!(changed.join().unwrap().0, 404);
    });
}
