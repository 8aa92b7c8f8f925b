//! Tests that the arbitration's state is bounded.

use super::harness::{Bench, INSTANCE, at, name};
use crate::agreement::coordinator::arbitration::{Order, ProbePlan, Report, Ruling};
use crate::base::{ProbeFailure, limits};
use crate::members::{Instance, Name};

fn report(by: usize, subject: usize) -> Report {
    Report {
        subject: name(subject),
        instance: INSTANCE,
        by: name(by),
        silence: ProbeFailure::CutOff,
        health: 0,
    }
}

#[test]
fn cases_have_a_maximum() {
    let mut bench = Bench::new(9_999, 5);
    assert!(bench.arbitration.on_report(report(5_000, 1), at(0)));
    // Reports get slower as cases accumulate, so most cases are cloned from the first.
    let first = bench.arbitration.cases[&name(1)].clone();
    let like_it = (2..=limits::CASES - 50).map(|subject| (name(subject), first.clone()));
    bench.arbitration.cases.extend(like_it);
    let mut opened = 0;
    for turn in limits::CASES - 50..limits::CASES + 100 {
        let report = report(5_000 + turn % 4_000, turn + 1);
        opened += usize::from(bench.arbitration.on_report(report, at(0)));
    }
    assert_eq!((opened, bench.arbitration.take_dropped()), (50, 100));
    bench.arbitration.check_invariants();
}

#[test]
fn witnesses_observers_and_testimonies_have_maxima() {
    let mut bench = Bench::new(500, 5);
    assert!(bench.arbitration.on_report(report(1, 400), at(0)));
    let witnesses: Vec<Name> = (2..200).map(name).collect();
    let plan = ProbePlan {
        witnesses,
        voters: (0..50).map(name).collect(),
        members: 500,
    };
    bench.arbitration.plan_probes(&name(400), plan, at(0));
    let mut asked = Vec::new();
    while let Some(order) = bench.arbitration.poll_order() {
        if let Order::Ask { witness, .. } = order {
            asked.push(witness);
        }
    }
    assert_eq!(asked.len(), limits::WITNESSES);
    assert!(asked.contains(&name(0)), "this coordinator is always asked");
    for accuser in 201..400 {
        bench.arbitration.on_report(report(accuser, 400), at(1));
        bench.arbitration.check_invariants();
    }
    let file = bench.arbitration.open_case(&name(400)).expect("it is open");
    assert_eq!(file.testimonies.len(), limits::TESTIMONIES);
    let accusers = file
        .testimonies
        .iter()
        .filter(|observation| !observation.asked)
        .count();
    let most = limits::OBSERVERS - limits::WITNESSES - limits::VOTERS;
    assert_eq!(accusers, most, "failure reports are kept first");
}

#[test]
fn too_many_rulings_are_split_into_several_cuts() {
    let mut arbitration = Bench::new(10, 5).arbitration;
    let restored = |number| Ruling::Restore {
        name: name(number),
        instance: INSTANCE,
    };
    (arbitration.rulings).extend((0..=limits::CUT_CHANGES).map(restored));
    arbitration.finish(at(0));
    let parts = std::iter::from_fn(|| arbitration.poll_order()).map(|order| {
        let Order::Decide(cut) = order else {
            panic!("nobody is asked")
        };
        cut.len()
    });
    assert_eq!(parts.collect::<Vec<_>>(), [limits::CUT_CHANGES, 1]);
}

#[test]
fn candidates_have_a_maximum() {
    let mut bench = Bench::new(10, 3);
    for turn in 0..limits::CANDIDATES + 100 {
        let news = (bench.arbitration).on_candidate(&name(100 + turn), Instance(1), 1, at(0));
        assert_eq!(news, turn < limits::CANDIDATES);
    }
    bench.arbitration.check_invariants();
}

#[test]
fn refuted_accusers_have_a_maximum() {
    let mut bench = Bench::new(10, 3);
    for accuser in 0..limits::REFUTED + 200 {
        let when = at(accuser as u64 * 10);
        bench.report(when, 1_000 + accuser, 5, ProbeFailure::CutOff);
    }
    bench.run(at(20_000));
    bench.arbitration.check_invariants();
    assert!(bench.cuts.is_empty());
}
