//! Tests that simultaneous failures are removed in one cut, and that no conviction is held for
//! long.

use super::harness::{Bench, Condition, at, ms};
use crate::base::ProbeFailure;

#[test]
fn ten_killed_at_once_are_one_or_two_cuts_within_half_a_second() {
    for (members, step) in [(1000, 1), (100, 1), (60, 3), (60, 20)] {
        let mut bench = Bench::new(members, 5);
        let killed: Vec<usize> = (0..10).map(|at| 8 + at * (members / 11)).collect();
        for subject in &killed {
            bench.set(*subject, Condition::Killed);
        }
        for (turn, subject) in killed.iter().enumerate() {
            bench.buddies_report(
                at(turn as u64 / 4),
                *subject,
                ProbeFailure::Refused,
                ms(step),
            );
        }
        bench.run(at(5_000));
        let mut gone = bench.gone();
        gone.sort_unstable();
        assert_eq!(gone, killed);
        assert!(
            bench.cuts.len() <= 2,
            "{members} {step}: {}",
            bench.cuts.len()
        );
        let last = bench.cuts.last().map(|(when, _)| *when);
        assert!(last <= Some(at(500)), "{members} {step}: {last:?}");
    }
}

#[test]
fn ten_killed_ring_neighbours_are_one_or_two_cuts() {
    let mut bench = Bench::new(100, 5);
    for subject in 40..50 {
        bench.set(subject, Condition::Killed);
    }
    for subject in 40..50 {
        bench.buddies_report(at(0), subject, ProbeFailure::Refused, ms(1));
        bench.report(at(3), 60 + subject % 7, subject, ProbeFailure::Refused);
    }
    bench.run(at(5_000));
    assert_eq!(bench.gone().len(), 10);
    assert!(bench.cuts.len() <= 2, "{}", bench.cuts.len());
    assert!(bench.cuts.last().map(|(when, _)| *when) <= Some(at(500)));
}

#[test]
fn ten_cut_off_hosts_are_one_or_two_cuts_within_three_seconds() {
    for step in [10, 100, 250] {
        let mut bench = Bench::new(1000, 5);
        for turn in 0..10 {
            bench.set(50 + turn * 90, Condition::CutOff);
        }
        for turn in 0..10 {
            // Each host's first failed round ends at a different time.
            let first = at(500 + turn as u64 * 37);
            bench.buddies_report(first, 50 + turn * 90, ProbeFailure::CutOff, ms(step));
        }
        bench.run(at(10_000));
        assert_eq!(bench.gone().len(), 10, "step {step}");
        assert!(bench.cuts.len() <= 2, "step {step}: {}", bench.cuts.len());
        let last = bench.cuts.last().map(|(when, _)| *when);
        assert!(last <= Some(at(3_000)), "step {step}: {last:?}");
    }
}

#[test]
fn a_lone_conviction_is_not_held() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Killed);
    bench.report(at(0), 19, 20, ProbeFailure::Refused);
    // Another case rests on a single report, so it does not hold this one.
    bench.report(at(0), 33, 30, ProbeFailure::CutOff);
    bench.set(31, Condition::Mute);
    bench.run(at(30));
    assert_eq!(bench.gone(), [20]);
}

#[test]
fn a_lone_cut_off_host_waits_for_nobody() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::CutOff);
    bench.report(at(0), 19, 20, ProbeFailure::CutOff);
    // The last witness answers after one probe round plus a round trip.
    bench.run(at(455));
    assert_eq!(bench.gone(), [20]);
}

#[test]
fn a_cut_off_host_waits_for_an_inquiry_with_a_single_report() {
    let mut bench = Bench::new(50, 5);
    for (subject, when) in [(20, at(0)), (40, at(400))] {
        bench.set(subject, Condition::CutOff);
        bench.report(when, subject - 1, subject, ProbeFailure::CutOff);
    }
    bench.run(at(2_000));
    assert_eq!(bench.gone(), [20, 40]);
    assert_eq!(bench.cuts.len(), 1);
}

#[test]
fn a_hold_ends_two_seconds_after_the_first_report() {
    let mut bench = Bench::new(50, 5);
    for (subject, when) in [(30, at(0)), (10, at(1_200))] {
        bench.set(subject, Condition::CutOff);
        // One witness never answers, so the inquiry runs until its deadline.
        bench.set(subject + 2, Condition::Mute);
        bench.report(when, subject - 1, subject, ProbeFailure::CutOff);
    }
    bench.run(at(1_990));
    assert!(bench.cuts.is_empty(), "it is held");
    bench.run(at(2_010));
    assert_eq!(bench.gone(), [30]);
}

#[test]
fn refusals_wait_no_longer_than_300_ms_for_others() {
    let mut bench = Bench::new(50, 5);
    bench.set(30, Condition::CutOff);
    bench.report(at(0), 29, 30, ProbeFailure::CutOff);
    bench.report(at(1), 31, 30, ProbeFailure::CutOff);
    // One witness never answers, so the inquiry runs until its deadline.
    bench.set(32, Condition::Mute);
    bench.set(10, Condition::Killed);
    bench.report(at(5), 9, 10, ProbeFailure::Refused);
    bench.run(at(290));
    assert!(bench.cuts.is_empty(), "it is held");
    bench.run(at(340));
    assert_eq!(bench.gone(), [10]);
    bench.run(at(2_000));
    assert_eq!(bench.gone(), [10, 30]);
}

#[test]
fn a_cut_off_host_waits_no_longer_than_a_second_for_others() {
    let mut bench = Bench::new(50, 5);
    bench.set(30, Condition::CutOff);
    bench.report(at(0), 29, 30, ProbeFailure::CutOff);
    // More failures keep coming, so that another case is always close to a decision.
    for turn in 0..6 {
        let subject = 5 + turn * 4;
        bench.set(subject, Condition::CutOff);
        let when = at(100 + turn as u64 * 350);
        bench.report(when, subject - 1, subject, ProbeFailure::CutOff);
        bench.report(when, subject + 1, subject, ProbeFailure::CutOff);
    }
    bench.run(at(1_400));
    assert!(bench.cuts.is_empty(), "it is held");
    bench.run(at(1_500));
    assert!(bench.gone().contains(&30), "{:?}", bench.gone());
    bench.run(at(6_000));
    assert_eq!(bench.gone().len(), 7);
    assert!(bench.cuts.len() <= 3, "{}", bench.cuts.len());
}

#[test]
fn two_members_killed_together_are_removed_together() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Killed);
    bench.set(40, Condition::Killed);
    bench.report(at(0), 19, 20, ProbeFailure::Refused);
    bench.report(at(2), 39, 40, ProbeFailure::Refused);
    bench.run(at(1_000));
    assert_eq!(bench.gone(), [20, 40]);
    assert_eq!(bench.cuts.len(), 1);
}
