//! The traffic per member does not grow with the size of the cluster.

use std::time::Duration;

use muster_swim::sim::scenario::{Run, RunOptions, Scenario, Settle, TrafficRates};
use muster_swim::sim::{Cluster, Launch, Options, Pid};
use muster_swim::{Config, State};

use crate::support::*;
use crate::verdicts_under_faults::{all_but, voting};

/// IPv4 and UDP headers of a datagram.
const HEADER_BYTES: u64 = 28;

/// The encryption overhead of a datagram.
const ENCRYPTION_BYTES: u64 = 41;

/// The packets and bytes on the wire that an idle member sends per second.
fn cost(seed: u64, count: usize, measured: Duration) -> (f64, f64) {
    let options = Options {
        watch: count <= 200,
        ..options()
    };
    let mut cluster = Cluster::new(seed, options);
    // Fewer retransmissions drain the gossip queues sooner, and do not affect the idle cost.
    let config = Config {
        gossip_multiplier: 1,
        ..Config::default()
    };
    let pids = cluster.grow(count, |at| non_voting(at).config(config.clone()));
    must(
        &mut cluster,
        secs(60),
        "the members find each other",
        Cluster::agrees,
    );
    cluster.run_for(secs(60 + count as u64 / 25));
    let before: Vec<_> = pids.iter().map(|pid| cluster.traffic(*pid)).collect();
    cluster.run_for(measured);
    assert!(cluster.agrees(), "an idle cluster stays in agreement");
    let (mut packets, mut bytes) = (0, 0);
    let mut most = 0;
    for (pid, before) in pids.iter().zip(&before) {
        let traffic = cluster.traffic(*pid).since(before);
        let own = traffic.datagrams_sent;
        let on_wire = traffic.bytes_sent + own * (HEADER_BYTES + ENCRYPTION_BYTES);
        packets += own;
        bytes += on_wire;
        most = most.max(on_wire);
        assert_eq!(traffic.streams_opened, 0, "idle members open no streams");
        assert_eq!(
            cluster.node(*pid).stats().datagrams_sent,
            cluster.traffic(*pid).datagrams_sent
        );
    }
    let share = count as f64 * measured.as_secs_f64();
    let (packets, bytes) = (packets as f64 / share, bytes as f64 / share);
    println!(
        "{count} members: each sends {packets:.3} packets/s and {bytes:.1} B/s, the busiest {:.1} B/s",
        most as f64 / measured.as_secs_f64()
    );
    (packets, bytes)
}

fn stays_within_budget(seed: u64, count: usize, measured: Duration) {
    let (packets, bytes) = cost(seed, count, measured);
    assert!(packets <= 2.1, "{packets} packets/s at {count} members");
    assert!(bytes <= 270.0, "{bytes} B/s at {count} members");
}

#[test]
fn a_quiet_member_costs_the_same_among_10_60_and_150() {
    for count in [10, 60, 150] {
        stays_within_budget(1, count, secs(120));
    }
}

#[test]
fn a_quiet_member_costs_the_same_among_a_thousand() {
    stays_within_budget(1, 1000, secs(20));
}

/// The traffic of a member while all lose a fifth of their packets.
fn cost_under_loss(members: usize) -> TrafficRates {
    let mut scenario = Scenario::quiet(members, Config::lan());
    scenario.network.loss = 0.2;
    scenario.start.settle = Some(Settle {
        within: secs(1),
        quiet: secs(5),
    });
    (scenario.duration, scenario.agree_within) = (secs(5), None);
    let mut run = Run::formed(&scenario, 1, RunOptions::default()).expect("a valid scenario");
    while run.advance() {}
    assert_eq!(run.service().falsely_degraded, 0);
    let outcome = run.finish();
    assert_eq!(outcome.false_deaths, 0);
    let traffic = outcome.traffic;
    println!(
        "{members} members: each sends {:.1} packets/s and {:.0} B/s",
        traffic.packets_sent, traffic.bytes_sent
    );
    traffic
}

#[test]
fn with_loss_everywhere_a_member_costs_at_most_half_more_among_a_thousand() {
    let (few, many) = (cost_under_loss(100), cost_under_loss(1000));
    assert!(many.packets_sent <= few.packets_sent * 1.5);
    assert!(many.bytes_sent <= few.bytes_sent * 1.5);
}

#[test]
fn names_of_usual_length_stay_within_the_budget() {
    let mut cluster = Cluster::new(1, options());
    let named = |at| {
        let mut launch = Launch::new(
            &format!("web-7d4b9c6f5-{at:05}.prod"),
            Launch::numbered(at).addr,
        );
        launch.tags = muster_swim::Tags::new([("zone", "eu-west-1a"), ("role", "web")])
            .expect("within the limits");
        launch
    };
    let pids = cluster.grow(60, named);
    must(
        &mut cluster,
        secs(60),
        "the members find each other",
        Cluster::agrees,
    );
    cluster.run_for(secs(60));
    let before: Vec<_> = pids.iter().map(|pid| cluster.traffic(*pid)).collect();
    cluster.run_for(secs(120));
    let traffic = pids
        .iter()
        .zip(&before)
        .map(|(pid, before)| cluster.traffic(*pid).since(before));
    let bytes: u64 = traffic
        .map(|traffic| {
            traffic.bytes_sent + traffic.datagrams_sent * (HEADER_BYTES + ENCRYPTION_BYTES)
        })
        .sum();
    let each = bytes as f64 / 60.0 / 120.0;
    println!("names of 24 bytes: {each:.1} B/s");
    // The budget per member, plus its share of the voters' 30 packets a second (design: Watching),
    // including headers and encryption overhead.
    let share = 30.0 * (HEADER_BYTES as f64 + ENCRYPTION_BYTES as f64 + 75.0) / 60.0;
    assert!(each <= 270.0 + share, "{each:.1} B/s");
}

/// Many buddies notice at the same time, and all of them could report to the coordinator.
#[test]
fn killing_a_tenth_of_the_members_causes_little_traffic() {
    assert!(received_when_a_tenth_ends(Cluster::crash, secs(1)) < 20_000);
}

/// Each dead member has eight witnesses in each of two inquiries, and each witness has many
/// suspicions to gossip. Between the inquiries, the coordinator probes it four times a second.
#[test]
fn powering_off_a_tenth_of_the_hosts_causes_little_traffic() {
    assert!(received_when_a_tenth_ends(Cluster::crash_host, secs(4)) < 100_000);
}

/// Kills 30 of 300 members with `end`, and returns the most bytes that a survivor receives while
/// they are removed.
fn received_when_a_tenth_ends(end: fn(&mut Cluster, Pid), within: Duration) -> u64 {
    let mut cluster = Cluster::new(seeds(1..2)[0], options());
    let pids = cluster.grow(300, Launch::numbered);
    must(&mut cluster, secs(60), "all agree", Cluster::is_unanimous);
    cluster.run_for(secs(10));
    let votes = voting(&cluster, &pids);
    let others = all_but(&pids, &votes);
    let (dead, rest) = others.split_at(30);
    let before: Vec<_> = pids.iter().map(|pid| cluster.traffic(*pid)).collect();
    dead.iter().for_each(|pid| end(&mut cluster, *pid));
    cluster.run_for(within);
    let received = |pid: &Pid| {
        let at = pids.iter().position(|known| known == pid);
        let since = cluster
            .traffic(*pid)
            .since(&before[at.expect("a known process")]);
        since.bytes_received + since.stream_bytes_received
    };
    let most = votes.iter().chain(rest).map(received).max();
    println!("a survivor received {most:?} bytes at most");
    assert!(all_see_state(&cluster, rest, dead, State::Dead));
    most.expect("some survive")
}
