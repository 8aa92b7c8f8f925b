//! Names: a restart replaces the old instance, and two instances never keep the same name.

use std::time::Duration;

use muster_swim::sim::{Cluster, Condition, Launch, Options, Pid};
use muster_swim::{EventKind, RemovedCause, State, Stop};

use crate::support::*;
use crate::verdicts::agreed_with;

/// Kills a member, and restarts it after `pause` with its options modified by `change`.
fn restart(seed: u64, pause: Duration, change: impl Fn(&mut Launch)) -> Duration {
    let (mut cluster, pids) = settled(seed, 8);
    let first = cluster.launched(pids[0]).addr;
    let victim = pids[4];
    cluster.crash(victim);
    cluster.run_for(pause);
    let mut launch = cluster.launched(victim).clone().seed(first);
    change(&mut launch);
    let old = cluster.node(victim).me().instance;
    let again = cluster.launch(launch);
    let took = must(
        &mut cluster,
        secs(5),
        "all know the new instance",
        Cluster::agrees,
    );
    assert!(
        cluster.node(again).me().instance > old,
        "a later instance has a larger number"
    );
    cluster.run_for(secs(60));
    assert!(cluster.agrees(), "the cluster stays in agreement");
    assert_eq!(cluster.node(again).me().addr, cluster.launched(again).addr);
    cluster.check();
    took
}

fn restarts(what: &str, change: impl Fn(&mut Launch)) {
    for pause in [ms(0), ms(100), secs(5), HOUR] {
        let took = seeds(0..10)
            .into_iter()
            .map(|seed| restart(seed, pause, &change))
            .max();
        println!("restart {what} after {pause:?}: known to all after at most {took:?}");
    }
}

#[test]
fn a_restart_at_the_same_address_replaces_the_old_instance() {
    restarts("at the same address", |_| ());
}

#[test]
fn a_restart_at_another_address_replaces_the_old_instance() {
    restarts("at another address", |launch| {
        launch.addr = Launch::numbered(77).addr
    });
}

#[test]
fn a_restart_with_the_clock_set_back_replaces_the_old_instance() {
    restarts("with the clock a day behind", |launch| {
        launch.clock_behind = 24 * HOUR
    });
    restarts(
        "with the clock a day behind, at another address",
        |launch| {
            launch.clock_behind = 24 * HOUR;
            launch.addr = Launch::numbered(77).addr;
        },
    );
}

#[test]
fn a_member_at_the_address_of_a_dead_one_is_not_mistaken_for_it() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled(seed, 8);
        cluster.crash(pids[4]);
        let mut launch = non_voting(20).seed(Launch::numbered(0).addr);
        launch.addr = Launch::numbered(4).addr;
        let successor = cluster.launch(launch);
        let others = cluster.up();
        must(&mut cluster, secs(20), "the crash is detected", |cluster| {
            all_see_state(cluster, &others, &pids[4..5], State::Unreachable)
        });
        must(
            &mut cluster,
            secs(10),
            "the new member is known",
            Cluster::agrees,
        );
        assert!(all_see_state(&cluster, &others, &[successor], State::Alive));
        cluster.run_for(secs(120));
        assert!(cluster.agrees());
    }
}

#[test]
fn two_members_that_swapped_addresses_are_told_apart() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled(seed, 8);
        cluster.crash(pids[2]);
        cluster.crash(pids[5]);
        let mut two = cluster.launched(pids[2]).clone();
        let mut five = cluster.launched(pids[5]).clone();
        std::mem::swap(&mut two.addr, &mut five.addr);
        cluster.launch(two);
        cluster.launch(five);
        must(
            &mut cluster,
            secs(10),
            "both are known at their new addresses",
            Cluster::agrees,
        );
        cluster.run_for(secs(60));
        assert!(cluster.agrees());
    }
}

/// Checks that exactly one of two processes with the same name keeps it. Returns the other one,
/// which has stopped or is waiting for the name.
fn one_stops(cluster: &mut Cluster, pids: [Pid; 2], limit: Duration) -> Pid {
    let stopped = |cluster: &Cluster| {
        let ends = |pid: &Pid| *cluster.condition(*pid) != Condition::Running;
        let waits = |pid: &Pid| cluster.node(*pid).lost_name();
        pids.iter().copied().find(|pid| ends(pid) || waits(pid))
    };
    must(cluster, limit, "one of the two stops", |cluster| {
        stopped(cluster).is_some()
    });
    let gone = stopped(cluster).expect("one has stopped");
    let stays = if pids[0] == gone { pids[1] } else { pids[0] };
    let stayer = cluster.node(stays).me();
    let last = cluster
        .events(gone)
        .last()
        .expect("the process emitted events");
    let EventKind::SelfRemoved {
        cause: RemovedCause::NameTaken { addr, instance },
    } = last.kind
    else {
        panic!("its last event must report its removal: {last:?}");
    };
    assert_eq!(
        (addr, instance),
        (stayer.addr, stayer.instance),
        "the event identifies the holder of the name"
    );
    let condition = cluster.condition(gone);
    let taken = Stop::NameTaken { addr, instance };
    let ended = matches!(condition, Condition::Stopped(stop, _) if *stop == taken);
    assert!(ended || cluster.node(gone).lost_name(), "{condition:?}");
    gone
}

#[test]
fn a_member_keeps_its_name_before_it_learns_that_the_cluster_has_formed() {
    for seed in seeds(0..10) {
        let mut cluster = Cluster::new(seed, options());
        let launch = |at| {
            let mut launch = if at == 1 {
                non_voting(at)
            } else {
                Launch::numbered(at)
            };
            launch.config.expect = 3;
            launch.seed(Launch::numbered(0).addr)
        };
        let [first, holder] = [0, 1].map(|at| cluster.launch(launch(at)));
        must(&mut cluster, secs(5), "they meet", Cluster::agrees);
        let [second, third] = [2, 3].map(|at| cluster.launch(launch(at)));
        cluster.separate(&[holder], &[first, second, third]);
        must(&mut cluster, secs(5), "it forms", |cluster| {
            cluster.last_view().0 > 0
        });
        let mut duplicate = launch(1);
        duplicate.addr = Launch::numbered(44).addr;
        let newer = cluster.launch(duplicate);
        must(&mut cluster, secs(1), "the duplicate stops", |cluster| {
            *cluster.condition(newer) != Condition::Running
        });
        assert_eq!(one_stops(&mut cluster, [holder, newer], secs(1)), newer);
    }
}

#[test]
fn a_duplicate_name_stays_with_the_first_member() {
    for seed in seeds(0..20) {
        let (mut cluster, pids) = settled(seed, 9);
        let mut launch = non_voting(4).seed(Launch::numbered(0).addr);
        launch.addr = Launch::numbered(44).addr;
        let newer = cluster.launch(launch);
        let gone = one_stops(&mut cluster, [pids[4], newer], secs(20));
        assert_eq!(gone, newer);
        must(
            &mut cluster,
            secs(10),
            "all agree on the first one",
            Cluster::agrees,
        );
        cluster.run_for(secs(60));
        assert!(cluster.agrees());
        cluster.check();
    }
}

/// A member can be in the cluster although none of its own seeds ever answered.
#[test]
fn a_member_whose_seed_is_dead_still_keeps_its_name() {
    for seed in seeds(0..20) {
        let mut cluster = Cluster::new(seed, Options::default());
        let dead = Launch::numbered(99).addr;
        let older = cluster.launch(non_voting(4).seed(dead));
        let other = non_voting(0).seed(Launch::numbered(4).addr);
        let from = other.addr;
        cluster.launch(other);
        must(
            &mut cluster,
            secs(10),
            "two know each other",
            Cluster::agrees,
        );
        let mut launch = non_voting(4).seed(from);
        launch.addr = Launch::numbered(44).addr;
        let newer = cluster.launch(launch);
        assert_eq!(one_stops(&mut cluster, [older, newer], secs(20)), newer);
        cluster.check();
    }
}

#[test]
fn a_duplicate_name_is_resolved_although_one_clock_is_behind() {
    for seed in seeds(0..20) {
        let (mut cluster, pids) = settled(seed, 9);
        let mut launch = non_voting(4).seed(Launch::numbered(0).addr);
        launch.addr = Launch::numbered(44).addr;
        launch.clock_behind = HOUR;
        let second = cluster.launch(launch);
        one_stops(&mut cluster, [pids[4], second], secs(20));
        must(
            &mut cluster,
            secs(10),
            "all agree on the remaining one",
            Cluster::agrees,
        );
        cluster.run_for(secs(60));
        assert!(cluster.agrees());
        cluster.check();
    }
}

#[test]
fn two_successors_of_one_instance_do_not_share_the_name() {
    for seed in seeds(0..20) {
        let (mut cluster, pids) = settled(seed, 9);
        cluster.crash(pids[4]);
        let twins = [44, 55].map(|host| {
            let mut launch = non_voting(4).seed(Launch::numbered(0).addr);
            launch.addr = Launch::numbered(host).addr;
            launch.clock_behind = HOUR;
            cluster.launch(launch)
        });
        one_stops(&mut cluster, twins, secs(20));
        must(
            &mut cluster,
            secs(10),
            "all agree on the remaining one",
            Cluster::agrees,
        );
        cluster.check();
    }
}

#[test]
fn a_duplicate_name_is_resolved_for_simultaneous_starts() {
    for seed in seeds(0..20) {
        let (mut cluster, _) = settled(seed, 9);
        let twins = [44, 55].map(|host| {
            let mut launch = non_voting(9).seed(Launch::numbered(0).addr);
            launch.addr = Launch::numbered(host).addr;
            cluster.launch(launch)
        });
        one_stops(&mut cluster, twins, secs(20));
        must(
            &mut cluster,
            secs(10),
            "all agree on the remaining one",
            Cluster::agrees,
        );
        cluster.check();
    }
}

#[test]
fn a_duplicate_name_is_resolved_when_a_partition_heals() {
    for seed in seeds(0..20) {
        let (mut cluster, pids) = settled(seed, 10);
        cluster.partition(&pids[..5]);
        cluster.run_for(secs(30));
        // Number 2 is alive on the other side.
        let mut launch = non_voting(2).seed(Launch::numbered(7).addr);
        launch.addr = Launch::numbered(22).addr;
        let newer = cluster.launch(launch);
        cluster.run_for(secs(60));
        assert_eq!(
            *cluster.condition(pids[2]),
            Condition::Running,
            "the two have not met yet"
        );
        cluster.network().heal();
        let gone = one_stops(&mut cluster, [pids[2], newer], secs(120));
        assert_eq!(gone, pids[2]);
        must(
            &mut cluster,
            secs(120),
            "all agree on the newer one",
            Cluster::agrees,
        );
        cluster.run_for(secs(60));
        assert!(
            cluster.node(gone).lost_name(),
            "the older one waits for its name"
        );
        cluster.crash(newer);
        let (name, addr) = (Launch::numbered(2).name, cluster.launched(gone).addr);
        must(
            &mut cluster,
            secs(60),
            "the older one has its name again",
            |cluster| {
                let up = cluster.up().into_iter();
                let mut up = up.map(|pid| cluster.launched(pid));
                up.any(|launch| launch.name == name && launch.addr == addr) && cluster.agrees()
            },
        );
        cluster.check();
    }
}

#[test]
fn two_clusters_that_merge_keep_one_member_of_each_name() {
    for seed in seeds(0..10) {
        let mut cluster = Cluster::new(seed, options());
        let left = cluster.grow(6, non_voting);
        cluster.run_for(secs(10));
        let right = cluster.grow(5, |at| {
            let mut launch = non_voting(at);
            launch.addr = Launch::numbered(at + 50).addr;
            launch
        });
        cluster.run_for(secs(10));
        let seed = cluster.launched(right[0]).addr.to_string();
        // The name of the last member on the left does not exist on the right.
        cluster.join(left[5], &[seed]);
        must(&mut cluster, secs(60), "six are left", |cluster| {
            cluster.up().len() == 6
        });
        must(&mut cluster, secs(60), "all agree", Cluster::agrees);
        assert!(
            right.iter().all(|pid| cluster.up().contains(pid)),
            "the newer instances keep the names"
        );
        cluster.check();
    }
}

#[test]
fn a_superseded_instance_is_not_reported_as_up_again() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = agreed_with(seed, 8, |at| {
            let mut launch = Launch::numbered(at);
            launch.config.forget_after = secs(60);
            launch
        });
        let agreement = cluster.node(pids[0]).agreement(cluster.clock(pids[0]));
        let name = |cluster: &Cluster, pid: &Pid| cluster.launched(*pid).name.clone();
        let (voting, others): (Vec<Pid>, Vec<Pid>) = pids
            .iter()
            .partition(|pid| agreement.voters.contains(&name(&cluster, pid)));
        let old = others[0];
        // There is no quorum while two of the three voters are down.
        for voter in &voting[1..] {
            cluster.crash_host(*voter);
        }
        cluster.partition(&[old]);
        let mut launch = cluster.launched(old).clone();
        launch.addr = Launch::numbered(77).addr;
        launch = launch.seed(cluster.launched(others[1]).addr);
        let new = cluster.launch(launch);
        must(
            &mut cluster,
            secs(30),
            "the newer instance is known",
            |cluster| cluster.state(others[1], new) == Some(State::Alive),
        );
        cluster.crash_host(new);
        cluster.run_for(secs(180));
        cluster.network().heal();
        cluster.run_for(secs(120));
        for voter in &voting[1..] {
            cluster.restart(*voter);
        }
        must(&mut cluster, secs(120), "all agree", Cluster::is_unanimous);
        let first = cluster.launched(old);
        let events = cluster.events(others[1]).iter();
        let ups = events.filter(|event| {
            let is_first = event.member.instance == cluster.first_life(old);
            is_first && event.member.name == first.name && event.kind == EventKind::Up
        });
        assert_eq!(
            ups.count(),
            1,
            "the first instance is reported as up only once"
        );
        cluster.check();
    }
}

/// The old process learns of its removal one view before it learns of its successor, and so starts
/// a new instance.
#[test]
fn a_member_replaced_by_one_of_similar_age_does_not_take_the_name_back() {
    for seed in seeds(0..250) {
        let (mut cluster, pids) = agreed_with(seed, 5, Launch::numbered);
        let mut launch = Launch::numbered(5).seed(Launch::numbered(0).addr);
        let (old, born) = (cluster.launch(launch.clone()), cluster.now());
        cluster.run_for(secs(3));
        cluster.partition(&[old]);
        must(&mut cluster, secs(10), "the member is removed", |cluster| {
            cluster.state(pids[0], old) == Some(State::Dead)
        });
        launch.addr = Launch::numbered(55).addr;
        launch.clock_behind = cluster.now().since(born) - ms(100);
        let successor = cluster.launch(launch);
        cluster.run_for(ms(500));
        cluster.network().heal();
        cluster.run_for(secs(30));
        assert!(!cluster.node(successor).lost_name(), "seed {seed}");
        assert_eq!(cluster.state(pids[0], successor), Some(State::Alive));
    }
}
