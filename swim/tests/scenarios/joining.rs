//! Members join in any order, through any seed, at any time.

use std::net::SocketAddr;

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{Lifecycle, Name, SeedError, State, Tags};

use crate::support::*;

#[test]
fn members_that_start_in_any_order_through_any_seed_find_each_other() {
    for seed in seeds(0..30) {
        let mut cluster = Cluster::new(seed, options());
        let count = cluster.dice().number(2..25);
        let mut order: Vec<usize> = (0..count).collect();
        order = cluster.dice().sample(&order, count);
        for at in order {
            // Any lower-numbered member is a seed, even if it has not started. All are connected.
            let mut launch = non_voting(at);
            if at > 0 {
                let seed = cluster.dice().number(0..at);
                launch = launch.seed(Launch::numbered(seed).addr);
            }
            cluster.launch(launch);
            let pause = cluster.dice().duration(&(ms(0)..secs(3)));
            cluster.run_for(pause);
        }
        must(
            &mut cluster,
            secs(40),
            "all find each other",
            Cluster::agrees,
        );
        cluster.check();
    }
}

#[test]
fn fifty_join_through_one_seed_at_one_instant() {
    for seed in seeds(0..5) {
        let mut cluster = Cluster::new(seed, options());
        cluster.grow(51, non_voting);
        let took = must(
            &mut cluster,
            secs(5),
            "all members know each other",
            Cluster::agrees,
        );
        println!("seed {seed}: 51 members know each other after {took:?}");
        let alarms = all_events(&cluster, "member-suspect", muster_swim::Time::ZERO);
        assert_eq!(alarms, [], "joining causes no suspicions");
        cluster.check();
    }
}

#[test]
fn two_clusters_merge_when_one_member_names_a_seed_in_the_other() {
    for seed in seeds(0..10) {
        let mut cluster = Cluster::new(seed, options());
        let left = cluster.grow(7, non_voting);
        let right = cluster.grow(5, |at| non_voting(at + 100));
        cluster.run_for(secs(10));
        assert!(!cluster.agrees(), "the clusters do not know each other yet");
        let to_right = cluster.launched(right[0]).addr.to_string();
        let to_left = cluster.launched(left[3]).addr.to_string();
        cluster.join(left[1], &[to_right]);
        cluster.join(right[2], &[to_left]);
        must(
            &mut cluster,
            secs(5),
            "the clusters have merged",
            Cluster::agrees,
        );
    }
}

#[test]
fn a_seed_name_is_resolved_again_for_every_attempt() {
    for seed in seeds(0..10) {
        let mut cluster = Cluster::new(seed, options());
        let name = "seed.example:7946";
        let joiner = cluster.launch(non_voting(1).seed(name));
        cluster.run_for(secs(10));
        assert_eq!(seed_error(&cluster, joiner), Some(SeedError::Unresolved));
        // The name now resolves, but to a stale address.
        cluster.set_name(name, &[Launch::numbered(99).addr]);
        cluster.run_for(secs(60));
        assert_eq!(cluster.node(joiner).lifecycle(), Lifecycle::Joining);
        let first = cluster.launch(non_voting(0));
        cluster.set_name(name, &[cluster.launched(first).addr]);
        must(
            &mut cluster,
            secs(60),
            "the new address is found",
            Cluster::agrees,
        );
        assert_eq!(cluster.node(joiner).lifecycle(), Lifecycle::Member);
        assert_eq!(seed_error(&cluster, joiner), None);
    }
}

#[test]
fn a_seed_name_may_resolve_to_all_members_including_oneself() {
    for seed in seeds(0..10) {
        let mut cluster = Cluster::new(seed, options());
        let name = "all.example:7946";
        let everyone: Vec<SocketAddr> = (0..8).map(|at| Launch::numbered(at).addr).collect();
        cluster.set_name(name, &everyone);
        for at in 0..8 {
            cluster.launch(non_voting(at).seed(name));
        }
        must(
            &mut cluster,
            secs(30),
            "all eight members find each other",
            Cluster::agrees,
        );
    }
}

#[test]
fn a_member_whose_only_seed_is_itself_starts_alone() {
    let mut cluster = Cluster::new(1, options());
    let launch = non_voting(0);
    let own = launch.addr;
    let pid = cluster.launch(launch.seed(own));
    must(
        &mut cluster,
        secs(1),
        "the member starts without waiting",
        |cluster| cluster.node(pid).lifecycle() == Lifecycle::Member,
    );
    let traffic = cluster.traffic(pid);
    assert_eq!((traffic.streams_opened, traffic.datagrams_sent), (0, 0));
}

#[test]
fn joining_is_retried_forever_with_backoff() {
    let mut cluster = Cluster::new(1, options());
    let first = Launch::numbered(0).addr;
    let joiner = cluster.launch(non_voting(1).seed(first));
    // The seed's host is up, and refuses connections.
    cluster.run_for(secs(60));
    let at_first = cluster.traffic(joiner).streams_opened;
    assert!(
        (4..=12).contains(&at_first),
        "{at_first} attempts in the first minute"
    );
    cluster.run_for(48 * HOUR);
    let before = cluster.traffic(joiner).streams_opened;
    cluster.run_for(HOUR);
    let hourly = cluster.traffic(joiner).streams_opened - before;
    assert!(
        (100..=150).contains(&hourly),
        "{hourly} attempts an hour after two days"
    );
    assert_eq!(seed_error(&cluster, joiner), Some(SeedError::Refused));
    cluster.launch(non_voting(0));
    must(
        &mut cluster,
        secs(40),
        "the member joins once the seed starts",
        Cluster::agrees,
    );
}

#[test]
fn a_seed_that_never_answers_is_retried() {
    let mut cluster = Cluster::new(1, options());
    let seed = cluster.launch(non_voting(0));
    let host = cluster.host(seed);
    cluster.network().deafen(host);
    let joiner = cluster.launch(non_voting(1).seed(Launch::numbered(0).addr));
    cluster.run_for(HOUR);
    assert_eq!(seed_error(&cluster, joiner), Some(SeedError::Unanswered));
    cluster.network().heal();
    must(
        &mut cluster,
        secs(60),
        "the member joins once the path works",
        Cluster::agrees,
    );
}

#[test]
fn the_traffic_of_another_cluster_is_refused() {
    let (mut cluster, pids) = settled(1, 3);
    let mut outsider = non_voting(50).seed(Launch::numbered(0).addr);
    outsider.cluster = Name::new("another").expect("a valid name");
    let outsider = cluster.launch(outsider);
    cluster.run_for(secs(30));
    assert_eq!(
        seed_error(&cluster, outsider),
        Some(SeedError::OtherCluster)
    );
    assert_eq!(cluster.node(outsider).lifecycle(), Lifecycle::Joining);
    assert!(
        cluster.node(pids[0]).stats().dropped.cluster > 0,
        "the dropped traffic is counted"
    );
    // A member of another cluster takes over a member's address, and receives its pings.
    cluster.crash(pids[2]);
    let mut successor = non_voting(2);
    successor.cluster = Name::new("another").expect("a valid name");
    let successor = cluster.launch(successor);
    must(&mut cluster, secs(30), "the crash is detected", |cluster| {
        all_see_state(cluster, &pids[..2], &pids[2..], State::Unreachable)
    });
    for pid in [outsider, successor] {
        assert_eq!(
            cluster.node(pid).members().count(),
            1,
            "the other cluster learns nothing"
        );
    }
    assert!(
        cluster.node(successor).stats().dropped.cluster > 0,
        "the dropped traffic is counted"
    );
}

#[test]
fn joining_works_through_a_bad_network() {
    for seed in seeds(0..10) {
        let mut options = options();
        options.faults.loss = 0.2;
        options.faults.duplicate = 0.1;
        options.faults.reorder = 0.1;
        let mut cluster = Cluster::new(seed, options);
        cluster.grow(20, non_voting);
        must(
            &mut cluster,
            secs(60),
            "all members know each other",
            Cluster::agrees,
        );
        cluster.check();
    }
}

#[test]
fn a_new_member_receives_a_table_of_many_frames() {
    let mut cluster = Cluster::new(1, options());
    let value = "z".repeat(1000);
    let with_large_tags = |at| {
        let mut launch = non_voting(at);
        launch.tags = Tags::new([("big", &value)]).expect("within the limits");
        launch
    };
    let pids = cluster.grow(150, with_large_tags);
    must(
        &mut cluster,
        secs(30),
        "all members know each other",
        Cluster::agrees,
    );
    cluster.run_for(secs(30));
    let joiner = cluster.launch(with_large_tags(150).seed(Launch::numbered(70).addr));
    let took = must(
        &mut cluster,
        secs(1),
        "the new member has the whole table",
        |cluster| all_see_state(cluster, &[joiner], &pids, State::Alive),
    );
    println!("a table of 150 KiB reached the new member after {took:?}");
    must(
        &mut cluster,
        secs(10),
        "all know the new member",
        Cluster::agrees,
    );
    cluster.check();
}

fn seed_error(cluster: &Cluster, pid: Pid) -> Option<SeedError> {
    cluster
        .node(pid)
        .seeds()
        .into_iter()
        .find_map(|seed| seed.last_error)
}
