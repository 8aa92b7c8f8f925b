//! Lock routes: acquiring, resuming and inspecting locks.

use std::time::Duration;

use muster_swim::Config;
use serde_json::{Value, json};

use crate::api::testing::World;
use crate::api::testing::client::{Connection, ask, get, within};
use crate::api::testing::openapi::{check_response, check_schema};

/// A client that holds a lock or waits for it.
struct Program(Connection);

impl Program {
    async fn request(world: &World, lock: &str) -> Program {
        Program::request_with(world, lock, "").await
    }

    async fn request_with(world: &World, lock: &str, headers: &str) -> Program {
        let mut connection = Connection::open(&world.path).await;
        let path = format!("/v1/locks/{lock}");
        connection.ask("POST", &path, headers, b"").await;
        let head = connection.read_head().await;
        assert_eq!(head.status, 200, "{head:?}");
        check_response("POST", &path, &head);
        Program(connection)
    }

    async fn next_line(&mut self) -> Value {
        loop {
            let chunk = within("a line", self.0.read_chunk()).await;
            let chunk = chunk.expect("the lock is wanted");
            if !chunk.trim_ascii().is_empty() {
                let line = serde_json::from_slice(&chunk).expect("JSON");
                check_schema("LockLine", &line);
                return line;
            }
        }
    }
}

#[test]
fn closing_the_request_passes_the_lock_to_the_next_waiter() {
    // Nothing renews the lock's lease here, so it must outlast the test. It is 33.45 s long.
    let mut config = Config::local();
    config.lease = Duration::from_secs(20);
    let world = World::deciding_with(10, config);
    world.run(async |_| {
        let before = crate::clock::since_boot().as_secs_f64();
        let mut first = Program::request(&world, "a%20b?value=here&app=web").await;
        let held = first.next_line().await;
        assert_eq!(held["state"], "held");
        let (token, until) = (held["token"].as_u64(), held["until"].as_f64());
        let now = crate::clock::since_boot().as_secs_f64();
        assert!(
            until.is_some_and(|until| until > before + 32.0 && until < now + 34.0),
            "{held}"
        );
        let mut second = Program::request(&world, "a%20b").await;
        let waits = json!({"state": "waiting", "ahead": 0, "holder": "n0"});
        assert_eq!(second.next_line().await, waits);

        let lock: Value = get(&world.path, "/v1/locks/a%20b").await.json();
        assert_eq!(lock["holder"]["app"], "web");
        assert_eq!(
            (&lock["value"], &lock["waiting"]),
            (&json!("here"), &json!(1))
        );
        let publish = format!("/v1/locks/a%20b/value?token={}", token.unwrap_or_default());
        assert_eq!(
            ask(&world.path, "PUT", &publish, "", b"there").await.status,
            204
        );
        let locks: Value = get(&world.path, "/v1/locks").await.json();
        assert_eq!(locks["locks"][0]["value"], "there");

        drop(first);
        let held = second.next_line().await;
        assert!(held["token"].as_u64() > token, "{held}");
        assert_eq!(
            ask(&world.path, "PUT", &publish, "", b"mine").await.status,
            409
        );
        let lock: Value = get(&world.path, "/v1/locks/a%20b").await.json();
        assert_eq!(lock["past"][0]["reason"], "freed");
    });
}

#[test]
fn only_a_client_that_will_resume_is_sent_a_secret() {
    let world = World::deciding(10);
    world.run(async |_| {
        let mut plain = Program::request(&world, "plain").await;
        assert_eq!(plain.next_line().await.get("secret"), None);
        let mut program = Program::request_with(&world, "job", "Muster-Resume: new\r\n").await;
        let held = program.next_line().await;
        let secret = held["secret"].as_str().expect("it has a secret");
        let (token, until) = (&held["token"], &held["until"]);
        for (query, status) in [
            (format!("resume={secret}&until={until}"), 409),
            (format!("resume={secret}&until=1e300"), 409),
            (format!("resume={secret}&until=NaN"), 400),
            (format!("resume={secret}"), 400),
            (format!("resume={token}&until={until}"), 400),
        ] {
            let path = format!("/v1/locks/job?{query}");
            let answer = ask(&world.path, "POST", &path, "", b"").await;
            assert_eq!(answer.status, status, "{query}");
        }
    });
}

#[test]
fn an_immediate_refusal_is_an_http_error() {
    let world = World::deciding(10);
    world.run(async |_| {
        let mut first = Program::request(&world, "broker").await;
        first.next_line().await;
        let long = format!("broker?value={}", "v".repeat(257));
        for (lock, status, word) in [
            ("broker?timeout=0s", 409, "lock-held"),
            ("broker?timeout=soon", 400, "invalid-request"),
            ("broker?wait=1s", 400, "invalid-request"),
            (&*long, 413, "body-too-large"),
        ] {
            let path = format!("/v1/locks/{lock}");
            let reply = ask(&world.path, "POST", &path, "", b"").await;
            assert_eq!(reply.status, status, "{lock}");
            let problem: Value = reply.json();
            assert_eq!(
                problem["type"],
                format!("urn:muster:problem:{word}"),
                "{lock}"
            );
        }
        let free = ask(&world.path, "DELETE", "/v1/locks/nobodys", "", b"").await;
        assert_eq!(free.status, 404);
        let call = ask(&world.path, "POST", "/v1/calls/@lock.nobodys/kill", "", b"").await;
        assert_eq!(call.status, 404);
    });
}

#[test]
fn a_job_is_due_by_the_clock_of_its_client() {
    let world = World::with_long_leases();
    let now = || crate::clock::since_boot().as_secs_f64();
    let begin = async |query: String, headers: &str| {
        let mut program = Program::request(&world, "job").await;
        let token = loop {
            if let Some(token) = program.next_line().await["token"].as_u64() {
                break token;
            }
        };
        let path = format!("/v1/locks/job/run?token={token}&{query}");
        ask(&world.path, "POST", &path, headers, b"")
            .await
            .json::<Value>()
    };
    world.run_with_timers(async || {
        world.until_version_8().await;
        let due = now() - 1.0;
        let query = |due: f64| format!("min_hold=0s&due={due}");
        assert_eq!(begin("min_hold=0s".into(), "").await["decision"], "start");
        let offset = muster_peer::boot_clock_offset() + 500_000_000_000;
        let ahead = format!("Muster-Clock-Offset: {offset}\r\n");
        let skip = json!({"decision": "skip", "member": "n0"});
        assert_eq!(begin(query(due + 500.0), &ahead).await, skip);
        for invalid in [
            query(now() + 500.0),
            query(f64::NAN),
            query(-1.0),
            "due=1".into(),
        ] {
            assert_eq!(begin(invalid, "").await["status"], 400);
        }
        let forever = format!("min_hold={}s", u64::MAX);
        assert_eq!(begin(forever, "").await["decision"], "start");
    });
}

#[test]
fn a_lock_works_on_a_new_connection_and_on_a_used_one() {
    let mut config = Config::local();
    config.lease = Duration::from_secs(20);
    let world = World::deciding_with(10, config);
    world.run(async |_| {
        let mut holder = Program::request(&world, "db").await;
        assert_eq!(holder.next_line().await["state"], "held");
        holder.0.send(&[b'x'; 1000]).await;
        let mut used = Connection::open(&world.path).await;
        used.ask("GET", "/healthz", "", b"").await;
        used.read_reply("GET").await;
        used.ask("POST", "/v1/locks/db", "", b"").await;
        assert_eq!(used.read_head().await.status, 200);
        let mut waiter = Program(used);
        assert_eq!(waiter.next_line().await["state"], "waiting");
        drop(holder);
        assert_eq!(waiter.next_line().await["state"], "held");
    });
}
