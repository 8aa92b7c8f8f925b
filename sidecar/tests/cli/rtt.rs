//! Tests of `muster rtt`, and of the other reads that the web page needs.

use std::io::{Read, Write};
use std::net::TcpStream;

use muster_tests::{Agent, Running, TestDir, muster, output, stdout, wait_for, wait_for_metrics};
use serde_json::Value;

fn json(agent: &Agent, arguments: &[&str]) -> Value {
    let text = stdout(agent.ask(arguments).args(["--output", "json"]));
    serde_json::from_str(&text).expect("the agent answers")
}

/// `n1` in zone `a`, which serves HTTP, and `n2` in zone `b`.
fn two_zones(dir: &TestDir) -> [Agent; 2] {
    let first = Agent::start_with(dir, "n1", &["--tag", "zone=a", "--http", "127.0.0.1:0"]);
    let members = || json(&first, &["members"])["members"].clone();
    let seed = members()[0]["addr"]
        .as_str()
        .expect("the agent answers")
        .to_owned();
    let second = Agent::start_with(dir, "n2", &["--tag", "zone=b", "--join", &seed]);
    wait_for("two members", String::new, || members().get(1).cloned());
    [first, second]
}

fn get(addr: &str, target: &str) -> (String, Value) {
    let mut stream = TcpStream::connect(addr).expect("the agent answers");
    write!(stream, "GET {target} HTTP/1.0\r\n\r\n").expect("the agent answers");
    let mut response = String::new();
    stream
        .read_to_string(&mut response)
        .expect("the agent answers");
    let (head, body) = response.split_once("\r\n\r\n").expect("the agent answers");
    (
        head.to_owned(),
        serde_json::from_str(body).unwrap_or_default(),
    )
}

#[test]
fn two_members_measure_each_other() {
    let dir = TestDir::new();
    let [first, second] = two_zones(&dir);
    for agent in [&first, &second] {
        wait_for_metrics(&agent.socket, &["muster_ready 1", "muster_buddies 1"]);
    }
    let rtt = json(&first, &["rtt"]);
    assert!(rtt["members"][0]["rtt_us"][1].is_u64(), "{rtt}");
    assert_eq!(rtt["zones"][0]["to"], "b");
    let text = stdout(&mut first.ask(&["rtt", "n1", "n2"]));
    let has_time = |line: &str| line.starts_with("n1") && line.ends_with(" ms");
    assert!(text.lines().any(has_time), "{text}");
    let unknown = output(&mut first.ask(&["rtt", "n9"]));
    assert!(!unknown.status.success());
    assert!(String::from_utf8_lossy(&unknown.stderr).contains("n9"));
    let unknown = output(&mut first.ask(&["rtt", "--zone", "a", "--zone", "x"]));
    assert!(String::from_utf8_lossy(&unknown.stderr).contains("in zone \"x\""));
}

#[test]
fn many_readers_share_one_measurement() {
    let dir = TestDir::new();
    let [first, _second] = two_zones(&dir);
    let addr = json(&first, &["status"])["http"]
        .as_str()
        .unwrap()
        .to_owned();
    let all: Vec<Value> = std::thread::scope(|scope| {
        let readers = [(); 8].map(|()| scope.spawn(|| get(&addr, "/v1/rtt").1));
        readers.map(|reader| reader.join().unwrap()).into()
    });
    assert!(all[0]["measured"].is_string());
    assert!(all.iter().all(|rtt| *rtt == all[0]), "{all:?}");
}

#[test]
fn the_tcp_listener_serves_the_page_and_the_buddies_of_any_member() {
    let dir = TestDir::new();
    let [first, _second] = two_zones(&dir);
    let addr = json(&first, &["status"])["http"]
        .as_str()
        .unwrap()
        .to_owned();
    assert!(get(&addr, "/").0.contains("location: ui/"));
    assert!(
        get(&addr, "/ui/")
            .0
            .contains("content-security-policy: default-src 'none'")
    );
    let (_, ring) = get(&addr, "/v1/ring?member=n2");
    assert_eq!(ring["buddies"], serde_json::json!(["n1"]));
}

#[test]
fn the_waiters_of_a_lock_are_named_in_order() {
    let dir = TestDir::new();
    let [first, second] = two_zones(&dir);
    let addr = json(&first, &["status"])["http"]
        .as_str()
        .unwrap()
        .to_owned();
    let mut clients = Vec::new();
    for (ahead, agent) in [&first, &second, &first].into_iter().enumerate() {
        let mut lock = muster(&["lock", "job", "--", "cat"]);
        clients.push(Running::start(lock.env("MUSTER_SOCKET", &agent.socket)));
        let lock = || get(&addr, "/v1/locks/job").1;
        let is_queued = |lock: &Value| lock["state"] == "held" && lock["waiting"] == ahead;
        wait_for("the request", String::new, || {
            Some(lock()).filter(is_queued)
        });
    }
    let (_, list) = get(&addr, "/v1/locks/job/waiters");
    let members = [0, 1].map(|at| list["waiters"][at]["member"].clone());
    assert_eq!(members, ["n2", "n1"]);
}
