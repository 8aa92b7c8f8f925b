//! Shard routes: workers, tables, events and metrics.

use muster_client::shapes::{ShardGroups, ShardLine, ShardTable, ShardToken, ShardTokens};
use serde_json::{Value, json};
use smol::channel::{Receiver, unbounded};
use smol::future::or;

use crate::api::testing::World;
use crate::api::testing::client::{Connection, Reply, Stream, ask, get, within};
use crate::api::testing::openapi::{check_response, check_schema};
use crate::clock::since_boot;

/// A client that has joined a group. Dropping it closes its request.
pub(super) struct Worker<'a> {
    world: &'a World,
    group: String,
    pub(super) session: String,
    /// The end of the lease, from the last line that had one.
    until: f64,
    lines: Receiver<Vec<u8>>,
    /// Reads in the background, as the libraries do, so that a slow test keeps its lease.
    _reader: smol::Task<()>,
}

async fn open(world: &World, target: &str, headers: &str) -> Connection {
    let (mut connection, path) = (
        Connection::open(&world.path).await,
        format!("/v1/shards/{target}"),
    );
    connection.ask("POST", &path, headers, b"").await;
    let head = connection.read_head().await;
    assert_eq!(head.status, 200, "{head:?}");
    check_response("POST", &path, &head);
    connection
}

fn parse(chunk: &[u8]) -> ShardLine {
    let line: Value = serde_json::from_slice(chunk).expect("JSON");
    // Validation is slow, and renewals are frequent.
    if line["state"] != "renewed" {
        check_schema("ShardLine", &line);
    }
    serde_json::from_value(line).expect("a line")
}

impl<'a> Worker<'a> {
    pub(super) async fn join(world: &'a World, target: &str) -> Worker<'a> {
        Worker::join_with(world, target, "").await
    }

    async fn join_with(world: &'a World, target: &str, headers: &str) -> Worker<'a> {
        let mut connection = open(world, target, headers).await;
        let joined = parse(&connection.read_chunk().await.expect("a line"));
        assert_eq!(joined.state, "joined");
        let (sender, lines) = unbounded();
        let reader = world.spawn(async move {
            while let Some(chunk) = connection.read_chunk().await {
                if !chunk.trim_ascii().is_empty() {
                    sender.try_send(chunk).expect("the worker exists");
                }
            }
        });
        Worker {
            world,
            group: target.split('?').next().unwrap_or_default().to_owned(),
            session: joined.session.expect("a session"),
            until: 0.0,
            lines,
            _reader: reader,
        }
    }

    /// Returns the next line with this state. Only renewals and waits may come before it.
    async fn line(&mut self, state: &str) -> ShardLine {
        within(state, async {
            loop {
                let line = parse(&self.lines.recv().await.expect("the request is open"));
                self.until = line.until.unwrap_or(self.until);
                if line.state == state {
                    return line;
                }
                assert!(["renewed", "waiting"].contains(&&*line.state), "{line:?}");
            }
        })
        .await
    }

    pub(super) async fn shards(&mut self, state: &str) -> Vec<ShardToken> {
        self.line(state).await.shards
    }

    async fn has_ended(&mut self) -> bool {
        within("the end", self.lines.recv()).await.is_err()
    }

    async fn try_release(&self, shards: &[ShardToken]) -> Reply {
        let path = format!("/v1/shards/{}/release?session={}", self.group, self.session);
        let shards = shards.to_vec();
        let body = serde_json::to_vec_pretty(&ShardTokens { shards }).expect("JSON");
        ask(&self.world.path, "POST", &path, "", &body).await
    }

    pub(super) async fn release(&self, shards: &[ShardToken]) {
        assert_eq!(self.try_release(shards).await.status, 204);
    }

    pub(super) async fn leave(&self) {
        let path = format!("/v1/shards/{}/leave?session={}", self.group, self.session);
        assert_eq!(
            ask(&self.world.path, "POST", &path, "", b"").await.status,
            202
        );
    }
}

async fn table(world: &World, target: &str) -> ShardTable {
    get(&world.path, &format!("/v1/shards/{target}"))
        .await
        .json()
}

async fn metrics(world: &World) -> String {
    String::from_utf8(get(&world.path, "/metrics").await.body).expect("text")
}

/// Asserts that `worker` owns exactly these shards, with these tokens.
async fn assert_owns(world: &World, group: &str, worker: &str, shards: &[ShardToken]) {
    let all = table(world, group).await.shards.into_iter();
    let owned = all.filter(|shard| shard.worker.as_deref() == Some(worker));
    let owned: Vec<_> = owned.map(|shard| (shard.shard, shard.token)).collect();
    let expected: Vec<_> = shards.iter().map(|of| (of.shard, Some(of.token))).collect();
    assert_eq!(owned, expected);
}

#[test]
fn shards_move_after_a_release_a_leave_and_a_closed_request() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let mut a = Worker::join(&world, "orders?count=4&worker=a").await;
        let acquired = a.line("acquired").await;
        assert_eq!((acquired.shards.len(), &acquired.secret), (4, &None));
        let renewed = a.line("renewed").await;
        assert!(renewed.until > acquired.until, "{renewed:?}");

        let mut b = Worker::join(&world, "orders?count=4&worker=b").await;
        let revoked = a.shards("revoke").await;
        let groups: ShardGroups = get(&world.path, "/v1/shards").await.json();
        let group = &groups.groups[0];
        assert_eq!((group.workers, group.owned, group.moving), (2, 2, 2));
        a.release(&revoked).await;
        a.release(&revoked).await;
        let moved = b.shards("acquired").await;
        assert!(moved[0].token > revoked[0].token);
        assert_owns(&world, "orders", "b", &moved).await;
        let one = table(&world, &format!("orders?shard={}", moved[0].shard)).await;
        let past = &one.shards[0].past[0];
        assert_eq!((&*past.worker, &*past.reason), ("a", "rebalanced"));
        // The CRC-32 of this key is 0xcbf43926.
        assert_eq!(
            table(&world, "orders?key=123456789").await.shards[0].shard,
            2
        );
        let listed = get(&world.path, "/v1/shards/orders").await.body;
        assert!(!String::from_utf8_lossy(&listed).contains(&a.session));

        a.leave().await;
        a.leave().await;
        let rest = a.shards("revoke").await;
        a.release(&rest).await;
        a.line("left").await;
        assert!(a.has_ended().await);
        assert_eq!(b.shards("acquired").await.len(), 2);

        let mut c = Worker::join(&world, "orders?count=4&worker=c").await;
        b.line("revoke").await;
        drop(b);
        assert_eq!(c.shards("acquired").await.len(), 4);
    });
}

#[test]
fn the_largest_group_fits_in_one_line_and_one_release() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        // Validating so many shards would block this thread for longer than the lease.
        let mut connection = open(&world, "big?count=4096", "").await;
        let mut next = async |state: &str| loop {
            let chunk = connection.read_chunk().await.expect("a line");
            let line: ShardLine = serde_json::from_slice(&chunk).unwrap_or_default();
            if line.state == state {
                return line;
            }
        };
        let session = next("joined").await.session.expect("a session");
        let shards = next("acquired").await.shards;
        let token = shards[0].token;
        let body = serde_json::to_vec_pretty(&ShardTokens { shards }).expect("JSON");
        let path = format!("/v1/shards/big/release?session={session}");
        assert_eq!(ask(&world.path, "POST", &path, "", &body).await.status, 204);
        let again = next("acquired").await.shards;
        assert_eq!((again.len(), again[0].token > token), (4096, true));
    });
}

#[test]
fn invalid_requests_get_clear_errors_and_disturb_no_worker() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let mut a = Worker::join(&world, "orders?count=4&worker=a").await;
        let shards = a.shards("acquired").await;
        let long = format!("POST {}?count=1", "g".repeat(101));
        let other_group = format!("POST other/leave?session={}", a.session);
        let (invalid, no_worker) = ("invalid-request", "no-such-worker");
        for (request, id, detail) in [
            ("POST orders", invalid, "`count` is required"),
            ("POST orders?count=0", invalid, "1 to 4096 shards, not 0"),
            (
                "POST orders?count=4097",
                invalid,
                "1 to 4096 shards, not 4097",
            ),
            (
                "POST orders?count=4294967300",
                invalid,
                "shards, not 4294967300",
            ),
            ("POST orders?count=-1", invalid, "whole number"),
            ("POST orders?count=5", "shard-count", "has 4 shards"),
            (&long, invalid, "the limit is 100"),
            (
                "POST orders?count=4&grace=5s",
                invalid,
                "requires a worker name",
            ),
            (
                "POST orders?count=4&worker=b&grace=2h",
                invalid,
                "at most 1h",
            ),
            (
                "POST orders?count=4&grace=long",
                invalid,
                "must be a duration",
            ),
            ("POST orders?count=4&release_timeout=1ms", invalid, "100ms"),
            (
                "POST orders?count=4&timeout=1s",
                invalid,
                "unknown parameter",
            ),
            (
                "POST orders?count=4&until=5",
                invalid,
                "both `resume` and `until`",
            ),
            ("POST orders?count=4&resume=x&until=5", invalid, "`resume`"),
            ("POST orders/leave", invalid, "`session` is required"),
            ("POST orders/leave?session=12", invalid, "16 hexadecimal"),
            (
                "POST orders/leave?session=0123456789abcdef",
                no_worker,
                "session",
            ),
            (&other_group, no_worker, "this group"),
            ("GET other", "no-such-group", "other"),
            ("GET orders?shard=4", invalid, "the group has 4"),
            ("GET orders?shard=x", invalid, "0 to 4095"),
            ("GET orders?shard=1&key=k", invalid, "only one"),
        ] {
            let (method, target) = request.split_once(' ').expect("two words");
            let reply = ask(
                &world.path,
                method,
                &format!("/v1/shards/{target}"),
                "",
                b"",
            )
            .await;
            let (found, text) = reply.problem();
            assert!(
                found == id && text.contains(detail),
                "{request}: {found}: {text}"
            );
        }
        assert_owns(&world, "orders", "a", &shards).await;
        assert_eq!(table(&world, "orders").await.workers.len(), 1);
    });
}

#[test]
fn a_release_with_a_foreign_shard_or_a_stale_token_releases_nothing() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let mut a = Worker::join(&world, "orders?count=4&worker=a").await;
        let mut kept = a.shards("acquired").await;
        let mut b = Worker::join(&world, "orders?count=4&worker=b").await;
        let revoked = a.shards("revoke").await;
        kept.retain(|shard| !revoked.contains(shard));
        a.release(&revoked).await;
        let own = b.shards("acquired").await;
        let unknown = ShardToken {
            shard: 99,
            ..own[0]
        };
        for (wrong, id) in [
            (kept[0], "not-owner"),
            (unknown, "not-owner"),
            (revoked[1], "stale-token"),
        ] {
            let reply = b.try_release(&[own[0], wrong]).await;
            let (found, detail) = reply.problem();
            assert_eq!((reply.status, &*found), (409, id));
            assert!(
                detail.contains(&format!("shard {}", wrong.shard)),
                "{detail}"
            );
        }
        assert_owns(&world, "orders", "a", &kept).await;
        assert_owns(&world, "orders", "b", &own).await;
    });
}

#[test]
fn the_limit_on_shards_is_named() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let mut workers = Vec::new();
        for group in 0..4 {
            workers.push(Worker::join(&world, &format!("g{group}?count=4096")).await);
        }
        let reply = ask(&world.path, "POST", "/v1/shards/more?count=1", "", b"").await;
        let (id, detail) = reply.problem();
        assert_eq!((reply.status, &*id), (429, "shards-full"));
        assert!(detail.contains("16384"), "{detail}");
    });
}

#[test]
fn a_worker_that_never_reads_loses_only_its_own_shards() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let mut deaf = Connection::open(&world.path).await;
        deaf.ask("POST", "/v1/shards/orders?count=2", "", b"").await;
        let mut other = Worker::join(&world, "other?count=1&worker=a").await;
        let kept = other.shards("acquired").await;
        within("the loss", async {
            while !metrics(&world)
                .await
                .contains("\nmuster_shard_workers_lost_total 1")
            {
                other.line("renewed").await;
            }
        })
        .await;
        let mut next = Worker::join(&world, "orders?count=2").await;
        assert_eq!(next.shards("acquired").await.len(), 2);
        assert_owns(&world, "other", "a", &kept).await;

        let body = deaf.read_reply("POST").await.body;
        let last = body.trim_ascii().rsplit(|byte| *byte == b'\n').next();
        let lost = parse(last.expect("a line"));
        assert_eq!(
            (&*lost.state, lost.reason.as_deref()),
            ("lost", Some("not-read"))
        );
    });
}

#[test]
fn after_a_release_timeout_the_response_stays_open_until_the_lease_expires() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let mut slow = Worker::join(&world, "orders?count=2&release_timeout=100ms").await;
        slow.line("acquired").await;
        let mut next = Worker::join(&world, "orders?count=2").await;
        let deadline = slow.line("revoke").await.deadline.expect("a deadline");
        assert!(deadline < since_boot().as_secs_f64() + 0.2);
        let lost = slow.line("lost").await;
        assert_eq!(lost.reason.as_deref(), Some("release-timeout"));
        or(async { assert!(slow.has_ended().await) }, async {
            drop(next.line("acquired").await)
        })
        .await;
        assert!(since_boot().as_secs_f64() > slow.until - 0.01);
    });
}

#[test]
fn a_worker_that_is_still_connected_cannot_resume() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let target = "orders?count=2&worker=a";
        let mut a = Worker::join_with(&world, target, "Muster-Resume: new\r\n").await;
        let line = a.line("acquired").await;
        let (secret, until) = (line.secret.expect("a secret"), line.until.expect("a lease"));
        let path = format!("/v1/shards/{target}&resume={secret}&until={until}");
        let body = json!({"shards": line.shards}).to_string();
        let reply = ask(&world.path, "POST", &path, "", body.as_bytes()).await;
        assert_eq!(reply.problem().0, "stale-token");
        assert_owns(&world, "orders", "a", &line.shards).await;
    });
}

#[test]
fn shard_events_go_only_to_streams_that_name_them() {
    let world = World::deciding(100);
    world.run_with_timers(async || {
        let published = |kind| world.handle.log().borrow().published(kind);
        let mut unwatched = Worker::join(&world, "unwatched?count=1").await;
        unwatched.line("acquired").await;
        assert_eq!(published("shard-owned"), 0);

        let mut plain = Stream::open(&world.path, "", "").await;
        let mut named = Stream::open(&world.path, "?types=shard-owned,shard-free", "").await;
        let mut a = Worker::join(&world, "orders?count=3&worker=a").await;
        let token = a.shards("acquired").await[0].token;
        let mut next = async || loop {
            let data = named.next().await.expect("an event").data;
            if data["group"] == "orders" {
                return json!([data["type"], data["worker"], data["shards"], data["token"]]);
            }
        };
        assert_eq!(next().await, json!(["shard-owned", "a", [0, 1, 2], token]));
        drop(a);
        assert_eq!(next().await, json!(["shard-free", "a", [0, 1, 2], token]));
        world.publish(1);
        assert_eq!(
            plain.next().await.expect("an event").event,
            "member-updated"
        );
    });
}

#[test]
fn metrics_count_workers_and_shards() {
    let world = World::deciding(10);
    world.run_with_timers(async || {
        let mut a = Worker::join(&world, "a%22b%5C?count=3").await;
        a.line("acquired").await;
        let _b = Worker::join(&world, "a%22b%5C?count=3").await;
        a.line("revoke").await;
        let page = metrics(&world).await;
        for (name, value) in [
            ("muster_shard_workers", 2.0),
            ("muster_shards_owned", 3.0),
            ("muster_shards_acquired_total", 3.0),
            (r#"muster_shard_group_workers{group="a\"b\\"}"#, 2.0),
            (
                r#"muster_shard_group_shards{group="a\"b\\",state="owned"}"#,
                2.0,
            ),
            (
                r#"muster_shard_group_shards{group="a\"b\\",state="moving"}"#,
                1.0,
            ),
        ] {
            let mut samples = page.lines().filter_map(|line| line.rsplit_once(' '));
            let found = samples.find(|(known, _)| *known == name);
            assert_eq!(
                found.map(|(_, text)| text.parse()),
                Some(Ok(value)),
                "{name} in {page}"
            );
        }
    });
}
