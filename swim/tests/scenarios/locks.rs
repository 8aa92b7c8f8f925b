//! Locks: at most one program holds each lock, whatever fails.

use muster_swim::sim::{ClockJump, Cluster, Keeping, Launch, Pid};
use muster_swim::{
    LockAnswer, LockError, LockId, LockInfo, LockUpdate, LostCause, Name, NewLock, Time, Token,
};

use crate::support::*;
use crate::verdicts::agreed;

pub(crate) mod checker;
mod clones;
pub(crate) mod entries;
mod ledgers;
mod outages;
pub(crate) mod programs;
mod resume;
mod scale;
mod steering;
mod succession;
mod tokens;
mod watch_backlog;

fn leads() -> Name {
    Name::new("leads").expect("a valid name")
}

fn new(timeout: Option<u64>) -> NewLock {
    NewLock {
        name: leads(),
        app: None,
        value: String::new(),
        timeout: timeout.map(ms),
    }
}

/// Waits for the next notification about a lock, as a program that reads promptly.
fn next_news(cluster: &mut Cluster, pid: Pid, lock: LockId, limit_ms: u64) -> Option<LockUpdate> {
    for _ in 0..limit_ms {
        for (.., news) in cluster.take_lock_news(pid) {
            match &news {
                LockUpdate::Held { lock: of, .. } => {
                    cluster.note_lock_read(pid, *of);
                    if *of == lock {
                        return Some(news);
                    }
                }
                LockUpdate::Waits { lock: of, .. }
                | LockUpdate::Lost { lock: of, .. }
                | LockUpdate::Refused { lock: of, .. } => {
                    if *of == lock {
                        return Some(news);
                    }
                }
                LockUpdate::Changed(_) => {}
            }
        }
        cluster.run_for(ms(1));
    }
    None
}

/// Waits until the lock is held, and returns its token.
pub(crate) fn until_held(
    cluster: &mut Cluster,
    pid: Pid,
    lock: LockId,
    limit_ms: u64,
) -> Option<Token> {
    let end = cluster.now() + ms(limit_ms);
    while cluster.now() < end {
        for (.., news) in cluster.take_lock_news(pid) {
            if let LockUpdate::Held {
                lock: of, token, ..
            } = news
            {
                cluster.note_lock_read(pid, of);
                if of == lock {
                    return Some(token);
                }
            }
        }
        cluster.run_for(ms(1));
    }
    None
}

/// Advances the time while all programs read their notifications. Returns the lost locks.
pub(crate) fn read_for(cluster: &mut Cluster, pids: &[Pid], millis: u64) -> Vec<(Pid, LostCause)> {
    let mut lost = Vec::new();
    for _ in 0..millis / 10 {
        cluster.run_for(ms(10));
        for pid in pids {
            for (.., news) in cluster.take_lock_news(*pid) {
                match news {
                    LockUpdate::Held { lock, .. } => cluster.note_lock_read(*pid, lock),
                    LockUpdate::Lost { cause, .. } => lost.push((*pid, cause)),
                    LockUpdate::Waits { .. }
                    | LockUpdate::Refused { .. }
                    | LockUpdate::Changed(_) => {}
                }
            }
        }
    }
    lost
}

fn ask(cluster: &mut Cluster, pid: Pid) -> LockInfo {
    let ticket = cluster.list_locks(pid, Some(leads()));
    for _ in 0..5_000 {
        match cluster.take_lock_answer(pid, ticket) {
            Some(Ok(LockAnswer::Locks(mut locks))) => return locks.remove(0),
            Some(other) => panic!("{other:?}"),
            None => cluster.run_for(ms(1)),
        }
    }
    panic!("the lock query got no answer");
}

fn coordinator(cluster: &Cluster, pids: &[Pid]) -> Pid {
    let leads = |pid: &&Pid| {
        let now = cluster.clock(**pid);
        let name = &cluster.launched(**pid).name;
        cluster.node(**pid).agreement(now).coordinator.as_ref() == Some(name)
    };
    *pids.iter().find(leads).expect("there is a coordinator")
}

#[test]
fn the_next_waiter_gets_a_released_lock_immediately() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = agreed(seed, 9);
        cluster.run_for(secs(5));
        let locks: Vec<LockId> = (2..6)
            .map(|at| {
                let lock = cluster.lock(pids[at], new(None)).expect("a valid request");
                cluster.run_for(ms(30));
                lock
            })
            .collect();
        let mut last = until_held(&mut cluster, pids[2], locks[0], 100).expect("the lock is free");
        for at in 3..6 {
            let before = cluster.now();
            cluster.unlock(pids[at - 1], locks[at - 3]);
            let token = until_held(&mut cluster, pids[at], locks[at - 2], 100);
            let token = token.expect("the next waiter gets the lock");
            assert!(token > last, "seed {seed}");
            let took = cluster.now() - before;
            assert!(took < ms(20), "seed {seed}: {took:?}");
            last = token;
        }
        let info = ask(&mut cluster, pids[0]);
        assert_eq!(info.holder.expect("the lock is held").token, last);
        assert_eq!(info.past.len(), 3);
        assert!(
            last.0 > 1_767_225_600_000_000,
            "{last:?} is in microseconds"
        );
    }
}

#[test]
fn a_request_without_waiting_reports_the_holder() {
    let (mut cluster, pids) = agreed(1, 5);
    cluster.run_for(secs(5));
    let first = cluster
        .lock(pids[1], new(Some(0)))
        .expect("a valid request");
    assert!(until_held(&mut cluster, pids[1], first, 100).is_some());
    let second = cluster
        .lock(pids[2], new(Some(0)))
        .expect("a valid request");
    let notice = next_news(&mut cluster, pids[2], second, 100);
    let holder = cluster.launched(pids[1]).name.clone();
    let error = LockError::Held {
        name: leads(),
        holder,
    };
    let lock = second;
    assert_eq!(notice, Some(LockUpdate::Refused { lock, error }));
    assert_eq!(
        ask(&mut cluster, pids[3]).waiting,
        0,
        "the refused request is not queued"
    );
}

/// The waiter's last known position and holder may be out of date then.
#[test]
fn a_waiter_is_notified_when_the_coordinator_is_unreachable() {
    let (mut cluster, pids) = agreed(1, 7);
    cluster.run_for(secs(5));
    let first = cluster.lock(pids[1], new(None)).expect("a valid request");
    assert!(until_held(&mut cluster, pids[1], first, 100).is_some());
    let holder = Some(cluster.launched(pids[1]).name.clone());
    let waits = [(pids[2], None), (pids[3], Some(12_000))].map(|(pid, timeout)| {
        // The order of arrival decides the places.
        cluster.run_for(ms(20));
        (
            pid,
            cluster.lock(pid, new(timeout)).expect("a valid request"),
        )
    });
    cluster.run_for(ms(200));
    let next_news_of = |cluster: &mut Cluster, at: usize, limit_ms| {
        let (pid, lock) = waits[at];
        next_news(cluster, pid, lock, limit_ms).expect("a notification arrives")
    };
    for (at, (_, lock)) in waits.into_iter().enumerate() {
        let (ahead, holder) = (Some(at), holder.clone());
        let stands = LockUpdate::Waits {
            lock,
            ahead,
            holder,
        };
        assert_eq!(next_news_of(&mut cluster, at, 100), stands);
    }
    cluster.partition(&pids[2..4]);
    let unheard = |lock| LockUpdate::Waits {
        lock,
        ahead: None,
        holder: None,
    };
    assert_eq!(next_news_of(&mut cluster, 0, 8_000), unheard(waits[0].1));
    assert_eq!(next_news_of(&mut cluster, 1, 8_000), unheard(waits[1].1));
    let (lock, error) = (waits[1].1, LockError::NoCoordinator);
    assert_eq!(
        next_news_of(&mut cluster, 1, 15_000),
        LockUpdate::Refused { lock, error }
    );
    cluster.network().heal();
    // The holder's program has not read its notifications, so it loses the lock. The waiter gets it
    // when its member is readmitted.
    let notice = next_news_of(&mut cluster, 0, 30_000);
    assert!(
        matches!(notice, LockUpdate::Waits { ahead: Some(0), .. }),
        "{notice:?}"
    );
    let notice = next_news_of(&mut cluster, 0, 30_000);
    assert!(matches!(notice, LockUpdate::Held { .. }), "{notice:?}");
}

/// Its programs are notified first, and a lock that they release promptly goes to the next waiter.
#[test]
fn a_member_that_leaves_keeps_no_lock() {
    for seed in seeds_for_cases(0..12, 6) {
        let (mut cluster, pids) = agreed(seed, 6);
        cluster.run_for(secs(5));
        let (leaver, successor) = (pids[seed as usize % 6], pids[(seed as usize + 1) % 6]);
        let first = cluster.lock(leaver, new(None)).expect("a valid request");
        let token = until_held(&mut cluster, leaver, first, 100).expect("the lock is free");
        let next = cluster.lock(successor, new(None)).expect("a valid request");
        cluster.run_for(ms(100));
        cluster.leave(leaver);
        let before = cluster.now();
        let notice = next_news(&mut cluster, leaver, first, 100);
        assert!(
            matches!(notice, Some(LockUpdate::Lost { .. })),
            "{notice:?}"
        );
        cluster.run_for(ms(20));
        cluster.unlock(leaver, first);
        let later =
            until_held(&mut cluster, successor, next, 5000).expect("the next waiter gets the lock");
        let took = cluster.now() - before;
        assert!(later > token && took < ms(1000), "seed {seed}: {took:?}");
    }
}

/// Leases use monotonic clocks. A holder that was suspended learns that it has lost its lock before
/// anything else.
#[test]
fn leases_ignore_the_wall_clock_and_expire_during_a_pause() {
    let (mut cluster, pids) = agreed(1, 5);
    cluster.run_for(secs(5));
    let first = cluster.lock(pids[1], new(None)).expect("a valid request");
    let token = until_held(&mut cluster, pids[1], first, 100).expect("the lock is free");
    let second = cluster.lock(pids[2], new(None)).expect("a valid request");
    for pid in &pids {
        cluster.jump_wall_clock(*pid, ClockJump::Back(secs(3600)));
        assert_eq!(read_for(&mut cluster, &pids, 2000), []);
        cluster.jump_wall_clock(*pid, ClockJump::Ahead(secs(7200)));
        assert_eq!(read_for(&mut cluster, &pids, 2000), []);
    }
    cluster.pause(pids[1]);
    let next =
        until_held(&mut cluster, pids[2], second, 10_000).expect("the next waiter gets the lock");
    assert!(next > token);
    read_for(&mut cluster, &pids[2..], 60_000);
    // Cut it off, so that it can only detect the loss by its own clock.
    cluster.partition(&pids[1..2]);
    cluster.resume(pids[1]);
    let notice = next_news(&mut cluster, pids[1], first, 100);
    assert!(
        matches!(notice, Some(LockUpdate::Lost { .. })),
        "{notice:?}"
    );
}

/// Waiters on a dead member must not use up the places in the queue.
#[test]
fn waiters_on_a_dead_member_are_dropped() {
    let (mut cluster, pids) = agreed(1, 5);
    cluster.run_for(secs(5));
    let first = cluster.lock(pids[1], new(None)).expect("a valid request");
    assert!(until_held(&mut cluster, pids[1], first, 100).is_some());
    for _ in 0..muster_swim::limits::LOCK_WAITERS {
        cluster.lock(pids[2], new(None)).expect("a valid request");
    }
    read_for(&mut cluster, &pids, 1000);
    assert_eq!(
        ask(&mut cluster, pids[3]).waiting,
        muster_swim::limits::LOCK_WAITERS
    );
    let late = cluster.lock(pids[3], new(None)).expect("a valid request");
    let notice = next_news(&mut cluster, pids[3], late, 100);
    assert!(
        matches!(notice, Some(LockUpdate::Refused { .. })),
        "{notice:?}"
    );
    cluster.crash(pids[2]);
    read_for(&mut cluster, &pids, 16_000);
    assert_eq!(ask(&mut cluster, pids[3]).waiting, 0);
    let next = cluster.lock(pids[3], new(None)).expect("a valid request");
    let notice = next_news(&mut cluster, pids[3], next, 100);
    assert!(
        matches!(notice, Some(LockUpdate::Waits { ahead: Some(0), .. })),
        "{notice:?}"
    );
}

/// A suspended holder reads nothing. The next waiter gets the lock only after the latest expiry
/// that the holder was given. That is not always the last one, because leases get shorter in a new
/// cluster.
#[test]
fn a_holder_that_does_not_read_loses_the_lock_before_it_is_granted_again() {
    for seed in seeds(0..20) {
        let (mut cluster, pids) = agreed(seed, 7);
        let first = cluster.lock(pids[3], new(None)).expect("a valid request");
        cluster.run_for(ms(20));
        let next = cluster.lock(pids[4], new(None)).expect("a valid request");
        let mut longest = Time::ZERO;
        for _ in 0..10 + seed * 25 {
            cluster.run_for(ms(10));
            for (.., news) in cluster.take_lock_news(pids[3]) {
                if let LockUpdate::Held { until, .. } = news {
                    longest = longest.max(cluster.world_time(pids[3], until));
                    cluster.note_lock_read(pids[3], first);
                }
            }
        }
        let stops = cluster.now();
        until_held(&mut cluster, pids[4], next, 6_000).expect("the next waiter gets the lock");
        assert!(cluster.now() >= longest, "seed {seed}");
        let took = cluster.now() - stops;
        assert!(took < ms(4_800), "seed {seed}: {took:?}");
        let notice = cluster.take_lock_news(pids[3]).pop();
        let (lock, cause) = (first, LostCause::Unread);
        let lost = Some(LockUpdate::Lost { lock, cause });
        assert_eq!(notice.map(|(.., news)| news), lost, "seed {seed}");
    }
}

/// Without a disk, each start forms a new cluster, as in a container in a crash loop.
#[test]
fn tokens_increase_across_rapid_restarts_without_storage() {
    for seed in seeds(0..10) {
        let mut cluster = Cluster::new(seed, options());
        let mut last = Token(0);
        for _ in 0..10 {
            let mut launch = Launch::numbered(0);
            launch.keeping = Keeping::Process;
            // On a network, it would wait for seconds.
            launch.addr.set_ip([127, 0, 0, 1].into());
            let pid = cluster.launch(launch);
            cluster.run_for(ms(30));
            let lock = cluster.lock(pid, new(None)).expect("a valid request");
            let token = until_held(&mut cluster, pid, lock, 2000).expect("the lock is free");
            assert!(token > last, "seed {seed}: {token:?} after {last:?}");
            last = token;
            cluster.crash(pid);
        }
    }
}

/// The holder keeps its lock when the coordinator is killed, powered off or stopped gracefully.
#[test]
fn a_lock_survives_a_change_of_coordinator() {
    for seed in seeds(0..30) {
        let (mut cluster, pids) = agreed(seed, 8);
        let calm = [300, 3_000, 10_000][seed as usize % 3];
        cluster.run_for(ms(calm));
        let leader = coordinator(&cluster, &pids);
        let others: Vec<Pid> = pids.iter().copied().filter(|pid| *pid != leader).collect();
        let lock = cluster.lock(others[1], new(None)).expect("a valid request");
        cluster.run_for(ms(20));
        let waits = cluster.lock(others[2], new(None)).expect("a valid request");
        let token = until_held(&mut cluster, others[1], lock, 2_000).expect("the lock is free");
        let pause = cluster.dice().number(0..600) as u64;
        assert_eq!(read_for(&mut cluster, &others, pause), []);
        match seed / 3 % 3 {
            0 => cluster.crash(leader),
            1 => cluster.crash_host(leader),
            _ => cluster.leave(leader),
        }
        let lost = read_for(&mut cluster, &others, 6_000);
        assert_eq!(lost, [], "seed {seed}, after {calm} ms");
        let info = ask(&mut cluster, others[3]);
        let holder = info.holder.map(|holder| holder.token);
        assert_eq!((holder, info.waiting), (Some(token), 1), "seed {seed}");
        cluster.unlock(others[1], lock);
        let next =
            until_held(&mut cluster, others[2], waits, 100).expect("the next waiter gets the lock");
        assert!(next > token, "seed {seed}");
    }
}

/// The coordinator's host is powered off, together with a holder on it. The next waiter gets the
/// lock as soon as that holder's lease has expired.
#[test]
fn a_new_coordinator_waits_exactly_until_earlier_leases_expire() {
    let mut took = Vec::new();
    for seed in seeds(0..20) {
        let (mut cluster, pids) = agreed(seed, 6);
        cluster.run_for(secs(30));
        let leader = coordinator(&cluster, &pids);
        let others: Vec<Pid> = pids.iter().copied().filter(|pid| *pid != leader).collect();
        let lock = cluster.lock(leader, new(None)).expect("a valid request");
        until_held(&mut cluster, leader, lock, 500).expect("the lock is free");
        let mut until = Time::ZERO;
        for _ in 0..100 + seed * 5 {
            cluster.run_for(ms(10));
            for (.., news) in cluster.take_lock_news(leader) {
                if let LockUpdate::Held { until: notice, .. } = news {
                    until = until.max(cluster.world_time(leader, notice));
                    cluster.note_lock_read(leader, lock);
                }
            }
        }
        let next = cluster.lock(others[0], new(None)).expect("a valid request");
        let died = cluster.now();
        cluster.crash_host(leader);
        until_held(&mut cluster, others[0], next, 8_000).expect("the lease expires");
        assert!(cluster.now() > until, "seed {seed}");
        took.push(cluster.now() - died);
    }
    took.sort();
    assert!(took[took.len() / 2] < ms(4_000), "{took:?}");
}

#[test]
fn the_holder_of_a_revoked_lock_is_notified() {
    let (mut cluster, pids) = agreed(2, 5);
    cluster.run_for(secs(5));
    let lock = cluster.lock(pids[1], new(None)).expect("a valid request");
    let token = until_held(&mut cluster, pids[1], lock, 100).expect("the lock is free");
    let stale = cluster.take_lock(pids[2], leads(), Some(Token(token.0 - 1)));
    let value = cluster.publish_lock(pids[2], leads(), token, "10.0.0.1:80");
    cluster.run_for(ms(50));
    let stale = cluster.take_lock_answer(pids[2], stale);
    assert_eq!(stale, Some(Err(LockError::Stale(leads()))));
    let value = cluster.take_lock_answer(pids[2], value.expect("the value fits"));
    assert_eq!(value, Some(Ok(LockAnswer::Done)));
    assert_eq!(ask(&mut cluster, pids[3]).value, "10.0.0.1:80");
    // The published value survives a change of coordinator.
    let leader = coordinator(&cluster, &pids);
    if leader != pids[1] {
        cluster.crash(leader);
        let others: Vec<Pid> = pids.iter().copied().filter(|pid| *pid != leader).collect();
        assert_eq!(read_for(&mut cluster, &others, 3_000), []);
        assert_eq!(ask(&mut cluster, others[2]).value, "10.0.0.1:80");
    }
    let at = if leader == pids[2] { pids[3] } else { pids[2] };
    cluster.take_lock(at, leads(), Some(token));
    let lost = read_for(&mut cluster, &[pids[1]], 600);
    assert_eq!(lost, [(pids[1], LostCause::Taken)]);
}

/// A watcher gets each change once, and none from before it started watching.
#[test]
fn a_watcher_gets_each_change_of_holder_once() {
    let (mut cluster, pids) = agreed(3, 6);
    cluster.run_for(secs(5));
    let watcher = pids[4];
    let mut heard = Vec::new();
    let next_news = |cluster: &mut Cluster, heard: &mut Vec<(Token, bool)>| {
        for (.., news) in cluster.take_lock_news(watcher) {
            if let LockUpdate::Changed(change) = news {
                heard.push((change.token, change.is_held));
            }
        }
    };
    let first = cluster.lock(pids[1], new(None)).expect("a valid request");
    let token = until_held(&mut cluster, pids[1], first, 100).expect("the lock is free");
    cluster.watch_locks(watcher, Some(std::time::Duration::ZERO));
    cluster.run_for(ms(200));
    next_news(&mut cluster, &mut heard);
    assert_eq!(heard, [], "earlier changes are not reported");
    cluster.unlock(pids[1], first);
    cluster.run_for(ms(50));
    let second = cluster.lock(pids[2], new(None)).expect("a valid request");
    let next = until_held(&mut cluster, pids[2], second, 100).expect("the lock is free");
    cluster.run_for(ms(50));
    next_news(&mut cluster, &mut heard);
    assert_eq!(heard, [(token, false), (next, true)]);
    let leader = coordinator(&cluster, &pids);
    assert!(
        leader != pids[2] && leader != watcher,
        "choose another seed"
    );
    cluster.crash(leader);
    read_for(&mut cluster, &[pids[2]], 6_000);
    next_news(&mut cluster, &mut heard);
    assert_eq!(heard.len(), 2, "nothing has changed: {heard:?}");
    cluster.unlock(pids[2], second);
    cluster.run_for(ms(100));
    next_news(&mut cluster, &mut heard);
    assert_eq!(heard[2..], [(next, false)]);
}

/// A voter watches like this for the history.
#[test]
fn a_paced_watcher_gets_every_move_of_a_busy_lock_in_a_few_batches() {
    let (mut cluster, pids) = agreed(3, 6);
    cluster.run_for(secs(5));
    let watcher = pids[4];
    cluster.watch_locks(watcher, Some(ms(250)));
    cluster.run_for(ms(300));
    let began = cluster.now();
    let hold = |cluster: &mut Cluster| {
        let id = cluster.lock(pids[1], new(None)).expect("a valid request");
        let token = until_held(cluster, pids[1], id, 100).expect("the lock is free");
        cluster.unlock(pids[1], id);
        token
    };
    let tokens: Vec<Token> = (0..100).map(|_| hold(&mut cluster)).collect();
    let took = cluster.now().since(began);
    cluster.run_for(ms(300));
    let (mut batches, mut heard) = (std::collections::BTreeSet::new(), Vec::new());
    for (at, _, news) in cluster.take_lock_news(watcher) {
        batches.insert(at);
        if let LockUpdate::Changed(change) = news {
            heard.extend(change.is_held.then_some(change.token));
        }
    }
    assert_eq!(heard, tokens);
    assert!(took < secs(5) && batches.len() as u128 <= took.as_millis() / 250 + 2);

    // The first client of the agent ends the pacing, and must not get what was held back.
    hold(&mut cluster);
    cluster.run_for(ms(20));
    cluster.take_lock_news(watcher);
    hold(&mut cluster);
    cluster.run_for(ms(20));
    cluster.watch_locks(watcher, Some(ms(0)));
    cluster.run_for(ms(500));
    assert_eq!(cluster.take_lock_news(watcher).len(), 0);
}

/// Waiters acquire a lock in arrival order, even across a change of coordinator.
#[test]
fn waiters_acquire_a_lock_in_arrival_order() {
    for seed in seeds(0..20) {
        let (mut cluster, pids) = agreed(seed, 8);
        cluster.run_for(secs(5));
        let mut programs = programs::Programs::new(seed, 12, false);
        for _ in 0..400 {
            cluster.run_for(ms(50));
            programs.step(&mut cluster, &pids);
        }
        if seed % 2 == 0 {
            let leader = coordinator(&cluster, &pids);
            cluster.leave(leader);
            for _ in 0..200 {
                cluster.run_for(ms(50));
                programs.step(&mut cluster, &pids);
            }
        }
        let histories = programs.end(&mut cluster);
        assert_eq!(histories.faults(), [] as [String; 0], "seed {seed}");
        assert_eq!(histories.passed_over(), [] as [String; 0], "seed {seed}");
        assert!(histories.count() > 30, "seed {seed}: {}", histories.count());
    }
}

/// While no lock is requested, locks add no traffic, even if they were used earlier.
#[test]
fn unused_locks_cause_no_traffic() {
    let run = |uses: bool| {
        let (mut cluster, pids) = agreed(5, 6);
        cluster.run_for(secs(5));
        if uses {
            let lock = cluster.lock(pids[1], new(None)).expect("a valid request");
            until_held(&mut cluster, pids[1], lock, 100).expect("the lock is free");
            cluster.unlock(pids[1], lock);
        }
        cluster.run_for(secs(60) - (cluster.now() - Time::ZERO));
        let before: u64 = pids.iter().map(|pid| sent(&cluster, *pid)).sum();
        cluster.run_for(secs(60));
        pids.iter().map(|pid| sent(&cluster, *pid)).sum::<u64>() - before
    };
    let (without, with) = (run(false), run(true));
    assert!(
        with.abs_diff(without) <= without / 50,
        "{with} and {without}"
    );
}

fn sent(cluster: &Cluster, pid: Pid) -> u64 {
    let traffic = cluster.traffic(pid);
    traffic.datagrams_sent + traffic.stream_messages_sent
}

#[test]
fn a_response_that_an_offer_has_overtaken_does_not_release_the_lock() {
    for seed in seeds(0..4) {
        let (mut cluster, pids) = agreed(seed, 5);
        cluster.run_for(secs(5));
        cluster.network().faults().loss = 0.25;
        for _ in 0..150 {
            let request = |pid: &Pid| (*pid, cluster.lock(*pid, new(None)).expect("it is valid"));
            let mut open: Vec<(Pid, LockId)> = pids.iter().map(request).collect();
            // The coordinator's program is first, and releases just after the others have asked.
            cluster.run_for(ms(3));
            let (pid, lock) = open.remove(0);
            cluster.unlock(pid, lock);
            cluster.run_for(ms(600));
            for (pid, lock) in &open {
                let news = cluster
                    .take_lock_news(*pid)
                    .into_iter()
                    .map(|(.., news)| news);
                let mut later = news.skip_while(|of| !matches!(of, LockUpdate::Held { .. }));
                assert!(
                    !later.any(|of| matches!(of, LockUpdate::Waits { .. })),
                    "seed {seed}"
                );
                cluster.unlock(*pid, *lock);
            }
            cluster.run_for(ms(600));
            pids.iter()
                .for_each(|pid| drop(cluster.take_lock_news(*pid)));
        }
    }
}
