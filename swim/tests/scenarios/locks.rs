//! Locks of simulated members: one program has each, whatever happens to anybody.

use muster_swim::sim::{ClockJump, Cluster, Keeping, Launch, Pid};
use muster_swim::{
    Config, LockAnswer, LockError, LockId, LockInfo, LockNews, LostCause, Name, NewLock, Time,
    Token,
};

use crate::support::*;
use crate::verdicts::agreed;

mod copies;
pub(crate) mod judge;
mod outages;
pub(crate) mod programs;
mod resume;

fn leads() -> Name {
    Name::new("leads").expect("a name")
}

fn new(timeout: Option<u64>) -> NewLock {
    NewLock {
        name: leads(),
        app: None,
        value: String::new(),
        timeout: timeout.map(ms),
    }
}

/// What a program that reads all at once hears of its lock next, but renewals.
fn hear(cluster: &mut Cluster, pid: Pid, lock: LockId, limit_ms: u64) -> Option<LockNews> {
    for _ in 0..limit_ms {
        for (.., news) in cluster.take_lock_news(pid) {
            match &news {
                LockNews::Held { lock: of, .. } => {
                    cluster.note_lock_read(pid, *of);
                    if *of == lock {
                        return Some(news);
                    }
                }
                LockNews::Waits { lock: of, .. }
                | LockNews::Lost { lock: of, .. }
                | LockNews::Refused { lock: of, .. } => {
                    if *of == lock {
                        return Some(news);
                    }
                }
                LockNews::Changed(_) => {}
            }
        }
        cluster.run_for(ms(1));
    }
    None
}

/// Until it has the lock; gives the token.
fn until_held(cluster: &mut Cluster, pid: Pid, lock: LockId, limit_ms: u64) -> Option<Token> {
    let end = cluster.now() + ms(limit_ms);
    while cluster.now() < end {
        if let Some(LockNews::Held { token, .. }) = hear(cluster, pid, lock, 1) {
            return Some(token);
        }
    }
    None
}

/// Lets time pass while programs read what they are told; gives what they lost.
fn read_for(cluster: &mut Cluster, pids: &[Pid], millis: u64) -> Vec<(Pid, LostCause)> {
    let mut lost = Vec::new();
    for _ in 0..millis / 10 {
        cluster.run_for(ms(10));
        for pid in pids {
            for (.., news) in cluster.take_lock_news(*pid) {
                match news {
                    LockNews::Held { lock, .. } => cluster.note_lock_read(*pid, lock),
                    LockNews::Lost { cause, .. } => lost.push((*pid, cause)),
                    LockNews::Waits { .. } | LockNews::Refused { .. } | LockNews::Changed(_) => {}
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
    panic!("nobody tells who has the lock");
}

fn coordinator(cluster: &Cluster, pids: &[Pid]) -> Pid {
    let leads = |pid: &&Pid| {
        let now = cluster.clock(**pid);
        let name = &cluster.launched(**pid).name;
        cluster.node(**pid).agreement(now).coordinator.as_ref() == Some(name)
    };
    *pids.iter().find(leads).expect("one decides")
}

#[test]
fn the_next_one_has_a_lock_as_soon_as_its_holder_ends() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = agreed(seed, 9);
        cluster.run_for(secs(5));
        let locks: Vec<LockId> = (2..6)
            .map(|at| {
                let lock = cluster.lock(pids[at], new(None)).expect("it may want one");
                cluster.run_for(ms(30));
                lock
            })
            .collect();
        let mut last = until_held(&mut cluster, pids[2], locks[0], 100).expect("it was first");
        for at in 3..6 {
            let before = cluster.now();
            cluster.unlock(pids[at - 1], locks[at - 3]);
            let token = until_held(&mut cluster, pids[at], locks[at - 2], 100);
            let token = token.expect("it is next");
            assert!(token > last, "seed {seed}");
            let took = cluster.now() - before;
            assert!(took < ms(20), "seed {seed}: {took:?}");
            last = token;
        }
        let info = ask(&mut cluster, pids[0]);
        assert_eq!(info.holder.expect("one has it").token, last);
        assert_eq!(info.past.len(), 3);
        assert!(
            last.0 > 1_767_225_600_000_000,
            "{last:?} is in microseconds"
        );
    }
}

#[test]
fn who_does_not_wait_is_told_who_has_it() {
    let (mut cluster, pids) = agreed(1, 5);
    cluster.run_for(secs(5));
    let first = cluster.lock(pids[1], new(Some(0))).expect("it may");
    assert!(until_held(&mut cluster, pids[1], first, 100).is_some());
    let second = cluster.lock(pids[2], new(Some(0))).expect("it may");
    let told = hear(&mut cluster, pids[2], second, 100);
    let holder = cluster.launched(pids[1]).name.clone();
    let error = LockError::Held {
        name: leads(),
        holder,
    };
    let lock = second;
    assert_eq!(told, Some(LockNews::Refused { lock, error }));
    assert_eq!(ask(&mut cluster, pids[3]).waiting, 0, "it waits no more");
}

/// What it heard before may be so no more.
#[test]
fn who_waits_hears_when_nobody_answers_any_more() {
    let (mut cluster, pids) = agreed(1, 5);
    cluster.run_for(secs(5));
    let first = cluster.lock(pids[1], new(None)).expect("it may");
    assert!(until_held(&mut cluster, pids[1], first, 100).is_some());
    let holder = Some(cluster.launched(pids[1]).name.clone());
    let waits = [(pids[2], None), (pids[3], Some(12_000))]
        .map(|(pid, timeout)| (pid, cluster.lock(pid, new(timeout)).expect("it may")));
    cluster.run_for(ms(200));
    let hear_of = |cluster: &mut Cluster, at: usize, limit_ms| {
        let (pid, lock) = waits[at];
        hear(cluster, pid, lock, limit_ms).expect("it hears something")
    };
    for (at, (_, lock)) in waits.into_iter().enumerate() {
        let (ahead, holder) = (Some(at), holder.clone());
        let stands = LockNews::Waits {
            lock,
            ahead,
            holder,
        };
        assert_eq!(hear_of(&mut cluster, at, 100), stands);
    }
    cluster.partition(&pids[2..4]);
    let unheard = |lock| LockNews::Waits {
        lock,
        ahead: None,
        holder: None,
    };
    assert_eq!(hear_of(&mut cluster, 0, 8_000), unheard(waits[0].1));
    assert_eq!(hear_of(&mut cluster, 1, 8_000), unheard(waits[1].1));
    let (lock, error) = (waits[1].1, LockError::NoCoordinator);
    assert_eq!(
        hear_of(&mut cluster, 1, 15_000),
        LockNews::Refused { lock, error }
    );
    cluster.network().heal();
    // The holder's program has read nothing since.
    let told = hear_of(&mut cluster, 0, 30_000);
    assert!(matches!(told, LockNews::Held { .. }), "{told:?}");
}

/// Its programs hear that first, and those that end at once give their locks on.
#[test]
fn a_member_that_leaves_keeps_no_lock() {
    for seed in seeds(0..12) {
        let (mut cluster, pids) = agreed(seed, 6);
        cluster.run_for(secs(5));
        let (leaver, heir) = (pids[seed as usize % 6], pids[(seed as usize + 1) % 6]);
        let first = cluster.lock(leaver, new(None)).expect("it may");
        let token = until_held(&mut cluster, leaver, first, 100).expect("it is free");
        let next = cluster.lock(heir, new(None)).expect("it may");
        cluster.run_for(ms(100));
        cluster.leave(leaver);
        let before = cluster.now();
        let told = hear(&mut cluster, leaver, first, 100);
        assert!(matches!(told, Some(LockNews::Lost { .. })), "{told:?}");
        cluster.run_for(ms(20));
        cluster.unlock(leaver, first);
        let later = until_held(&mut cluster, heir, next, 5000).expect("it is next");
        let took = cluster.now() - before;
        assert!(later > token && took < ms(1000), "seed {seed}: {took:?}");
    }
}

/// An earlier release could become the coordinator, and would know of no lock.
#[test]
fn while_a_voter_is_of_an_earlier_release_nobody_gets_a_lock() {
    let mut cluster = Cluster::new(1, options());
    let pids = cluster.grow(5, |at| {
        let mut launch = Launch::numbered(at + 1);
        launch.config.voters = 5;
        if at == 3 {
            launch.config.protocol = 3;
        }
        launch
    });
    must(&mut cluster, secs(30), "all agree", Cluster::is_unanimous);
    must(&mut cluster, secs(30), "all vote", |cluster| {
        let agreement = cluster.node(pids[0]).agreement(cluster.clock(pids[0]));
        agreement.voters.len() == 5
    });
    let early = cluster.lock(pids[0], new(None)).expect("it may ask");
    let error = LockError::TooOld(cluster.launched(pids[3]).name.clone());
    let lock = early;
    let mut told = hear(&mut cluster, pids[0], early, 5000);
    while matches!(told, Some(LockNews::Waits { .. })) {
        told = hear(&mut cluster, pids[0], early, 5000);
    }
    assert_eq!(told, Some(LockNews::Refused { lock, error }));
    let mut launch = cluster.launched(pids[3]).clone();
    cluster.crash(pids[3]);
    launch.config.protocol = Config::lan().protocol;
    cluster.launch(launch);
    cluster.run_for(secs(2));
    must(&mut cluster, secs(30), "it is back", Cluster::is_unanimous);
    let lock = cluster.lock(pids[0], new(None)).expect("it may ask");
    assert!(until_held(&mut cluster, pids[0], lock, 5000).is_some());
}

/// Locks are counted by clocks that nobody sets; one that was asleep has lost its lock before it
/// hears anything else.
#[test]
fn clocks_that_jump_change_nothing_and_who_slept_has_lost_its_lock() {
    let (mut cluster, pids) = agreed(1, 5);
    cluster.run_for(secs(5));
    let first = cluster.lock(pids[1], new(None)).expect("it may");
    let token = until_held(&mut cluster, pids[1], first, 100).expect("it was first");
    let second = cluster.lock(pids[2], new(None)).expect("it may");
    for pid in &pids {
        cluster.jump_wall_clock(*pid, ClockJump::Back(secs(3600)));
        assert_eq!(read_for(&mut cluster, &pids, 2000), []);
        cluster.jump_wall_clock(*pid, ClockJump::Ahead(secs(7200)));
        assert_eq!(read_for(&mut cluster, &pids, 2000), []);
    }
    cluster.pause(pids[1]);
    let next = until_held(&mut cluster, pids[2], second, 10_000).expect("it is next");
    assert!(next > token);
    read_for(&mut cluster, &pids[2..], 60_000);
    // Nobody else can tell it.
    cluster.partition(&pids[1..2]);
    cluster.resume(pids[1]);
    let told = hear(&mut cluster, pids[1], first, 100);
    assert!(matches!(told, Some(LockNews::Lost { .. })), "{told:?}");
}

/// Who waited beside a member that is gone takes no place from others.
#[test]
fn those_that_waited_beside_a_dead_member_are_forgotten() {
    let (mut cluster, pids) = agreed(1, 5);
    cluster.run_for(secs(5));
    let first = cluster.lock(pids[1], new(None)).expect("it may");
    assert!(until_held(&mut cluster, pids[1], first, 100).is_some());
    for _ in 0..muster_swim::limits::LOCK_WAITERS {
        cluster.lock(pids[2], new(None)).expect("it may");
    }
    read_for(&mut cluster, &pids, 1000);
    assert_eq!(
        ask(&mut cluster, pids[3]).waiting,
        muster_swim::limits::LOCK_WAITERS
    );
    let late = cluster.lock(pids[3], new(None)).expect("it may");
    let told = hear(&mut cluster, pids[3], late, 100);
    assert!(matches!(told, Some(LockNews::Refused { .. })), "{told:?}");
    cluster.crash(pids[2]);
    read_for(&mut cluster, &pids, 16_000);
    assert_eq!(ask(&mut cluster, pids[3]).waiting, 0);
    let next = cluster.lock(pids[3], new(None)).expect("it may");
    let told = hear(&mut cluster, pids[3], next, 100);
    assert!(
        matches!(told, Some(LockNews::Waits { ahead: Some(0), .. })),
        "{told:?}"
    );
}

/// A holder that is stopped reads nothing, and the next one has the lock once the lease is over:
/// the longest that it was told. Leases become shorter while a cluster is young.
#[test]
fn a_holder_that_does_not_read_loses_the_lock_before_another_one_has_it() {
    for seed in seeds(0..20) {
        let (mut cluster, pids) = agreed(seed, 7);
        let first = cluster.lock(pids[3], new(None)).expect("it may");
        cluster.run_for(ms(20));
        let next = cluster.lock(pids[4], new(None)).expect("it may");
        let mut longest = Time::ZERO;
        for _ in 0..10 + seed * 25 {
            cluster.run_for(ms(10));
            for (.., news) in cluster.take_lock_news(pids[3]) {
                if let LockNews::Held { until, .. } = news {
                    longest = longest.max(cluster.world_time(pids[3], until));
                    cluster.note_lock_read(pids[3], first);
                }
            }
        }
        let stops = cluster.now();
        until_held(&mut cluster, pids[4], next, 6_000).expect("it is next");
        assert!(cluster.now() >= longest, "seed {seed}");
        let took = cluster.now() - stops;
        assert!(took < ms(4_800), "seed {seed}: {took:?}");
        let told = cluster.take_lock_news(pids[3]).pop();
        let (lock, cause) = (first, LostCause::Unread);
        let lost = Some(LockNews::Lost { lock, cause });
        assert_eq!(told.map(|(.., news)| news), lost, "seed {seed}");
    }
}

/// Without a disk each start founds a cluster: as a container does that restarts all the time.
#[test]
fn who_forgets_all_and_begins_anew_within_a_second_gives_larger_tokens() {
    for seed in seeds(0..10) {
        let mut cluster = Cluster::new(seed, options());
        let mut last = Token(0);
        for _ in 0..10 {
            let mut launch = Launch::numbered(0);
            launch.keeping = Keeping::Process;
            let pid = cluster.launch(launch);
            cluster.run_for(ms(30));
            let lock = cluster.lock(pid, new(None)).expect("it may");
            let token = until_held(&mut cluster, pid, lock, 2000).expect("nobody else has it");
            assert!(token > last, "seed {seed}: {token:?} after {last:?}");
            last = token;
            cluster.crash(pid);
        }
    }
}

/// The coordinator is killed, switched off or stopped in order: whoever has a lock keeps it.
#[test]
fn another_coordinator_is_no_loss() {
    for seed in seeds(0..30) {
        let (mut cluster, pids) = agreed(seed, 8);
        let calm = [300, 3_000, 10_000][seed as usize % 3];
        cluster.run_for(ms(calm));
        let leader = coordinator(&cluster, &pids);
        let others: Vec<Pid> = pids.iter().copied().filter(|pid| *pid != leader).collect();
        let lock = cluster.lock(others[1], new(None)).expect("it may");
        cluster.run_for(ms(20));
        let waits = cluster.lock(others[2], new(None)).expect("it may");
        let token = until_held(&mut cluster, others[1], lock, 2_000).expect("nobody else has it");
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
        let next = until_held(&mut cluster, others[2], waits, 100).expect("it is next");
        assert!(next > token, "seed {seed}");
    }
}

/// The host of the coordinator is off, and of a holder beside it: that one believes what it was
/// told last, and the next one has the lock as soon as that is over.
#[test]
fn a_new_coordinator_gives_no_lock_that_may_be_held_and_waits_no_longer() {
    let mut took = Vec::new();
    for seed in seeds(0..20) {
        let (mut cluster, pids) = agreed(seed, 6);
        cluster.run_for(secs(30));
        let leader = coordinator(&cluster, &pids);
        let others: Vec<Pid> = pids.iter().copied().filter(|pid| *pid != leader).collect();
        let lock = cluster.lock(leader, new(None)).expect("it may");
        until_held(&mut cluster, leader, lock, 500).expect("nobody else has it");
        let mut until = Time::ZERO;
        for _ in 0..100 + seed * 5 {
            cluster.run_for(ms(10));
            for (.., news) in cluster.take_lock_news(leader) {
                if let LockNews::Held { until: told, .. } = news {
                    until = until.max(cluster.world_time(leader, told));
                    cluster.note_lock_read(leader, lock);
                }
            }
        }
        let next = cluster.lock(others[0], new(None)).expect("it may");
        let died = cluster.now();
        cluster.crash_host(leader);
        until_held(&mut cluster, others[0], next, 8_000).expect("it ends some time");
        assert!(cluster.now() > until, "seed {seed}");
        took.push(cluster.now() - died);
    }
    took.sort();
    assert!(took[took.len() / 2] < ms(3_300), "{took:?}");
}

#[test]
fn who_is_taken_a_lock_away_hears_so() {
    let (mut cluster, pids) = agreed(2, 5);
    cluster.run_for(secs(5));
    let lock = cluster.lock(pids[1], new(None)).expect("it may");
    let token = until_held(&mut cluster, pids[1], lock, 100).expect("nobody else has it");
    let stale = cluster.take_lock(pids[2], leads(), Some(Token(token.0 - 1)));
    let value = cluster.publish_lock(pids[2], leads(), token, "10.0.0.1:80");
    cluster.run_for(ms(50));
    let stale = cluster.take_lock_answer(pids[2], stale);
    assert_eq!(stale, Some(Err(LockError::Stale(leads()))));
    let value = cluster.take_lock_answer(pids[2], value.expect("it is short"));
    assert_eq!(value, Some(Ok(LockAnswer::Done)));
    assert_eq!(ask(&mut cluster, pids[3]).value, "10.0.0.1:80");
    // The next coordinator knows it, too.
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

/// Who watches hears of each change once, and of none that was before.
#[test]
fn who_watches_hears_who_has_it() {
    let (mut cluster, pids) = agreed(3, 6);
    cluster.run_for(secs(5));
    let watcher = pids[4];
    let mut heard = Vec::new();
    let hear = |cluster: &mut Cluster, heard: &mut Vec<(Token, bool)>| {
        for (.., news) in cluster.take_lock_news(watcher) {
            if let LockNews::Changed(change) = news {
                heard.push((change.token, change.is_held));
            }
        }
    };
    let first = cluster.lock(pids[1], new(None)).expect("it may");
    let token = until_held(&mut cluster, pids[1], first, 100).expect("nobody else has it");
    cluster.watch_locks(watcher, true);
    cluster.run_for(ms(200));
    hear(&mut cluster, &mut heard);
    assert_eq!(heard, [], "that was before");
    cluster.unlock(pids[1], first);
    cluster.run_for(ms(50));
    let second = cluster.lock(pids[2], new(None)).expect("it may");
    let next = until_held(&mut cluster, pids[2], second, 100).expect("it is free");
    cluster.run_for(ms(50));
    hear(&mut cluster, &mut heard);
    assert_eq!(heard, [(token, false), (next, true)]);
    let leader = coordinator(&cluster, &pids);
    assert!(
        leader != pids[2] && leader != watcher,
        "choose another seed"
    );
    cluster.crash(leader);
    read_for(&mut cluster, &[pids[2]], 6_000);
    hear(&mut cluster, &mut heard);
    assert_eq!(heard.len(), 2, "nothing has changed: {heard:?}");
    cluster.unlock(pids[2], second);
    cluster.run_for(ms(100));
    hear(&mut cluster, &mut heard);
    assert_eq!(heard[2..], [(next, false)]);
}

/// Those that wait get a lock in the order in which they came, also when somebody else decides.
#[test]
fn nobody_is_passed_over() {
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

/// Nobody wants a lock: not one packet more, before somebody did and after.
#[test]
fn locks_that_nobody_wants_cost_nothing() {
    let run = |uses: bool| {
        let (mut cluster, pids) = agreed(5, 6);
        cluster.run_for(secs(5));
        if uses {
            let lock = cluster.lock(pids[1], new(None)).expect("it may");
            until_held(&mut cluster, pids[1], lock, 100).expect("nobody else has it");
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
