//! Tests of the readmission of removed members.

use super::harness::{Bench, Condition, INSTANCE, at, ms, name, secs};
use crate::agreement::coordinator::arbitration::readmission::wait;
use crate::agreement::coordinator::arbitration::{Report, removals_after};
use crate::base::ProbeFailure;
use crate::members::Instance;

#[test]
fn each_removal_makes_the_wait_longer() {
    let table = [
        (0, 5),
        (1, 5),
        (2, 30),
        (3, 120),
        (4, 300),
        (5, 300),
        (255, 300),
    ];
    for (removals, seconds) in table {
        assert_eq!(
            wait(secs(5), removals),
            secs(seconds),
            "{removals} removals"
        );
    }
}

#[test]
fn an_hour_in_the_view_resets_the_removal_count() {
    let table = [
        (0, 10, 1),
        (1, 10, 2),
        (2, 3_599, 3),
        (2, 3_600, 1),
        (255, 10, 255),
        (255, 9_999, 1),
    ];
    for (before, up_for, after) in table {
        assert_eq!(removals_after(before, secs(up_for)), after);
    }
}

#[test]
fn a_reachable_candidate_is_readmitted_after_the_wait() {
    for (removals, seconds) in [(1, 5), (2, 30), (3, 120), (4, 300)] {
        let mut bench = Bench::new(50, 5);
        bench.candidate(20, removals);
        bench.run(at(seconds * 1_000 - 1));
        assert!(bench.readmitted.is_empty(), "{removals} removals");
        bench.run(at(seconds * 1_000 + 100));
        let readmitted: Vec<_> = bench.readmitted.iter().map(|(_, name)| name).collect();
        assert_eq!(readmitted, [&name(20)], "{removals} removals");
        bench.run(at(seconds * 3_000));
        assert_eq!(bench.readmitted.len(), 1, "reported once");
    }
}

#[test]
fn an_outage_restarts_the_wait() {
    let mut bench = Bench::new(50, 5);
    bench.candidate(20, 2);
    bench.set_at(at(14_000), 20, Condition::Deaf);
    bench.set_at(at(20_000), 20, Condition::Well);
    bench.run(at(45_000));
    assert!(bench.readmitted.is_empty());
    bench.run(at(60_000));
    assert_eq!(bench.readmitted.len(), 1);
}

#[test]
fn a_member_whose_link_flaps_every_20_s_is_readmitted_only_once() {
    let mut bench = Bench::new(50, 5);
    let flaps: Vec<u64> = (0..20).collect();
    for flap in &flaps {
        bench.set_at(at(flap * 40_000), 20, Condition::Deaf);
        bench.set_at(at(flap * 40_000 + 20_000), 20, Condition::Well);
    }
    // It was removed in its first outage. It can still send, so it keeps asking for readmission.
    let mut removals = 1;
    for second in 1..800 {
        bench.run(at(second * 1_000));
        if bench.readmitted.len() == usize::from(removals) {
            let back = bench.now;
            bench.arbitration.on_admitted(&name(20), back);
            // It is removed again in the next outage.
            let next = (back.as_nanos() / 40_000_000_000 + 1) * 40_000 + 3_000;
            bench.run(at(next));
            removals += 1;
        }
        bench.candidate(20, removals);
    }
    assert_eq!(bench.readmitted.len(), 1);
    assert!(bench.readmitted[0].0 >= at(25_000) && bench.readmitted[0].0 <= at(28_000));
}

#[test]
fn one_faulty_observer_keeps_nobody_out() {
    let mut bench = Bench::new(50, 5);
    bench.set(19, Condition::Liar);
    bench.candidate(20, 1);
    for half in 0..10 {
        bench.run(at(half * 500 + 250));
        let report = Report {
            subject: name(20),
            instance: Instance(INSTANCE.0 + 1),
            by: name(19),
            silence: ProbeFailure::CutOff,
            health: 0,
        };
        assert!(
            !bench.arbitration.on_report(report, bench.now),
            "it opens no case"
        );
        bench.candidate(20, 1);
    }
    // The last check starts when the wait is over, or when the previous check ends.
    bench.run(at(6_000));
    assert_eq!(bench.readmitted.len(), 1);
}

#[test]
fn without_witnesses_a_report_restarts_the_wait() {
    let mut bench = Bench::new(50, 5);
    assert!(
        bench
            .arbitration
            .on_candidate(&name(20), INSTANCE, 1, bench.now)
    );
    bench.run(at(3_000));
    let report = Report {
        subject: name(20),
        instance: INSTANCE,
        by: name(19),
        silence: ProbeFailure::CutOff,
        health: 0,
    };
    bench.arbitration.on_report(report, bench.now);
    bench.run(at(7_900));
    assert!(bench.readmitted.is_empty());
    bench.run(at(8_100));
    assert_eq!(bench.readmitted.len(), 1);
}

#[test]
fn a_silent_unreachable_candidate_is_forgotten() {
    let mut bench = Bench::new(50, 5);
    bench.candidate(20, 1);
    bench.set_at(at(1_500), 20, Condition::CutOff);
    bench.run(at(40_000));
    assert_eq!(bench.arbitration.poll_timeout(), None);
    assert!(bench.readmitted.is_empty());
    // When it responds again, it is a new candidate.
    bench.set(20, Condition::Well);
    bench.candidate(20, 1);
    bench.run(at(45_100));
    assert_eq!(bench.readmitted.len(), 1);
}

#[test]
fn a_candidate_is_not_readmitted_if_no_witness_answers() {
    let mut bench = Bench::new(10, 3);
    for witness in 0..10 {
        bench.set(witness, Condition::Mute);
    }
    bench.candidate(5, 1);
    for second in 1..20 {
        bench.run(at(second * 1_000));
        bench.candidate(5, 1);
    }
    assert!(bench.readmitted.is_empty());
}

#[test]
fn a_candidate_is_probed_at_a_bounded_rate() {
    let mut bench = Bench::new(50, 5);
    bench.candidate(20, 4);
    for second in 1..300 {
        bench.run(at(second * 1_000));
        bench.candidate(20, 4);
    }
    let asked = bench.asked.len();
    assert!((60..=4 * 62).contains(&asked), "{asked}");
    bench.run(at(300_000) + ms(10));
    assert_eq!(bench.readmitted.len(), 1);
}

#[test]
fn a_newer_instance_of_a_candidate_restarts_the_wait() {
    let mut bench = Bench::new(50, 5);
    bench.candidate(20, 1);
    bench.run(at(4_000));
    assert!(
        bench
            .arbitration
            .on_candidate(&name(20), Instance(99), 1, bench.now)
    );
    assert!(
        !bench
            .arbitration
            .on_candidate(&name(20), Instance(98), 1, bench.now)
    );
    bench.plan_probes(&name(20));
    bench.run(at(8_900));
    assert!(bench.readmitted.is_empty());
    bench.run(at(9_100));
    assert_eq!(bench.readmitted.len(), 1);
}
