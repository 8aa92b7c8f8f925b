//! Tests of how much accusers are trusted, and how much work a faulty one can cause.

use super::harness::{Bench, Condition, at, ms, name, number};
use crate::base::ProbeFailure;

#[test]
fn an_observer_that_reports_everybody_convicts_nobody_and_costs_little() {
    let mut bench = Bench::new(50, 5);
    for round in 0..600 {
        bench.report(
            at(round * 100),
            7,
            8 + (round as usize * 5) % 41,
            ProbeFailure::CutOff,
        );
    }
    bench.run(at(60_000));
    assert!(bench.cuts.is_empty(), "{:?}", bench.cuts);
    let (mine, others): (Vec<_>, Vec<_>) =
        (bench.asked.iter()).partition(|(_, witness, _)| number(witness) == 0);
    assert!(
        others.len() <= 9,
        "its reports open only one case: {}",
        others.len()
    );
    assert!(
        mine.len() <= 4 * 60 + 2,
        "too many coordinator probes: {}",
        mine.len()
    );
    assert!(
        mine.len() >= 60,
        "too few coordinator probes: {}",
        mine.len()
    );
}

#[test]
fn a_burst_from_one_accuser_opens_few_cases() {
    let mut bench = Bench::new(100, 5);
    // No witness answers, so that no case is cleared in the meantime.
    for number in 0..100 {
        bench.set(number, Condition::Mute);
    }
    for subject in 1..90 {
        bench.report(at(0), 95, subject, ProbeFailure::Refused);
    }
    bench.run(at(10));
    let asked = bench.asked.iter();
    let others = asked.filter(|(_, witness, _)| number(witness) != 0).count();
    assert!(others <= 8 * 8, "{others} were asked");
    bench.run(at(30_000));
    assert!(bench.gone().is_empty());
}

#[test]
fn one_faulty_observer_convicts_nobody_whatever_its_weight() {
    let mut bench = Bench::new(10, 3);
    // No witness answers.
    for number in 0..10 {
        bench.set(number, Condition::Mute);
    }
    for round in 0..30 {
        bench.report(at(round * 1000), 4, 5, ProbeFailure::Refused);
    }
    bench.run(at(60_000));
    assert!(bench.cuts.is_empty());
}

#[test]
fn a_starved_accuser_among_three_counts_little() {
    // The accuser has 20 of 120 in weight, so the member counts as reached.
    let mut bench = Bench::new(3, 3);
    bench.report_with_health(at(0), 1, 2, ProbeFailure::CutOff, 8);
    bench.run(at(5_000));
    assert!(bench.cuts.is_empty());
    assert!(bench.arbitration.open_case(&name(2)).is_none());
    // A healthy accuser has half of the weight. As a witness, it fails to reach the member too.
    let mut bench = Bench::new(3, 3);
    bench.set(1, Condition::Liar);
    bench.report(at(0), 1, 2, ProbeFailure::CutOff);
    bench.run(at(500));
    assert!(bench.arbitration.open_case(&name(2)).is_some());
    bench.run(at(5_000));
    assert!(bench.cuts.is_empty());
}

#[test]
fn a_deaf_member_that_accuses_its_buddies_is_removed_alone() {
    for spread in [0, 20, 300, 1000] {
        let mut bench = Bench::new(12, 3);
        bench.set(6, Condition::Deaf);
        for (turn, buddy) in bench.buddies(&name(6)).iter().enumerate() {
            let when = at(100 + turn as u64 * spread);
            bench.report(when, 6, number(buddy), ProbeFailure::CutOff);
            bench.report(when + ms(7), number(buddy), 6, ProbeFailure::CutOff);
        }
        bench.run(at(30_000));
        assert_eq!(bench.gone(), [6], "spread {spread}");
        assert!(bench.marked().is_empty(), "spread {spread}");
    }
}

#[test]
fn three_deaf_members_of_ten_get_nobody_else_removed() {
    let mut bench = Bench::new(10, 3);
    for deaf in [4, 6, 8] {
        bench.set(deaf, Condition::Deaf);
    }
    for deaf in [4, 6, 8] {
        for (turn, buddy) in bench.buddies(&name(deaf)).iter().enumerate() {
            let when = at(100 + turn as u64 * 150 + deaf as u64 * 11);
            bench.report(when, deaf, number(buddy), ProbeFailure::CutOff);
            if ![4, 6, 8].contains(&number(buddy)) {
                bench.report(when + ms(60), number(buddy), deaf, ProbeFailure::CutOff);
            }
        }
    }
    bench.run(at(40_000));
    let mut gone = bench.gone();
    gone.sort_unstable();
    assert_eq!(gone, [4, 6, 8]);
}

#[test]
fn a_refuted_accuser_counts_if_the_coordinator_confirms_it() {
    let mut bench = Bench::new(50, 5);
    bench.report(at(0), 7, 20, ProbeFailure::CutOff);
    bench.run(at(1_000));
    assert!(
        bench.arbitration.open_case(&name(20)).is_none(),
        "acquitted"
    );
    bench.set(30, Condition::Killed);
    bench.report(at(2_000), 7, 30, ProbeFailure::Refused);
    bench.run(at(3_000));
    assert_eq!(bench.gone(), [30]);
}

#[test]
fn a_refuted_accuser_counts_if_a_second_accuser_confirms_it() {
    let mut bench = Bench::new(50, 5);
    bench.report(at(0), 7, 20, ProbeFailure::CutOff);
    bench.run(at(1_000));
    let before = bench.asked.len();
    // The coordinator's own probe gives no result.
    bench.set(0, Condition::Mute);
    bench.set(30, Condition::Killed);
    bench.report(at(2_000), 7, 30, ProbeFailure::Refused);
    bench.run(at(2_100));
    assert_eq!(
        bench.asked.len(),
        before + 1,
        "only this coordinator is asked"
    );
    bench.report(at(2_200), 31, 30, ProbeFailure::Refused);
    bench.run(at(3_000));
    assert_eq!(bench.gone(), [30]);
}

#[test]
fn a_refuted_accuser_is_trusted_again_after_a_minute() {
    let asked_after = |wait: u64| {
        let mut bench = Bench::new(50, 5);
        bench.report(at(0), 7, 20, ProbeFailure::CutOff);
        bench.report(at(wait), 7, 21, ProbeFailure::CutOff);
        bench.run(at(wait - 1));
        let before = bench.asked.len();
        bench.run(at(wait + 100));
        bench.asked.len() - before
    };
    assert_eq!(asked_after(50_000), 1);
    assert!(asked_after(61_000) >= 7);
}

#[test]
fn accusers_of_a_real_pause_stay_trusted() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Stalled(at(2_000)));
    bench.buddies_report(at(0), 20, ProbeFailure::Stalled, ms(5));
    bench.refute(at(2_001), 20);
    bench.run(at(3_000));
    assert!(
        bench.arbitration.open_case(&name(20)).is_none(),
        "acquitted"
    );
    // One of those accusers can still open a case alone.
    let before = bench.asked.len();
    bench.report(at(4_000), 19, 25, ProbeFailure::CutOff);
    bench.run(at(4_100));
    assert!(bench.asked.len() >= before + 7);
}

#[test]
fn reports_about_oneself_or_the_coordinator_are_ignored() {
    let mut bench = Bench::new(10, 3);
    bench.report(at(0), 4, 4, ProbeFailure::Refused);
    bench.report(at(0), 4, 0, ProbeFailure::Refused);
    bench.report(at(0), 5, 0, ProbeFailure::Refused);
    bench.run(at(10_000));
    assert!(bench.asked.is_empty() && bench.cuts.is_empty());
}
