//! An outage that is shorter than the tolerance has no lasting effect, and a longer one is detected
//! soon after it (design: Outages).

use std::time::Duration;

use muster_swim::sim::{Cluster, Dice, Launch, Pid};
use muster_swim::{Config, ProtocolSettings, Role, State};

use crate::jobs::{Jobs, lock_of};
use crate::support::*;
use crate::verdicts::{agree, agreed, coordinator};

fn tolerating(tolerance: Duration) -> ProtocolSettings {
    ProtocolSettings::default().with_outage_tolerance(tolerance)
}

fn is_voter(cluster: &Cluster, pid: Pid) -> bool {
    cluster.node(pid).agreement(cluster.clock(pid)).role == Role::Voter
}

/// The seed chooses the hosts, whether they are frozen, and the times.
fn repeated_outages(seed: u64, settings: &ProtocolSettings) {
    let mut jobs = Jobs::new(seed, [9, 3, 5][seed as usize / 10 % 3], settings);
    let mut dice = Dice::of_topic(seed, "outages");
    let is_frozen = seed / 5 % 2 == 1;
    let longest = settings.outage_tolerance / 100 * 95;
    for windows in [0, 0, 1, 0, 6] {
        jobs.run(dice.duration(&(secs(2)..secs(5))));
        // More than two in a row are a flapping link, for which a host gives up its shards. So are
        // five within six windows of the measurement.
        jobs.run(settings.outage_tolerance.max(secs(2)) * 5 * windows);
        let leader = jobs.coordinator();
        let mut others = jobs.others(leader);
        others.sort_by_key(|pid| is_voter(&jobs.cluster, *pid));
        let several = dice.number(2..jobs.pids.len());
        let silent = match seed % 5 {
            0 => vec![others[0]],
            1 => vec![others[others.len() - 1]],
            2 => vec![leader],
            3 => dice.sample(&jobs.pids, several),
            _ => jobs.pids.clone(),
        };
        let shorter = dice.duration(&(ms(1)..longest));
        let lasts = *dice.pick(&[longest, longest, shorter]);
        jobs.outage(&silent, lasts, is_frozen);
    }
    jobs.assert_no_lasting_effect(&format!("seed {seed}"));
    println!("seed {seed}: the least time left was {:?}", jobs.margin);
}

#[test]
fn short_outages_have_no_lasting_effect() {
    for seed in seeds(0..30) {
        repeated_outages(seed, &ProtocolSettings::default());
    }
}

/// With a short `suspicion`, each holds the other as unreachable, and no third member pings them.
#[test]
fn neither_does_one_between_the_last_two_of_three_hosts() {
    let mut settings = ProtocolSettings::default();
    (settings.config.period, settings.config.suspicion) = (ms(200), ms(500));
    for seed in all_seeds(0..20) {
        let mut jobs = Jobs::new(seed, 3, &settings);
        let pids = jobs.others(jobs.coordinator());
        jobs.crash_host(pids[0]);
        jobs.run(secs(15) + ms(seed * 50));
        jobs.outage(&pids[1..], ms(1_900), false);
        jobs.run(secs(5));
        jobs.assert_no_harm(&format!("seed {seed}"));
    }
}

#[test]
fn neither_do_longer_ones_within_a_raised_tolerance() {
    for seed in seeds(10..20) {
        repeated_outages(seed, &tolerating(secs(10)));
    }
}

#[test]
fn the_presets_tolerate_their_own_outages() {
    for seed in seeds(20..25) {
        repeated_outages(seed, &Config::wan().into());
        repeated_outages(seed, &Config::fast().into());
    }
}

#[test]
fn a_dead_host_is_unreachable_early_and_loses_its_work_soon_after_the_tolerance() {
    for seed in seeds_for_cases(0..12, 4) {
        let tolerance = [secs(2), secs(10)][seed as usize / 2 % 2];
        let mut jobs = Jobs::new(seed, 9, &tolerating(tolerance));
        let leader = jobs.coordinator();
        let others = jobs.others(leader);
        let (dead, waiter) = ([others[7], leader][seed as usize % 2], others[6]);
        let awaited = jobs.cluster.lock(waiter, lock_of(dead)).unwrap();
        jobs.run(ms(1_000 + 37 * seed));
        let failed = jobs.cluster.now();
        jobs.cluster.crash_host(dead);
        jobs.run(tolerance + secs(5));
        let first = |kind| event_times(&jobs.cluster, waiter, dead, kind, failed)[0].since(failed);
        let (unreachable, verdict) = (first("member-unreachable"), first("member-dead"));
        let takeover = jobs.granted[&(waiter, awaited)].since(failed);
        println!("seed {seed}: {unreachable:?}, {verdict:?}, {takeover:?}");
        let election = if dead == leader { secs(1) } else { secs(0) };
        assert!(
            unreachable < ms(1_500) + election,
            "seed {seed}: {unreachable:?}"
        );
        let expected = tolerance..tolerance + ms(1_400) + election;
        assert!(expected.contains(&verdict), "seed {seed}: {verdict:?}");
        let expected = tolerance + secs(1)..tolerance + ms(2_200);
        assert!(expected.contains(&takeover), "seed {seed}: {takeover:?}");
    }
}

#[test]
fn the_endpoint_of_a_host_is_unlisted_in_each_of_four_outages() {
    for seed in seeds_for_cases(0..8, 2) {
        let (mut cluster, pids) = crate::services::serving(seed, [3, 20][seed as usize % 2]);
        let since = cluster.now();
        for limit in [2_200, 1_000, 1_000, 1_000].map(ms) {
            cluster.set_silent(&pids[2..3], true);
            let unlisted = |cluster: &Cluster| crate::services::listed(cluster, pids[0]) == "n1";
            let took = must(&mut cluster, limit, "it is unlisted", unlisted);
            cluster.run_for(ms(1_900).saturating_sub(took));
            cluster.set_silent(&pids[2..3], false);
            let took = must(&mut cluster, secs(1), "it is back everywhere", |cluster| {
                crate::services::all_list(cluster, "n1 n2")
            });
            cluster.run_for(ms(3_500) - took);
        }
        assert_eq!(all_events(&cluster, "member-dead", since), []);
    }
}

#[test]
fn the_endpoint_of_a_removed_host_is_listed_again_only_when_it_is_readmitted() {
    for seed in seeds(0..4) {
        let (mut cluster, pids) = crate::services::serving(seed, 3);
        for outage in [5_000, 1_500, 1_500, 1_500].map(ms) {
            cluster.set_silent(&pids[2..3], true);
            cluster.run_for(outage);
            assert_eq!(crate::services::listed(&cluster, pids[0]), "n1");
            cluster.set_silent(&pids[2..3], false);
            cluster.run_for(ms(1_500));
        }
        must(&mut cluster, secs(30), "it is back", Cluster::is_unanimous);
        must(&mut cluster, secs(20), "it is listed", |cluster| {
            crate::services::all_list(cluster, "n1 n2")
        });
    }
}

#[test]
fn a_host_that_is_silent_for_longer_than_the_tolerance_is_removed() {
    for seed in seeds(0..6) {
        let (mut cluster, pids) = agreed(seed, 9);
        cluster.set_frozen(&pids[8..], true);
        must(&mut cluster, secs(4), "it is dead", |cluster| {
            all_see_state(cluster, &pids[..8], &pids[8..], State::Dead)
        });
        cluster.set_frozen(&pids[8..], false);
        must(&mut cluster, secs(30), "it is back", Cluster::is_unanimous);
    }
}

#[test]
fn a_single_observer_waits_for_the_whole_tolerance() {
    for seed in seeds(0..150) {
        let mut jobs = Jobs::new(seed, 2, &tolerating(secs(1)));
        let (cluster, pids) = (&mut jobs.cluster, &jobs.pids);
        cluster.run_for(ms(37 * seed));
        let failed = cluster.now();
        cluster.crash_host(pids[1]);
        cluster.run_for(secs(8));
        let first = |kind| event_times(cluster, pids[0], pids[1], kind, failed)[0];
        // The probe that led to the suspicion took a quarter of a second.
        let waited = first("member-dead").since(first("member-suspect"));
        assert!(waited >= ms(750), "seed {seed}: {waited:?}");
    }
}

#[test]
fn jobs_outlast_dropped_streams_a_broken_path_and_heavy_loss() {
    for seed in seeds_for_cases(0..18, 3) {
        let mut jobs = Jobs::new(seed, 5, &ProtocolSettings::default());
        let leader = jobs.coordinator();
        let holder = jobs.others(leader)[0];
        match seed % 3 {
            0 => jobs.cluster.drop_streams(leader),
            1 => jobs.cluster.separate(&[holder], &[leader]),
            _ => jobs.cluster.network().faults().loss = 0.25,
        }
        jobs.run(secs(10));
        let another = jobs.cluster.lock(holder, lock_of(Pid(99))).unwrap();
        jobs.run(secs(2));
        assert!(jobs.granted.contains_key(&(holder, another)), "seed {seed}");
        jobs.run(secs(20));
        jobs.cluster.network().heal();
        jobs.cluster.network().faults().loss = 0.0;
        jobs.assert_no_lasting_effect(&format!("seed {seed}"));
    }
}

/// The stream delivers the request after datagrams have acquired and released the lock.
#[test]
fn a_request_that_datagrams_have_overtaken_does_not_run_again() {
    for seed in seeds(0..5) {
        let mut jobs = Jobs::new(seed, 5, &ProtocolSettings::default());
        let leader = jobs.coordinator();
        let [holder, next, ..] = jobs.others(leader)[..] else {
            unreachable!()
        };
        jobs.cluster.separate(&[holder], &[leader]);
        let lock = jobs.cluster.lock(holder, lock_of(Pid(99))).unwrap();
        jobs.run(ms(200));
        assert!(jobs.granted.contains_key(&(holder, lock)), "seed {seed}");
        jobs.cluster.unlock(holder, lock);
        jobs.run(ms(200));
        let (asked, lock) = (
            jobs.cluster.now(),
            jobs.cluster.lock(next, lock_of(Pid(99))).unwrap(),
        );
        jobs.run(ms(20));
        assert!(jobs.granted[&(next, lock)] < asked + ms(20));
        jobs.cluster.network().heal();
        jobs.cluster.unlock(next, lock);
        for _ in 0..20 {
            jobs.run(ms(50));
            let ticket = jobs.cluster.list_locks(leader, Some(lock_of(Pid(99)).name));
            jobs.run(ms(1));
            let answer = jobs
                .cluster
                .take_lock_answer(leader, ticket)
                .unwrap()
                .unwrap();
            let muster_swim::LockAnswer::Locks(locks) = answer else {
                unreachable!()
            };
            assert_eq!(
                (&locks[0].holder, locks[0].waiting),
                (&None, 0),
                "seed {seed}"
            );
        }
    }
}

/// The voters are restarted with the default while a lease of 12 s is outstanding.
#[test]
fn a_lowered_tolerance_does_not_cut_an_outstanding_lease_short() {
    for seed in seeds_for_cases(0..4, 2) {
        let mut cluster = Cluster::new(seed, options());
        cluster.set_tolerance(tolerating(secs(10)));
        let voters = [1, 3][seed as usize % 2];
        let pids = agree(&mut cluster, voters + 1, |at| match at < voters {
            true => Launch::numbered(at),
            false => non_voting(at),
        });
        let mut jobs = Jobs::on(cluster, pids.clone());
        let (holder, cut_off) = (pids[voters], jobs.cluster.now());
        jobs.cluster.set_silent(&[holder], true);
        jobs.cluster.set_tolerance(ProtocolSettings::default());
        for pid in &mut jobs.pids[..voters] {
            jobs.cluster.crash(*pid);
            *pid = jobs.cluster.restart(*pid);
        }
        let waiter = jobs.pids[0];
        let lock = jobs.cluster.lock(waiter, lock_of(holder)).unwrap();
        jobs.run(secs(20));
        let took = jobs.granted[&(waiter, lock)].since(cut_off);
        assert!(took > ms(11_500), "seed {seed}: {took:?}");
    }
}

#[test]
fn voters_resume_when_their_disks_work_again() {
    for seed in seeds_for_cases(0..12, 6) {
        let (mut cluster, pids) = agreed(seed, [1, 3, 7][seed as usize % 3]);
        let fault = [Cluster::hang_disk, Cluster::fill_disk][seed as usize / 3 % 2];
        pids.iter().for_each(|pid| fault(&mut cluster, *pid, true));
        must(&mut cluster, secs(30), "nobody decides", |cluster| {
            coordinator(cluster).is_none()
        });
        cluster.run_for(secs(20));
        pids.iter().for_each(|pid| fault(&mut cluster, *pid, false));
        must(&mut cluster, secs(8), "all vote again", |cluster| {
            let has_failed = pids.iter().any(|pid| cluster.node(*pid).memory_failed());
            !has_failed && crate::tolerance::has_all_voters(cluster)
        });
        // What they wrote is enough for a restart.
        let (view, lineage) = (
            cluster.last_view(),
            cluster.node(pids[0]).mark().unwrap().lineage,
        );
        pids.iter().for_each(|pid| cluster.crash(*pid));
        let pids: Vec<Pid> = pids.iter().map(|pid| cluster.restart(*pid)).collect();
        must(&mut cluster, secs(60), "all agree", Cluster::is_unanimous);
        let mark = cluster.node(pids[0]).mark().unwrap();
        assert!(mark.lineage == lineage && mark.view > view, "seed {seed}");
        cluster.check();
    }
}
