//! Calls that begin on delivery keep their exact outcomes. The cases that depend on time are in
//! `bindings/python/tests/test_reuse.py`.

use serde_json::{Value, json};

use super::calls::{Lines, post};
use crate::api::testing::World;
use crate::api::testing::client::ask;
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
