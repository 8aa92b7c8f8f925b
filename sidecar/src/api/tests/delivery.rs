//! Calls that begin on delivery keep their exact outcomes. The cases that depend on time are in
//! `bindings/python/tests/test_reuse.py`.

use serde_json::{Value, json};
use smol::future::poll_once;

use super::calls::{Lines, post, summary};
use crate::api::testing::World;
use crate::api::testing::client::{Connection, ask};
use crate::clock::since_boot;

/// A consumer that has answered one call, so that its next one begins on delivery.
async fn consumer(world: &World) -> Lines {
    let path = format!("kill?begin_on_delivery={}", since_boot().as_secs_f64());
    let mut inbox = Lines::inbox(world, &path).await;
    let mut call = Lines::call(world, "n0/kill?deadline=50s", b"").await;
    let first = inbox.next().await.expect("the call");
    assert_eq!(first["begin_by"], Value::Null);
    assert_eq!(send(world, &first, "begin").await, 204);
    assert_eq!(send(world, &first, "answer").await, 204);
    assert_eq!(call.outcome().await["outcome"], "answered");
    inbox
}

async fn send(world: &World, offer: &Value, action: &str) -> u16 {
    post(world, &format!("/v1/inbox/{}/{action}", offer["id"]), b"").await
}

/// Sends a call, and waits until the agent has written it to the consumer's connection.
async fn delivered(world: &World, query: &str) -> Lines {
    let call = Lines::call(world, &format!("n0/kill?{query}"), b"").await;
    assert_eq!(post(world, "/v1/inbox/0/begin", b"").await, 404);
    call
}

#[test]
fn a_call_that_began_on_delivery_can_be_begun_by_request_once() {
    let world = World::new(100);
    world.run(async |_| {
        let mut inbox = consumer(&world).await;
        let mut call = delivered(&world, "deadline=50s").await;
        let offer = inbox.next().await.expect("the call");
        assert!(offer["begin_by"].is_f64(), "{offer}");
        assert_eq!(send(&world, &offer, "begin").await, 204);
        assert_eq!(send(&world, &offer, "begin").await, 404);
        drop(inbox);
        let unknown = json!({"outcome": "unknown", "reason": "consumer-gone"});
        assert_eq!(call.outcome().await, unknown);
    });
}

#[test]
fn a_consumer_that_dies_before_it_reads_a_call_has_not_done_it() {
    let world = World::new(100);
    world.run(async |_| {
        let inbox = consumer(&world).await;
        let mut call = delivered(&world, "deadline=50s").await;
        drop(inbox);
        let not_done = json!({"outcome": "not-done", "reason": "no-consumer"});
        assert_eq!(call.outcome().await, not_done);
    });
}

/// Like [`consumer`], but it answers in the body of its request.
async fn answering_consumer(world: &World) -> Lines {
    let now = since_boot().as_secs_f64();
    let path = format!("/v1/inbox/kill?begin_on_delivery={now}&answers=true");
    let mut connection = Connection::open(&world.path).await;
    let chunked = "Transfer-Encoding: chunked\r\n";
    connection.ask("POST", &path, chunked, b"").await;
    assert_eq!(connection.read_head().await.status, 200);
    let mut inbox = Lines(connection, "Offered");
    let mut call = Lines::call(world, "n0/kill?deadline=50s", b"").await;
    let first = inbox.next().await.expect("the call");
    let line = json!({"id": first["id"], "status": 3, "body": "done"});
    let early = answer(&mut inbox, &line).await;
    assert_eq!(early["problem"]["status"], 409, "{early}");
    assert_eq!(send(world, &first, "begin").await, 204);
    let receipt = answer(&mut inbox, &line).await;
    assert_eq!(receipt, json!({"answered": first["id"]}));
    let answered = json!({"outcome": "answered", "status": 3, "answer": "done"});
    assert_eq!(call.outcome().await, answered);
    inbox
}

/// Reads a call and starts it, with a `begin` request only if `begin_by` has passed. It skips the
/// schema check, which would take longer than that.
async fn start(world: &World, inbox: &mut Lines) {
    let mut chunk = Vec::new();
    while chunk.trim_ascii().is_empty() {
        chunk = inbox.0.read_chunk().await.expect("the call");
    }
    let offer: Value = serde_json::from_slice(&chunk).expect("JSON");
    if since_boot().as_secs_f64() >= offer["begin_by"].as_f64().expect("it has begun") {
        assert_eq!(send(world, &offer, "begin").await, 204);
    }
}

async fn send_chunk(inbox: &mut Lines, text: &str) {
    let chunk = format!("{:x}\r\n{text}\r\n", text.len());
    inbox.0.send(chunk.as_bytes()).await;
}

async fn receipt(inbox: &mut Lines) -> Value {
    inbox.1 = "AnswerReceipt";
    let receipt = inbox.next().await.expect("a receipt");
    inbox.1 = "Offered";
    receipt
}

/// Sends a line in two chunks, and returns its receipt.
async fn answer(inbox: &mut Lines, line: &Value) -> Value {
    send_chunk(inbox, &line.to_string()).await;
    send_chunk(inbox, "\n").await;
    receipt(inbox).await
}

#[test]
fn the_receipt_for_an_answer_precedes_the_next_call() {
    let world = World::new(100);
    world.run(async |_| {
        let mut inbox = answering_consumer(&world).await;
        let mut calls = Vec::new();
        for _ in 0..3 {
            calls.push(delivered(&world, "deadline=50s").await);
        }
        for call in &mut calls {
            let offer = inbox.next().await.expect("the call");
            assert!(offer["begin_by"].is_f64(), "{offer}");
            assert_eq!(send(&world, &offer, "begin").await, 204);
            let line = json!({"id": offer["id"], "body_base64": "AP8="});
            assert_eq!(answer(&mut inbox, &line).await["answered"], offer["id"]);
            assert_eq!(call.outcome().await["answer_base64"], "AP8=");
        }
    });
}

#[test]
fn the_outcome_after_an_answering_consumer_dies_depends_on_what_it_has_read() {
    for (reads, reason) in [(false, "no-consumer"), (true, "consumer-gone")] {
        let world = World::new(100);
        world.run(async |_| {
            let mut inbox = answering_consumer(&world).await;
            let mut call = delivered(&world, "deadline=50s").await;
            if reads {
                start(&world, &mut inbox).await;
            }
            drop(inbox);
            assert_eq!(call.outcome().await["reason"], reason);
        });
    }
}

#[test]
fn a_receipt_that_is_not_read_does_not_undo_a_call() {
    let world = World::new(100);
    world.run(async |_| {
        let mut inbox = answering_consumer(&world).await;
        // Nothing slow may happen between the delivery and the receipt.
        let mut caller = Connection::open(&world.path).await;
        let path = "/v1/calls/n0/kill?deadline=50s";
        caller.ask("POST", path, "", b"").await;
        start(&world, &mut inbox).await;
        send_chunk(&mut inbox, "{\"id\":0}\n").await;
        // The agent writes the receipt before it has served these requests.
        for _ in 0..2 {
            assert_eq!(post(&world, "/v1/inbox/0/begin", b"").await, 404);
        }
        drop(inbox);
        assert_eq!(caller.read_head().await.status, 200);
        let mut call = Lines(caller, "CallLine");
        assert_eq!(call.outcome().await["reason"], "consumer-gone");
    });
}

#[test]
fn an_invalid_answer_ends_the_inbox() {
    let lines = [
        ("done\n".to_owned(), 400),
        ("{\"id\":1,\"status\":256}\n".to_owned(), 400),
        ("{\"id\":1,\"answer\":\"\"}\n".to_owned(), 400),
        ("{\"id\":1,\"body_base64\":\"?\"}\n".to_owned(), 400),
        (
            "{\"id\":1,\"body\":\"\",\"body_base64\":\"\"}\n".to_owned(),
            400,
        ),
        (" ".repeat(512 * 1024 + 1), 413),
    ];
    let world = World::new(100);
    world.run(async |_| {
        for (line, status) in &lines {
            let mut inbox = answering_consumer(&world).await;
            send_chunk(&mut inbox, line).await;
            let receipt = receipt(&mut inbox).await;
            assert_eq!(receipt["answered"], Value::Null);
            assert_eq!(receipt["problem"]["status"], *status, "{receipt}");
            assert_eq!(inbox.next().await, None);
        }
    });
}

#[test]
fn a_buffered_call_has_no_headers_before_its_outcome_and_can_be_cancelled() {
    let world = World::new(100);
    world.run(async |_| {
        let mut inbox = Lines::inbox(&world, "kill").await;
        let (path, header) = ("/v1/calls/n0/kill?deadline=50s", "Muster-Buffer: true\r\n");
        let mut cancelled = Connection::open(&world.path).await;
        cancelled.ask("POST", path, header, b"").await;
        inbox.next().await.expect("the call");
        drop(cancelled);
        let mut caller = Connection::open(&world.path).await;
        caller.ask("POST", path, header, b"").await;
        // The consumer has room for it only after the first call is cancelled.
        let offer = inbox.next().await.expect("the call");
        assert_eq!(send(&world, &offer, "begin").await, 204);
        assert!(poll_once(caller.read_head()).await.is_none());
        assert_eq!(send(&world, &offer, "answer").await, 204);
        assert_eq!(caller.read_head().await.status, 200);
        let mut call = Lines(caller, "CallLine");
        assert_eq!(call.outcome().await["outcome"], "answered");
        assert_eq!(call.next().await, Some(summary(1, 0, 0)));
    });
}

#[test]
fn invalid_requests_to_begin_on_delivery_are_rejected() {
    let world = World::new(100);
    world.run(async |_| {
        for query in ["soon", "-1", "1&at_once=2", "1&shard=3"] {
            let path = format!("/v1/inbox/kill?begin_on_delivery={query}");
            let reply = ask(&world.path, "POST", &path, "", b"").await;
            assert_eq!(reply.problem().0, "invalid-request", "{query}");
        }
    });
}
