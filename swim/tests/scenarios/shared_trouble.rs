//! Conditions that all hosts share, and operations on several hosts at once.

use std::time::Duration;

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{LockUpdate, ProtocolSettings, State, Tags, WorkerUpdate, limits};

use crate::jobs::{Jobs, lock_of};
use crate::locks::entries::power_failure;
use crate::support::*;
use crate::verdicts::{agree, agreed, agreed_with, coordinator};

fn restart(cluster: &mut Cluster, pids: &[Pid]) -> Vec<Pid> {
    pids.iter().for_each(|pid| cluster.leave(*pid));
    must(cluster, secs(10), "they exit", |cluster| {
        pids.iter().all(|pid| !cluster.up().contains(pid))
    });
    pids.iter().map(|pid| cluster.restart(*pid)).collect()
}

fn voters(cluster: &Cluster) -> usize {
    let pid = coordinator(cluster).expect("there is a coordinator");
    cluster.node(pid).agreement(cluster.clock(pid)).voters.len()
}

#[test]
fn agents_that_stop_together_do_not_appoint_a_dead_host() {
    for seed in seeds_for_cases(0..30, 10) {
        let mut cluster = Cluster::new(seed, options());
        cluster.set_tolerance(ProtocolSettings::default().with_outage_tolerance(secs(10)));
        let mut pids = agree(&mut cluster, 3 + seed as usize % 5, Launch::numbered);
        cluster.crash_host(pids.remove(1));
        cluster.run_for(secs(seed % 2 * 4));
        restart(&mut cluster, &pids);
        must(&mut cluster, secs(15), "one decides", |cluster| {
            coordinator(cluster).is_some()
        });
    }
}

#[test]
fn a_restart_keeps_the_slot_of_a_host_that_is_in_repair() {
    for seed in seeds_for_cases(0..20, 4) {
        let (mut cluster, pids) = agreed(seed, 3);
        cluster.crash_host(pids[2]);
        cluster.run_for(secs(10));
        restart(&mut cluster, &[pids[seed as usize % 2]]);
        cluster.run_for(secs(10));
        assert_eq!(voters(&cluster), 3);
        let failed = cluster.up()[seed as usize / 2 % 2];
        cluster.crash_host(failed);
        cluster.restart(pids[2]);
        must(
            &mut cluster,
            secs(25),
            "any two have a quorum",
            Cluster::is_unanimous,
        );
        cluster.check();
    }
}

#[test]
fn the_number_of_voters_does_not_follow_the_coordinator() {
    let (mut cluster, pids) = agreed_with(1, 3, |at| {
        let mut launch = Launch::numbered(at);
        launch.config.voters = usize::from(at == 2);
        launch
    });
    let odd = restart(&mut cluster, &pids[2..])[0];
    cluster.run_for(secs(3));
    restart(&mut cluster, &pids[..1]);
    cluster.run_for(secs(70));
    assert_eq!((coordinator(&cluster), voters(&cluster)), (Some(odd), 3));
}

/// Each of these agents waits 0.2 s for the CPU, twice a second.
fn run_busy(jobs: &mut Jobs, pids: &[Pid], duration: Duration) {
    let phases: Vec<usize> = pids
        .iter()
        .map(|_| jobs.cluster.dice().number(0..7))
        .collect();
    for tick in 0..duration.as_millis() as usize / 50 {
        let at = |offset| {
            pids.iter()
                .zip(&phases)
                .filter(move |of| tick % 10 == of.1 + offset)
        };
        at(0).for_each(|of| jobs.cluster.pause(*of.0));
        jobs.run(ms(50));
        at(3).for_each(|of| jobs.cluster.resume(*of.0));
    }
}

#[test]
fn among_busy_hosts_only_a_dead_one_gets_a_verdict() {
    for seed in seeds_for_cases(0..50, 5) {
        let mut jobs = Jobs::new(seed, 3 + seed as usize % 5, &ProtocolSettings::default());
        let mut pids = jobs.pids.clone();
        run_busy(&mut jobs, &pids, secs(30));
        let dead = jobs.others(jobs.coordinator())[0];
        pids.retain(|pid| *pid != dead);
        jobs.crash_host(dead);
        run_busy(&mut jobs, &pids, secs(12));
        assert!(all_see_state(&jobs.cluster, &pids, &[dead], State::Dead));
        jobs.assert_no_harm("among busy hosts");
    }
}

#[test]
fn a_sole_survivor_with_poor_local_health_gives_a_verdict() {
    let (mut cluster, pids) = agreed(1, 2);
    cluster.delay(&pids[1..], ms(40), ms(40));
    cluster.run_for(secs(30));
    cluster.crash_host(pids[1]);
    cluster.slow_timers(pids[0], secs(2));
    cluster.run_for(secs(30));
    cluster.slow_timers(pids[0], ms(0));
    must(&mut cluster, secs(20), "it is dead", |cluster| {
        cluster.state(pids[0], pids[1]) == Some(State::Dead)
    });
}

#[test]
fn a_recovered_cluster_passes_the_epoch_of_the_one_that_it_replaced() {
    let (mut cluster, pids) = agreed(1, 3);
    pids[..2].iter().for_each(|pid| cluster.crash_host(*pid));
    cluster.run_for(secs(30));
    let survivors = [cluster.launched(pids[2]).name.clone()];
    assert_eq!(cluster.recover(pids[2], &survivors), Ok(()));
    cluster.set_silent(&pids[2..], true);
    cluster.run_for(secs(10));
    let returned = [0, 1].map(|at| cluster.restart(pids[at]));
    cluster.run_for(secs(10));
    let epoch = |cluster: &Cluster, pid| cluster.node(pid).agreement(cluster.clock(pid)).epoch;
    assert!(epoch(&cluster, pids[2]) < epoch(&cluster, returned[0]));
    cluster.set_silent(&pids[2..], false);
    must(&mut cluster, secs(30), "its epoch is higher", |cluster| {
        epoch(cluster, pids[2]) > epoch(cluster, returned[0])
    });
}

fn on_slow_disks(seed: u64, save: Duration) -> Jobs {
    let mut jobs = Jobs::new(seed, 3 + seed as usize % 5, &ProtocolSettings::default());
    for pid in &jobs.pids {
        jobs.cluster.slow_disk(*pid, save);
    }
    jobs.run(secs(10));
    jobs
}

#[test]
fn on_slow_disks_the_loss_of_the_coordinator_terminates_no_other_job() {
    for seed in seeds_for_cases(0..60, 15) {
        let mut jobs = on_slow_disks(seed, ms(400));
        let leader = jobs.coordinator();
        jobs.may_fail(leader);
        [Cluster::crash_host, Cluster::crash, Cluster::retire][seed as usize % 3](
            &mut jobs.cluster,
            leader,
        );
        jobs.run(secs(20));
        jobs.assert_no_harm("on slow disks");
    }
}

#[test]
fn an_election_ends_although_a_save_takes_two_seconds() {
    for seed in seeds_for_cases(0..30, 5) {
        let mut jobs = on_slow_disks(seed, secs(2));
        jobs.crash_host(jobs.coordinator());
        must(&mut jobs.cluster, secs(20), "one decides", |cluster| {
            coordinator(cluster).is_some()
        });
        must(
            &mut jobs.cluster,
            secs(40),
            "all agree",
            Cluster::is_unanimous,
        );
    }
}

#[test]
fn renewals_do_not_wait_for_the_save_of_a_cut() {
    let mut jobs = Jobs::new(1, 5, &ProtocolSettings::default());
    for pid in &jobs.pids {
        jobs.cluster.hang_disk(*pid, true);
    }
    let killed = jobs.others(jobs.coordinator())[0];
    jobs.may_fail(killed);
    jobs.cluster.crash(killed);
    jobs.run(secs(4));
    jobs.assert_no_harm("while a verdict is being saved");
}

#[test]
fn agents_that_restart_together_elect_without_waiting_for_a_lease() {
    for seed in seeds_for_cases(0..30, 5) {
        let (mut cluster, pids) = agreed(seed, 3 + seed as usize % 5);
        cluster.run_for(secs(3));
        restart(&mut cluster, &pids);
        must(&mut cluster, secs(1), "one decides", |cluster| {
            coordinator(cluster).is_some()
        });
    }
}

/// The programs on some hosts do not close their lock requests, so those agents stop late.
#[test]
fn agents_that_wait_for_their_programs_do_not_inherit_the_votes() {
    for seed in seeds_for_cases(0..120, 30) {
        let (mut cluster, pids) = agreed(seed, 3 + seed as usize % 5);
        let count = 1 + seed as usize / 5 % 3;
        for pid in cluster.dice().sample(&pids, count) {
            cluster.lock(pid, lock_of(pid)).expect("it is valid");
        }
        cluster.run_for(secs(5));
        let voters_of = |cluster: &Cluster, pid: Pid| {
            let mut voters = cluster.node(pid).agreement(cluster.clock(pid)).voters;
            voters.sort();
            voters
        };
        let before = voters_of(&cluster, pids[0]);
        for pid in restart(&mut cluster, &pids) {
            let after = voters_of(&cluster, pid);
            // A coordinator that stops early may hand its slot to a spare, while the quorum lasts.
            assert!(after.is_empty() || after.len() == before.len(), "{after:?}");
        }
    }
}

#[test]
fn a_lock_passes_promptly_to_the_only_agent_that_stays() {
    for seed in seeds_for_cases(0..20, 5) {
        let (mut cluster, mut pids) = agreed(seed, 5);
        pids.rotate_left(seed as usize % 5);
        let (holder, waiter) = (pids[0], pids[1]);
        let held = cluster.lock(holder, lock_of(holder)).expect("it is valid");
        cluster.run_for(secs(5));
        cluster.lock(waiter, lock_of(holder)).expect("it is valid");
        cluster.run_for(secs(1));
        for pid in pids.iter().filter(|pid| **pid != waiter) {
            cluster.leave(*pid);
        }
        cluster.run_for(ms(500));
        assert!(cluster.up().contains(&holder), "it waits for its program");
        cluster.unlock(holder, held);
        cluster.run_for(secs(1));
        let news = cluster.take_lock_news(waiter);
        let is_held = |news: &LockUpdate| matches!(news, LockUpdate::Held { .. });
        assert!(news.iter().any(|of| is_held(&of.2)), "{news:?}");
    }
}

/// The successor of the coordinator stops too, and has no quorum that could commit that.
#[test]
fn agents_that_restart_together_are_not_reported_as_dead() {
    for seed in seeds(0..100) {
        let (mut cluster, mut pids) = agreed(seed, 5);
        cluster
            .lock(pids[0], lock_of(pids[0]))
            .expect("it is valid");
        cluster.run_for(secs(5));
        let lost = pids.remove(1);
        cluster.crash_host(lost);
        cluster.run_for(secs(1));
        let mut stopping = pids.clone();
        let first = coordinator(&cluster).expect("one decides");
        cluster.leave(first);
        cluster.run_for(ms(3));
        let others: Vec<Pid> = pids.iter().copied().filter(|pid| *pid != first).collect();
        cluster.leave(others[0]);
        let epoch = |cluster: &Cluster| cluster.node(first).agreement(cluster.clock(first)).epoch;
        let before = epoch(&cluster);
        while epoch(&cluster) == before && cluster.up().contains(&first) {
            cluster.run_for(ms(1));
        }
        others[1..].iter().for_each(|pid| cluster.leave(*pid));
        while !stopping.is_empty() {
            cluster.run_for(ms(20));
            let up = cluster.up();
            let exited = stopping.extract_if(.., |pid| !up.contains(pid));
            pids.extend(exited.map(|pid| cluster.restart(pid)));
        }
        cluster.run_for(secs(5));
        for event in pids.iter().flat_map(|pid| cluster.events(*pid)) {
            let is_lost = event.member.name == cluster.launched(lost).name;
            assert!(is_lost || event.kind.as_str() != "member-dead", "{event:?}");
        }
    }
}

#[test]
fn only_a_graceful_stop_gets_the_verdict_left_afterwards() {
    let (mut cluster, pids) = agreed(1, 3);
    let mut pid = pids[2];
    for (is_graceful, expected) in [(true, "member-left"), (false, "member-dead")] {
        let instance = cluster.node(pid).identity().instance;
        pids[..2].iter().for_each(|pid| cluster.pause(*pid));
        cluster.set_silent(&[pid], true);
        match is_graceful {
            true => cluster.leave(pid),
            false => cluster.crash(pid),
        }
        cluster.run_for(secs(10));
        // An instance that is never admitted passes the report on.
        pid = cluster.restart(pid);
        pid = restart(&mut cluster, &[pid])[0];
        cluster.set_silent(&[pid], false);
        pids[..2].iter().for_each(|pid| cluster.resume(*pid));
        cluster.run_for(secs(20));
        for witness in &pids[..2] {
            let verdicts: Vec<&str> = (cluster.events(*witness).iter())
                .filter(|of| (of.member.name.as_str(), of.member.instance) == ("n2", instance))
                .map(|of| of.kind.as_str())
                .filter(|kind| ["member-left", "member-dead"].contains(kind))
                .collect();
            assert_eq!(verdicts, [expected]);
        }
    }
    cluster.check();
}

#[test]
fn a_crash_before_the_admission_is_a_death_even_after_a_graceful_stop() {
    let (mut cluster, pids) = agreed_with(1, 3, |at| {
        let mut launch = Launch::numbered(at).seed(Launch::numbered(2).addr);
        launch.config.voters = 1;
        launch
    });
    let voter = coordinator(&cluster).expect("one decides");
    assert_eq!(voter, pids[0]);
    cluster.crash(voter);
    let next = restart(&mut cluster, &pids[1..2])[0];
    cluster.run_for(secs(5));
    cluster.crash(next);
    cluster.run_for(secs(20));
    cluster.restart(voter);
    cluster.run_for(secs(40));
    let is_reported = (cluster.events(pids[2]).iter())
        .any(|of| (of.member.name.as_str(), of.kind.as_str()) == ("n1", "member-dead"));
    assert!(is_reported);
}

#[test]
fn a_dead_member_stays_listed_over_restarts_until_it_is_removed_or_forgotten() {
    for is_removed in [false, true] {
        let (mut cluster, mut pids) = agreed_with(1, 5, |at| {
            let mut launch = Launch::numbered(at);
            launch.config.forget_after = secs(120);
            launch
        });
        let dead = pids.remove(4);
        cluster.crash_host(dead);
        cluster.run_for(secs(20));
        for _ in 0..2 {
            pids = restart(&mut cluster, &pids);
            cluster.run_for(secs(20));
            assert!(all_see_state(&cluster, &pids, &[dead], State::Dead));
        }
        if is_removed {
            cluster.remove(pids[0], "n4", false);
        }
        cluster.run_for(secs(if is_removed { 2 } else { 70 }));
        pids = restart(&mut cluster, &pids);
        cluster.run_for(secs(10));
        assert!(pids.iter().all(|pid| cluster.state(*pid, dead).is_none()));
    }
}

/// Stops, kills or switches off some agents, and starts them again.
fn restart_some(cluster: &mut Cluster, pids: &mut Vec<Pid>) {
    let count = *cluster.dice().pick(&[1, 1, 2, pids.len()]);
    let some = cluster.dice().sample(pids, count);
    pids.retain(|pid| !some.contains(pid));
    let ends = [Cluster::leave, Cluster::crash, Cluster::crash_host];
    let end = *cluster.dice().pick(&ends);
    some.iter().for_each(|pid| end(cluster, *pid));
    must(cluster, secs(10), "they exit", |cluster| {
        some.iter().all(|pid| !cluster.up().contains(pid))
    });
    let pause = *cluster.dice().pick(&[ms(10), ms(300), secs(5)]);
    cluster.run_for(pause);
    pids.extend(some.iter().map(|pid| cluster.restart(*pid)));
    must(cluster, secs(60), "all agree", Cluster::is_unanimous);
    let pause = *cluster.dice().pick(&[ms(10), secs(1), secs(15)]);
    cluster.run_for(pause);
}

/// Each host has stored its records and its view at a different time.
#[test]
fn after_a_power_failure_all_report_the_instance_that_died() {
    for seed in seeds(1_000..1_100) {
        // A long record arrives after the verdict.
        let filler = "x".repeat(seed as usize % 2 * (limits::TAGS_BYTES - 1));
        let (mut cluster, mut pids) = agreed_with(seed, 4 + seed as usize % 3, |at| {
            let mut launch = Launch::numbered(at);
            launch.tags = Tags::new([("f", &filler)]).expect("they fit");
            launch
        });
        for _ in 0..6 {
            restart_some(&mut cluster, &mut pids);
        }
        cluster.run_for(secs(15));
        let lost = *cluster.dice().pick(&pids);
        pids.retain(|pid| *pid != lost);
        cluster.crash_host(lost);
        let pause = *cluster.dice().pick(&[ms(0), ms(0), secs(10)]);
        cluster.run_for(pause);
        power_failure(&mut cluster, &mut pids, secs(1));
        must(&mut cluster, secs(60), "all list it as dead", |cluster| {
            all_see_state(cluster, &pids, &[lost], State::Dead)
        });
        let instance = cluster.node(lost).identity().instance;
        for pid in &pids {
            let reported = reported_removals(&cluster, *pid, lost);
            let was_dead_before = !pause.is_zero() && reported.is_empty();
            assert!(
                was_dead_before || reported == [instance],
                "{instance:?} died, but {pid:?} reported {reported:?}"
            );
        }
    }
}

#[test]
fn a_free_lock_ends_the_longer_wait_for_readmission() {
    let (mut cluster, pids) = agreed(1, 3);
    for _ in 0..2 {
        cluster.set_silent(&pids[2..], true);
        cluster.run_for(secs(8));
        cluster.set_silent(&pids[2..], false);
        cluster.run_for(secs(12));
    }
    let left = cluster.node(pids[2]).readmission_in(cluster.clock(pids[2]));
    assert!((Some(secs(18))..Some(secs(24))).contains(&left), "{left:?}");
    cluster
        .lock(pids[2], crate::jobs::lock_of(pids[2]))
        .expect("it is valid");
    must(
        &mut cluster,
        secs(2),
        "it is readmitted",
        Cluster::is_unanimous,
    );
}

#[test]
fn a_lock_that_outlasts_a_verdict_ends_the_longer_wait_for_readmission() {
    let mut outlasted = 0;
    for outage in (2_400..3_800).step_by(100).map(ms) {
        let (mut cluster, pids) = agreed(1, 3);
        let holder = pids[2];
        cluster.set_silent(&[holder], true);
        cluster.run_for(secs(8));
        cluster.set_silent(&[holder], false);
        cluster.run_for(secs(12));
        cluster.lock(holder, lock_of(holder)).expect("it is valid");
        let mut keeps_lock = true;
        let mut run = |cluster: &mut Cluster, duration: Duration| {
            for _ in 0..duration.as_millis() / 100 {
                cluster.run_for(ms(100));
                for (_, _, news) in cluster.take_lock_news(holder) {
                    if let LockUpdate::Held { lock, .. } = news {
                        cluster.note_lock_read(holder, lock);
                    } else {
                        keeps_lock &= matches!(news, LockUpdate::Waits { .. });
                    }
                }
            }
        };
        run(&mut cluster, secs(6));
        let since = cluster.now();
        cluster.set_silent(&[holder], true);
        run(&mut cluster, outage);
        cluster.set_silent(&[holder], false);
        run(&mut cluster, secs(8));
        if keeps_lock && !all_events(&cluster, "member-dead", since).is_empty() {
            outlasted += 1;
            assert!(cluster.is_unanimous(), "after an outage of {outage:?}");
        }
    }
    assert!(
        outlasted > 0,
        "no outage ended between a verdict and the lease"
    );
}

#[test]
fn after_a_restart_of_all_agents_each_worker_is_answered_with_the_election() {
    for seed in seeds_for_cases(0..60, 6) {
        let (mut cluster, mut pids) = agreed(seed, 6);
        pids.rotate_left(seed as usize % 6);
        for pid in &pids {
            cluster.slow_disk(*pid, ms(seed % 5 * 10));
            cluster.leave(*pid);
            let pause = cluster.dice().number(0..100);
            cluster.run_for(ms(pause as u64));
        }
        must(&mut cluster, secs(10), "they exit", |of| of.up().is_empty());
        for pid in &mut pids {
            *pid = cluster.restart(*pid);
            cluster.run_for(ms(20));
            let worker = crate::shards::worker(&format!("group-{}", pid.0), 1);
            cluster
                .join_group(*pid, worker, 1)
                .expect("a valid request");
        }
        must(&mut cluster, secs(10), "one decides", |of| {
            coordinator(of).is_some()
        });
        cluster.run_for(ms(250));
        for pid in &pids {
            let updates = cluster.take_worker_updates(*pid);
            assert!(
                updates
                    .iter()
                    .any(|of| matches!(of.3, WorkerUpdate::Held { .. })),
                "{pid:?}: {updates:?}"
            );
        }
    }
}

/// The former voter was off when it lost its slot, so it has not deleted its stored records.
#[test]
fn a_former_voter_does_not_report_the_earlier_instance_that_it_has_stored() {
    for seed in seeds(0..20) {
        // A long record arrives after the verdict.
        let filler = "x".repeat(limits::TAGS_BYTES - 1);
        let (mut cluster, mut pids) = agreed_with(seed, 7, |at| {
            let mut launch = Launch::numbered(at);
            launch.tags = Tags::new([("f", &filler)]).expect("they fit");
            launch
        });
        let agreement = cluster.node(pids[0]).agreement(cluster.clock(pids[0]));
        pids.sort_by_key(|pid| agreement.voters.contains(&cluster.launched(*pid).name));
        let former = pids.pop().expect("there are voters");
        cluster.run_for(secs(15));
        cluster.crash_host(former);
        cluster.run_for(secs(60));
        let lost = restart(&mut cluster, &[pids.remove(0)])[0];
        cluster.run_for(secs(15));
        cluster.crash_host(lost);
        pids.push(former);
        pids.iter().for_each(|pid| cluster.crash_host(*pid));
        let pids = Vec::from_iter(pids.iter().map(|pid| cluster.restart(*pid)));
        must(&mut cluster, secs(60), "all list it as dead", |cluster| {
            all_see_state(cluster, &pids, &[lost], State::Dead)
        });
        let instance = cluster.node(lost).identity().instance;
        for pid in &pids {
            assert_eq!(reported_removals(&cluster, *pid, lost), [instance]);
        }
    }
}
