//! Runs with faults that must cause no violation and no false positive.

use std::time::Duration;

use muster_swim::sim::Latency;
use muster_swim::sim::scenario::{Fault, Scenario, Step, Whom, builtin};

use super::{outcome, quiet, secs};

/// Runs a scenario with the default time to agree, and expects no false positives.
fn assert_sound(scenario: Scenario, seed: u64) {
    assert_eq!(false_deaths(scenario, seed), 0, "seed {seed}");
}

/// Like `assert_sound`, but returns the number of false positives.
fn false_deaths(mut scenario: Scenario, seed: u64) -> u64 {
    scenario.agree_within = Some(builtin::time_to_agree(scenario.members, &scenario.config));
    let outcome = outcome(&scenario, seed);
    let steps = &scenario.steps;
    assert_eq!(outcome.violations, [], "seed {seed}: {steps:?}");
    assert!(outcome.agreed_after.is_some(), "seed {seed}: {steps:?}");
    assert!(outcome.health.0.is_sign_positive(), "{:?}", outcome.health);
    outcome.false_deaths
}

fn named(name: &str) -> Whom {
    Whom::Named(vec![name.to_owned()])
}

/// The removed half learns of its own verdicts after the partition ends.
#[test]
fn nobody_is_wronged_by_a_partition() {
    for seed in 1..=6 {
        let parted = Step::once(secs(5), Whom::Share(0.5), Fault::Partition).lasting(secs(40));
        let mut scenario = quiet(20).step(parted);
        scenario.duration = secs(80);
        assert_sound(scenario, seed);
    }
}

/// The latency exceeds an election round, and the time that a lagging voter is given.
#[test]
fn hosts_far_apart_have_a_coordinator_and_another_after_it() {
    for way in [80, 150, 300] {
        let way = Duration::from_millis(way);
        let mut scenario = quiet(10).step(Step::once(secs(5), named("n0"), Fault::Crash));
        scenario.network.latency = Latency::Uniform(way..way + Duration::from_millis(1));
        scenario.duration = secs(30);
        for seed in 1..=4 {
            assert_sound(scenario.clone(), seed);
        }
    }
}

/// The fourth readmission takes five minutes.
#[test]
fn one_that_comes_and_goes_is_waited_for() {
    let parted = Step::once(secs(10), named("n5"), Fault::Partition).lasting(secs(20));
    let mut scenario = quiet(8).step(parted.repeated(secs(150), None));
    scenario.duration = secs(540);
    assert_sound(scenario, 1);
}

#[test]
fn what_hurts_nobody_costs_what_it_costs() {
    let reset = Step::once(secs(10), Whom::All, Fault::ResetStreams);
    let join = Step::once(secs(5), Whom::Some(5), Fault::Join);
    for step in [reset, join] {
        let mut scenario = quiet(5).step(step);
        scenario.duration = secs(20);
        assert_sound(scenario, 1);
    }
}

#[test]
fn when_all_are_gone_nobody_disagrees() {
    for end in [Fault::Crash, Fault::CrashHost, Fault::Leave] {
        assert_sound(quiet(5).step(Step::once(secs(10), Whom::All, end)), 1);
    }
}

#[test]
fn who_was_degraded_when_the_quorum_was_lost_stays_so() {
    let mut slow = quiet(12).network.clone();
    slow.latency = Latency::Uniform(Duration::from_millis(200)..secs(1));
    let mut scenario = quiet(12)
        .step(Step::once(secs(35), Whom::All, Fault::Network(slow)))
        .step(Step::once(secs(63), Whom::Some(8), Fault::Crash));
    scenario.duration = secs(198);
    for seed in 1..=6 {
        false_deaths(scenario.clone(), seed);
    }
}

#[test]
fn who_comes_when_the_seed_of_all_is_gone_gets_in() {
    let crash = Step::once(secs(5), named("n0"), Fault::Crash);
    let join = Step::once(secs(10), Whom::Some(2), Fault::Join);
    let scenario = quiet(5).step(crash).step(join);
    assert_eq!(outcome(&scenario, 1).sizes_at_end, [6; 3]);
    assert_sound(scenario, 1);
}

/// The new member must not form its own cluster, as one without seeds would.
#[test]
fn who_comes_while_all_are_away_waits_for_them() {
    let crash = Step::once(secs(5), Whom::All, Fault::Crash).lasting(secs(20));
    let join = Step::once(secs(10), Whom::Some(1), Fault::Join);
    let scenario = quiet(5).step(crash).step(join);
    assert_eq!(outcome(&scenario, 1).sizes_at_end, [6; 3]);
    assert_sound(scenario, 1);
}
