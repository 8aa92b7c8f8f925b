//! Tests of gray failures: members that only some observers can reach.

use super::harness::{Bench, Condition, INSTANCE, at, ms, name};
use crate::agreed_state::Reason;
use crate::base::ProbeFailure;

/// Until `until_ms`, half of the members cannot reach member 20. Those that monitor it report every
/// 4 s.
fn gray(bench: &mut Bench, until_ms: u64) {
    bench.set(20, Condition::Gray);
    bench.set_at(at(until_ms), 20, Condition::Well);
    for round in 0..until_ms.div_ceil(4_000) {
        for (turn, by) in [17, 19, 21, 23].into_iter().enumerate() {
            let when = round * 4_000 + turn as u64 * 900;
            if when < until_ms {
                bench.report(at(when), by, 20, ProbeFailure::CutOff);
            }
        }
    }
}

#[test]
fn a_half_reachable_member_gets_no_ruling() {
    let mut bench = Bench::new(50, 5);
    gray(&mut bench, 60_000);
    bench.run(at(90_000));
    assert!(bench.cuts.is_empty(), "{:?}", bench.cuts);
    assert!(bench.arbitration.open_case(&name(20)).is_none());
}

#[test]
fn an_unreachable_member_that_half_reach_again_is_restored() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Gray);
    bench.marked_in_view(20);
    bench.run(at(5_000));
    assert_eq!(bench.restored().len(), 1);
    assert!(bench.gone().is_empty());
}

#[test]
fn a_broken_link_between_two_of_three_removes_nobody() {
    // Member 0 reaches both others, but 1 and 2 cannot reach each other.
    let mut bench = Bench::new(3, 3);
    bench.set(2, Condition::Gray);
    for round in 0..30 {
        bench.report(at(round * 4_000), 1, 2, ProbeFailure::CutOff);
    }
    bench.run(at(120_000));
    assert!(bench.cuts.is_empty(), "{:?}", bench.cuts);
}

#[test]
fn a_disputed_member_that_dies_is_convicted_without_waiting() {
    let mut bench = Bench::new(50, 5);
    gray(&mut bench, 5_000);
    bench.set_at(at(5_001), 20, Condition::Killed);
    bench.buddies_report(at(5_002), 20, ProbeFailure::Refused, ms(1));
    bench.run(at(30_000));
    let convicted = bench.convicted();
    assert_eq!(convicted.len(), 1);
    assert_eq!(convicted[0].2, Reason::Unreached);
    assert!(convicted[0].0 <= at(6_200), "{:?}", convicted[0].0);
}

#[test]
fn a_disputed_member_is_asked_about_at_a_bounded_rate() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Gray);
    for report in 0..2_000 {
        bench.report(
            at(report * 5),
            17 + (report as usize % 2) * 2,
            20,
            ProbeFailure::CutOff,
        );
    }
    bench.run(at(10_000));
    let asked = bench
        .asked
        .iter()
        .filter(|(_, witness, _)| *witness == name(0));
    let inquiries = asked.count();
    assert!((4..=21).contains(&inquiries), "{inquiries}");
}

#[test]
fn a_new_coordinator_restores_a_member_that_was_marked_earlier() {
    let mut bench = Bench::new(50, 5);
    bench.marked_in_view(20);
    bench.marked_in_view(20);
    assert_eq!(bench.planned.len(), 1, "only one case is opened");
    bench.run(at(1_000));
    assert_eq!(bench.restored().len(), 1);
}

#[test]
fn a_mark_committed_in_the_next_term_is_still_restored() {
    // The new term starts before the commit, with or without a case of its own for the member.
    for accusers in 0..3 {
        let mut bench = Bench::new(50, 5);
        for by in 0..accusers {
            bench.report(at(0), 18 + 4 * by, 20, ProbeFailure::CutOff);
        }
        bench.run(at(1));
        bench.marked_in_view(20);
        bench.run(at(60_000));
        assert_eq!(bench.restored().len(), 1, "{accusers} accusers");
        assert!(bench.arbitration.open_case(&name(20)).is_none());
        assert!(bench.gone().is_empty());
    }
}

#[test]
fn a_committed_restoration_closes_the_case() {
    let mut bench = Bench::new(50, 5);
    bench.marked_in_view(20);
    bench
        .arbitration
        .on_restored(&name(20), INSTANCE, bench.now);
    assert!(bench.arbitration.open_case(&name(20)).is_none());
    bench.run(at(60_000));
    assert!(bench.restored().is_empty(), "it was restored before");
}

#[test]
fn slow_witnesses_do_not_remove_a_member_that_answers_the_coordinator() {
    let mut bench = Bench::new(50, 5);
    for buddy in [17, 18, 19, 21, 22, 23] {
        bench.set(buddy, Condition::Slow);
    }
    bench.report(at(0), 19, 20, ProbeFailure::Stalled);
    bench.run(at(90_000));
    assert!(bench.cuts.is_empty(), "{:?}", bench.cuts);
}

#[test]
fn a_refutation_restarts_the_stall_timeout_of_a_marked_member() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Stalled(at(10_000)));
    bench.marked_in_view(20);
    bench.refute(at(5_000), 20);
    bench.run(at(60_000));
    assert!(bench.gone().is_empty(), "{:?}", bench.convicted());
}
