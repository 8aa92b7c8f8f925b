//! Listings, events, and calls to shards.

use std::collections::BTreeMap;

use muster_swim::{
    CallOutcome, CallUpdate, NewCall, NotDone, ShardError, ShardQuery, Target, Token, limits,
};

use super::{GROUP, World, name, worker};
use crate::support::*;

fn owners(world: &World) -> BTreeMap<u32, Token> {
    let owned = world.workers.all.iter().flat_map(|worker| &worker.owned);
    owned.map(|(shard, of)| (*shard, of.token)).collect()
}

/// Long names make the listing and the changes take many pages.
fn with_long_names() -> World {
    let mut world = World::new(1, 0, limits::GROUP_SHARDS);
    for at in 0..600 {
        let mut new = worker(GROUP, limits::GROUP_SHARDS);
        new.name = Some(name(&format!("{at:0128}")));
        world.start_with(at % 6, new);
    }
    world.settle(5_000);
    world
}

#[test]
fn a_table_of_many_pages_is_listed_whole() {
    let mut world = with_long_names();
    let table = world.query(ShardQuery::Table(name(GROUP)));
    let table = table.expect("the group exists");
    let listed = table.shards.iter();
    let listed = listed.filter_map(|of| Some((of.shard, of.state.owner()?.token)));
    assert_eq!(listed.collect::<Vec<_>>(), Vec::from_iter(owners(&world)));
    let names = table.workers.iter().map(|worker| worker.name.to_string());
    assert!(names.eq((0..600).map(|at| format!("{at:0128}"))));
    let one = world.query(ShardQuery::Key(name(GROUP), 3 * 4096 + 7));
    assert_eq!(one.map(|table| table.shards[0].shard), Ok(7));
    let (shard, count) = (4096, 4096);
    let beyond = world.query(ShardQuery::Shard(name(GROUP), shard));
    assert_eq!(beyond, Err(ShardError::NoSuchShard { shard, count }));
    let unknown = world.query(ShardQuery::Table(name("other")));
    assert_eq!(unknown, Err(ShardError::NoSuchGroup(name("other"))));
}

#[test]
fn a_watcher_follows_every_change_and_sees_none_when_the_coordinator_changes() {
    let mut world = with_long_names();
    let (watcher, mut seen) = (world.pids[5], owners(&world));
    let mut follow = |world: &mut World| {
        world.run(6_000);
        let changes = world.cluster.take_shard_changes(watcher);
        for change in &changes {
            for shard in &change.shards {
                match change.is_owned {
                    true => assert_eq!(seen.insert(*shard, change.owner.token), None),
                    false => assert_eq!(seen.remove(shard), Some(change.owner.token)),
                }
            }
        }
        assert_eq!(seen, owners(world));
        changes.len()
    };
    world.cluster.watch_shards(watcher, true);
    assert_eq!(follow(&mut world), 0);
    (0..300).for_each(|number| world.kill(number));
    assert!(follow(&mut world) >= 600);
    world.cluster.crash(world.pids[6]);
    assert_eq!(follow(&mut world), 0);
}

#[test]
fn a_watcher_learns_of_a_group_that_died_with_the_coordinator() {
    let mut world = World::new(1, 0, 4);
    world.cluster.watch_shards(world.pids[0], true);
    world.run(50);
    world.start(6);
    world.run(50);
    world.cluster.crash_host(world.pids[6]);
    world.run(6_000);
    let changes = world.cluster.take_shard_changes(world.pids[0]).into_iter();
    let changes: Vec<_> = changes.map(|of| (of.is_owned, of.shards.len())).collect();
    assert_eq!(changes, [(true, 4), (false, 4)]);
}

fn target(world: &mut World, shard: u32) -> Target {
    let table = world.query(ShardQuery::Shard(name(GROUP), shard));
    let table = table.expect("the shard exists");
    table.target(&table.shards[0]).expect("it has an owner")
}

/// Calls from member 1, and returns what member 0 is notified of.
fn call(world: &mut World, target: Target) -> Vec<CallUpdate> {
    call_with_key(world, target, None)
}

fn call_with_key(
    world: &mut World,
    target: Target,
    key: Option<muster_swim::Name>,
) -> Vec<CallUpdate> {
    let call = NewCall {
        target,
        topic: name("refresh"),
        body: Vec::new(),
        deadline: secs(5),
        instance: None,
        key,
        user: 0,
        redeliver: false,
        answers: true,
    };
    let started = world.cluster.call(world.pids[1], call);
    started.expect("a valid call");
    world.run(20);
    world.cluster.take_calls(world.pids[0])
}

#[test]
fn a_key_applies_to_its_shard_whichever_consumer_serves_that() {
    let mut world = World::new(1, 1, 4);
    world.start(0);
    world.settle(50);
    let (pid, topic, shard) = (world.pids[0], name("refresh"), world.a_shard_of(1));
    let ids = [0, 1].map(|number| world.workers.all[number].id);
    for id in ids {
        world.cluster.attend_shards(pid, &topic, (id, None));
    }
    let offers = |world: &mut World, shard| {
        let target = target(world, shard);
        call_with_key(world, target, Some(name("job"))).len()
    };
    let other = world.a_shard_of(0);
    assert_eq!([shard, other].map(|of| offers(&mut world, of)), [1, 1]);
    world
        .cluster
        .attend_shards(pid, &topic, (ids[1], Some(shard)));
    assert_eq!(offers(&mut world, shard), 0);
}

#[test]
fn a_call_reaches_the_owning_worker_and_never_begins_after_a_release() {
    let mut world = World::new(1, 1, 4);
    world.start(0);
    world.settle(50);
    let (pid, topic, shard) = (world.pids[0], name("refresh"), world.a_shard_of(1));
    let ids = [0, 1].map(|number| world.workers.all[number].id);
    world.cluster.attend(pid, &topic, 8);
    let whole = ids.map(|id| world.cluster.attend_shards(pid, &topic, (id, None)));
    let offered = |world: &mut World, shard| {
        let target = target(world, shard);
        match call(world, target).pop() {
            Some(CallUpdate::Offered { consumer, offer }) => {
                assert_eq!(world.cluster.node(pid).calls().shard(offer.id), Some(shard));
                (consumer, offer.id)
            }
            other => panic!("{other:?}"),
        }
    };
    let first = world.a_shard_of(0);
    assert_eq!(offered(&mut world, first).0, whole[0]);
    assert_eq!(offered(&mut world, shard).0, whole[1]);
    let own = world
        .cluster
        .attend_shards(pid, &topic, (ids[1], Some(shard)));
    let (consumer, offer) = offered(&mut world, shard);
    assert_eq!(consumer, own);

    let stale = target(&mut world, shard);
    let owned = world.workers.all[1].owned.get_mut(&shard);
    owned.expect("it owns the shard").stops = Some(world.cluster.now());
    world.run(20);
    assert!(world.cluster.begin_call(pid, offer).is_err());
    assert_eq!(call(&mut world, stale), []);
    let not_holder = CallOutcome::NotDone(NotDone::NotHolder);
    let news = world.cluster.take_calls(world.pids[1]).into_iter();
    let is_refusal =
        |of: &CallUpdate| matches!(of, CallUpdate::Told { outcome, .. } if *outcome == not_holder);
    assert_eq!(news.filter(is_refusal).count(), 2);
}

#[test]
fn a_group_does_not_seem_to_vanish_when_the_coordinator_changes() {
    let mut world = World::new(1, 1, 4);
    world.cluster.leave(world.pids[6]);
    world.cluster.pause(world.pids[0]);
    world.run(200);
    let pid = world.pids[1];
    let ticket = world
        .cluster
        .query_shards(pid, ShardQuery::Table(name(GROUP)));
    world.run(300);
    world.cluster.resume(world.pids[0]);
    world.run(1_000);
    let answer = world.cluster.take_shard_answer(pid, ticket);
    assert!(matches!(answer, Some(Ok(_))), "{answer:?}");
}
