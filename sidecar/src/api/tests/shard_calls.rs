//! Calls to shards: which consumer gets them, and how they follow a move.

use serde_json::{Value, json};

use super::calls::{Lines, post, summary};
use super::shards::Worker;
use crate::api::testing::World;
use crate::api::testing::client::{ask, get, within};

async fn inbox(world: &World, worker: &Worker<'_>, more: &str) -> Lines {
    Lines::inbox(world, &format!("refresh?session={}{more}", worker.session)).await
}

async fn call(world: &World, shard: u32, body: &str) -> Lines {
    let path = format!("@shard.eu.orders.{shard}/refresh?deadline=50s");
    Lines::call(world, &path, body.as_bytes()).await
}

async fn step(world: &World, offered: &Value, step: &str) -> u16 {
    post(world, &format!("/v1/inbox/{}/{step}", offered["id"]), b"").await
}

/// Answers the next call of an inbox, and returns its shard and body.
async fn serve(world: &World, inbox: &mut Lines) -> Value {
    let offered = inbox.next().await.expect("a call");
    assert_eq!(step(world, &offered, "begin").await, 204);
    assert_eq!(step(world, &offered, "answer").await, 204);
    json!([offered["shard"], offered["body"]])
}

#[test]
fn two_workers_on_one_member_get_only_their_own_calls() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let mut a = Worker::join(&world, "eu.orders?count=2").await;
        a.shards("acquired").await;
        let mut b = Worker::join(&world, "eu.orders?count=2").await;
        let revoked = a.shards("revoke").await;
        a.release(&revoked).await;
        let of_b = b.shards("acquired").await[0].shard;
        let of_a = 1 - of_b;
        let mut plain = Lines::inbox(&world, "refresh").await;
        let mut inboxes = [inbox(&world, &a, "").await, inbox(&world, &b, "").await];
        for (shard, owner) in [(of_b, 1), (of_b, 1), (of_a, 0)] {
            let mut call = call(&world, shard, "x").await;
            assert_eq!(
                serve(&world, &mut inboxes[owner]).await,
                json!([shard, "x"])
            );
            assert_eq!(call.outcome().await["outcome"], "answered");
            assert_eq!(call.next().await, Some(summary(1, 0, 0)));
        }
        // The CRC-32 of this key is 0xcbf43926.
        let path = "@shard.eu.orders/refresh?shard_key=123456789&deadline=50s";
        let _keyed = Lines::call(&world, path, b"key").await;
        let owner = &mut inboxes[usize::from(of_b == 0)];
        assert_eq!(serve(&world, owner).await, json!([0, "key"]));

        let mut only = inbox(&world, &b, &format!("&shard={of_b}")).await;
        let _preferred = call(&world, of_b, "one").await;
        assert_eq!(serve(&world, &mut only).await, json!([of_b, "one"]));
        let _to_member = Lines::call(&world, "n0/refresh?deadline=50s", b"member").await;
        assert_eq!(serve(&world, &mut plain).await, json!([null, "member"]));
    });
}

#[test]
fn a_call_that_meets_a_move_begins_only_at_the_next_owner() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let mut a = Worker::join(&world, "eu.orders?count=1").await;
        let shards = a.shards("acquired").await;
        let mut old = inbox(&world, &a, "").await;
        let mut call = call(&world, 0, "x").await;
        let offered = old.next().await.expect("the call");
        let b = Worker::join(&world, "eu.orders?count=1").await;
        let mut new = inbox(&world, &b, "").await;
        a.leave().await;
        a.release(&shards).await;
        assert_eq!(step(&world, &offered, "begin").await, 404);
        assert_eq!(serve(&world, &mut new).await, json!([0, "x"]));
        assert_eq!(call.outcome().await["outcome"], "answered");
        assert_eq!(call.next().await, Some(summary(1, 0, 0)));
    });
}

/// Leaves shard 0 reserved for the worker `a`, without an owner.
async fn reserve(world: &World) {
    let mut a = Worker::join(world, "eu.orders?count=1&worker=a&grace=1h").await;
    a.shards("acquired").await;
    drop(a);
    within("the reservation", async {
        let state = async || {
            get(&world.path, "/v1/shards/eu.orders")
                .await
                .json::<Value>()
        };
        while state().await["shards"][0]["state"] != "reserved" {}
    })
    .await;
}

#[test]
fn a_call_waits_for_an_owner_until_its_deadline_or_until_the_caller_hangs_up() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        reserve(&world).await;
        drop(call(&world, 0, "abandoned").await);
        let mut short = Lines::call(&world, "@shard.eu.orders.0/refresh?deadline=1s", b"").await;
        let outcome = short.next().await.expect("an outcome");
        let expected = json!({"member": "", "instance": null, "outcome": "not-done",
                              "reason": "no-owner"});
        assert_eq!(outcome, expected);
        assert_eq!(short.next().await, Some(summary(0, 1, 0)));

        let mut patient = call(&world, 0, "patient").await;
        let a = Worker::join(&world, "eu.orders?count=1&worker=a").await;
        let mut inbox = inbox(&world, &a, "").await;
        assert_eq!(serve(&world, &mut inbox).await, json!([0, "patient"]));
        assert_eq!(patient.outcome().await["outcome"], "answered");
        let _last = call(&world, 0, "last").await;
        assert_eq!(serve(&world, &mut inbox).await, json!([0, "last"]));
    });
}

#[test]
fn a_call_is_not_repeated_after_it_has_begun() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let a = Worker::join(&world, "eu.orders?count=1").await;
        let mut first = inbox(&world, &a, "").await;
        let mut call = call(&world, 0, "x").await;
        let offered = first.next().await.expect("the call");
        assert_eq!(step(&world, &offered, "begin").await, 204);
        let _second = inbox(&world, &a, "").await;
        drop(first);
        let unknown = json!({"outcome": "unknown", "reason": "consumer-gone"});
        assert_eq!(call.outcome().await, unknown);
    });
}

#[test]
fn a_new_owner_has_a_limited_time_to_open_its_inbox() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let a = Worker::join(&world, "eu.orders?count=1").await;
        let mut unserved = Lines::call(&world, "@shard.eu.orders.0/other?deadline=1h", b"").await;
        let _early = call(&world, 0, "early").await;
        let mut inbox = inbox(&world, &a, "").await;
        assert_eq!(serve(&world, &mut inbox).await, json!([0, "early"]));
        let not_done = json!({"outcome": "not-done", "reason": "no-consumer"});
        assert_eq!(unserved.outcome().await, not_done);
    });
}

#[test]
fn invalid_shard_targets_and_inboxes_are_refused() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let _a = Worker::join(&world, "orders?count=2").await;
        for (path, status, detail) in [
            ("calls/@shard.orders/t", 400, "names no shard"),
            ("calls/@shard.eu.orders/t", 400, "names no shard"),
            ("calls/@shard.orders.2/t", 400, "the group has 2"),
            ("calls/@shard.orders.99999999999/t", 400, "0 to 4095"),
            ("calls/@shard.orders.0/muster.locks", 400, "reserved"),
            ("calls/@shard.other.0/t", 404, "other"),
            ("calls/@shard.orders.0/t?shard_key=k", 404, "orders.0"),
            ("calls/n0/t?shard_key=k", 400, "requires the target"),
            ("inbox/t?shard=0", 400, "requires the `session`"),
            ("inbox/t?session=a", 400, "16 hexadecimal"),
        ] {
            let reply = ask(&world.path, "POST", &format!("/v1/{path}"), "", b"").await;
            let (_, text) = reply.problem();
            assert!(
                reply.status == status && text.contains(detail),
                "{path}: {text}"
            );
        }
    });
}
