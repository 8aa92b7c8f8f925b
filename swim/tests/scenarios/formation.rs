//! Hosts with the same seed list form exactly one cluster, and voter slots stay reserved for voters
//! that stop or die.

use muster_swim::sim::{Cluster, Condition, Launch, Pid};
use muster_swim::{Awaited, EventKind, Lineage, Name, Quorum};

use crate::support::*;
use crate::verdicts::{agreed, quorum};
use crate::verdicts_under_faults::{all_but, voting};

/// Three hosts have the same seed names. One is powered off, and another cannot resolve its name.
#[test]
fn a_cluster_forms_although_one_host_cannot_resolve_a_seed() {
    for seed in seeds_for_cases(0..20, 6) {
        let mut cluster = Cluster::new(seed, options());
        let names = ["one:7946", "two:7946", "three:7946"];
        for (at, name) in names.into_iter().enumerate() {
            cluster.set_name(name, &[Launch::numbered(at).addr]);
        }
        let launch = |at| {
            let mut launch = Launch::numbered(at);
            launch.seeds = names.map(str::to_owned).to_vec();
            launch
        };
        let off = seed as usize % 3;
        let here = [(off + 1) % 3, (off + 2) % 3].map(|at| cluster.launch(launch(at)));
        cluster.hide_name(here[seed as usize / 3 % 2], names[off]);
        must(
            &mut cluster,
            secs(40),
            "two of three have a quorum",
            |cluster| all_have_quorum(cluster, &here),
        );
        let last = cluster.launch(launch(off));
        must(&mut cluster, secs(20), "the third one joins", |cluster| {
            all_have_quorum(cluster, &[here[0], here[1], last])
        });
        cluster.check();
    }
}

/// Starts member `at` of `count` members, with all of them as seeds.
fn start(cluster: &mut Cluster, at: usize, count: usize) -> Pid {
    let all = (0..count).map(|of| Launch::numbered(of).addr);
    let launch = all.fold(Launch::numbered(at), Launch::seed);
    cluster.launch(launch)
}

fn lineage(cluster: &Cluster, pid: Pid) -> Option<Lineage> {
    cluster.node(pid).mark().map(|mark| mark.lineage)
}

fn voters(cluster: &Cluster, pid: Pid) -> Vec<Name> {
    cluster.node(pid).agreement(cluster.clock(pid)).voters
}

fn all_have_quorum(cluster: &Cluster, pids: &[Pid]) -> bool {
    let mut pids = pids.iter();
    pids.all(|pid| quorum(cluster, *pid) == Quorum::Held)
}

/// A cluster of three voters.
fn three(seed: u64) -> (Cluster, Vec<Pid>) {
    let (cluster, pids) = agreed(seed, 3);
    assert_eq!(voters(&cluster, pids[0]).len(), 3);
    (cluster, pids)
}

#[test]
fn hosts_with_one_list_of_seeds_form_one_cluster() {
    for seed in seeds_for_cases(0..30, 4) {
        let count = [2, 3, 5, 7][seed as usize % 4];
        let mut cluster = Cluster::new(seed, options());
        let mut pids = Vec::new();
        for at in 0..count {
            pids.push(start(&mut cluster, at, count));
            cluster.run_for(ms(seed * 37 % 500));
        }
        must(&mut cluster, secs(15), "the cluster forms", |cluster| {
            cluster.is_unanimous() && all_have_quorum(cluster, &pids)
        });
        if count >= 3 {
            // The voters must be added immediately, because a member could die right after forming.
            cluster.run_for(ms(200));
            assert!(voters(&cluster, pids[0]).len() >= 3, "seed {seed}");
        }
        cluster.check();
    }
}

/// `expect` is set on some hosts and missing on others.
#[test]
fn a_cluster_forms_although_only_some_hosts_set_expect() {
    for seed in seeds(0..24) {
        let mut cluster = Cluster::new(seed, options());
        let launch = |at| {
            let all = (0..3).map(|of| Launch::numbered(of).addr);
            let mut launch = all.fold(Launch::numbered(at), Launch::seed);
            if seed >> at & 1 == 1 {
                launch.config.expect = 3 - seed as usize / 16;
            }
            cluster.launch(launch)
        };
        let pids: Vec<Pid> = (0..3).map(launch).collect();
        must(&mut cluster, secs(25), "the cluster forms", |cluster| {
            cluster.is_unanimous() && all_have_quorum(cluster, &pids)
        });
        cluster.check();
    }
}

#[test]
fn most_hosts_of_a_list_form_a_cluster_and_the_others_join_it() {
    for seed in seeds(0..10) {
        let mut cluster = Cluster::new(seed, options());
        let mut pids: Vec<Pid> = [0, 2].map(|at| start(&mut cluster, at, 3)).into();
        cluster.run_for(secs(5));
        let formed = lineage(&cluster, pids[0]);
        assert_eq!(formed, None, "the members first look for a running cluster");
        must(
            &mut cluster,
            secs(15),
            "two of three form the cluster",
            |cluster| all_have_quorum(cluster, &pids),
        );
        pids.push(start(&mut cluster, 1, 3));
        must(&mut cluster, secs(15), "the third one joins", |cluster| {
            cluster.is_unanimous() && all_have_quorum(cluster, &pids)
        });
        cluster.check();
    }
}

#[test]
fn half_of_a_seed_list_forms_no_cluster_and_reports_the_missing_seeds() {
    for seed in seeds(0..5) {
        let mut cluster = Cluster::new(seed, options());
        let pids = [0, 1].map(|at| start(&mut cluster, at, 4));
        cluster.run_for(secs(60));
        for pid in pids {
            assert_eq!(lineage(&cluster, pid), None);
            let silent = [2, 3].map(|at| Launch::numbered(at).addr.to_string());
            let awaited = Awaited::Members {
                more: Some(1),
                silent: silent.into(),
            };
            let now = cluster.clock(pid);
            assert_eq!(cluster.node(pid).awaits(now), Some(awaited));
        }
    }
}

/// The first member has all three as seeds, and the others have only the first.
#[test]
fn members_with_different_seed_lists_report_that() {
    for seed in seeds(0..5) {
        let mut cluster = Cluster::new(seed, options());
        let first = Launch::numbered(0).addr;
        let mut pids = vec![start(&mut cluster, 0, 3)];
        pids.extend([1, 2].map(|at| cluster.launch(Launch::numbered(at).seed(first))));
        cluster.run_for(secs(30));
        for pid in pids {
            assert_eq!(lineage(&cluster, pid), None);
            let awaited = cluster.node(pid).awaits(cluster.clock(pid));
            assert_eq!(awaited, Some(Awaited::SameSeeds), "{pid:?}");
        }
    }
}

#[test]
fn members_whose_seed_has_several_addresses_ask_for_expect() {
    for seed in seeds(0..5) {
        let mut cluster = Cluster::new(seed, options());
        let hosts: Vec<_> = (0..3).map(|at| Launch::numbered(at).addr).collect();
        cluster.set_name("all:7946", &hosts);
        let launch = |at| Launch::numbered(at).seed("all:7946");
        let pids: Vec<Pid> = (0..3).map(|at| cluster.launch(launch(at))).collect();
        cluster.run_for(secs(30));
        for pid in pids {
            let awaited = cluster.node(pid).awaits(cluster.clock(pid));
            assert_eq!(awaited, Some(Awaited::Expected));
        }
    }
}

/// The two restarted members have only each other as seeds, so they find no running cluster and
/// form their own.
#[test]
fn members_that_lost_their_storage_abandon_their_new_cluster() {
    for seed in seeds(0..10) {
        let mut cluster = Cluster::new(seed, options());
        let pids: Vec<Pid> = (0..7)
            .map(|at| {
                let anchors = [0, 1].map(|of| Launch::numbered(of).addr);
                cluster.launch(anchors.into_iter().fold(Launch::numbered(at), Launch::seed))
            })
            .collect();
        must(&mut cluster, secs(30), "the cluster forms", |cluster| {
            cluster.is_unanimous() && all_have_quorum(cluster, &pids)
        });
        cluster.run_for(secs(5));
        let formed = lineage(&cluster, pids[6]);
        for at in [0, 1] {
            cluster.crash(pids[at]);
            cluster.wipe_disk(pids[at]);
            must(&mut cluster, secs(20), "the voter is replaced", |cluster| {
                !voters(cluster, pids[6]).contains(&cluster.launched(pids[at]).name)
            });
        }
        let again = [0, 1].map(|at| cluster.restart(pids[at]));
        must(
            &mut cluster,
            secs(120),
            "the clusters have merged",
            |cluster| {
                cluster.is_unanimous() && again.iter().all(|pid| lineage(cluster, *pid) == formed)
            },
        );
        for pid in cluster.up() {
            let agreement = cluster.node(pid).agreement(cluster.clock(pid));
            assert_eq!(agreement.conflict, None, "no member reports a conflict");
        }
    }
}

#[test]
fn any_two_voters_have_a_quorum_after_all_three_stopped_together() {
    for seed in seeds_for_cases(0..30, 5) {
        let (mut cluster, pids) = three(seed);
        let known = cluster.last_view();
        for pid in &pids {
            cluster.leave(*pid);
            cluster.run_for(ms(seed % 5 * 10));
        }
        must(&mut cluster, secs(10), "all have stopped", |cluster| {
            let mut pids = pids.iter();
            pids.all(|pid| *cluster.condition(*pid) != Condition::Running)
        });
        let stays_away = seed as usize % 3;
        let others = pids.iter().enumerate().filter(|(at, _)| *at != stays_away);
        let others: Vec<Pid> = others.map(|(_, pid)| *pid).collect();
        let again: Vec<Pid> = others.into_iter().map(|pid| cluster.restart(pid)).collect();
        must(&mut cluster, secs(20), "two regain the quorum", |cluster| {
            all_have_quorum(cluster, &again)
        });
        assert!(
            cluster
                .node(again[0])
                .mark()
                .is_some_and(|mark| mark.view >= known)
        );
        cluster.check();
    }
}

#[test]
fn after_voters_stopped_one_by_one_the_last_is_needed() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = three(seed);
        for pid in &pids {
            cluster.leave(*pid);
            cluster.run_for(secs(5));
            assert_ne!(*cluster.condition(*pid), Condition::Running);
        }
        let again = [0, 1].map(|at| cluster.restart(pids[at]));
        cluster.run_for(secs(30));
        let last = cluster.launched(pids[2]).name.clone();
        for pid in again {
            assert_eq!(quorum(&cluster, pid), Quorum::Lost);
            let awaited = cluster.node(pid).awaits(cluster.clock(pid));
            assert_eq!(awaited, Some(Awaited::Voters(vec![last.clone()])));
        }
        let all = [again[0], again[1], cluster.restart(pids[2])];
        must(
            &mut cluster,
            secs(5),
            "the last voter restores the quorum",
            |cluster| all_have_quorum(cluster, &all),
        );
        cluster.check();
    }
}

#[test]
fn the_slot_of_a_long_dead_voter_stays_reserved() {
    for seed in seeds_for_cases(0..10, 3) {
        let (mut cluster, pids) = three(seed);
        let (away, dies) = (pids[seed as usize % 3], pids[(seed as usize + 1) % 3]);
        cluster.crash(away);
        cluster.run_for(secs(150));
        assert_eq!(voters(&cluster, dies).len(), 3, "its slot stays reserved");
        cluster.crash(dies);
        let back = cluster.restart(away);
        let stays = pids[(seed as usize + 2) % 3];
        must(
            &mut cluster,
            secs(20),
            "two of three have a quorum",
            |cluster| all_have_quorum(cluster, &[back, stays]),
        );
        cluster.check();
    }
}

#[test]
fn a_slot_goes_to_a_spare_when_its_owner_dies_and_not_when_it_restarts_quickly() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = agreed(seed, 4);
        let is_voter = |cluster: &Cluster, pid: Pid, at: Pid| {
            voters(cluster, at).contains(&cluster.launched(pid).name)
        };
        let (votes, others): (Vec<Pid>, Vec<Pid>) = pids
            .iter()
            .partition(|pid| is_voter(&cluster, **pid, **pid));
        let mut last = votes[0];
        for pid in votes {
            cluster.leave(pid);
            cluster.run_for(ms(300));
            last = cluster.restart(pid);
            cluster.run_for(secs(3));
            assert!(is_voter(&cluster, last, others[0]), "seed {seed}");
        }
        cluster.crash(last);
        must(&mut cluster, secs(10), "the voter is replaced", |cluster| {
            !is_voter(cluster, last, others[0]) && voters(cluster, others[0]).len() == 3
        });
        cluster.check();
    }
}

#[test]
fn a_voter_with_a_failed_disk_keeps_its_slot_if_there_is_no_spare() {
    for seed in seeds_for_cases(0..12, 3) {
        let (mut cluster, pids) = three(seed);
        let bad = pids[seed as usize % 3];
        cluster.hang_disk(bad, true);
        must(
            &mut cluster,
            secs(20),
            "the disk failure is detected",
            |cluster| {
                let agreement = cluster.node(bad).agreement(cluster.clock(bad));
                agreement.memory_failed
            },
        );
        let others = all_but(&pids, &[bad]);
        let slots = |cluster: &Cluster| voters(cluster, others[0]).len();
        let keeps = |cluster: &mut Cluster, when: &str| {
            cluster.run_for(secs(5));
            assert_eq!(slots(cluster), 3, "seed {seed}: {when}");
            assert!(all_have_quorum(cluster, &others), "seed {seed}: {when}");
        };
        keeps(&mut cluster, "while its disk hangs");
        match seed % 3 {
            0 => cluster.crash(bad),
            1 => cluster.leave(bad),
            _ => cluster.pause(bad),
        }
        keeps(&mut cluster, "after it has stopped");
        cluster.hang_disk(bad, false);
        if seed % 3 == 2 {
            cluster.crash(bad);
        }
        let back = cluster.restart(bad);
        let all = [back, others[0], others[1]];
        must(&mut cluster, secs(20), "the voter votes again", |cluster| {
            all_have_quorum(cluster, &all) && voting(cluster, &all).len() == 3
        });
        // Any two of the three are a majority again.
        cluster.crash(others[0]);
        must(
            &mut cluster,
            secs(20),
            "two of three have a quorum",
            |cluster| all_have_quorum(cluster, &[back, others[1]]),
        );
        cluster.check();
    }
}

#[test]
fn a_permanent_leave_releases_the_voter_slot() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = three(seed);
        for left in [2, 1] {
            cluster.retire(pids[left]);
            must(&mut cluster, secs(5), "the member has left", |cluster| {
                *cluster.condition(pids[left]) != Condition::Running
            });
            assert_eq!(voters(&cluster, pids[0]).len(), 1, "seed {seed}");
            assert!(all_have_quorum(&cluster, &pids[..left]));
        }
        cluster.check();
    }
}

#[test]
fn a_stopping_coordinator_notifies_its_clients_first_and_leaves_no_gap() {
    // With seed 13, a member pulls the views just as the handover is committed.
    for seed in seeds(0..20).into_iter().chain([13]) {
        let (mut cluster, pids) = agreed(seed, 5);
        let decides =
            |cluster: &Cluster, pid: &Pid| cluster.node(*pid).decides(cluster.clock(*pid));
        let is_it = |pid: &&Pid| decides(&cluster, pid);
        let old = *pids.iter().find(is_it).expect("there is a coordinator");
        let (epoch, since) = (
            cluster.node(old).agreement(cluster.clock(old)).epoch,
            cluster.now(),
        );
        cluster.leave(old);
        let others: Vec<Pid> = pids.into_iter().filter(|pid| *pid != old).collect();
        let took = must(
            &mut cluster,
            secs(2),
            "the successor takes over",
            |cluster| {
                for pid in cluster.up() {
                    let (node, now) = (cluster.node(pid), cluster.clock(pid));
                    let names_one = node.agreement(now).coordinator.is_some();
                    assert_ne!(names_one, node.handover_left(now).is_some(), "seed {seed}");
                }
                others.iter().any(|pid| decides(cluster, pid))
            },
        );
        assert!(took < ms(250), "seed {seed}: {took:?}");
        cluster.run_for(secs(2));
        let changes = |pid: &Pid| {
            let events = cluster.events(*pid).iter();
            let events = events.filter(|event| event.kind == EventKind::CoordinatorChanged);
            let later = events.filter(|event| cluster.world_time(*pid, event.time) > since);
            later
                .map(|event| {
                    (
                        cluster.world_time(*pid, event.time),
                        event.epoch,
                        event.member.name.clone(),
                    )
                })
                .collect::<Vec<_>>()
        };
        let (reported_at, next, successor) = changes(&old)
            .first()
            .cloned()
            .expect("the old coordinator reports the change");
        assert_eq!(next, epoch.next());
        for pid in &others {
            let (at, epoch, name) = changes(pid)
                .first()
                .cloned()
                .expect("the other members report the change");
            assert!(
                at >= reported_at + ms(20),
                "seed {seed}: {reported_at:?}, then {at:?}"
            );
            assert_eq!((epoch, &name), (next, &successor));
        }
        cluster.check();
    }
}
