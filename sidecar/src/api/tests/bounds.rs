//! The server's limits, and its handling of malformed requests.

use std::time::Duration;

use muster_client::shapes::OpenProblems;

use crate::api::listener::slots::Usage;
use crate::api::testing::World;
use crate::api::testing::client::{Connection, Stream, ask, get, within};

/// Asserts that the server still responds to other clients.
async fn assert_fine(world: &World) {
    assert_eq!(get(&world.path, "/v1/status").await.status, 200);
}

/// Opens connections that stay open after one request.
async fn idle_connections(world: &World, count: usize) -> Vec<Connection> {
    let mut idle = Vec::new();
    for _ in 0..count {
        let mut connection = Connection::open(&world.path).await;
        connection.ask("GET", "/v1/ring", "", b"").await;
        assert_eq!(connection.read_reply("GET").await.status, 200);
        idle.push(connection);
    }
    idle
}

#[test]
fn long_lived_requests_have_limits_of_their_own() {
    let mut world = World::new(100);
    world.bounds.connections[Usage::Watch] = 4;
    world.bounds.connections[Usage::Session] = 6;
    let refusal = async |method: &str, path: &str| {
        let mut connection = Connection::open(&world.path).await;
        connection.ask(method, path, "", b"").await;
        connection.read_reply(method).await.problem()
    };
    world.run(async |_| {
        let (mut streams, mut inboxes) = (Vec::new(), Vec::new());
        for _ in 0..4 {
            streams.push(Stream::open(&world.path, "", "").await);
        }
        for _ in 0..6 {
            let mut inbox = Connection::open(&world.path).await;
            inbox.ask("POST", "/v1/inbox/jobs", "", b"").await;
            assert_eq!(inbox.read_head().await.status, 200);
            inboxes.push(inbox);
        }
        let (_, detail) = refusal("GET", "/v1/events").await;
        assert!(detail.starts_with("4 event streams"), "{detail}");
        let (kind, detail) = refusal("POST", "/v1/locks/job").await;
        assert_eq!(kind, "too-many-connections");
        assert!(detail.starts_with("6 requests for locks"), "{detail}");
        assert_eq!(idle_connections(&world, 4).await.len(), 4);
    });
}

#[test]
fn connections_are_reused_only_within_the_idle_limit() {
    let mut world = World::new(100);
    world.bounds.connections[Usage::Idle] = 2;
    let may_reuse = async |connection: &mut Connection, body: &[u8]| {
        let header = "Muster-Reuse: true\r\n";
        connection.ask("GET", "/v1/ring", header, body).await;
        let reply = connection.read_reply("GET").await;
        assert_eq!(reply.status, 200);
        reply
            .headers
            .get("muster-reuse")
            .is_some_and(|it| it == "30")
    };
    world.run(async |_| {
        let mut open = Vec::new();
        for expected in [true, true, false, false] {
            let mut connection = Connection::open(&world.path).await;
            assert_eq!(may_reuse(&mut connection, b"").await, expected);
            open.push(connection);
        }
        assert!(may_reuse(&mut open[0], b"").await, "the others are full");
        assert!(!may_reuse(&mut open[1], b"a body that is not read").await);
    });
}

#[test]
fn malformed_http_is_rejected_without_affecting_other_clients() {
    let world = World::new(100);
    let many = format!("GET /v1/status HTTP/1.1\r\n{}\r\n", "a: b\r\n".repeat(1000));
    let long = format!(
        "GET /v1/status HTTP/1.1\r\na: {}\r\n\r\n",
        "b".repeat(1 << 20)
    );
    let path = format!("GET /{} HTTP/1.1\r\n\r\n", "a".repeat(1 << 20));
    let cases: [(&[u8], &[&str]); 12] = [
        (b"\r\n\r\n\r\n\r\nnonsense\r\n\r\n", &["400"]),
        (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", &["400"]),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &["400", "505", ""]),
        (b"GET /v1/status\r\n\r\n", &["400"]),
        (b"GET /v1/status HTTP/9.9\r\n\r\n", &["400", "505"]),
        (b"GET /v1/sta\x00tus HTTP/1.1\r\n\r\n", &["400"]),
        (b"GET /v1/status HTTP/1.1\r\nno colon\r\n\r\n", &["400"]),
        (
            b"PUT /v1/tags/a HTTP/1.1\r\nContent-Length: -1\r\n\r\n",
            &["400"],
        ),
        (
            b"PUT /v1/tags/a HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n12",
            &["400"],
        ),
        (many.as_bytes(), &["431"]),
        (long.as_bytes(), &["431"]),
        (path.as_bytes(), &["414", "431"]),
    ];
    world.run(async |_| {
        for (request, expected) in cases {
            let mut connection = Connection::open(&world.path).await;
            connection.send(request).await;
            let answer = connection.read_to_end().await;
            let status = answer.split(' ').nth(1).unwrap_or_default();
            assert!(
                expected.contains(&status),
                "{status} to {:?}",
                &request[..request.len().min(60)]
            );
            assert_fine(&world).await;
        }
    });
}

#[test]
fn a_truncated_request_has_no_effect() {
    let world = World::new(100);
    let body = br#"{"seeds":["127.0.0.1:7001"]}"#;
    let request = [
        b"POST /v1/join HTTP/1.1\r\nHost: muster\r\nContent-Type: application/json\r\n".as_slice(),
        format!("Content-Length: {}\r\n\r\n", body.len()).as_bytes(),
        body,
    ]
    .concat();
    world.run(async |_| {
        for cut in 0..request.len() {
            let mut connection = Connection::open(&world.path).await;
            connection.send(&request[..cut]).await;
            drop(connection);
        }
        assert_fine(&world).await;
        assert!(
            world.handle.read(|node| node.seeds().is_empty()),
            "no half of it did anything"
        );
    });
}

#[test]
fn every_changed_byte_of_a_request_is_harmless() {
    let world = World::new(100);
    let request =
        b"GET /v1/members?state=alive HTTP/1.1\r\nHost: muster\r\nConnection: close\r\n\r\n";
    world.run(async |_| {
        for place in 0..request.len() {
            for byte in [0, b'\n', b'%', b':', 0x7f, 0xff, request[place] ^ 1] {
                let mut changed = request.to_vec();
                changed[place] = byte;
                let mut connection = Connection::open(&world.path).await;
                connection.send(&changed).await;
                drop(connection);
            }
        }
        assert_fine(&world).await;
    });
}

#[test]
fn pipelined_requests_are_answered_in_order() {
    let world = World::new(100);
    world.run(async |_| {
        let mut connection = Connection::open(&world.path).await;
        for _ in 0..3 {
            connection.ask("GET", "/v1/status", "", b"").await;
        }
        connection.ask("PUT", "/v1/tags/a", "", b"1").await;
        for expected in [200, 200, 200, 204] {
            let method = if expected == 204 { "PUT" } else { "GET" };
            assert_eq!(connection.read_reply(method).await.status, expected);
        }
    });
}

#[test]
fn idle_connections_are_closed() {
    let mut world = World::new(100);
    world.bounds.head_timeout = Duration::from_millis(50);
    world.run(async |_| {
        let silent = Connection::open(&world.path).await;
        let mut half = Connection::open(&world.path).await;
        half.send(b"GET /v1/status HTTP/1.1\r\n").await;
        let mut idle = Connection::open(&world.path).await;
        idle.ask("GET", "/v1/status", "", b"").await;
        assert_eq!(idle.read_reply("GET").await.status, 200);
        let mut stream = Stream::open(&world.path, "", "").await;
        assert_eq!(silent.read_to_end().await, "");
        assert!(!half.read_to_end().await.contains("200 OK"));
        assert_eq!(idle.read_to_end().await, "");
        stream.next_block().await.expect("a greeting");
        world.publish(1);
        assert!(stream.next().await.is_some(), "a stream is not idle");
    });
}

#[test]
fn an_incomplete_body_times_out() {
    let mut world = World::new(100);
    world.bounds.body_timeout = Duration::from_millis(50);
    world.run(async |_| {
        let mut connection = Connection::open(&world.path).await;
        connection
            .send(b"PUT /v1/tags/a HTTP/1.1\r\nContent-Length: 10\r\n\r\nblue")
            .await;
        let reply = connection.read_reply("PUT").await;
        assert_eq!(
            (reply.status, reply.problem().0.as_str()),
            (408, "body-timeout")
        );
        assert_fine(&world).await;
    });
}

#[test]
fn leaked_connections_block_no_request_and_their_process_is_named() {
    let mut world = World::deciding(100);
    world.bounds.head_timeout = Duration::from_secs(600);
    for usage in [
        Usage::Idle,
        Usage::Read,
        Usage::Watch,
        Usage::App,
        Usage::Admin,
    ] {
        world.bounds.connections[usage] = 4;
    }
    let problems = async || {
        let list: OpenProblems = get(&world.path, "/v1/problems").await.json();
        Vec::from_iter(
            list.problems
                .into_iter()
                .filter(|of| of.what == "client-limit"),
        )
    };
    world.run_with_timers(async || {
        let mut streams = Vec::new();
        for _ in 0..4 {
            streams.push(Stream::open(&world.path, "", "").await);
        }
        let mut idle = idle_connections(&world, 20).await;
        assert_eq!(idle.pop().unwrap().read_to_end().await, "");
        let silent = Connection::open(&world.path).await;
        assert_eq!(
            ask(&world.path, "PUT", "/v1/tags/a", "", b"1").await.status,
            204
        );
        assert_eq!(get(&world.path, "/v1/members").await.status, 200);
        let open = problems().await;
        let ids = Vec::from_iter(open.iter().map(|of| &*of.id));
        assert_eq!(
            ids,
            ["client-limit/socket-idle", "client-limit/socket-watch"]
        );
        let (summary, process) = (
            &open[0].summary,
            format!("process {} (", std::process::id()),
        );
        assert!(
            summary.starts_with(&process) && summary.contains(" of user "),
            "{summary}"
        );
        assert_eq!(silent.read_to_end().await, "");
        drop((idle, streams));
        within("the end of the problems", async {
            while !problems().await.is_empty() {}
        })
        .await;
    });
}

#[test]
fn health_checks_are_served_over_the_connection_limit() {
    let mut world = World::new(100);
    world.bounds.connections[Usage::Read] = 1;
    let vital = ["/healthz", "/readyz", "/v1/status", "/metrics"];
    world.run(async |_| {
        let mut alone = Vec::new();
        for path in vital {
            let reply = get(&world.path, path).await;
            alone.push((reply.status, reply.header("content-type").to_owned()));
        }
        assert_eq!(alone[0].0, 200);
        let mut slow = Connection::open(&world.path).await;
        slow.ask("GET", "/v1/members?consistent=true&timeout=5m", "", b"")
            .await;
        let _unanswered = world.coordinator.next_request().await;
        let other = get(&world.path, "/v1/members").await;
        assert_eq!(other.problem().0, "too-many-connections");
        for (path, expected) in vital.into_iter().zip(&alone) {
            let reply = get(&world.path, path).await;
            let found = (reply.status, reply.header("content-type").to_owned());
            assert_eq!(found, *expected, "{path}");
            let said = String::from_utf8_lossy(&reply.body);
            assert!(!said.contains("too-many-connections"), "{path}: {said}");
        }
        let metrics = get(&world.path, "/metrics").await.body;
        let metrics = String::from_utf8_lossy(&metrics);
        let refused = "muster_connections_refused_total{door=\"socket\"} 1";
        assert!(metrics.contains(refused), "{metrics}");
    });
}

#[test]
fn a_client_that_does_not_read_does_not_block_others() {
    let world = World::new(100);
    for _ in 0..150 {
        world.add_peer(&[("note", &"x".repeat(900))]);
    }
    world.run(async |_| {
        let mut lazy = Vec::new();
        for _ in 0..20 {
            let mut connection = Connection::open(&world.path).await;
            for _ in 0..10 {
                connection.ask("GET", "/v1/members", "", b"").await;
            }
            lazy.push(connection);
        }
        assert_fine(&world).await;
        for connection in &mut lazy {
            for _ in 0..10 {
                assert_eq!(connection.read_reply("GET").await.status, 200);
            }
        }
    });
}
