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
fn a_partition_causes_no_false_positives() {
    for seed in 1..=6 {
        let parted = Step::once(secs(5), Whom::Share(0.5), Fault::Partition).lasting(secs(40));
        let mut scenario = quiet(20).step(parted);
        scenario.duration = secs(80);
        assert_sound(scenario, seed);
    }
}

/// The latency exceeds an election round, and the time that a lagging voter is given.
#[test]
fn failover_works_with_high_latency() {
    for latency in [80, 150, 300] {
        let latency = Duration::from_millis(latency);
        let mut scenario = quiet(10).step(Step::once(secs(5), named("n0"), Fault::Crash));
        scenario.network.latency = Latency::Uniform(latency..latency + Duration::from_millis(1));
        scenario.duration = secs(30);
        for seed in 1..=4 {
            assert_sound(scenario.clone(), seed);
        }
    }
}

/// The fourth readmission takes five minutes.
#[test]
fn the_recovery_phase_allows_for_readmission_delays() {
    let parted = Step::once(secs(10), named("n5"), Fault::Partition).lasting(secs(20));
    let mut scenario = quiet(8).step(parted.repeated(secs(150), None));
    scenario.duration = secs(540);
    assert_sound(scenario, 1);
}

#[test]
fn harmless_steps_are_exempt_from_the_idle_budget() {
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
fn a_degraded_member_without_a_quorum_is_no_violation() {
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
fn a_member_joins_while_the_first_seed_is_down() {
    let crash = Step::once(secs(5), named("n0"), Fault::Crash);
    let join = Step::once(secs(10), Whom::Some(2), Fault::Join);
    let scenario = quiet(5).step(crash).step(join);
    assert_eq!(outcome(&scenario, 1).sizes_at_end, [6; 3]);
    assert_sound(scenario, 1);
}

/// The new member must not form its own cluster, as one without seeds would.
#[test]
fn a_member_that_starts_while_all_are_down_waits_for_them() {
    let crash = Step::once(secs(5), Whom::All, Fault::Crash).lasting(secs(20));
    let join = Step::once(secs(10), Whom::Some(1), Fault::Join);
    let scenario = quiet(5).step(crash).step(join);
    assert_eq!(outcome(&scenario, 1).sizes_at_end, [6; 3]);
    assert_sound(scenario, 1);
}
