//! Tests that cuts and clock faults reach the network and the nodes during a run.

use std::net::IpAddr;

use super::*;

const fn secs(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn named(names: &[&str]) -> Whom {
    Whom::Named(names.iter().map(|name| (*name).to_owned()).collect())
}

fn outcome(scenario: &Scenario, seed: u64) -> Outcome {
    let mut run = Run::new(scenario, seed, RunOptions::default()).expect("a valid scenario");
    while run.advance() {}
    run.finish()
}

/// A run with ten members, `seconds` into its measured phase.
fn run_at(steps: Vec<Step>, seconds: u64) -> Run {
    let mut scenario = Scenario::quiet(10, Config::lan());
    scenario.start.settle = Some(Settle {
        within: secs(60),
        quiet: Duration::ZERO,
    });
    scenario.steps = steps;
    let mut run = Run::new(&scenario, 1, RunOptions::default()).expect("a valid scenario");
    let mut began = None;
    while began.is_none_or(|began| run.cluster.now().since(began) < secs(seconds)) {
        assert!(run.advance(), "the run is not over yet");
        if began.is_none() && run.measure.has_settled() {
            began = Some(run.cluster.now());
        }
    }
    run
}

fn host(run: &Run, member: usize) -> IpAddr {
    run.cluster.host(run.members[member])
}

/// Whether a packet gets from one member to another.
fn is_open(run: &mut Run, from: usize, to: usize) -> bool {
    let (from, to) = (host(run, from), host(run, to));
    run.cluster.network().is_open(from, to)
}

#[test]
fn a_cut_blocks_one_direction_until_it_ends() {
    let cut = |at, lasts| {
        let cut = Fault::Cut(named(&["n4"]));
        Step::once(secs(at), named(&["n3"]), cut).lasting(secs(lasts))
    };
    // The second cut is still active when the first one ends.
    let steps = || vec![cut(5, 10), cut(10, 10)];
    for (seconds, open) in [(4, true), (7, false), (17, false), (21, true)] {
        let mut run = run_at(steps(), seconds);
        assert_eq!(is_open(&mut run, 3, 4), open, "after {seconds} s");
        assert!(is_open(&mut run, 4, 3) && is_open(&mut run, 3, 5));
    }
}

#[test]
fn a_partial_partition_blocks_both_directions_but_not_third_members() {
    let apart = Fault::PartialPartition(Whom::Some(3));
    let step = Step::once(secs(5), named(&["n1", "n2"]), apart).lasting(secs(10));
    let mut run = run_at(vec![step.clone()], 10);
    let cut_off = |run: &mut Run| -> Vec<usize> {
        (0..10).filter(|other| !is_open(run, 1, *other)).collect()
    };
    let others = cut_off(&mut run);
    assert_eq!(others.len(), 3, "{others:?}");
    for other in others {
        for (from, to) in [(other, 1), (2, other), (other, 2)] {
            assert!(!is_open(&mut run, from, to), "from n{from} to n{to}");
        }
        assert!(is_open(&mut run, other, 0) && is_open(&mut run, 0, other));
    }
    assert_eq!(cut_off(&mut run_at(vec![step.clone()], 16)), [0; 0]);
    let outcome = outcome(&Scenario::quiet(10, Config::lan()).step(step), 1);
    assert_eq!(outcome.fates.len(), 5, "both sides count as faulty");
    assert!(outcome.agreed_after.is_some());
    assert_eq!(outcome.violations, []);
}

#[test]
fn clock_errors_of_one_percent_cause_no_false_positives() {
    let fast = Step::once(secs(5), named(&["n3"]), Fault::ClockRate(10_000));
    let run = run_at(vec![fast.clone().lasting(secs(20))], 45);
    let ahead = run.cluster.clock(run.members[3]).since(run.cluster.now());
    assert_eq!(ahead, Duration::from_millis(200), "1% of 20 s");
    let slow = Step::once(secs(5), Whom::Some(4), Fault::ClockRate(-10_000));
    let outcome = outcome(&Scenario::quiet(10, Config::lan()).step(fast).step(slow), 2);
    assert_eq!(outcome.fates, [], "no member counts as faulty");
    assert_eq!((outcome.false_deaths, outcome.false_suspicions), (0, 0));
    assert_eq!(outcome.violations, []);
}

#[test]
fn the_instance_number_follows_the_wall_clock() {
    let instance = |jump: Option<ClockJump>| {
        let restart = Step::once(secs(10), named(&["n3"]), Fault::Restart);
        let jump = jump.map(|jump| Step::once(secs(5), named(&["n3"]), Fault::ClockJump(jump)));
        let run = run_at(jump.into_iter().chain([restart]).collect(), 20);
        let seen = run.cluster.node(run.members[5]).member("n3");
        seen.expect("n3 is a member").instance.0
    };
    let hour_us = 3_600_000_000;
    let usual = instance(None);
    assert_eq!(
        instance(Some(ClockJump::Ahead(secs(3600)))),
        usual + hour_us
    );
    // The previous instance has a higher number, so the new one moves just past it.
    let back = instance(Some(ClockJump::Back(secs(3600))));
    assert!(
        back > usual - 30_000_000 && back < usual + hour_us,
        "{back} {usual}"
    );
}
