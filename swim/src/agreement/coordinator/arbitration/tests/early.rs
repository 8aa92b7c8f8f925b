//! Tests of inquiries that start at a missed ack, and of witnesses that do not answer.

use super::harness::{Bench, Condition, at, name};
use crate::base::ProbeFailure;

/// Fifty members, of which `n0020` is cut off.
fn cut_off() -> Bench {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::CutOff);
    bench
}

#[test]
fn the_witnesses_probe_while_the_accusers_round_runs() {
    let mut bench = cut_off();
    bench.miss_ack(at(0), 19, 20);
    bench.report(at(450), 19, 20, ProbeFailure::CutOff);
    bench.run(at(449));
    assert!(bench.gone().is_empty());
    let asked = bench.asked.len();
    bench.run(at(455));
    assert_eq!(bench.gone(), [20]);
    assert_eq!(bench.asked.len(), asked, "nobody is asked twice");
}

#[test]
fn witnesses_alone_convict_nobody() {
    let mut bench = cut_off();
    bench.miss_ack(at(0), 19, 20);
    bench.run(at(30_000));
    assert!(bench.asked.len() > 5);
    assert!(bench.cuts.is_empty());
    assert_eq!(bench.arbitration.poll_timeout(), None);
}

#[test]
fn a_late_report_gets_fresh_witnesses() {
    let mut bench = cut_off();
    bench.miss_ack(at(0), 19, 20);
    bench.set_at(at(480), 20, Condition::Well);
    bench.report(at(600), 19, 20, ProbeFailure::CutOff);
    bench.run(at(30_000));
    assert!(bench.cuts.is_empty());
}

#[test]
fn a_refutation_discards_the_early_results() {
    let mut bench = cut_off();
    bench.miss_ack(at(0), 19, 20);
    bench.set_at(at(460), 20, Condition::Well);
    bench.refute(at(460), 20);
    bench.report(at(470), 19, 20, ProbeFailure::CutOff);
    bench.run(at(30_000));
    assert!(bench.cuts.is_empty());
}

#[test]
fn false_alarms_cost_one_inquiry_a_second() {
    let mut bench = Bench::new(1000, 5);
    for turn in 0..900 {
        bench.miss_ack(at(turn as u64 * 10), turn + 1, turn + 2);
    }
    bench.run(at(10_000));
    let own = bench.asked.iter().filter(|(_, by, _)| *by == name(0));
    assert_eq!(own.count(), 9);
}

#[test]
fn a_conviction_waits_for_a_host_that_has_only_missed_an_ack() {
    let mut bench = cut_off();
    bench.set(40, Condition::CutOff);
    bench.report(at(0), 19, 20, ProbeFailure::CutOff);
    bench.miss_ack(at(400), 39, 40);
    bench.report(at(850), 39, 40, ProbeFailure::CutOff);
    bench.run(at(860));
    assert_eq!((bench.gone(), bench.cuts.len()), (vec![20, 40], 1));
}

/// The accuser and the coordinator fail to reach a healthy member, and the requests to all other
/// witnesses are lost.
#[test]
fn a_burst_of_loss_convicts_nobody() {
    for lasts in [400, 1_200, 3_000] {
        let mut bench = cut_off();
        for member in (1..50).filter(|member| *member != 20) {
            bench.set(member, Condition::Mute);
        }
        (1..50).for_each(|member| bench.set_at(at(lasts), member, Condition::Well));
        bench.report(at(0), 19, 20, ProbeFailure::CutOff);
        bench.run(at(30_000));
        assert!(bench.gone().is_empty(), "a burst of {lasts} ms");
    }
}
