//! Calls that begin on delivery keep their exact outcomes.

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
fn a_call_is_answered_with_or_without_a_begin_request() {
    let world = World::new(100);
    world.run(async |_| {
        let mut inbox = consumer(&world).await;
        // On a loaded machine, the agent may undo the beginning before the line is read.
        loop {
            let mut call = delivered(&world, "deadline=50s").await;
            let offer = inbox.next().await.expect("the call");
            let is_in_time =
                since_boot().as_secs_f64() < offer["begin_by"].as_f64().expect("a time");
            if !is_in_time {
                assert_eq!(send(&world, &offer, "begin").await, 204);
            }
            assert_eq!(send(&world, &offer, "answer").await, 204);
            assert_eq!(call.outcome().await["outcome"], "answered");
            if is_in_time {
                break;
            }
        }
        let _call = delivered(&world, "deadline=50s").await;
        let offer = inbox.next().await.expect("the call");
        assert_eq!(send(&world, &offer, "begin").await, 204);
        assert_eq!(send(&world, &offer, "begin").await, 404, "it begins once");
    });
}

#[test]
fn a_call_that_a_suspended_consumer_does_not_read_is_not_done() {
    let world = World::new(100);
    world.run(async |_| {
        let mut inbox = consumer(&world).await;
        let mut call = delivered(&world, "deadline=3s").await;
        let expired = json!({"outcome": "not-done", "reason": "expired"});
        assert_eq!(call.outcome().await, expired);
        let offer = inbox.next().await.expect("the call");
        assert!(offer["begin_by"].as_f64().expect("a time") < since_boot().as_secs_f64());
        assert_eq!(send(&world, &offer, "begin").await, 404);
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
fn a_consumer_that_dies_after_it_has_read_a_call_in_time_makes_it_unknown() {
    let world = World::new(100);
    world.run(async |_| {
        loop {
            let mut inbox = consumer(&world).await;
            let mut call = delivered(&world, "deadline=50s").await;
            let offer = inbox.next().await.expect("the call");
            let is_in_time =
                since_boot().as_secs_f64() < offer["begin_by"].as_f64().expect("a time");
            drop(inbox);
            let outcome = call.outcome().await;
            if is_in_time {
                let unknown = json!({"outcome": "unknown", "reason": "consumer-gone"});
                return assert_eq!(outcome, unknown);
            }
        }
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
