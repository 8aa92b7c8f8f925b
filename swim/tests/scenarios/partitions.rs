//! Cuts and partitions heal by themselves, however long they lasted.

use std::time::Duration;

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{Config, Quorum, State};

use crate::support::*;
use crate::verdicts::{agreed_with_three_voters, coordinator, quorum, voters};

#[test]
fn a_partition_of_seconds_heals() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled(seed, 20);
        let pause = cluster.dice().duration(&(ms(100)..secs(30)));
        let half = cluster.dice().sample(&pids, 10);
        cluster.partition(&half);
        cluster.run_for(pause);
        let healed = cluster.now();
        cluster.network().heal();
        let took = must(&mut cluster, secs(90), "all agree again", Cluster::agrees);
        println!("seed {seed}: partitioned for {pause:?}, healed after {took:?}");
        for at in &pids {
            for of in pids
                .iter()
                .filter(|of| half.contains(at) == half.contains(of))
            {
                let lost = event_times(&cluster, *at, *of, "member-unreachable", healed);
                assert!(
                    lost.is_empty(),
                    "while healing, {at:?} reported {of:?} on its own side as unreachable"
                );
            }
        }
        cluster.check();
    }
}

/// Long intervals, so that a week can be simulated quickly.
fn slow(at: usize) -> Launch {
    non_voting(at).config(Config {
        period: secs(60),
        reconnect_interval: secs(300),
        ..Config::default()
    })
}

#[test]
fn a_partition_of_a_week_heals() {
    for seed in seeds(0..2) {
        let mut cluster = Cluster::new(seed, options());
        let pids = cluster.grow(8, slow);
        must(
            &mut cluster,
            secs(120),
            "the members find each other",
            Cluster::agrees,
        );
        cluster.run_for(HOUR);
        let (here, there) = pids.split_at(4);
        cluster.partition(here);
        must(
            &mut cluster,
            secs(600),
            "each side considers the other unreachable",
            |cluster| {
                all_see_state(cluster, here, there, State::Unreachable)
                    && all_see_state(cluster, there, here, State::Unreachable)
            },
        );
        cluster.run_for(HOUR);
        let first_hours = rate(&mut cluster, &pids, 4 * HOUR);
        cluster.run_for(7 * 24 * HOUR);
        let last_hours = rate(&mut cluster, &pids, 4 * HOUR);
        println!("seed {seed}: {first_hours:.4} and after a week {last_hours:.4} packets/s each");
        let change = (last_hours / first_hours - 1.0).abs();
        assert!(change < 0.02, "{first_hours} packets/s became {last_hours}");
        cluster.network().heal();
        let took = must(&mut cluster, HOUR, "all agree again", Cluster::agrees);
        println!("seed {seed}: healed {took:?} after a partition of a week");
        cluster.check();
    }
}

/// The datagrams and connection attempts per member and second, measured over `duration`.
fn rate(cluster: &mut Cluster, pids: &[Pid], duration: Duration) -> f64 {
    let sent = |cluster: &Cluster| -> u64 {
        let traffic = pids.iter().map(|pid| cluster.traffic(*pid));
        traffic
            .map(|traffic| traffic.datagrams_sent + traffic.streams_opened)
            .sum()
    };
    let before = sent(cluster);
    cluster.run_for(duration);
    (sent(cluster) - before) as f64 / pids.len() as f64 / duration.as_secs_f64()
}

#[test]
fn with_default_settings_the_rate_stays_the_same_over_hours_of_partition() {
    let (mut cluster, pids) = settled(5, 6);
    cluster.partition(&pids[..3]);
    cluster.run_for(secs(60));
    let first = rate(&mut cluster, &pids, HOUR);
    cluster.run_for(12 * HOUR);
    let last = rate(&mut cluster, &pids, HOUR);
    println!("{first:.3} packets/s each in the first hour, {last:.3} twelve hours later");
    assert!((last / first - 1.0).abs() < 0.02);
    cluster.network().heal();
    must(&mut cluster, secs(120), "all agree again", Cluster::agrees);
}

#[test]
fn lost_members_are_contacted_at_one_rate_however_many_they_are() {
    let expected = HOUR.as_secs_f64() / Config::default().reconnect_interval.as_secs_f64();
    for lost in [1, 10, 40] {
        let (mut cluster, pids) = settled(7, 50);
        let (survivors, victims) = pids.split_at(50 - lost);
        victims.iter().for_each(|pid| cluster.crash_host(*pid));
        must(
            &mut cluster,
            secs(60),
            "all others detect the failure",
            Cluster::agrees,
        );
        cluster.run_for(secs(60));
        let sent = |cluster: &Cluster| victims.iter().map(|pid| cluster.sent_to(*pid)).sum::<u64>();
        let before = sent(&cluster);
        cluster.run_for(HOUR);
        let hourly = (sent(&cluster) - before) as f64 / survivors.len() as f64;
        println!("{lost} lost: each survivor sends them {hourly:.1} packets an hour");
        assert!(
            (hourly / expected - 1.0).abs() < 0.05,
            "{hourly} instead of {expected}"
        );
    }
}

#[test]
fn a_member_that_cannot_receive_is_unreachable_until_it_recovers() {
    one_way(|cluster, pid| {
        let host = cluster.host(pid);
        cluster.network().deafen(host);
    });
}

#[test]
fn a_member_that_cannot_send_is_unreachable_until_it_recovers() {
    one_way(|cluster, pid| {
        let host = cluster.host(pid);
        cluster.network().mute(host);
    });
}

fn one_way(cut: impl Fn(&mut Cluster, Pid)) {
    for seed in seeds(0..10) {
        let (mut cluster, mut pids) = settled(seed, 15);
        let since = cluster.now();
        let victim = pids.remove(4);
        cut(&mut cluster, victim);
        must(
            &mut cluster,
            secs(15),
            "all others detect the failure",
            |cluster| all_see_state(cluster, &pids, &[victim], State::Unreachable),
        );
        cluster.run_for(secs(60));
        assert!(
            all_see_state(&cluster, &pids, &pids, State::Alive),
            "no other member is affected"
        );
        for at in &pids {
            for of in &pids {
                let lost = event_times(&cluster, *at, *of, "member-unreachable", since);
                assert!(
                    at == of || lost.is_empty(),
                    "{at:?} reported {of:?} as unreachable"
                );
            }
        }
        cluster.network().heal();
        let took = must(&mut cluster, secs(120), "all agree again", Cluster::agrees);
        println!("seed {seed}: healed after {took:?}");
        cluster.check();
    }
}

/// The member still receives, so only an ack shows it that the outage is over. With seed 288, a
/// probe spans the end of the outage, and only its stream is answered.
#[test]
fn a_member_that_could_not_send_withdraws_its_suspicions() {
    let seeds = [seeds(0..25), seeds(288..289)].concat();
    short_outage(seeds, |cluster, pid| {
        let host = cluster.host(pid);
        cluster.network().mute(host);
    });
}

#[test]
fn a_member_that_could_not_receive_withdraws_its_suspicions() {
    short_outage(seeds(0..10), |cluster, pid| {
        let host = cluster.host(pid);
        cluster.network().deafen(host);
    });
}

#[test]
fn a_member_that_was_cut_off_withdraws_its_suspicions() {
    short_outage(seeds(0..20), |cluster, pid| cluster.partition(&[pid]));
}

/// A member suspects others during its outage. None of them may become unreachable afterwards.
fn short_outage(seeds: Vec<u64>, cut: impl Fn(&mut Cluster, Pid)) {
    for seed in seeds {
        let (mut cluster, pids) = agreed_with_three_voters(seed, 30);
        let phase = cluster.dice().duration(&(ms(0)..secs(10)));
        cluster.run_for(phase);
        let (since, victim) = (cluster.now(), pids[6]);
        cut(&mut cluster, victim);
        let outage = cluster.dice().duration(&(ms(500)..secs(4)));
        cluster.run_for(outage);
        cluster.network().heal();
        cluster.run_for(secs(90));
        for at in &pids {
            for of in pids.iter().filter(|of| **of != victim) {
                let lost = event_times(&cluster, *at, *of, "member-unreachable", since);
                assert_eq!(lost, [], "{at:?} lost {of:?} after an outage of {outage:?}");
            }
        }
        cluster.check();
    }
}

#[test]
fn two_members_that_cannot_reach_each_other_ask_others_and_suspect_nobody() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled(seed, 12);
        let since = cluster.now();
        let (one, other) = (cluster.host(pids[3]), cluster.host(pids[8]));
        cluster.network().cut_both_ways(one, other);
        cluster.run_for(secs(300));
        assert_eq!(all_events(&cluster, "member-suspect", since), []);
    }
}

#[test]
fn a_partition_with_three_sides_heals() {
    for seed in seeds(0..6) {
        let (mut cluster, pids) = settled(seed, 18);
        let hosts = |cluster: &Cluster, pids: &[Pid]| {
            pids.iter()
                .map(|pid| cluster.host(*pid))
                .collect::<Vec<_>>()
        };
        let sides = [hosts(&cluster, &pids[..6]), hosts(&cluster, &pids[6..9])];
        cluster.network().partition(&sides);
        cluster.run_for(secs(300));
        cluster.network().heal();
        must(&mut cluster, secs(120), "all agree again", Cluster::agrees);
        cluster.check();
    }
}

#[test]
fn the_last_update_of_a_dead_member_reaches_the_other_side() {
    for seed in seeds(0..5) {
        let (mut cluster, pids) = settled(seed, 10);
        cluster.partition(&pids[..3]);
        cluster.run_for(secs(30));
        cluster
            .set_tag(pids[0], "role", "web")
            .expect("within the limits");
        cluster.run_for(secs(1));
        cluster.crash(pids[0]);
        cluster.run_for(secs(30));
        let healed = cluster.now();
        cluster.network().heal();
        must(&mut cluster, secs(90), "all agree again", Cluster::agrees);
        for at in &pids[3..] {
            let lost = cluster
                .node(*at)
                .member("n0")
                .expect("the member is still known");
            assert_eq!(lost.state, State::Unreachable);
            assert_eq!(lost.tags.value("role"), Some("web"));
            assert_eq!(
                event_times(&cluster, *at, pids[0], "member-updated", healed).len(),
                1
            );
            assert!(event_times(&cluster, *at, pids[0], "member-reachable", healed).is_empty());
        }
        cluster.check();
    }
}

#[test]
fn sides_that_forgot_each_other_meet_through_seeds() {
    let forgetful = |at| {
        let config = Config {
            forget_after: secs(600),
            ..Config::default()
        };
        let launch = non_voting(at).config(config);
        // Every member has two seeds, one on each side.
        launch
            .seed(Launch::numbered(0).addr)
            .seed(Launch::numbered(1).addr)
    };
    for seed in seeds(0..4) {
        let mut cluster = Cluster::new(seed, options());
        let pids: Vec<Pid> = (0..8).map(|at| cluster.launch(forgetful(at))).collect();
        must(
            &mut cluster,
            secs(60),
            "the members find each other",
            Cluster::agrees,
        );
        let even: Vec<Pid> = pids.iter().copied().step_by(2).collect();
        cluster.partition(&even);
        cluster.run_for(2 * HOUR);
        for pid in &pids {
            assert_eq!(
                cluster.node(*pid).members().count(),
                4,
                "the other side is forgotten"
            );
        }
        cluster.network().heal();
        must(&mut cluster, secs(300), "all agree again", Cluster::agrees);
        cluster.check();
    }
}

/// After a power failure every host has a new address, and DNS is updated last.
#[test]
fn voters_with_new_addresses_find_each_other_once_dns_is_updated() {
    let mut took = Vec::new();
    for seed in all_seeds(0..20) {
        let mut cluster = Cluster::new(seed, options());
        let places = |at: [usize; 3]| at.map(|at| Launch::numbered(at).addr);
        cluster.set_name("muster:7946", &places([0, 1, 2]));
        let named = |at| {
            let config = Config {
                expect: 3,
                ..Config::default()
            };
            let launch = Launch::numbered(at).config(config);
            launch.seed("muster:7946")
        };
        let pids = cluster.grow(3, named);
        must(&mut cluster, secs(30), "all vote", |cluster| {
            pids.iter().all(|pid| voters(cluster, *pid) == 3)
        });
        cluster.run_for(secs(12));
        for pid in &pids {
            cluster.crash(*pid);
        }
        for (at, pid) in pids.iter().enumerate() {
            let mut launch = cluster.launched(*pid).clone();
            launch.addr = places([10, 11, 12])[at];
            cluster.launch(launch);
        }
        cluster.run_for(secs(120));
        assert_eq!(coordinator(&cluster), None);
        cluster.set_name("muster:7946", &places([10, 11, 12]));
        took.push(must(
            &mut cluster,
            secs(60),
            "there is a coordinator",
            |cluster| coordinator(cluster).is_some(),
        ));
        let limit = secs(40);
        must(&mut cluster, limit, "all agree", Cluster::is_unanimous);
    }
    took.sort();
    println!("{took:?}");
    assert!(took[19] < secs(4), "{took:?}");
}

/// The restarted voters try a few of their stored members, but nearly all of those have failed.
#[test]
fn the_last_non_voting_member_finds_the_restarted_voters() {
    for seed in all_seeds(0..10) {
        let (mut cluster, pids) = agreed_with_three_voters(seed, 20);
        let who = cluster.node(pids[0]).agreement(cluster.clock(pids[0]));
        let votes = |pid: &Pid| who.voters.contains(&cluster.launched(*pid).name);
        let (voting, others): (Vec<Pid>, Vec<Pid>) = pids.into_iter().partition(votes);
        for pid in voting.iter().chain(&others[1..]) {
            cluster.crash(*pid);
        }
        cluster.run_for(secs(60));
        for pid in &voting {
            let mut launch = cluster.launched(*pid).clone();
            launch.seeds.clear();
            cluster.launch(launch);
        }
        must(&mut cluster, secs(4), "it has a quorum again", |cluster| {
            quorum(cluster, others[0]) == Quorum::Held
        });
    }
}

/// The voters restart with their data directories but without seeds.
#[test]
fn non_voting_members_find_the_restarted_voters() {
    let mut took = Vec::new();
    for seed in all_seeds(0..20) {
        let (mut cluster, pids) = agreed_with_three_voters(seed, 6);
        let who = cluster.node(pids[0]).agreement(cluster.clock(pids[0]));
        let votes = |pid: &Pid| who.voters.contains(&cluster.launched(*pid).name);
        let voting: Vec<Pid> = pids.iter().copied().filter(votes).collect();
        assert_eq!(voting.len(), 3);
        for pid in &voting {
            cluster.crash(*pid);
        }
        cluster.run_for(secs(60));
        for pid in &voting {
            let mut launch = cluster.launched(*pid).clone();
            launch.seeds.clear();
            cluster.launch(launch);
        }
        took.push(must(
            &mut cluster,
            secs(60),
            "all agree again",
            Cluster::is_unanimous,
        ));
    }
    took.sort();
    println!("{took:?}");
    assert!(took[19] < secs(4), "{took:?}");
}
