//! The TCP listener serves the same data as the socket, read-only, and rejects cross-site requests.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;
use smol::io::{AsyncReadExt, AsyncWriteExt};
use smol::net::TcpStream;

use crate::api::listener::slots::Usage;
use crate::api::routes::{ROUTES, Route};
use crate::api::testing::client::{Connection, Reply, Stream, get, within};
use crate::api::testing::openapi::check_response;
use crate::api::testing::{World, stopper};
use crate::shapes::Status;

/// Sends a request with these headers, and validates the response against the description.
async fn ask(addr: SocketAddr, method: &str, path: &str, fields: &str) -> Reply {
    let mut connection = Connection::open_tcp(addr).await;
    let head = format!("{method} {path} HTTP/1.1\r\n{fields}\r\n");
    connection.send(head.as_bytes()).await;
    let reply = connection.read_reply(method).await;
    check_response(method, path, &reply);
    reply
}

async fn read(addr: SocketAddr, path: &str) -> Reply {
    ask(addr, "GET", path, &format!("Host: {addr}\r\n")).await
}

#[test]
fn the_tcp_listener_serves_the_same_data_as_the_socket() {
    let world = World::new(100);
    world.add_peer(&[]);
    let addr = world.open_http(&[]);
    world.run(async |_| {
        for path in [
            "/v1/members",
            "/v1/members/n1",
            "/v1/ring",
            "/v1/openapi.json",
        ] {
            let (over_tcp, locally) = (read(addr, path).await, get(&world.path, path).await);
            assert_eq!(over_tcp.status, 200, "{path}");
            assert_eq!(over_tcp.body, locally.body, "{path}");
        }
        let status: Status = read(addr, "/v1/status").await.json();
        assert_eq!(status.name, "n0");
        let mut events = Connection::open_tcp(addr).await;
        events
            .send(format!("GET /v1/events HTTP/1.1\r\nHost: {addr}\r\n\r\n").as_bytes())
            .await;
        assert_eq!(events.read_head().await.status, 200);
        events.read_chunk().await.expect("a greeting");
        world.publish(1);
        let chunk = events.read_chunk().await.expect("an event");
        let text = String::from_utf8(chunk).expect("text");
        assert!(text.contains("event: member-updated"), "{text}");
    });
}

#[test]
fn nothing_is_changed_over_tcp() {
    let world = World::new(100);
    let addr = world.open_http(&[]);
    world.run(async |_| {
        for Route { method, path, .. } in ROUTES.iter().filter(|route| route.method != "GET") {
            let path = path.replace("{name}", "n0").replace("{key}", "zone");
            let path = path.replace("{app}", "web");
            let fields = format!("Host: {addr}\r\nContent-Length: 0\r\n");
            let reply = ask(addr, method, &path, &fields).await;
            let (kind, detail) = reply.problem();
            let found = (reply.status, kind.as_str());
            assert_eq!(found, (403, "read-only"), "{method} {path}");
            assert!(detail.contains("UNIX socket"), "{detail}");
        }
        let me: Value = get(&world.path, "/v1/members/n0").await.json();
        assert_eq!(me["tags"]["zone"], "west");
    });
}

#[test]
fn cross_site_requests_are_rejected_on_every_route() {
    let world = World::new(100);
    let addr = world.open_http(&["muster.example"]);
    world.run(async |_| {
        let port = addr.port();
        for (fields, expected) in [
            ("Host: evil.example\r\n".to_owned(), (421, "wrong-host")),
            (
                format!("Host: evil.example:{port}\r\n"),
                (421, "wrong-host"),
            ),
            (
                format!("Host: {addr}\r\nOrigin: http://evil.example\r\n"),
                (403, "cross-site"),
            ),
            (
                format!("Host: {addr}\r\nSec-Fetch-Site: cross-site\r\n"),
                (403, "cross-site"),
            ),
            (String::new(), (400, "invalid-request")),
        ] {
            for Route { path, .. } in ROUTES.iter().filter(|route| route.method == "GET") {
                let reply = ask(addr, "GET", &path.replace("{name}", "n0"), &fields).await;
                let (kind, _) = reply.problem();
                assert_eq!((reply.status, kind.as_str()), expected, "{path} {fields:?}");
            }
        }
        // A CORS preflight is rejected too, and no response has a CORS header.
        let fields = format!(
            "Host: {addr}\r\nOrigin: http://evil.example\r\nAccess-Control-Request-Method: PUT\r\n"
        );
        let mut connection = Connection::open_tcp(addr).await;
        connection
            .send(format!("OPTIONS /v1/tags/a HTTP/1.1\r\n{fields}\r\n").as_bytes())
            .await;
        let preflight = connection.read_reply("OPTIONS").await;
        assert_eq!(preflight.status, 403);
        let own =
            format!("Host: muster.example:{port}\r\nOrigin: http://muster.example:{port}\r\n");
        let fine = ask(addr, "GET", "/v1/status", &own).await;
        assert_eq!(fine.status, 200);
        for reply in [preflight, fine] {
            let opens = |name: &String| name.starts_with("access-control-");
            assert!(!reply.headers.keys().any(opens), "{reply:?}");
            assert_eq!(reply.header("cross-origin-resource-policy"), "same-origin");
            assert_eq!(reply.header("x-content-type-options"), "nosniff");
        }
    });
}

#[test]
fn tcp_connections_have_their_own_limit() {
    let mut world = World::new(100);
    world.bounds.connections[Usage::Watch] = 8;
    let addr = world.open_http(&[]);
    world.run(async |_| {
        let mut streams = Vec::new();
        for _ in 0..2 {
            let mut connection = Connection::open_tcp(addr).await;
            let request = format!("GET /v1/events HTTP/1.1\r\nHost: {addr}\r\n\r\n");
            connection.send(request.as_bytes()).await;
            assert_eq!(connection.read_head().await.status, 200);
            streams.push(connection);
        }
        let (kind, detail) = read(addr, "/v1/events").await.problem();
        assert_eq!(kind, "too-many-connections", "{detail}");
        let local = Stream::open(&world.path, "", "").await;
        let page = get(&world.path, "/metrics").await;
        let text = String::from_utf8(page.body).expect("text");
        for line in [
            "muster_connections{door=\"socket\"} 2",
            "muster_connections{door=\"http\"} 2",
            "muster_connections_refused_total{door=\"http\"} 1",
            "muster_connections_refused_total{door=\"socket\"} 0",
            "muster_subscribers 3",
        ] {
            assert!(text.contains(line), "no {line:?} in\n{text}");
        }
        drop((local, streams));
        // The slots are free as soon as the server has seen the connections close.
        within("a free place", async {
            loop {
                let mut connection = Connection::open_tcp(addr).await;
                let request = format!("GET /v1/events HTTP/1.1\r\nHost: {addr}\r\n\r\n");
                connection.send(request.as_bytes()).await;
                if connection.read_head().await.status == 200 {
                    break;
                }
            }
        })
        .await;
    });
}

#[test]
fn the_tcp_address_closes_with_the_socket() {
    let mut world = World::new(100);
    world.bounds.stop_timeout = Duration::from_secs(60);
    let addr = world.open_http(&[]);
    let (stop, stopped) = stopper();
    world.run_until(
        async |_| {
            let mut idle = Connection::open_tcp(addr).await;
            let request = format!("GET /v1/events HTTP/1.1\r\nHost: {addr}\r\n\r\n");
            idle.send(request.as_bytes()).await;
            assert_eq!(idle.read_head().await.status, 200);
            stop.send(()).await.expect("the server runs");
            while idle.read_chunk().await.is_some() {}
            within("a closed port", async {
                while std::net::TcpStream::connect(addr).is_ok() {
                    smol::future::yield_now().await;
                }
            })
            .await;
        },
        stopped,
    );
}

#[test]
fn every_stream_gets_its_end_even_if_the_time_to_stop_is_over() {
    let mut world = World::new(100);
    world.bounds.stop_timeout = Duration::ZERO;
    let addr = world.open_http(&[]);
    let (stop, stopped) = stopper();
    world.run_until(
        async |_| {
            let mut streams = Vec::new();
            for _ in 0..8 {
                let mut stream = Connection::open_tcp(addr).await;
                let request = format!("GET /v1/events HTTP/1.1\r\nHost: {addr}\r\n\r\n");
                stream.send(request.as_bytes()).await;
                assert_eq!(stream.read_head().await.status, 200);
                streams.push(stream);
            }
            stop.send(()).await.expect("the server runs");
            for stream in streams {
                let rest = stream.read_to_end().await;
                assert!(rest.ends_with("0\r\n\r\n"), "no last chunk in {rest:?}");
            }
        },
        stopped,
    );
}

#[test]
fn http_1_0_needs_no_host_header() {
    let world = World::new(100);
    let addr = world.open_http(&[]);
    world.run(async |_| {
        for (request, status) in [
            ("GET /healthz HTTP/1.0\r\n", "200"),
            ("HEAD /healthz HTTP/1.0\r\n", "200"),
            ("GET /metrics HTTP/1.0\r\n", "200"),
            ("GET /healthz HTTP/1.1\r\nConnection: close\r\n", "400"),
            ("GET /healthz HTTP/1.0\r\nHost: other.example\r\n", "421"),
            ("GET http://other.example/healthz HTTP/1.0\r\n", "421"),
            ("GET /healthz HTTP/1.0\r\nOrigin: null\r\n", "403"),
        ] {
            let mut stream = TcpStream::connect(addr).await.expect("it listens");
            let head = format!("{request}\r\n");
            stream.write_all(head.as_bytes()).await.expect("it reads");
            let mut response = String::new();
            stream.read_to_string(&mut response).await.expect("text");
            let found = response.split(' ').nth(1);
            assert_eq!(found, Some(status), "{request}{response}");
        }
    });
}
