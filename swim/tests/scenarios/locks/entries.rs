//! Pauses, moves, revocations and cron runs in the agreed table.

use std::time::Duration;

use muster_swim::sim::{ClockJump, Cluster, Launch, Pid};
use muster_swim::{
    LockAnswer, LockEntry, LockEntryKind, LockId, LockUpdate, LostCause, Name, NewLock,
    RunDecision, RunOutcome, Token,
};

use super::{ask, leads, new, read_for, until_held};
use crate::support::*;
use crate::verdicts::{agreed, coordinator};

const MIN_HOLD: Duration = secs(60);

/// The coordinator is the first.
pub(super) fn formed(seed: u64, count: usize) -> (Cluster, Vec<Pid>) {
    let (mut cluster, mut pids) = agreed(seed, count);
    cluster.run_for(secs(8));
    pids.sort_by_key(|pid| Some(*pid) != coordinator(&cluster));
    (cluster, pids)
}

/// Stops in the millisecond of the answer.
pub(super) fn answer<T>(
    cluster: &mut Cluster,
    mut take: impl FnMut(&mut Cluster) -> Option<T>,
) -> T {
    (0..20_000)
        .find_map(|_| {
            cluster.run_for(ms(1));
            take(cluster)
        })
        .expect("an answer")
}

pub(super) fn hold(cluster: &mut Cluster, pid: Pid) -> (LockId, Token) {
    let id = cluster.lock(pid, new(None)).expect("a valid request");
    (
        id,
        until_held(cluster, pid, id, 20_000).expect("it is free"),
    )
}

/// A job that became due `age` ago, and whose holder ends without a report.
fn cron(cluster: &mut Cluster, pid: Pid, age: Duration) -> RunDecision {
    let (began, (id, token)) = (cluster.now(), hold(cluster, pid));
    let ticket = cluster.begin_run(
        pid,
        (leads(), token),
        MIN_HOLD,
        age + cluster.now().since(began),
    );
    let decision = answer(cluster, |of| of.take_run(pid, ticket));
    cluster.unlock(pid, id);
    decision.expect("a decision")
}

fn entries(cluster: &mut Cluster, pid: Pid, name: Name) -> Vec<LockEntry> {
    let ticket = cluster.list_lock_entries(pid, name);
    answer(cluster, |of| of.take_lock_entries(pid, ticket)).expect("a list")
}

pub(crate) fn power_failure(cluster: &mut Cluster, pids: &mut [Pid], lasts: Duration) {
    pids.iter().for_each(|pid| cluster.crash_host(*pid));
    cluster.run_for(lasts);
    pids.iter_mut().for_each(|pid| *pid = cluster.restart(*pid));
    cluster.run_for(secs(10));
}

fn skipped_for(cluster: &Cluster, pid: Pid) -> RunDecision {
    RunDecision::Skip(cluster.launched(pid).name.clone())
}

#[test]
fn a_job_that_was_due_within_min_hold_is_skipped_however_late_it_asks() {
    let (mut cluster, pids) = formed(1, 3);
    let view = cluster.node(pids[0]).mark().map(|of| of.view);
    assert_eq!(cron(&mut cluster, pids[0], ms(0)), RunDecision::Start);
    assert_eq!(cluster.node(pids[0]).mark().map(|of| of.view), view);
    cluster.crash_host(pids[0]);
    cluster.run_for(secs(100));
    let run = entries(&mut cluster, pids[1], leads()).remove(0);
    assert_eq!(
        (run.user.as_deref(), run.kind),
        (
            Some("cron"),
            LockEntryKind::Run {
                min_hold: MIN_HOLD,
                outcome: Some(RunOutcome::Interrupted)
            }
        )
    );
    assert_eq!(
        cron(&mut cluster, pids[1], secs(41)),
        skipped_for(&cluster, pids[0])
    );
    assert_eq!(cron(&mut cluster, pids[2], secs(38)), RunDecision::Start);
}

#[test]
fn a_late_commit_does_not_set_the_clock_back() {
    for seed in 0..4 {
        let (mut cluster, pids) = formed(seed, 3);
        assert_eq!(cron(&mut cluster, pids[1], ms(0)), RunDecision::Start);
        let began = cluster.now();
        // The others accept the end of this run, but only the next coordinator commits it.
        cluster.hang_disk(pids[0], true);
        cluster.run_for(ms(100));
        cluster.crash_host(pids[0]);
        cluster.run_for(MIN_HOLD + ms(200) - cluster.now().since(began));
        assert_eq!(cron(&mut cluster, pids[2], ms(0)), RunDecision::Start);
    }
}

#[test]
fn a_voter_with_a_later_snapshot_takes_the_log_of_the_others() {
    for (seed, later_runs, is_leader_lost) in (0..8).map(|n| (n, [1, 5][n as usize % 2], n % 4 > 1))
    {
        let (mut cluster, mut pids) = formed(seed, 3);
        let mut images: Vec<_> = pids.iter().map(|pid| cluster.copy_disk(*pid)).collect();
        for _ in 0..later_runs {
            assert_eq!(cron(&mut cluster, pids[0], ms(0)), RunDecision::Start);
            cluster.run_for(MIN_HOLD + secs(1));
        }
        images[2] = cluster.copy_disk(pids[2]);
        pids.iter().for_each(|pid| cluster.crash_host(*pid));
        for (pid, image) in pids.iter().zip(&images) {
            cluster.restore_disk(&cluster.launched(*pid).clone(), image);
        }
        pids[..2]
            .iter_mut()
            .for_each(|pid| *pid = cluster.restart(*pid));
        cluster.run_for(secs(10));
        let leader = coordinator(&cluster).expect("two voters are a majority");
        pids[2] = cluster.restart(pids[2]);
        if !is_leader_lost {
            cluster.run_for(secs(10));
        }

        // Each commit now needs the third voter. After a restart, its views come from its log.
        cluster.crash_host(leader);
        pids.retain(|pid| *pid != leader);
        cluster.run_for(MIN_HOLD);
        power_failure(&mut cluster, &mut pids, secs(1));
        assert_eq!(cron(&mut cluster, pids[1], ms(0)), RunDecision::Start);
        assert_eq!(cluster.node(pids[0]).mark(), cluster.node(pids[1]).mark());
    }
}

#[test]
fn a_slow_link_does_not_make_a_job_look_younger() {
    let (mut cluster, pids) = formed(1, 3);
    assert_eq!(cron(&mut cluster, pids[0], ms(0)), RunDecision::Start);
    cluster.delay(&pids[1..2], ms(0), ms(300));
    cluster.run_for(MIN_HOLD - ms(100));
    assert_eq!(
        cron(&mut cluster, pids[1], ms(0)),
        skipped_for(&cluster, pids[0])
    );
}

#[test]
fn no_wall_clock_repeats_a_job_after_a_power_failure() {
    for (count, jump) in [1, 3]
        .into_iter()
        .flat_map(|count| [ms(0), HOUR].map(|jump| (count, jump)))
    {
        let (mut cluster, mut pids) = formed(1, count);
        pids.iter().for_each(|pid| cluster.slow_disk(*pid, ms(50)));
        assert_eq!(cron(&mut cluster, pids[0], ms(0)), RunDecision::Start);
        pids.iter()
            .for_each(|pid| cluster.jump_wall_clock(*pid, ClockJump::Ahead(jump)));
        power_failure(&mut cluster, &mut pids, secs(1));
        let expected = if jump.is_zero() {
            skipped_for(&cluster, pids[0])
        } else {
            RunDecision::Undecided
        };
        assert_eq!(cron(&mut cluster, pids[0], ms(0)), expected);
        cluster.run_for(secs(55));
        assert_eq!(cron(&mut cluster, pids[0], ms(0)), RunDecision::Start);
    }
}

#[test]
fn a_rolling_restart_does_not_prolong_min_hold() {
    let (mut cluster, mut pids) = formed(1, 3);
    assert_eq!(cron(&mut cluster, pids[0], ms(0)), RunDecision::Start);
    for pid in &mut pids {
        cluster.leave(*pid);
        cluster.run_for(secs(15));
        *pid = cluster.restart(*pid);
        cluster.run_for(ms(5_100));
    }
    assert_eq!(cron(&mut cluster, pids[0], ms(0)), RunDecision::Start);
}

#[test]
fn a_voter_that_has_run_for_longer_does_not_shorten_min_hold() {
    let (mut cluster, mut pids) = formed(1, 3);
    cluster.run_for(secs(100));
    cluster.leave(pids[1]);
    cluster.run_for(secs(2));
    pids[1] = cluster.restart(pids[1]);
    cluster.run_for(secs(3));
    cluster.leave(pids[0]);
    cluster.run_for(secs(2));
    assert_eq!(coordinator(&cluster), Some(pids[1]));
    assert_eq!(cron(&mut cluster, pids[1], ms(0)), RunDecision::Start);
    cluster.leave(pids[1]);
    cluster.run_for(secs(5));
    assert_eq!(
        cron(&mut cluster, pids[2], ms(0)),
        skipped_for(&cluster, pids[1])
    );
}

#[test]
fn a_revocation_outlives_the_coordinator_that_has_acknowledged_it() {
    for end in [Cluster::crash_host, Cluster::leave] {
        let (mut cluster, pids) = formed(1, 3);
        let (id, _) = hold(&mut cluster, pids[1]);
        cluster.pause(pids[1]);
        cluster.slow_disk(pids[2], ms(100));
        let ticket = cluster.take_lock(pids[2], leads(), None);
        assert_eq!(
            answer(&mut cluster, |of| of.take_lock_answer(pids[2], ticket)),
            Ok(LockAnswer::Done)
        );
        end(&mut cluster, pids[0]);
        cluster.resume(pids[1]);
        cluster.run_for(ms(2_500));
        assert_eq!(
            cluster.take_news_of_lock(pids[1], id),
            [LockUpdate::Lost {
                lock: id,
                cause: LostCause::Taken
            }]
        );
        assert_eq!(
            entries(&mut cluster, pids[1], leads())[0].member.as_ref(),
            Some(&cluster.launched(pids[2]).name)
        );
    }
}

#[test]
fn nothing_is_acknowledged_before_a_majority_has_stored_it() {
    let (mut cluster, pids) = formed(1, 3);
    hold(&mut cluster, pids[0]);
    pids[1..]
        .iter()
        .for_each(|pid| cluster.slow_disk(*pid, ms(400)));
    let (began, ticket) = (cluster.now(), cluster.pause_lock(pids[0], leads(), HOUR));
    assert_eq!(
        answer(&mut cluster, |of| of.take_lock_answer(pids[0], ticket)),
        Ok(LockAnswer::Done)
    );
    assert!(cluster.now() >= began + ms(400));
    cluster.pause_lock(pids[0], leads(), ms(0));
    assert_eq!(
        entries(&mut cluster, pids[0], leads())[0].kind,
        LockEntryKind::Paused { time: HOUR }
    );
}

#[test]
fn a_pause_and_the_target_of_a_move_survive_a_power_failure() {
    let (mut cluster, mut pids) = formed(1, 3);
    let (_, token) = hold(&mut cluster, pids[0]);
    cluster.lock(pids[2], new(None)).unwrap();
    cluster.run_for(ms(50));
    cluster.pause_lock(pids[1], leads(), HOUR);
    let ticket = cluster.move_lock(pids[1], (leads(), token), None, secs(30));
    assert_eq!(
        answer(&mut cluster, |of| of.take_lock_answer(pids[1], ticket)),
        Ok(LockAnswer::Done)
    );
    pids.iter().for_each(|pid| cluster.crash_host(*pid));
    cluster.run_for(secs(1));
    let mut last = None;
    for pid in &mut pids {
        *pid = cluster.restart(*pid);
        last = cluster.lock(*pid, new(None)).ok();
        cluster.run_for(secs(1));
    }
    read_for(&mut cluster, &pids, 10_000);
    assert_eq!(
        ask(&mut cluster, pids[0]).holder.unwrap().member,
        cluster.launched(pids[2]).name
    );
    assert!(
        cluster
            .node(pids[2])
            .locks()
            .is_paused(last.unwrap(), cluster.clock(pids[2]))
    );
}

#[test]
fn a_table_of_many_pages_survives_the_replacement_of_all_voters() {
    for count in [1, 3] {
        let (mut cluster, mut pids) = formed(1, count);
        let name = |at: usize| Name::new(&format!("{at:0128}")).unwrap();
        for at in 0..300 {
            cluster
                .lock(
                    pids[0],
                    NewLock {
                        name: name(at),
                        ..new(None)
                    },
                )
                .unwrap();
            cluster.take_lock(pids[0], name(at), None);
        }
        for (at, pid) in pids.iter_mut().enumerate() {
            let next = cluster.launch(Launch::numbered(10 + at).seed(cluster.launched(*pid).addr));
            cluster.run_for(secs(3));
            cluster.retire(*pid);
            cluster.run_for(secs(5));
            *pid = next;
        }
        power_failure(&mut cluster, &mut pids, secs(1));
        for at in 0..300 {
            assert_eq!(
                entries(&mut cluster, pids[0], name(at)).len(),
                1,
                "{at} with {count} voters"
            );
        }
    }
}

/// The voter that is cut off misses the table's part of a whole log.
#[test]
fn a_coordinator_that_has_missed_a_log_fetches_the_table() {
    for seed in seeds(0..4) {
        for absent in [1, 2] {
            let (mut cluster, mut pids) = formed(seed, 3);
            cluster.crash_host(pids[absent]);
            hold(&mut cluster, pids[0]);
            for minutes in 1..=600 {
                cluster.pause_lock(pids[0], leads(), secs(60 * minutes));
                read_for(&mut cluster, &pids[..1], 50);
            }
            cluster.crash_host(pids[0]);
            cluster.run_for(secs(1));
            pids[absent] = cluster.restart(pids[absent]);
            cluster.run_for(secs(10));
            assert_eq!(
                entries(&mut cluster, pids[absent], leads())[0].kind,
                LockEntryKind::Paused { time: HOUR * 10 }
            );
        }
    }
}

#[test]
fn a_recovery_keeps_the_table_of_its_voter() {
    let (mut cluster, pids) = formed(1, 3);
    assert_eq!(cron(&mut cluster, pids[0], ms(0)), RunDecision::Start);
    cluster.run_for(secs(1));
    pids[..2].iter().for_each(|pid| cluster.crash_host(*pid));
    cluster.run_for(secs(20));
    assert_eq!(
        cluster.recover(pids[2], &[cluster.launched(pids[2]).name.clone()]),
        Ok(())
    );
    assert_eq!(
        cron(&mut cluster, pids[2], ms(0)),
        skipped_for(&cluster, pids[0])
    );
}

#[test]
fn a_job_is_skipped_only_for_a_holder_whose_run_is_committed() {
    let (mut cluster, pids) = formed(1, 3);
    let mut options = muster_swim::LockOptions::default();
    (options.is_cron, options.answer_timeout) = (true, secs(20));
    let [_, second, third] = [2, 1, 0].map(|at| {
        cluster.run_for(ms(20));
        cluster
            .lock_with(pids[at], new(Some(0)), &options, at as u64)
            .unwrap()
    });
    cluster.crash_host(pids[2]);
    let token = until_held(&mut cluster, pids[1], second, 8_000).expect("it takes over");
    assert_eq!(cluster.take_news_of_lock(pids[0], third), []);
    cluster.begin_run(pids[1], (leads(), token), MIN_HOLD, secs(8));
    cluster.run_for(ms(300));
    let news = cluster.take_news_of_lock(pids[0], third);
    assert!(
        matches!(
            news[..],
            [LockUpdate::Refused {
                error: muster_swim::LockError::Held { .. },
                ..
            }]
        ),
        "{news:?}"
    );
}

#[test]
fn a_job_waits_for_the_late_release_of_a_run_that_is_over() {
    let (mut cluster, pids) = formed(1, 3);
    let (_, token) = hold(&mut cluster, pids[1]);
    cluster.begin_run(pids[1], (leads(), token), secs(1), ms(0));
    cluster.run_for(ms(100));
    cluster.end_run(pids[1], (leads(), token), RunOutcome::Exited(0));
    cluster.run_for(ms(100));
    cluster.crash(pids[1]);
    cluster.run_for(secs(1));
    let mut options = muster_swim::LockOptions::default();
    (options.is_cron, options.answer_timeout) = (true, secs(20));
    let next = cluster
        .lock_with(pids[2], new(Some(0)), &options, 1)
        .unwrap();
    assert!(until_held(&mut cluster, pids[2], next, 8_000).is_some());
}
