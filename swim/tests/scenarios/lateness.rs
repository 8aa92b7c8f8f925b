//! Pauses and late timers: a member that runs late accuses nobody, and recovers by itself.

use muster_swim::State;
use muster_swim::sim::{Cluster, Pid};

use crate::support::*;

fn others(pids: &[Pid], but: Pid) -> Vec<Pid> {
    pids.iter().copied().filter(|pid| *pid != but).collect()
}

#[test]
fn a_pause_of_a_second_harms_nobody() {
    for seed in seeds(0..40) {
        let (mut cluster, pids) = settled(seed, 10);
        let since = cluster.now();
        let paused = *cluster.dice().pick(&pids);
        cluster.pause(paused);
        cluster.run_for(secs(1));
        cluster.resume(paused);
        cluster.run_for(secs(20));
        assert_eq!(all_events(&cluster, "member-unreachable", since), []);
        assert_eq!(accusations_by(&cluster, paused, since), [""; 0]);
        must(&mut cluster, secs(5), "all agree again", Cluster::agrees);
    }
}

#[test]
fn members_that_are_all_paused_again_and_again_do_not_keep_each_other_busy() {
    let (mut cluster, pids) = settled(1, 60);
    let published = |cluster: &Cluster| -> u32 {
        let own = pids.iter().map(|pid| cluster.node(*pid).me().incarnation);
        own.map(|incarnation| incarnation.0).sum()
    };
    let before = published(&cluster);
    for _ in 0..10 {
        pids.iter().for_each(|pid| cluster.pause(*pid));
        cluster.run_for(secs(2));
        pids.iter().for_each(|pid| cluster.resume(*pid));
        cluster.run_for(std::time::Duration::from_millis(100));
    }
    let refutations = published(&cluster) - before;
    // Refuting each pause would make 600. Those who were in fact suspected still refute.
    assert!((60..200).contains(&refutations), "{refutations}");
}

#[test]
fn after_a_pause_of_a_minute_a_member_comes_back_with_one_clean_pair_of_events() {
    for seed in seeds(0..20) {
        let (mut cluster, pids) = settled(seed, 10);
        let since = cluster.now();
        let paused = *cluster.dice().pick(&pids);
        let others = others(&pids, paused);
        cluster.pause(paused);
        must(&mut cluster, secs(20), "all detect the pause", |cluster| {
            all_see_state(cluster, &others, &[paused], State::Unreachable)
        });
        let left = (since + secs(60)) - cluster.now();
        cluster.run_for(left);
        let resumed = cluster.now();
        cluster.resume(paused);
        let took = must(
            &mut cluster,
            secs(60),
            "the member is back",
            Cluster::agrees,
        );
        println!("seed {seed}: reachable everywhere {took:?} after it was resumed");
        cluster.run_for(secs(30));
        for at in &others {
            let [_] = event_times(&cluster, *at, paused, "member-unreachable", since)[..] else {
                panic!("{at:?} must report it as unreachable exactly once");
            };
            let [back] = event_times(&cluster, *at, paused, "member-reachable", since)[..] else {
                panic!("{at:?} must report it as reachable exactly once");
            };
            assert!(back >= resumed);
        }
        assert_eq!(
            accusations_by(&cluster, paused, resumed),
            [""; 0],
            "the resumed member accuses nobody"
        );
        let lost = all_events(&cluster, "member-unreachable", resumed);
        assert_eq!(lost, [], "the resumed member considers nobody unreachable");
    }
}

#[test]
fn a_member_whose_every_timer_is_two_seconds_late_accuses_nobody() {
    for seed in seeds(0..8) {
        let (mut cluster, pids) = settled(seed, 20);
        let since = cluster.now();
        let slow = *cluster.dice().pick(&pids);
        cluster.slow_timers(slow, secs(2));
        cluster.run_for(secs(600));
        assert_eq!(accusations_by(&cluster, slow, since), [""; 0]);
        assert_eq!(all_events(&cluster, "member-unreachable", since), []);
        assert!(
            cluster.node(slow).stats().late > 0,
            "the member notices that it is late"
        );
        // Each answered probe lowers the score, and the next late timer raises it again.
        must(
            &mut cluster,
            secs(5),
            "its local health score is worse",
            |of| of.node(slow).health() > 0,
        );
    }
}

#[test]
fn a_member_with_slow_timers_accuses_nobody_when_others_really_die() {
    for seed in seeds(0..8) {
        let (mut cluster, pids) = settled(seed, 20);
        cluster.slow_timers(pids[0], secs(2));
        cluster.run_for(secs(60));
        let since = cluster.now();
        cluster.crash(pids[7]);
        let others = cluster.up();
        must(
            &mut cluster,
            secs(20),
            "all detect the crash, including the slow member",
            |cluster| all_see_state(cluster, &others, &pids[7..8], State::Unreachable),
        );
        let by_slow = accusations_by(&cluster, pids[0], since);
        let wrong: Vec<&String> = by_slow
            .iter()
            .filter(|event| !event.contains("name: \"n7\""))
            .collect();
        assert!(wrong.is_empty(), "{wrong:?}");
        cluster.run_for(secs(60));
        assert!(cluster.agrees());
    }
}

#[test]
fn slightly_late_timers_everywhere_cause_no_suspicion() {
    for seed in seeds(0..4) {
        let (mut cluster, pids) = settled(seed, 20);
        let since = cluster.now();
        for pid in &pids {
            let lag = cluster.dice().duration(&(ms(0)..ms(90)));
            cluster.slow_timers(*pid, lag);
        }
        cluster.run_for(secs(600));
        assert_eq!(all_events(&cluster, "member-suspect", since), []);
    }
}

#[test]
fn half_of_the_members_paused_for_two_minutes_come_back() {
    // A hypervisor often suspends many virtual machines at once.
    for seed in seeds(0..8) {
        let (mut cluster, pids) = settled(seed, 16);
        let half = cluster.dice().sample(&pids, 8);
        half.iter().for_each(|pid| cluster.pause(*pid));
        cluster.run_for(secs(120));
        half.iter().for_each(|pid| cluster.resume(*pid));
        let took = must(&mut cluster, secs(120), "all are back", Cluster::agrees);
        println!("seed {seed}: 8 of 16 were back {took:?} after they were resumed");
        cluster.check();
    }
}

#[test]
fn a_minute_of_25_percent_loss_makes_nobody_unreachable() {
    for seed in seeds(0..10) {
        let (mut cluster, _) = settled(seed, 30);
        let since = cluster.now();
        cluster.network().faults().loss = 0.25;
        cluster.run_for(secs(60));
        assert_eq!(all_events(&cluster, "member-unreachable", since), []);
        let suspected = all_events(&cluster, "member-suspect", since).len();
        println!("seed {seed}: {suspected} suspicions");
        cluster.network().faults().loss = 0.0;
        must(&mut cluster, secs(20), "all agree again", Cluster::agrees);
        assert_eq!(all_events(&cluster, "member-unreachable", since), []);
    }
}
