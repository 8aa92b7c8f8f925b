//! The typed handles of the Rust client, with a real agent. `tests/conformance` has the rules that
//! all libraries share.

use std::os::fd::{AsFd, AsRawFd};
use std::thread;
use std::time::Duration;

use muster_client::{
    AppEnd, AsyncClient, Call, Calls, IncomingCall, LossReason, Outcome, WantedLock, WantedShards,
    WorkerEvent,
};
use muster_tests::{Agent, DEADLINE, TestDir, wait_for};
use rustix::event::{PollFd, PollFlags, poll};
use smol::future::{poll_once, yield_now};

fn agent() -> Agent {
    let agent = Agent::start(&TestDir::new(), "n1");
    agent.wait_until_ready();
    agent
}

fn is_readable(handle: &impl AsFd, timeout: Duration) -> bool {
    let mut watched = [PollFd::new(handle, PollFlags::IN)];
    poll(
        &mut watched,
        Some(&timeout.try_into().expect("it is short")),
    ) == Ok(1)
}

/// Waits as an event loop does.
fn next_call(calls: &mut Calls) -> IncomingCall {
    loop {
        assert!(is_readable(calls, DEADLINE));
        if let Some(call) = calls.wait(Duration::ZERO).expect("no permanent error") {
            return call;
        }
    }
}

fn call(agent: &Agent, body: &'static str) -> thread::JoinHandle<Outcome> {
    call_to(agent, "n1", body)
}

fn call_to(agent: &Agent, target: &str, body: &'static str) -> thread::JoinHandle<Outcome> {
    let (client, call) = (
        agent.client(),
        Call::new(target.to_owned(), "job").within(DEADLINE),
    );
    thread::spawn(move || {
        let call = call.with_body(body.as_bytes());
        wait_for("a consumer", String::new, || {
            (client.invoke(&call).ok()).filter(|outcome| !matches!(outcome, Outcome::NotDone(_)))
        })
    })
}

fn answered(body: &str) -> Outcome {
    let (status, body) = (0, body.into());
    Outcome::Answered { status, body }
}

#[test]
fn one_descriptor_reports_the_grant_of_a_lock_and_then_its_loss() {
    let agent = agent();
    let (client, wanted) = (agent.client(), WantedLock::new("db"));
    let first = client.acquire(&wanted).unwrap();
    let request = client.request_lock(&wanted).unwrap();
    first.publish("10.0.0.1").unwrap();
    assert_eq!(client.held_lock("db").unwrap().value, "10.0.0.1");
    assert!(!is_readable(&request, Duration::ZERO));
    drop(first);
    assert!(is_readable(&request, DEADLINE));
    let lock = request.wait(Duration::ZERO).unwrap().unwrap();
    assert_eq!(lock.as_fd().as_raw_fd(), request.as_fd().as_raw_fd());
    assert!(!is_readable(&lock, Duration::ZERO));
    client.revoke_lock("db", None).unwrap();
    assert!(is_readable(&lock, DEADLINE));
    assert_eq!(lock.reason(), Some(LossReason::TakenAway));
}

#[test]
fn calls_overlap_are_abandoned_singly_and_continue_after_a_restart() {
    let mut agent = agent();
    let mut calls = agent.client().serve("job").unwrap();
    let (first_caller, first) = (call(&agent, "first"), next_call(&mut calls));
    let (second_caller, second) = (call(&agent, "second"), next_call(&mut calls));
    assert_eq!([first.body(), second.body()], [&b"first"[..], b"second"]);
    drop(second);
    assert!(first.answer(0, "one").unwrap());
    assert_eq!(first_caller.join().unwrap(), answered("one"));
    let (third_caller, third) = (call(&agent, "third"), next_call(&mut calls));
    assert_eq!(
        second_caller.join().unwrap(),
        Outcome::Unknown("consumer-gone".into())
    );
    agent.restart();
    assert!(!third.answer(0, "late").unwrap());
    assert!(matches!(third_caller.join().unwrap(), Outcome::Unknown(_)));
    let last_caller = call(&agent, "last");
    assert!(next_call(&mut calls).answer(0, "again").unwrap());
    assert_eq!(last_caller.join().unwrap(), answered("again"));
}

#[test]
fn a_wait_for_a_call_that_is_cancelled_at_every_step_loses_none() {
    let agent = agent();
    smol::block_on(async {
        let mut calls = AsyncClient::from(agent.client())
            .serve("job")
            .await
            .unwrap();
        for body in ["first", "second"] {
            let caller = call(&agent, body);
            while !caller.is_finished() {
                match poll_once(calls.next()).await.flatten() {
                    Some(call) => assert!(call.unwrap().answer(0, body).await.unwrap()),
                    None => yield_now().await,
                }
            }
            assert_eq!(caller.join().unwrap(), answered(body));
        }
    });
}

#[test]
fn a_shard_moves_only_after_its_work_also_if_the_worker_is_dropped() {
    let agent = agent();
    let (client, wanted) = (agent.client(), WantedShards::new("jobs", 1));
    let shard = client.worker(&wanted).unwrap().next().unwrap().unwrap();
    assert_eq!(shard.reason(), Some(LossReason::Leaving));
    let mut second = client.worker(&wanted).unwrap();
    let table = wait_for("two workers", String::new, || {
        client
            .shard_table("jobs")
            .ok()
            .filter(|table| table.workers.len() == 2)
    });
    assert_eq!(table.shards[0].token, Some(shard.token()));
    drop(shard);
    let shard = second.next().unwrap().unwrap();
    second.leave();
    let event = second.wait(DEADLINE).unwrap();
    assert!(matches!(event, Some(WorkerEvent::Stop(of)) if of.token == shard.token()));
    drop(shard);
    assert!(second.next().is_none());
}

#[test]
fn an_app_sets_its_health_and_learns_of_its_end() {
    let agent = agent();
    let client = agent.client();
    let web = client.attach("web", None).unwrap();
    web.set_health("warning", "slow").unwrap();
    assert_eq!(
        client.apps().unwrap().apps["web"].note.as_deref(),
        Some("slow")
    );
    assert_eq!(web.wait_for_end(Duration::ZERO), None);
    client.end_app("web", &Default::default()).unwrap();
    assert!(matches!(web.wait_for_end(DEADLINE), Some(AppEnd::Ended(_))));
}

#[test]
fn a_call_that_was_offered_before_its_shard_was_released_follows_the_shard() {
    let agent = agent();
    let (client, wanted) = (agent.client(), WantedShards::new("jobs", 2));
    let mut first = client.worker(&wanted).unwrap();
    let mut shards = Vec::from_iter(first.by_ref().take(2).flatten());
    let second = client.worker(&wanted).unwrap();
    let Ok(Some(WorkerEvent::Stop(moving))) = first.wait(DEADLINE) else {
        panic!("one shard moves");
    };
    let (target, mut calls) = (
        format!("@shard.jobs.{}", moving.shard),
        first.serve("job").unwrap(),
    );
    let caller = call_to(&agent, &target, "");
    assert!(next_call(&mut calls).answer(0, "first").unwrap());
    assert_eq!(caller.join().unwrap(), answered("first"));

    assert!(calls.wait(Duration::ZERO).unwrap().is_none());
    let caller = call_to(&agent, &target, "");
    assert!(is_readable(&calls, DEADLINE));
    shards.retain(|shard| shard.number() != moving.shard);
    thread::spawn(move || calls.for_each(drop));
    let call = second.serve("job").unwrap().wait(DEADLINE / 2).unwrap();
    assert!(call.expect("it is passed on").answer(0, "second").unwrap());
    assert_eq!(caller.join().unwrap(), answered("second"));
}

#[test]
fn a_panic_under_a_lock_is_a_failure_unless_one_was_reported() {
    let agent = agent();
    let client = agent.client();
    for (name, wanted) in [
        ("exits", None),
        ("panics", Some("panic")),
        ("fails", Some("no disk")),
    ] {
        let lock = client.acquire(&WantedLock::new(name)).unwrap();
        let work = thread::spawn(move || {
            if name == "fails" {
                lock.fail("no disk").unwrap();
            }
            assert_eq!(lock.name(), "exits");
        });
        drop(work.join());
        let _next = client.acquire(&WantedLock::new(name)).unwrap();
        let failures = client.held_lock(name).unwrap().failures;
        assert_eq!(failures.first().map(|of| &*of.failure.detail), wanted);
    }
}

#[test]
fn a_change_of_a_live_list_reaches_every_task_and_every_clone() {
    let mut agent = agent();
    smol::block_on(async {
        let list = AsyncClient::from(agent.client())
            .live_members()
            .await
            .unwrap();
        let busy = list.clone();
        let mut waits = [(); 3].map(|()| Box::pin(list.changed()));
        for wait in &mut waits {
            while poll_once(&mut *wait).await.is_some() {
                wait.set(list.changed());
            }
        }
        agent.running.kill();
        while !list.is_stale() {
            list.changed().await.unwrap();
        }
        for wait in waits {
            assert!(poll_once(wait).await.is_some());
        }
        assert!(poll_once(busy.changed()).await.is_some());
    });
}
