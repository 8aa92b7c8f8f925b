//! A malicious member with the cluster key sends false claims to honest members.

use std::time::Duration;

use muster_swim::sim::{Cluster, Launch, Options, Pid};
use muster_swim::{EventKind, Instance, Name, Time};

use crate::support::secs;

/// A cluster whose members agree and have been running for a while.
fn settled(seed: u64, count: usize) -> (Cluster, Vec<Pid>) {
    let mut cluster = Cluster::new(seed, Options::default());
    let pids = cluster.grow(count, Launch::numbered);
    let agreed = cluster.run_until(secs(60), |cluster| {
        cluster.is_unanimous() && cluster.agrees()
    });
    assert!(agreed.is_some(), "the members find each other");
    cluster.run_for(secs(10));
    (cluster, pids)
}

/// The verdicts that `pids` have reported since `since`.
fn verdicts(cluster: &Cluster, pids: &[Pid], since: Time) -> Vec<String> {
    let mut found = Vec::new();
    for pid in pids {
        for event in cluster.events(*pid) {
            let verdict = matches!(
                event.kind,
                EventKind::Dead { .. } | EventKind::Left | EventKind::SelfRemoved { .. }
            );
            if verdict && event.time >= since {
                found.push(format!("{pid:?}: {} {:?}", event.member.name, event.kind));
            }
        }
    }
    found
}

#[test]
fn false_accusations_get_nobody_removed() {
    for seed in 0..6 {
        let (mut cluster, pids) = settled(seed, 12);
        let since = cluster.now();
        let instances = |cluster: &Cluster| -> Vec<Instance> {
            let each = pids.iter();
            each.map(|pid| cluster.node(*pid).me().instance).collect()
        };
        let before = instances(&cluster);
        let mut others = pids.clone();
        let liar = others.remove(cluster.dice().number(0..pids.len()));
        for _ in 0..200 {
            for &at in &others {
                let victim = others[cluster.dice().number(0..others.len())];
                cluster.slander(liar, at, victim);
            }
            cluster.run_for(Duration::from_millis(100));
        }
        cluster.run_for(secs(30));
        assert_eq!(
            verdicts(&cluster, &pids, since),
            Vec::<String>::new(),
            "seed {seed}"
        );
        assert_eq!(
            instances(&cluster),
            before,
            "no member had to rejoin as a new instance"
        );
        assert!(cluster.agrees() && cluster.is_unanimous(), "seed {seed}");
        for pid in &others {
            let stats = cluster.node(*pid).stats();
            assert!(stats.dropped.absurd >= 200, "{stats:?}");
            assert!(stats.refutations > 0, "{stats:?}");
            assert_eq!(cluster.node(*pid).members().count(), pids.len());
        }
    }
}

/// The liar never answers under the invented names.
#[test]
fn invented_members_displace_no_real_member() {
    for seed in 0..3 {
        let (mut cluster, pids) = settled(seed, 8);
        let since = cluster.now();
        let known: Vec<Name> = pids
            .iter()
            .map(|pid| cluster.node(*pid).me().name)
            .collect();
        for n in 0..200 {
            let at = pids[cluster.dice().number(0..7)];
            cluster.invent(pids[7], at, n);
            cluster.run_for(Duration::from_millis(50));
        }
        cluster.run_for(secs(120));
        let honest = verdicts(&cluster, &pids, since);
        let honest = honest.into_iter().filter(|text| !text.contains("invented"));
        assert_eq!(honest.collect::<Vec<_>>(), Vec::<String>::new(), "{seed}");
        for pid in &pids {
            let node = cluster.node(*pid);
            let standings: Vec<&Name> = node.standings().map(|held| &held.name).collect();
            for name in &known {
                assert!(standings.contains(&name), "seed {seed}: {name} is a member");
            }
        }
    }
}

/// The verdict is `left`, even if the leave message cannot reach the coordinator directly.
#[test]
fn a_leave_is_committed_even_if_the_coordinator_learns_of_it_indirectly() {
    for seed in 0..6 {
        for cut in [false, true] {
            let (mut cluster, pids) = settled(seed, 9);
            let decides = |pid: &&Pid| cluster.node(**pid).decides(cluster.clock(**pid));
            let coordinator = *pids.iter().find(decides).expect("there is a coordinator");
            let but = |one: Pid| -> Vec<Pid> {
                let others = pids.iter().copied();
                others.filter(|pid| *pid != one).collect()
            };
            let others = but(coordinator);
            let leaver = others[cluster.dice().number(0..others.len())];
            let since = cluster.now();
            if cut {
                let (from, to) = (cluster.host(leaver), cluster.host(coordinator));
                cluster.network().cut(from, to);
            }
            cluster.leave(leaver);
            let (rest, name) = (but(leaver), cluster.node(leaver).me().name);
            let all_reported = |cluster: &Cluster| {
                rest.iter().all(|pid| {
                    let mut events = cluster.events(*pid).iter();
                    events.any(|event| {
                        let left = matches!(event.kind, EventKind::Left);
                        left && event.member.name == name && event.time >= since
                    })
                })
            };
            let within = if cut { secs(20) } else { secs(1) };
            let took = cluster.run_until(within, all_reported);
            assert!(
                took.is_some(),
                "seed {seed}, cut {cut}: all report that the member left"
            );
        }
    }
}
