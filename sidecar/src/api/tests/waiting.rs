//! Requests that wait do not block others, and always end.

use muster_swim::{AskError, Lifecycle};
use smol::future::yield_now;

use crate::api::listener::slots::Usage;
use crate::api::testing::client::{Connection, ask, get, within};
use crate::api::testing::{World, stopper};
use crate::shapes::Member;

const WAITING: &str = "/v1/coordinator?wait=true";

/// Waits until exactly `count` requests are waiting.
async fn until_waiting(world: &World, count: usize) {
    within("requests that wait", async {
        while world.handle.waiting() != count {
            yield_now().await;
        }
    })
    .await;
}

async fn waiter(world: &World, path: &str) -> Connection {
    let mut connection = Connection::open(&world.path).await;
    connection.ask("GET", path, "", b"").await;
    connection
}

#[test]
fn waiting_requests_do_not_block_others_and_end_on_disconnect() {
    let world = World::new(100);
    world.run(async |_| {
        let mut waiters = Vec::new();
        for number in 0..50 {
            let path = ["/v1/members?at_least=7&timeout=5m", WAITING][number % 2];
            waiters.push(waiter(&world, path).await);
        }
        until_waiting(&world, 50).await;
        assert_eq!(get(&world.path, "/v1/status").await.status, 200);
        waiters.truncate(20);
        until_waiting(&world, 20).await;
        drop(waiters);
        until_waiting(&world, 0).await;
    });
}

#[test]
fn a_client_can_wait_for_the_incarnation_of_a_tag_change() {
    let world = World::without_pauses();
    world.add_peer(&[]);
    world.run(async |_| {
        let set = async |value: &[u8]| {
            let reply = ask(&world.path, "PUT", "/v1/tags/a", "", value).await;
            assert_eq!(reply.status, 204);
            reply.header("muster-incarnation").to_owned()
        };
        let me: Member = get(&world.path, "/v1/members/n0").await.json();
        let next = format!("{}.{}", me.instance, me.incarnation + 1);
        let path = format!("/v1/members/n0?at_least_incarnation={next}");
        let late = get(&world.path, &format!("{path}&timeout=20ms")).await;
        let (kind, detail) = late.problem();
        assert_eq!(
            (late.status, kind.as_str()),
            (504, "incarnation-not-reached")
        );
        assert!(
            detail.contains(&format!("knows {}.{}", me.instance, me.incarnation)),
            "{detail}"
        );
        let mut waiter = waiter(&world, &path).await;
        until_waiting(&world, 1).await;
        assert_eq!(set(b"1").await, next);
        let seen: Member = within("the tag", waiter.read_reply("GET")).await.json();
        assert_eq!(seen.tags["a"], "1");
        for wrong in ["1", "a.b", "1.4294967296"] {
            let path = format!("/v1/members/n0?at_least_incarnation={wrong}");
            assert_eq!(get(&world.path, &path).await.status, 400, "{wrong}");
        }
    });
}

#[test]
fn the_number_of_waiting_requests_is_limited() {
    let mut world = World::new(100);
    world.bounds.connections[Usage::Watch] = 2;
    world.run(async |_| {
        let one = waiter(&world, WAITING).await;
        let _other = waiter(&world, "/v1/members?at_least=7").await;
        until_waiting(&world, 2).await;
        for path in [WAITING, "/v1/services/web?since=1"] {
            let reply = get(&world.path, path).await;
            assert_eq!(
                (reply.status, reply.problem().0.as_str()),
                (503, "too-many-waiting")
            );
        }
        let remove = ask(&world.path, "DELETE", "/v1/members/n1", "", b"");
        let (reply, _) = world
            .coordinator
            .answered(remove, Err(AskError::Unanswered.into()))
            .await;
        assert_eq!(reply.status, 504, "an operator's command is still admitted");
        drop(one);
        until_waiting(&world, 1).await;
        let _third = waiter(&world, WAITING).await;
        until_waiting(&world, 2).await;
    });
}

#[test]
fn waiting_requests_fail_when_the_agent_stops() {
    let world = World::new(100);
    let (stop, stopped) = stopper();
    let client = async |_: &smol::LocalExecutor<'_>| {
        let mut waiters = Vec::new();
        for path in [WAITING, "/v1/members?at_least=7"] {
            waiters.push(waiter(&world, path).await);
        }
        until_waiting(&world, 2).await;
        stop.close();
        for connection in &mut waiters {
            let reply = connection.read_reply("GET").await;
            assert_eq!(
                (reply.status, reply.problem().0.as_str()),
                (503, "stopping")
            );
        }
    };
    world.run_until(client, stopped);
}

#[test]
fn a_wait_is_checked_again_when_the_state_changes() {
    let world = World::new(100);
    world.add_peer(&[]);
    world.run(async |executor| {
        let handle = world.handle.clone();
        let left = executor.spawn(async move {
            let look = |lifecycle| (lifecycle == Lifecycle::Left).then_some(());
            handle.until(|node| look(node.lifecycle())).await;
        });
        until_waiting(&world, 1).await;
        ask(&world.path, "POST", "/v1/leave", "", b"").await;
        within("the end of the wait", left).await;
        assert_eq!(world.handle.waiting(), 0);
    });
}
