//! Updates reach all members quickly, and lost updates are repaired.

use muster_swim::Config;
use muster_swim::sim::{Cluster, Launch, Pid};

use crate::support::*;

fn sees(cluster: &Cluster, at: Pid, of: Pid, key: &str, value: Option<&str>) -> bool {
    let member = cluster.node(at).member(cluster.launched(of).name.as_str());
    member.is_some_and(|member| member.tags.value(key) == value)
}

fn all_see(cluster: &Cluster, of: Pid, key: &str, value: Option<&str>) -> bool {
    cluster
        .up()
        .iter()
        .all(|at| sees(cluster, *at, of, key, value))
}

#[test]
fn a_tag_reaches_all() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled(seed, 40);
        let since = cluster.now();
        cluster
            .set_tag(pids[3], "role", "web")
            .expect("within the limits");
        let took = must(&mut cluster, secs(1), "all see the tag", |cluster| {
            all_see(cluster, pids[3], "role", Some("web"))
        });
        println!("seed {seed}: 40 members see the tag after {took:?}");
        for at in pids.iter().filter(|at| **at != pids[3]) {
            assert_eq!(
                event_times(&cluster, *at, pids[3], "member-updated", since).len(),
                1
            );
        }
        assert!(cluster.remove_tag(pids[3], "role"));
        must(
            &mut cluster,
            secs(1),
            "all see that the tag was removed",
            |cluster| all_see(cluster, pids[3], "role", None),
        );
        cluster.run_for(secs(10));
        assert!(cluster.agrees());
        cluster.check();
    }
}

#[test]
fn a_kibibyte_of_tags_reaches_all() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled(seed, 40);
        let value = "x".repeat(1024 - 3);
        cluster
            .set_tag(pids[3], "big", &value)
            .expect("within the limits");
        let took = must(&mut cluster, secs(8), "all see the tag", |cluster| {
            all_see(cluster, pids[3], "big", Some(&value))
        });
        println!("seed {seed}: 40 members see a kibibyte of tags after {took:?}");
        // A member that joins later gets the tags too.
        cluster.launch(non_voting(40).seed(Launch::numbered(0).addr));
        must(
            &mut cluster,
            secs(8),
            "the new member sees the tag",
            |cluster| all_see(cluster, pids[3], "big", Some(&value)),
        );
        must(&mut cluster, secs(8), "all agree", Cluster::agrees);
    }
}

/// The agent's list of the members waits that long for a record.
#[test]
fn a_pull_from_a_departed_host_delays_a_record_by_under_three_seconds() {
    for seed in seeds(240..340) {
        let launch = |at| match at {
            1 => non_voting(at),
            _ => Launch::numbered(at),
        };
        let (mut cluster, pids) = settled_with(seed, options(), 5, launch);
        let run_for_between = |cluster: &mut Cluster, times| {
            let time = cluster.dice().duration(&times);
            cluster.run_for(time);
        };
        // The paused member later reads datagrams of the two that leave.
        cluster.pause(pids[1]);
        cluster.set_frozen(&pids[..1], true);
        cluster.run_for(ms(100));
        run_for_between(&mut cluster, ms(100)..secs(1));
        cluster.retire(pids[2]);
        cluster.retire(pids[3]);
        run_for_between(&mut cluster, secs(3)..secs(7));
        cluster.set_silent(&pids[2..4], true);
        let newcomer = cluster.launch(Launch::numbered(5).seed(Launch::numbered(4).addr));
        cluster
            .set_tag(newcomer, "big", &"x".repeat(920))
            .expect("within the limits");
        run_for_between(&mut cluster, ms(0)..secs(1));
        cluster.resume(pids[1]);
        cluster.set_frozen(&pids[..1], false);
        let is_late = |cluster: &Cluster| {
            let since = cluster.node(pids[1]).lacks_records_since();
            since.is_some_and(|since| cluster.clock(pids[1]).since(since) >= secs(3))
        };
        assert_eq!(cluster.run_until(secs(6), is_late), None, "seed {seed}");
    }
}

#[test]
fn all_publish_a_kibibyte_of_tags_at_once() {
    for seed in seeds(0..3) {
        let (mut cluster, pids) = settled(seed, 20);
        let since = cluster.now();
        let value = "y".repeat(1000);
        for pid in &pids {
            cluster
                .set_tag(*pid, "big", &value)
                .expect("within the limits");
        }
        must(&mut cluster, secs(30), "all see all tags", |cluster| {
            pids.iter()
                .all(|of| all_see(cluster, *of, "big", Some(&value)))
        });
        must(&mut cluster, secs(8), "all agree", Cluster::agrees);
        assert_eq!(all_events(&cluster, "member-suspect", since), []);
    }
}

#[test]
fn the_last_of_many_rapid_changes_wins() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled(seed, 15);
        let faults = cluster.network().faults();
        faults.loss = 0.1;
        faults.reorder = 0.3;
        faults.duplicate = 0.1;
        for count in 0..50 {
            cluster
                .set_tag(pids[9], "count", &count.to_string())
                .expect("within the limits");
            cluster.run_for(ms(7));
        }
        must(&mut cluster, secs(8), "all see the last value", |cluster| {
            all_see(cluster, pids[9], "count", Some("49"))
        });
        cluster.check();
    }
}

#[test]
fn lost_gossip_is_repaired_by_the_digest_within_two_periods() {
    // With so few retransmissions, gossip has ended before the deaf members can receive again, so
    // only the digest can repair them. The long probe timeout prevents suspicions, which would
    // cause more gossip.
    let config = || Config {
        gossip_multiplier: 1,
        gossip_fanout: 0,
        probe_timeout_min: secs(10),
        probe_timeout_max: secs(10),
        ..Config::default()
    };
    for seed in seeds(0..10) {
        let launch = |at| non_voting(at).config(config());
        let (mut cluster, pids) = settled_with(seed, options(), 30, launch);
        let deaf = cluster.dice().sample(&pids[1..], 5);
        for pid in &deaf {
            let host = cluster.host(*pid);
            cluster.network().deafen(host);
        }
        cluster
            .set_tag(pids[0], "role", "web")
            .expect("within the limits");
        cluster.run_for(secs(9));
        for pid in &deaf {
            assert!(
                !sees(&cluster, *pid, pids[0], "role", Some("web")),
                "the update was lost"
            );
        }
        cluster.network().heal();
        let limit = 2 * config().period;
        let took = must(&mut cluster, limit, "all see the tag", |cluster| {
            all_see(cluster, pids[0], "role", Some("web"))
        });
        println!("seed {seed}: repaired after {took:?}");
        must(&mut cluster, secs(20), "all agree", Cluster::agrees);
        cluster.check();
    }
}

#[test]
fn simultaneous_changes_converge_after_heavy_loss() {
    // Half of all datagrams are lost while everybody changes something.
    for seed in seeds(0..5) {
        let (mut cluster, pids) = settled(seed, 25);
        cluster.network().faults().loss = 0.5;
        for (at, pid) in pids.iter().enumerate() {
            cluster
                .set_tag(*pid, "at", &at.to_string())
                .expect("within the limits");
        }
        cluster.run_for(secs(2));
        cluster.network().faults().loss = 0.0;
        must(&mut cluster, secs(15), "all agree", Cluster::agrees);
        cluster.check();
    }
}
