//! Locks survive a restart of their holder's agent.

use muster_swim::sim::{Cluster, Condition, Pid};
use muster_swim::{LockError, LockId, LockSecret, LockUpdate, LostCause, Time, Token};

use super::programs::Programs;
use super::{new, next_news, read_for, until_held};
use crate::support::*;
use crate::verdicts::{agreed, coordinator};

/// What the holder of a resumable lock knows.
struct Holder {
    id: LockId,
    token: Token,
    secret: LockSecret,
    until: Time,
}

fn acquire(cluster: &mut Cluster, pid: Pid) -> Holder {
    let id = cluster
        .lock_resumably(pid, new(None), 0x5ec2e7)
        .expect("a valid request");
    until_held(cluster, pid, id, 5000).expect("the lock is free");
    let Some(LockUpdate::Held { token, until, .. }) = next_news(cluster, pid, id, 300) else {
        panic!("the lock was not renewed");
    };
    let secret = cluster
        .node(pid)
        .locks()
        .secret(id)
        .expect("the lock is held");
    let until = cluster.world_time(pid, until);
    Holder {
        id,
        token,
        secret,
        until,
    }
}

fn stop(cluster: &mut Cluster, pid: Pid, gracefully: bool) {
    if gracefully {
        cluster.leave(pid);
        let has_stopped = |cluster: &Cluster| *cluster.condition(pid) != Condition::Running;
        must(
            cluster,
            ms(500),
            "the agent stops without waiting for the holder",
            has_stopped,
        );
    } else {
        cluster.crash(pid);
    }
}

fn resume(cluster: &mut Cluster, pid: Pid, holder: &Holder) -> Option<LockUpdate> {
    let id = cluster.resume_lock(pid, new(None), &holder.secret, holder.until);
    next_news(cluster, pid, id.expect("the lease has not expired"), 3000)
}

fn follower(cluster: &Cluster, pids: &[Pid]) -> Pid {
    let mut pids = pids.iter().copied();
    pids.rfind(|pid| coordinator(cluster) != Some(*pid))
        .expect("there are several members")
}

#[test]
fn a_lock_survives_a_restart_of_any_agent_and_nobody_else_gets_it() {
    for seed in seeds_for_cases(0..24, 6) {
        let (mut cluster, pids) = agreed(seed, [3, 5, 6][seed as usize % 3]);
        let (gracefully, at_coordinator) = (seed / 3 % 2 == 0, seed / 6 % 2 == 0);
        let leader = coordinator(&cluster).expect("there is a coordinator");
        let at = if at_coordinator {
            leader
        } else {
            follower(&cluster, &pids)
        };
        let other = *pids
            .iter()
            .find(|pid| **pid != at)
            .expect("there are several members");
        let holder = acquire(&mut cluster, at);
        let waiter = cluster.lock(other, new(None)).expect("a valid request");
        let stopped = cluster.now();
        stop(&mut cluster, at, gracefully);
        cluster.run_for(ms(if seed < 12 { 100 } else { 900 }));
        let again = cluster.restart(at);
        let Some(LockUpdate::Held { lock, token, .. }) = resume(&mut cluster, again, &holder)
        else {
            panic!("seed {seed}: the lock is lost");
        };
        assert_eq!(token, holder.token);
        let took = cluster.now() - stopped;
        assert!(took < ms(1500), "seed {seed}: {took:?}");
        assert_eq!(read_for(&mut cluster, &[again], 8000), [], "seed {seed}");
        assert_eq!(
            until_held(&mut cluster, other, waiter, 1),
            None,
            "seed {seed}"
        );
        cluster.unlock(again, lock);
        assert!(
            until_held(&mut cluster, other, waiter, 50).is_some(),
            "seed {seed}"
        );
    }
}

#[test]
fn a_handover_neither_lengthens_nor_shortens_a_lease_that_is_not_resumed() {
    for seed in 0..2 {
        let (mut cluster, pids) = agreed(seed, 5);
        cluster.run_for(secs(30));
        let leader = coordinator(&cluster).unwrap();
        let at = [leader, follower(&cluster, &pids)][seed as usize % 2];
        let other = *pids.iter().find(|pid| ![at, leader].contains(pid)).unwrap();
        let holder = acquire(&mut cluster, at);
        let waiter = cluster.lock(other, new(None)).unwrap();
        stop(&mut cluster, at, true);
        cluster.restart(at);
        if at != leader {
            cluster.run_for(secs(2));
            stop(&mut cluster, leader, true);
        }
        until_held(&mut cluster, other, waiter, 10_000).expect("the lease expires");
        assert!(cluster.now() >= holder.until, "seed {seed}");
        let late = cluster.now() - holder.until;
        assert!(late < ms(700), "seed {seed}: {late:?}");
    }
}

#[test]
fn a_pause_and_its_end_survive_an_immediate_crash_of_the_only_agent() {
    let (mut cluster, pids) = agreed(1, 1);
    let (mut pid, mut holder) = (pids[0], acquire(&mut cluster, pids[0]));
    for (time, is_paused) in [(secs(60), true), (secs(0), false)] {
        let ticket = cluster.pause_lock(pid, super::leads(), time);
        while cluster.take_lock_answer(pid, ticket).is_none() {
            cluster.run_for(ms(1));
        }
        next_news(&mut cluster, pid, holder.id, 3).expect("the holder is notified immediately");
        cluster.crash(pid);
        pid = cluster.restart(pid);
        let Some(LockUpdate::Held { lock, until, .. }) = resume(&mut cluster, pid, &holder) else {
            panic!("the lock is lost");
        };
        (holder.id, holder.until) = (lock, cluster.world_time(pid, until));
        let paused = cluster.node(pid).locks().paused(cluster.clock(pid));
        assert_eq!(!paused.is_empty(), is_paused);
    }
}

#[test]
fn only_the_holder_resumes_and_only_a_lock_that_it_still_has() {
    let (mut cluster, pids) = agreed(1, 3);
    let at = follower(&cluster, &pids);
    let holder = acquire(&mut cluster, at);
    let stale = Err(LockError::Stale(super::leads()));
    for (pid, what) in [
        (at, "the lock is in use"),
        (pids[0], "the lock belongs to another member"),
    ] {
        let resumed = cluster.resume_lock(pid, new(None), &holder.secret, holder.until);
        assert_eq!(resumed, stale, "{what}");
    }

    cluster.crash(at);
    let again = cluster.restart(at);
    let now = cluster.now();
    assert_eq!(
        cluster.resume_lock(again, new(None), &holder.secret, now),
        stale
    );
    // The secret starts with the random number, so change that part.
    let mut guessed = holder.secret.to_string();
    let other = if guessed[3..].starts_with('A') {
        "B"
    } else {
        "A"
    };
    guessed.replace_range(3..4, other);
    let secret = guessed.parse().expect("a well-formed secret");
    let news = resume(&mut cluster, again, &Holder { secret, ..holder });
    assert!(matches!(news, Some(LockUpdate::Lost { .. })), "{news:?}");

    let Some(LockUpdate::Held { lock, .. }) = resume(&mut cluster, again, &holder) else {
        panic!("the wrong guess cost the holder its lock");
    };
    cluster.unlock(again, lock);
    cluster.run_for(ms(10));
    let news = resume(&mut cluster, again, &holder);
    assert!(
        matches!(news, Some(LockUpdate::Lost { .. })),
        "a released lock cannot be resumed: {news:?}"
    );
}

#[test]
fn a_member_that_leaves_permanently_keeps_no_lock() {
    let (mut cluster, pids) = agreed(1, 3);
    let at = follower(&cluster, &pids);
    let holder = acquire(&mut cluster, at);
    cluster.retire(at);
    let (lock, cause) = (holder.id, LostCause::Leaving);
    assert_eq!(
        next_news(&mut cluster, at, lock, 100),
        Some(LockUpdate::Lost { lock, cause })
    );
}

/// Checks mutual exclusion while agents restart at every point of a renewal, and before, during and
/// after a change of coordinator.
#[test]
fn mutual_exclusion_holds_whenever_an_agent_restarts() {
    let mut resumed = 0;
    for seed in all_seeds(0..100) {
        let (mut cluster, pids) = agreed(seed, 5);
        let mut programs = Programs::new(seed, 12, false);
        let mut pass = |cluster: &mut Cluster, millis: u64| {
            for _ in 0..millis / 5 {
                cluster.run_for(ms(5));
                let all: Vec<Pid> = cluster.processes().collect();
                programs.step(cluster, &all);
            }
        };
        pass(&mut cluster, 1000 + seed * 5);
        let leader = coordinator(&cluster).expect("there is a coordinator");
        match seed % 4 {
            0 => cluster.crash(leader),
            1 => cluster.leave(leader),
            2 => cluster.partition(&[leader]),
            _ => {}
        }
        for (turn, pid) in pids.into_iter().enumerate() {
            pass(&mut cluster, if turn == 0 { seed / 4 * 40 } else { 2600 });
            if *cluster.condition(pid) == Condition::Running && seed / 4 % 2 == 0 {
                cluster.leave(pid);
                pass(&mut cluster, 100);
            }
            if *cluster.condition(pid) == Condition::Running {
                cluster.crash(pid);
            }
            pass(&mut cluster, seed * 15);
            cluster.restart(pid);
        }
        pass(&mut cluster, 4000);
        resumed += programs.resumed();
        let histories = programs.end(&mut cluster);
        assert_eq!(histories.faults(), [] as [String; 0], "seed {seed}");
    }
    assert!(resumed >= 20, "only {resumed} locks were resumed");
}
