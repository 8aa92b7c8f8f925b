//! All members detect a crashed process or host in bounded time.

use std::time::Duration;

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{EventKind, ProbeFailure, State};

use crate::support::*;
use crate::verdicts::agreed;
use crate::verdicts_under_faults::{all_but, voting};

/// The times until the first and the last survivor report the victim as unreachable.
fn detection(
    seed: u64,
    count: usize,
    limit: Duration,
    kill: impl Fn(&mut Cluster, Pid),
) -> (Duration, Duration) {
    let (mut cluster, mut pids) = settled(seed, count);
    let victim = pids.remove(cluster.dice().number(0..count));
    let since = cluster.now();
    kill(&mut cluster, victim);
    must(
        &mut cluster,
        limit,
        "all survivors detect the crash",
        |cluster| all_see_state(cluster, &pids, &[victim], State::Unreachable),
    );
    cluster.run_for(secs(30));
    assert!(cluster.agrees(), "no other member is affected");
    cluster.check();
    let mut times = Vec::new();
    for pid in &pids {
        let reported = event_times(&cluster, *pid, victim, "member-unreachable", since);
        assert_eq!(reported.len(), 1, "{pid:?} reports it once");
        times.push(reported[0] - since);
    }
    times.sort();
    (times[0], times[times.len() - 1])
}

fn measure(what: &str, count: usize, limit: Duration, kill: impl Fn(&mut Cluster, Pid)) {
    let mut firsts = Vec::new();
    let mut lasts = Vec::new();
    for seed in seeds(0..if count > 50 { 4 } else { 20 }) {
        let (first, last) = detection(seed, count, limit, &kill);
        firsts.push(first);
        lasts.push(last);
    }
    firsts.sort();
    lasts.sort();
    println!(
        "{what} of {count}: first detection after {:?} (median) {:?} (worst), last after {:?}, \
         {:?}",
        firsts[firsts.len() / 2],
        firsts[firsts.len() - 1],
        lasts[lasts.len() / 2],
        lasts[lasts.len() - 1]
    );
}

/// Without a coordinator, two observers that were refused are enough for the hint. Small clusters
/// are slower: of two members only one is left, and of three the second survivor may not be a buddy
/// yet.
#[test]
fn a_killed_process_is_known_to_all() {
    for (count, limit) in [(2, secs(10)), (3, secs(10)), (5, ms(250)), (30, ms(250))] {
        measure("a process", count, limit, Cluster::crash);
    }
}

#[test]
fn a_killed_process_is_known_to_a_hundred() {
    measure("a process", 100, ms(250), Cluster::crash);
}

#[test]
fn a_dead_host_is_known_to_all() {
    for count in [2, 3, 5, 30] {
        measure("a host", count, secs(10), Cluster::crash_host);
    }
}

#[test]
fn a_dead_host_is_known_to_a_hundred() {
    measure("a host", 100, secs(10), Cluster::crash_host);
}

#[test]
fn the_death_of_a_third_at_once_is_known_to_all_others() {
    for seed in seeds(0..4) {
        for host in [false, true] {
            let (mut cluster, pids) = settled(seed, 60);
            let victims = cluster.dice().sample(&pids, 20);
            let since = cluster.now();
            for victim in &victims {
                if host {
                    cluster.crash_host(*victim);
                } else {
                    cluster.crash(*victim);
                }
            }
            let survivors = cluster.up();
            let took = must(
                &mut cluster,
                secs(20),
                "all survivors detect all victims",
                |cluster| all_see_state(cluster, &survivors, &victims, State::Unreachable),
            );
            println!("seed {seed}: all detected 20 of 60 (hosts: {host}) after {took:?}");
            cluster.run_for(secs(30));
            assert!(cluster.agrees(), "no other member is affected");
            for (at, event) in all_events(&cluster, "member-unreachable", since) {
                let names = victims.iter().map(|pid| &cluster.launched(*pid).name);
                let about_victim = names
                    .clone()
                    .any(|name| event.contains(&format!("{name:?}")));
                assert!(about_victim, "{at:?} reported {event}");
            }
            cluster.check();
        }
    }
}

#[test]
fn the_last_survivor_knows_that_it_is_alone() {
    for seed in seeds(0..5) {
        let (mut cluster, pids) = settled(seed, 12);
        for victim in &pids[1..] {
            cluster.crash(*victim);
        }
        must(
            &mut cluster,
            secs(40),
            "the survivor detects all crashes",
            Cluster::agrees,
        );
    }
}

#[test]
fn a_suspicion_reports_how_the_probe_failed() {
    let kinds = [
        (
            ProbeFailure::Refused,
            Cluster::crash as fn(&mut Cluster, Pid),
        ),
        (ProbeFailure::CutOff, Cluster::crash_host),
        (ProbeFailure::Stalled, Cluster::pause),
    ];
    for (expected, kill) in kinds {
        let (mut cluster, pids) = settled(3, 10);
        let since = cluster.now();
        kill(&mut cluster, pids[4]);
        cluster.run_for(secs(10));
        let mut seen = Vec::new();
        for pid in pids.iter().filter(|pid| **pid != pids[4]) {
            let events = cluster
                .events(*pid)
                .iter()
                .filter(|event| event.time >= since);
            seen.extend(events.filter_map(|event| {
                if let EventKind::Suspect { silence, .. } = &event.kind {
                    *silence
                } else {
                    None
                }
            }));
        }
        assert!(
            !seen.is_empty(),
            "some member observed {expected:?} directly"
        );
        assert!(
            seen.iter().all(|silence| *silence == expected),
            "{expected:?}, not {seen:?}"
        );
    }
}

#[test]
fn a_member_that_crashes_while_it_joins_is_known_to_all_or_none() {
    for seed in seeds(0..30) {
        let (mut cluster, _) = settled(seed, 8);
        let joiner = cluster.launch(non_voting(8).seed(Launch::numbered(0).addr));
        let pause = cluster.dice().duration(&(ms(0)..ms(60)));
        cluster.run_for(pause);
        cluster.crash(joiner);
        cluster.run_for(secs(20));
        assert!(cluster.agrees());
        cluster.check();
    }
}

/// With regular probes alone, the last host would be detected up to a second after the first.
#[test]
fn hosts_that_are_cut_off_together_are_probed_together() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = agreed(seed, 60);
        cluster.run_for(secs(30));
        let gone = &all_but(&pids, &voting(&cluster, &pids))[..4];
        let cut = cluster.now();
        gone.iter().for_each(|pid| cluster.crash_host(*pid));
        cluster.run_for(secs(4));
        let missed = gone.iter().map(|of| {
            let suspects = |at: &Pid| event_times(&cluster, *at, *of, "member-suspect", cut);
            pids.iter()
                .flat_map(suspects)
                .min()
                .expect("the host is suspected")
        });
        let mut missed: Vec<_> = missed.collect();
        missed.sort();
        // Allow one probe round, and a second one for a host whose prober has failed too.
        assert!(missed[3] - missed[0] < ms(600), "seed {seed}: {missed:?}");
    }
}
