//! The Rust library's shard workers, with real agents.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use muster_client::shapes::{Called, SHARD_EVENT_TYPES};
use muster_client::{
    Call, Client, Error, LeaveHandle, News, OwnedShard, ShardRunner, Waited, WantedShards, shard_of,
};
use muster_tests::{Agent, DEADLINE, SHORT_TOLERANCE, TestDir, signal, wait_for};
use rustix::process::Signal;

const TIMEOUT: Duration = Duration::from_secs(60);

/// What the work functions of all workers have done.
#[derive(Clone, Debug, Default)]
struct Journal {
    /// The worker and the token of each shard whose work is running.
    running: BTreeMap<u32, (&'static str, u64)>,
    last_tokens: BTreeMap<u32, u64>,
    starts: usize,
    violations: Vec<String>,
}

/// One agent, and the journal of its workers.
struct Group {
    agent: Agent,
    client: Client,
    count: u32,
    journal: Arc<Mutex<Journal>>,
    dir: TestDir,
}

struct Worker(LeaveHandle, JoinHandle<Result<(), Error>>);

impl Worker {
    fn leave(self) {
        self.0.leave();
        let ended = self.1.join().expect("it does not panic");
        ended.expect("it leaves gracefully");
    }
}

impl Group {
    fn new(count: u32, flags: &[&str]) -> Group {
        let dir = TestDir::new();
        let agent = Group::start_agent(&dir, flags);
        Group {
            client: Client::at(&agent.socket),
            agent,
            count,
            journal: Arc::default(),
            dir,
        }
    }

    fn start_agent(dir: &TestDir, flags: &[&str]) -> Agent {
        let data = dir.join("data");
        Agent::start_with(dir, "n1", &[&["--data-dir", &data], flags].concat())
    }

    /// The duration of a worker's lease, which is longer than the coordinator's.
    fn lease(&self) -> Duration {
        let lines = self.client.join_shards(&WantedShards::new("probe", 1));
        let millis = lines
            .expect("it may join")
            .find_map(|line| line.ok()?.lease_ms);
        Duration::from_millis(millis.expect("a line has the lease"))
    }

    fn runner(&self, name: &'static str) -> ShardRunner<'static> {
        let wanted = WantedShards::new("orders", self.count).as_worker(name);
        let runner = ShardRunner::new(&self.client, wanted).expect("it has descriptors");
        runner.on_call("who", move |shard, call| {
            assert_ne!(call.bytes(), b"panic", "the caller asked for a panic");
            (0, format!("{name} {}", shard.number()).into())
        })
    }

    /// Starts a worker whose work is recorded in the journal.
    fn start(
        &self,
        name: &'static str,
        work: impl Fn(&OwnedShard) + Send + Sync + 'static,
    ) -> Worker {
        let journal = self.journal.clone();
        spawn(self.runner(name), move |shard| {
            let (number, token) = (shard.number(), shard.token());
            {
                let mut journal = journal.lock().expect("no thread has panicked");
                let other = journal.running.insert(number, (name, token));
                let last = journal.last_tokens.insert(number, token);
                if other.is_some() || last >= Some(token) {
                    let violation = format!("{name} got {shard:?} after {other:?}, {last:?}");
                    journal.violations.push(violation);
                }
                journal.starts += 1;
            }
            work(shard);
            journal
                .lock()
                .expect("no thread has panicked")
                .running
                .remove(&number);
        })
    }

    fn journal(&self) -> Journal {
        let journal = self.journal.lock().expect("no thread has panicked").clone();
        assert!(journal.violations.is_empty(), "{journal:?}");
        journal
    }

    /// Waits until the workers run these numbers of shards.
    fn wait_for(&self, wanted: &[(&str, usize)]) -> Journal {
        let has = |journal: &Journal, name| {
            let owners = journal.running.values();
            owners.filter(|(owner, _)| *owner == name).count()
        };
        let state = || format!("{:?}\n{}", self.journal(), self.agent.running.stderr.get());
        wait_for(&format!("{wanted:?}"), state, || {
            let is_met = |is: &Journal| wanted.iter().all(|&(name, count)| has(is, name) == count);
            Some(self.journal()).filter(is_met)
        })
    }

    fn call(&self, call: Call<'_>) -> Called {
        let mut outcomes = self
            .client
            .call(&call.within(TIMEOUT))
            .expect("it is accepted");
        outcomes.next().expect("an outcome").expect("it is valid")
    }

    fn assert_calls_reach_the_owners(&self) {
        for (shard, (owner, _)) in self.journal().running {
            let called = self.call(Call::new(format!("@shard.orders.{shard}"), "who"));
            assert_eq!(
                called.answer,
                Some(format!("{owner} {shard}")),
                "{called:?}"
            );
        }
    }
}

fn spawn(
    runner: ShardRunner<'static>,
    work: impl Fn(&OwnedShard) + Send + Sync + 'static,
) -> Worker {
    Worker(runner.leave_handle(), thread::spawn(|| runner.run(work)))
}

fn idle(shard: &OwnedShard) {
    shard.wait_for_stop(Duration::MAX);
}

#[test]
fn workers_share_a_group_and_calls_reach_the_owner() {
    let group = Group::new(8, &[]);
    let mut events = group.client.watch(None, &SHARD_EVENT_TYPES).unwrap();
    let first = group.start("a", idle);
    group.wait_for(&[("a", 8)]);
    let second = group.start("b", idle);
    let journal = group.wait_for(&[("a", 4), ("b", 4)]);
    assert_eq!(journal.starts, 12, "the shards that stay are not paused");
    for shard in group.client.shard_table("orders").unwrap().shards {
        let owner = shard.worker.as_deref().zip(shard.token);
        assert_eq!(owner, Some(journal.running[&shard.shard]));
    }
    assert_eq!(group.client.shard_groups().unwrap().groups[0].workers, 2);

    let panicked = group.call(Call::new("@shard.orders.0", "who").with_body(b"panic"));
    assert_eq!(panicked.outcome, "unknown");
    group.assert_calls_reach_the_owners();
    let shard = shard_of("customer 7", 8);
    let table = group.client.shard_for_key("orders", "customer 7").unwrap();
    assert_eq!(table.shards[0].shard, shard);
    let called = group.call(Call::new("@shard.orders", "who").with_shard_key("customer 7"));
    let owner = journal.running[&shard].0;
    assert_eq!(called.answer, Some(format!("{owner} {shard}")));

    first.leave();
    group.wait_for(&[("a", 0), ("b", 8)]);
    group.assert_calls_reach_the_owners();
    second.leave();
    assert!(group.journal().running.is_empty());

    let mut freed = Vec::new();
    while freed.len() < 8 {
        let Waited::News(News::Event(message)) = events.wait(TIMEOUT).unwrap() else {
            panic!("the events about b name only {freed:?}");
        };
        let event = message.shard_event().unwrap().expect("it is about shards");
        if event.event.kind == "shard-free" && event.worker == "b" {
            freed.extend(event.shards);
        }
    }
    freed.sort_unstable();
    assert_eq!(freed, [0, 1, 2, 3, 4, 5, 6, 7]);
}

#[test]
fn slow_work_keeps_the_lease_and_delays_the_release() {
    let group = Group::new(2, &[SHORT_TOLERANCE]);
    let lease = group.lease();
    let may_end = Arc::new(AtomicBool::new(false));
    let ends = may_end.clone();
    let slow = group.start("a", move |shard| {
        idle(shard);
        wait_for("the test", String::new, || {
            ends.load(Ordering::Relaxed).then_some(())
        });
    });
    let before = group.wait_for(&[("a", 2)]).running;
    let (second, begun) = (group.start("b", idle), Instant::now());
    wait_for(
        "a move that lasts longer than the lease",
        String::new,
        || {
            assert_eq!(group.journal().running, before);
            let moving = group.client.shard_groups().unwrap().groups[0].moving;
            (moving == 1 && begun.elapsed() > lease).then_some(())
        },
    );
    may_end.store(true, Ordering::Relaxed);
    assert_eq!(group.wait_for(&[("a", 1), ("b", 1)]).starts, 3);
    slow.leave();
    second.leave();
}

#[test]
fn a_running_call_delays_the_release() {
    let group = Group::new(1, &[]);
    let (sender, progress) = mpsc::sync_channel(0);
    let (started, work) = mpsc::channel();
    let runner = group.runner("a").on_call("slow", move |shard, _| {
        sender.send("begun").unwrap();
        idle(shard);
        sender.send("ending").unwrap();
        (0, b"done".to_vec())
    });
    let worker = spawn(runner, move |shard| {
        started.send(()).unwrap();
        idle(shard);
    });
    work.recv_timeout(TIMEOUT).unwrap();
    let call = Call::new("@shard.orders.0", "slow").within(TIMEOUT);
    let mut outcomes = group.client.call(&call).unwrap();
    assert_eq!(progress.recv_timeout(TIMEOUT), Ok("begun"));
    worker.0.leave();
    let begun = Instant::now();
    wait_for("the revoke", String::new, || {
        let shard = group.client.shard("orders", 0).unwrap().shards.remove(0);
        assert_eq!(shard.worker.as_deref(), Some("a"));
        (shard.state == "moving" && begun.elapsed() > Duration::from_millis(300)).then_some(())
    });
    assert_eq!(progress.recv_timeout(TIMEOUT), Ok("ending"));
    let called = outcomes.next().expect("an outcome").unwrap();
    assert_eq!(called.answer.as_deref(), Some("done"));
    worker.leave();
}

#[test]
fn an_agent_restart_moves_nothing() {
    let mut group = Group::new(4, &[]);
    let first = group.start("a", idle);
    group.wait_for(&[("a", 4)]);
    let second = group.start("b", idle);
    let before = group.wait_for(&[("a", 2), ("b", 2)]);
    for how in [Signal::KILL, Signal::TERM] {
        signal(group.agent.running.pid(), how);
        group.agent.running.wait();
        group.agent = Group::start_agent(&group.dir, &[]);
        let table = || group.client.shard_table("orders");
        wait_for(
            "the claims",
            || format!("{:?}", table()),
            || {
                let shards = table().ok()?.shards;
                shards.iter().all(|is| is.state == "owned").then_some(())
            },
        );
        group.assert_calls_reach_the_owners();
        assert_eq!(group.journal().running, before.running);
    }
    first.leave();
    group.wait_for(&[("b", 4)]);
    second.leave();
}

#[test]
fn work_stops_before_the_lease_ends_while_the_agent_is_frozen() {
    // The lease outlasts every wait below, so work that stops at all has stopped in time.
    let group = Group::new(2, &[SHORT_TOLERANCE, "--termination-grace=5m"]);
    assert!(group.lease() > 2 * DEADLINE);
    let worker = group.start("a", idle);
    group.wait_for(&[("a", 2)]);
    signal(group.agent.running.pid(), Signal::STOP);
    group.wait_for(&[("a", 0)]);
    signal(group.agent.running.pid(), Signal::CONT);
    assert_eq!(group.wait_for(&[("a", 2)]).starts, 4, "it joins again");
    group.assert_calls_reach_the_owners();
    worker.leave();
}

#[test]
fn work_that_returns_or_panics_is_restarted_with_backoff() {
    let group = Group::new(1, &[]);
    let (sender, starts) = mpsc::channel();
    let panics = AtomicBool::new(false);
    let worker = spawn(group.runner("a"), move |shard| {
        let _ = sender.send((Instant::now(), shard.token()));
        assert!(
            panics.fetch_not(Ordering::Relaxed),
            "every other run panics"
        );
    });
    let mut last = starts.recv_timeout(TIMEOUT).unwrap();
    for millis in [100, 200, 400] {
        let next = starts.recv_timeout(TIMEOUT).unwrap();
        assert!(next.0 - last.0 >= Duration::from_millis(millis) && next.1 > last.1);
        last = next;
    }
    worker.leave();
}

#[test]
fn invalid_requests_fail_without_disturbing_a_worker() {
    let group = Group::new(2, &[]);
    let worker = group.start("a", idle);
    let before = group.wait_for(&[("a", 2)]).running;
    let word = |result: Result<(), Error>| match result {
        Err(Error::Refused(problem)) => problem.word().to_owned(),
        other => format!("{other:?}"),
    };
    let run = |runner: ShardRunner<'_>| {
        let handle = runner.leave_handle();
        runner.run(|shard| {
            shard.wait_for_stop(TIMEOUT);
            handle.leave();
        })
    };
    let absent = Client::at(group.dir.path().join("x".repeat(200)));
    let ended = absent.run_shards(&WantedShards::new("orders", 2), idle);
    assert!(matches!(ended, Err(Error::NoAgent(_))), "{ended:?}");
    let cases = [
        (WantedShards::new("orders", 0), "invalid-request"),
        (WantedShards::new("orders", 4097), "invalid-request"),
        (WantedShards::new("x".repeat(101), 2), "invalid-request"),
        (
            WantedShards::new("orders", 2).with_grace(TIMEOUT),
            "invalid-request",
        ),
        (WantedShards::new("orders", 3), "shard-count"),
    ];
    for (wanted, problem) in cases {
        let ended = run(ShardRunner::new(&group.client, wanted.clone()).unwrap());
        assert_eq!(word(ended), problem, "{wanted:?}");
    }
    let runner = ShardRunner::new(&group.client, WantedShards::new("other", 1)).unwrap();
    let runner = runner.on_call("x".repeat(1000), |_, _| (0, Vec::new()));
    assert_eq!(word(run(runner)), "invalid-request");
    assert_eq!(
        word(group.client.shard("orders", 2).map(drop)),
        "invalid-request"
    );
    assert_eq!(
        word(group.client.shard_table("none").map(drop)),
        "no-such-group"
    );
    assert_eq!(group.journal().running, before);
    worker.leave();
}

#[test]
fn a_worker_works_again_although_the_work_of_a_revoked_shard_hangs() {
    let group = Group::new(2, &[SHORT_TOLERANCE]);
    let wanted = WantedShards::new("orders", 2).with_release_timeout(Duration::from_millis(100));
    let runner = ShardRunner::new(&group.client, wanted).expect("it has descriptors");
    let (started, starts) = mpsc::channel();
    let (unhang, hang) = mpsc::channel::<()>();
    let (hang, is_first) = (Mutex::new(hang), [(); 2].map(|()| AtomicBool::new(true)));
    let stuck = spawn(runner, move |shard| {
        started.send(()).expect("the test is running");
        if is_first[shard.number() as usize].swap(false, Ordering::AcqRel) {
            let _ = hang.lock().expect("no thread has panicked").recv();
        }
        shard.wait_for_stop(TIMEOUT);
    });
    let expect_start = || starts.recv_timeout(TIMEOUT).expect("work starts");
    (0..2).for_each(|_| expect_start());
    let other = group.start("other", |shard| _ = shard.wait_for_stop(TIMEOUT));
    group.wait_for(&[("other", 2)]);
    other.leave();
    (0..2).for_each(|_| expect_start());
    drop(unhang);
    stuck.leave();
}

#[test]
fn shards_leave_work_that_fails_panics_or_stalls() {
    let group = Group::new(3, &[SHORT_TOLERANCE]);
    let (thaw, thawed) = mpsc::channel::<()>();
    let thawed = Mutex::new(thawed);
    let broken = spawn(group.runner("broken"), move |shard| match shard.number() {
        0 => shard.fail("no database"),
        1 => panic!("no disk"),
        _ => {
            shard.expect_progress(Duration::from_millis(100));
            let _ = thawed.lock().map(|thawed| thawed.recv());
        }
    });
    let details = || {
        let failing = group
            .client
            .shard_table("orders")
            .map(|table| table.failing);
        Vec::from_iter(
            failing
                .unwrap_or_default()
                .into_iter()
                .map(|of| of.failure.detail),
        )
    };
    let expected = ["no database", "panic: no disk", "no progress for 100ms"];
    wait_for(
        "the failures",
        || details().join(", "),
        || (details() == expected).then_some(()),
    );
    let healthy = group.start("healthy", |shard| _ = shard.wait_for_stop(TIMEOUT * 2));
    group.wait_for(&[("healthy", 3)]);
    drop(thaw);
    broken.leave();
    healthy.leave();
}
