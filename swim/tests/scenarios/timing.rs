//! The cluster has one agreed timing (design: Agreed timing).

use std::time::Duration;

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{Lifecycle, LockUpdate, ProtocolSettings, Time, limits};

use crate::jobs::lock_of;
use crate::locks::entries::power_failure;
use crate::support::*;
use crate::verdicts::{agree, agreed, coordinator};

fn set_tolerance(cluster: &mut Cluster, pids: &[Pid], seconds: u64) {
    let settings = ProtocolSettings::default().with_outage_tolerance(secs(seconds));
    pids.iter()
        .for_each(|pid| cluster.set_timing(*pid, &settings));
    cluster.run_for(secs(1));
}

#[track_caller]
fn assert_tolerance(cluster: &Cluster, seconds: u64) {
    for pid in cluster.up() {
        assert_eq!(
            cluster.node(pid).effective_settings().outage_tolerance,
            secs(seconds),
            "{pid:?}"
        );
    }
}

fn recovery_wait(cluster: &Cluster, pid: Pid) -> Duration {
    cluster.node(pid).recovery_wait(cluster.clock(pid))
}

/// Waits for the lock, and returns the end of its first lease.
fn acquire(cluster: &mut Cluster, pid: Pid) -> Time {
    cluster.lock(pid, lock_of(Pid(0))).expect("a valid request");
    let granted = (0..1_000).find_map(|_| {
        cluster.run_for(ms(100));
        let (.., LockUpdate::Held { until, .. }) = cluster.take_lock_news(pid).pop()? else {
            return None;
        };
        Some(cluster.world_time(pid, until))
    });
    granted.expect("the lock is granted")
}

#[test]
fn the_value_of_an_absent_member_stays_until_it_is_removed() {
    for (at, stop) in [
        (0, Cluster::leave as fn(&mut Cluster, Pid)),
        (3, Cluster::crash_host),
    ] {
        let (mut cluster, pids) = agreed(1, 4);
        set_tolerance(&mut cluster, &[pids[at]], 10);
        stop(&mut cluster, pids[at]);
        cluster.run_for(secs(30));
        let running = cluster.up();
        running.iter().for_each(|pid| cluster.crash(*pid));
        running.iter().for_each(|pid| _ = cluster.restart(*pid));
        cluster.run_for(secs(60));
        assert_tolerance(&cluster, 10);
        let (asked, name) = (cluster.up()[0], cluster.launched(pids[at]).name.clone());
        let shown = cluster.node(asked).agreed_settings().remove(0);
        assert_eq!(
            (shown.source.as_ref(), shown.is_source_absent),
            (Some(&name), true)
        );
        cluster.remove(asked, name.as_str(), false);
        cluster.run_for(secs(1));
        assert_tolerance(&cluster, 2);
    }
}

#[test]
fn a_member_with_full_tags_raises_the_value_until_it_leaves() {
    let (mut cluster, pids) = agreed(1, 4);
    for pid in &pids {
        cluster
            .set_tag(*pid, "f", &"x".repeat(limits::TAGS_BYTES - 1))
            .expect("it fits");
    }
    set_tolerance(&mut cluster, &pids[3..], 10);
    assert_tolerance(&cluster, 10);
    cluster.retire(pids[3]);
    cluster.run_for(secs(2));
    assert_tolerance(&cluster, 2);
}

#[test]
fn a_value_falls_while_a_host_is_down_and_the_bound_follows_the_last_long_lease() {
    let (mut cluster, pids) = agreed(1, 3);
    let usual = recovery_wait(&cluster, pids[1]);
    set_tolerance(&mut cluster, &pids, 31);
    cluster.crash(pids[2]);
    cluster.run_for(secs(1));
    set_tolerance(&mut cluster, &pids[..2], 2);
    assert_tolerance(&cluster, 2);
    assert!(recovery_wait(&cluster, pids[1]) > secs(31));
    cluster.run_for(secs(40));
    assert_eq!(recovery_wait(&cluster, pids[1]), usual);
}

/// The stored roster is the one with which the present voters began.
#[test]
fn after_a_restart_the_voters_wait_only_for_the_present_bound() {
    for lowered_for in [secs(1), secs(40)] {
        let (mut cluster, mut pids) = agreed(1, 2);
        set_tolerance(&mut cluster, &pids, 31);
        pids.push(cluster.launch(Launch::numbered(2).seed(cluster.launched(pids[0]).addr)));
        cluster.run_for(secs(10));
        let until = acquire(&mut cluster, pids[0]);
        set_tolerance(&mut cluster, &pids, 2);
        cluster.run_for(lowered_for);
        let failed = cluster.now();
        power_failure(&mut cluster, &mut pids, secs(1));
        acquire(&mut cluster, pids[1]);
        assert!(cluster.now() > until);
        let waited = cluster.now() - failed;
        assert!(until > failed || waited < secs(12), "{waited:?}");
    }
}

#[test]
fn a_new_voter_waits_for_leases_from_before_a_decrease() {
    let (mut cluster, pids) = agreed(1, 2);
    set_tolerance(&mut cluster, &pids, 31);
    let until = acquire(&mut cluster, pids[0]);
    set_tolerance(&mut cluster, &pids, 2);
    let new = cluster.launch(Launch::numbered(2).seed(cluster.launched(pids[0]).addr));
    cluster.run_for(secs(2));
    cluster.crash_host(pids[0]);
    acquire(&mut cluster, new);
    assert!(cluster.now() > until);
}

#[test]
fn a_recovery_waits_for_the_agreed_bound_or_for_a_longer_time_that_is_given() {
    for (survivor, misses_the_increase) in [(1, false), (3, false), (1, true)] {
        let (mut cluster, pids) = agreed(1, 4);
        let survivor = pids[survivor];
        cluster.set_silent(&[survivor], misses_the_increase);
        set_tolerance(&mut cluster, &pids[..1], 31);
        let until = acquire(&mut cluster, pids[0]);
        assert!(until > cluster.now() + secs(30));
        pids.iter().for_each(|pid| cluster.crash_host(*pid));
        let survivor = cluster.restart(survivor);
        cluster.run_for(secs(1));
        assert_eq!(
            recovery_wait(&cluster, survivor) < secs(31),
            misses_the_increase
        );
        let (name, wait) = (
            cluster.launched(survivor).name.clone(),
            secs(40) * misses_the_increase.into(),
        );
        assert_eq!(cluster.recover_after(survivor, &[name], wait), Ok(()));
        cluster.run_for(secs(1));
        cluster.crash(survivor);
        let survivor = cluster.restart(survivor);
        acquire(&mut cluster, survivor);
        assert!(cluster.now() > until);
    }
}

#[test]
fn a_voter_whose_votes_do_not_arrive_adds_no_fault_tolerance() {
    let (mut cluster, pids) = agreed(1, 4);
    let all_show = |expected| {
        move |cluster: &Cluster| {
            cluster
                .up()
                .iter()
                .all(|pid| cluster.node(*pid).fault_tolerance(cluster.clock(*pid)) == expected)
        }
    };
    assert!(all_show(1)(&cluster) && coordinator(&cluster) == Some(pids[0]));
    cluster.separate(&pids[..1], &pids[1..2]);
    cluster.run_for(secs(10));
    assert!(all_show(0)(&cluster));
    cluster.network().heal();
    must(&mut cluster, secs(3), "it counts again", all_show(1));
}

#[test]
fn a_lock_waits_for_the_readmission_of_its_member() {
    let (mut cluster, pids) = agreed(1, 3);
    cluster.set_silent(&pids[2..], true);
    cluster.run_for(secs(10));
    cluster.set_silent(&pids[2..], false);
    acquire(&mut cluster, pids[2]);
    assert!(cluster.is_unanimous());
}

#[test]
fn a_holder_on_a_coordinator_that_is_cut_off_keeps_its_grace() {
    let (mut cluster, pids) = agreed(1, 3);
    let mut settings = ProtocolSettings::default();
    settings.termination_grace = secs(5);
    cluster.set_timing(pids[1], &settings);
    let lock = cluster
        .lock(pids[0], lock_of(pids[0]))
        .expect("a valid request");
    let mut grace = None;
    for step in 0..40 {
        cluster.set_silent(&pids[..1], step >= 20);
        cluster.run_for(ms(100));
        if let Some((.., LockUpdate::Held { lease, .. })) = cluster.take_lock_news(pids[0]).pop() {
            grace = Some(cluster.node(pids[0]).grace_of(lease));
            cluster.note_lock_read(pids[0], lock);
        }
    }
    assert_eq!(grace, Some(secs(5)));
}

#[test]
fn a_handover_to_a_voter_with_full_tags_leaves_no_gap() {
    let mut cluster = Cluster::new(1, options());
    cluster.set_tolerance(ProtocolSettings::default().with_outage_tolerance(secs(4)));
    let pids = agree(&mut cluster, 3, |at| {
        let mut launch = Launch::numbered(at);
        let filler = "x".repeat(if at == 2 { limits::TAGS_BYTES - 1 } else { 1 });
        launch.tags = launch.tags.with("f", &filler).expect("it fits");
        launch
    });
    cluster.run_for(secs(20));
    acquire(&mut cluster, pids[1]);
    cluster.leave(pids[0]);
    must(&mut cluster, secs(10), "it stops renewing", |cluster| {
        cluster.node(pids[0]).lifecycle() != Lifecycle::Member
    });
    must(&mut cluster, ms(300), "a successor decides", |cluster| {
        coordinator(cluster).is_some_and(|pid| pid != pids[0])
    });
}

#[test]
fn a_coordinator_does_not_go_before_its_lock_table_has_arrived() {
    for (members, delay) in (2..5).flat_map(|count| [0, 20, 100].map(|delay| (count, ms(delay)))) {
        for stop in [Cluster::leave, Cluster::retire] {
            let (mut cluster, pids) = agreed(1, members);
            let leader = coordinator(&cluster).expect("there is one");
            let lock = cluster.lock(leader, lock_of(Pid(0))).expect("it is valid");
            cluster.run_for(secs(10));
            cluster.unlock(leader, lock);
            set_tolerance(&mut cluster, &pids, 30);
            cluster.delay(&[leader], delay, delay);
            cluster.run_for(secs(40));
            stop(&mut cluster, leader);
            cluster.run_for(secs(3));
            let since = cluster.now();
            let other = cluster.up().into_iter().find(|pid| *pid != leader);
            acquire(&mut cluster, other.expect("it stays"));
            let waited = cluster.now().since(since);
            assert!(waited < secs(3), "{members} members, {delay:?}: {waited:?}");
        }
    }
}

/// Requests in datagrams overtake a stream that is late, and must not make the table obsolete.
#[test]
fn a_lock_table_arrives_although_the_stream_to_the_successor_hangs() {
    let (mut cluster, pids) = agreed(1, 3);
    let leader = coordinator(&cluster).expect("there is one");
    set_tolerance(&mut cluster, &pids, 30);
    let others: Vec<Pid> = pids.into_iter().filter(|pid| *pid != leader).collect();
    // The offer of a lock opens the coordinator's stream to the waiter.
    let mut holder = (leader, cluster.lock(leader, lock_of(Pid(1))));
    for pid in others.iter().copied().chain([leader]) {
        let waiter = (pid, cluster.lock(pid, lock_of(Pid(1))));
        cluster.run_for(ms(200));
        cluster.unlock(holder.0, holder.1.expect("it is valid"));
        cluster.run_for(ms(200));
        cluster.take_lock_news(pid);
        holder = waiter;
    }
    cluster.unlock(holder.0, holder.1.expect("it is valid"));
    cluster.run_for(ms(200));
    cluster.drop_streams(leader);
    cluster.leave(leader);
    must(&mut cluster, secs(10), "a successor decides", |cluster| {
        coordinator(cluster).is_some_and(|pid| pid != leader)
    });
    let since = cluster.now();
    acquire(&mut cluster, others[0]);
    let waited = cluster.now().since(since);
    assert!(waited < secs(1), "{waited:?}");
}
