//! Tests of the three kinds of failure (refused, cut off and stalled), and of refutations.

use super::harness::{Bench, Condition, INSTANCE, at, ms, name};
use crate::agreed_state::{Finding, Reason, Testimony};
use crate::agreement::coordinator::arbitration::Ruling;
use crate::base::ProbeFailure;
use crate::members::Instance;

#[test]
fn a_killed_process_is_convicted_within_two_round_trips() {
    for silence in [ProbeFailure::Refused, ProbeFailure::Replaced] {
        let mut bench = Bench::new(50, 5);
        bench.set(20, Condition::Killed);
        bench.buddies_report(at(0), 20, silence, ms(1));
        bench.run(at(10_000));
        let convicted = bench.convicted();
        assert_eq!(convicted.len(), 1);
        assert_eq!(convicted[0].1, 20);
        assert!(convicted[0].0 <= at(10), "{:?}", convicted[0].0);
    }
}

#[test]
fn a_killed_process_does_not_wait_for_a_mute_witness() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Killed);
    bench.set(21, Condition::Mute);
    bench.report(at(0), 19, 20, ProbeFailure::Refused);
    bench.run(at(10_000));
    let convicted = bench.convicted();
    assert_eq!(convicted.len(), 1);
    assert!(convicted[0].0 <= at(60), "{:?}", convicted[0].0);
}

#[test]
fn the_evidence_records_who_found_what_and_when() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Killed);
    bench.set(23, Condition::Mute);
    bench.report(at(1_000), 19, 20, ProbeFailure::Refused);
    bench.run(at(1_002));
    let so_far = bench
        .arbitration
        .open_case(&name(20))
        .expect("a case is open");
    assert_eq!(so_far.testimonies[0].by, name(19));
    bench.run(at(5_000));
    let Some((_, rulings)) = bench.cuts.first() else {
        panic!("it is convicted");
    };
    let [
        Ruling::Convict {
            name: of,
            instance,
            evidence,
        },
    ] = rulings.as_slice()
    else {
        panic!("it is convicted alone: {rulings:?}");
    };
    assert_eq!((of, *instance), (&name(20), INSTANCE));
    assert_eq!(evidence.reason, Reason::Unreached);
    let first = &evidence.testimonies[0];
    assert_eq!(
        (&first.by, first.asked, first.after_ms),
        (&name(19), false, 0)
    );
    assert_eq!(first.finding, Finding::Unreached(ProbeFailure::Refused));
    // No other buddy reported the exit, so witnesses are asked after 20 ms. One of them is enough.
    let told = |observation: &&Testimony| observation.asked && observation.weight == 100;
    let witness = evidence.testimonies.iter().find(told);
    assert_eq!(witness.expect("one was asked").after_ms, 21);
    let mute = evidence.testimonies.last().expect("there are testimonies");
    assert_eq!(
        (&mute.by, mute.finding, mute.weight),
        (&name(23), Finding::NoTestimony, 0)
    );
    assert_eq!(evidence.took_ms, 21);
}

#[test]
fn a_cut_off_host_is_convicted_by_the_rounds_of_witnesses() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::CutOff);
    bench.report(at(0), 19, 20, ProbeFailure::CutOff);
    bench.report(at(10), 21, 20, ProbeFailure::CutOff);
    bench.run(at(400));
    assert!(bench.cuts.is_empty(), "the witnesses probe first");
    bench.run(at(10_000));
    let convicted = bench.convicted();
    assert_eq!(convicted.len(), 1);
    assert!(convicted[0].0 <= at(500), "{:?}", convicted[0].0);
}

#[test]
fn silent_witnesses_are_replaced() {
    let mut bench = Bench::new(50, 5);
    bench.set(30, Condition::CutOff);
    for witness in bench.buddies(&name(30)) {
        bench.set(super::harness::number(&witness), Condition::CutOff);
    }
    // The only accuser is not a buddy, and most of the witnesses are cut off too.
    bench.report(at(0), 10, 30, ProbeFailure::CutOff);
    bench.run(at(20_000));
    assert!(
        bench.gone().contains(&30),
        "completeness: {:?}",
        bench.gone()
    );
}

#[test]
fn the_voters_are_asked_when_all_witnesses_are_gone() {
    let mut bench = Bench::new(50, 5);
    for gone in 3..50 {
        bench.set(gone, Condition::Mute);
    }
    bench.set(30, Condition::CutOff);
    bench.report(at(0), 0, 30, ProbeFailure::CutOff);
    bench.run(at(1_200));
    assert!(bench.gone().is_empty());
    bench.run(at(1_400));
    assert_eq!(bench.gone(), [30]);
}

#[test]
fn the_evidence_of_a_long_case_keeps_the_first_report() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Stalled(at(1_000_000)));
    bench.report(at(0), 19, 20, ProbeFailure::Stalled);
    // The first accuser later reports a different finding.
    bench.report(at(4_000), 19, 20, ProbeFailure::CutOff);
    bench.run(at(30_000));
    let rulings = bench.cuts.iter().flat_map(|(_, rulings)| rulings);
    let evidence = rulings.filter_map(|ruling| match ruling {
        Ruling::Convict { evidence, .. } => Some(evidence),
        Ruling::MarkUnreachable { .. } | Ruling::Restore { .. } => None,
    });
    let evidence: Vec<_> = evidence.collect();
    let first = &evidence[0].testimonies[0];
    assert_eq!(
        (&first.by, first.asked, first.after_ms),
        (&name(19), false, 0)
    );
    assert_eq!(first.finding, Finding::Unreached(ProbeFailure::Stalled));
    assert!(evidence[0].took_ms > 5_000, "{}", evidence[0].took_ms);
}

#[test]
fn a_stalled_process_that_resumes_is_acquitted() {
    for pause in [1_000, 3_000] {
        for refutes in [true, false] {
            let mut bench = Bench::new(50, 5);
            bench.set(20, Condition::Stalled(at(pause)));
            bench.buddies_report(at(0), 20, ProbeFailure::Stalled, ms(5));
            if refutes {
                bench.refute(at(pause + 2), 20);
            }
            bench.run(at(30_000));
            assert!(bench.cuts.is_empty(), "{pause} {refutes}: {:?}", bench.cuts);
            assert!(bench.arbitration.open_case(&name(20)).is_none());
        }
    }
}

#[test]
fn a_refutation_ends_the_wait_for_a_stalled_process() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Stalled(at(1_500)));
    bench.buddies_report(at(0), 20, ProbeFailure::Stalled, ms(5));
    bench.run(at(1_500));
    assert!(bench.arbitration.open_case(&name(20)).is_some());
    bench.refute(at(1_502), 20);
    bench.run(at(1_600));
    assert!(bench.arbitration.open_case(&name(20)).is_none());
}

#[test]
fn a_process_that_stays_stalled_is_convicted_by_a_second_inquiry() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Stalled(at(1_000_000)));
    bench.buddies_report(at(0), 20, ProbeFailure::Stalled, ms(5));
    bench.run(at(30_000));
    let convicted = bench.convicted();
    assert_eq!(convicted.len(), 1);
    // The unanswered ping was sent at least a quarter of a second before the first report.
    assert!(convicted[0].0 >= at(5_750), "{:?}", convicted[0].0);
    assert!(convicted[0].0 <= at(6_350), "{:?}", convicted[0].0);
    let mut asked = bench.asked.iter().filter(|(when, _, _)| *when >= at(5_750));
    assert!(asked.by_ref().count() >= 7, "all were asked again");
}

#[test]
fn the_stall_timeout_survives_a_lease_gap() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Stalled(at(1_000_000)));
    bench.buddies_report(at(0), 20, ProbeFailure::Stalled, ms(5));
    bench.run(at(5_000));
    bench.recheck_cases(at(5_000));
    bench.run(at(6_350));
    assert_eq!(bench.gone(), [20]);
}

#[test]
fn a_pending_conviction_is_rechecked_after_a_lease_gap() {
    let mut bench = Bench::new(50, 5);
    bench.commits = false;
    bench.set(20, Condition::Killed);
    bench.buddies_report(at(0), 20, ProbeFailure::Refused, ms(1));
    bench.run(at(500));
    assert_eq!(bench.gone(), [20]);
    // It responds again before the ruling is committed.
    bench.set(20, Condition::Well);
    bench.recheck_cases(at(600));
    bench.run(at(3_000));
    assert_eq!(bench.gone(), [20], "nothing more was decided");
    assert!(bench.arbitration.open_case(&name(20)).is_none());
}

#[test]
fn a_timed_out_witness_is_not_awaited_after_a_lease_gap() {
    let mut bench = Bench::new(50, 5);
    bench.commits = false;
    bench.set(20, Condition::CutOff);
    // This witness has failed too, which nobody has noticed.
    bench.set(21, Condition::Mute);
    bench.report(at(0), 19, 20, ProbeFailure::CutOff);
    bench.run(at(1_400));
    assert_eq!(bench.convicted().len(), 1, "after the full timeout");
    bench.recheck_cases(at(1_400));
    bench.run(at(1_910));
    assert_eq!(bench.convicted().len(), 2, "two rounds are enough");
}

#[test]
fn a_witness_keeps_its_deadline_across_a_lease_gap() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::CutOff);
    bench.set(21, Condition::Mute);
    bench.report(at(0), 19, 20, ProbeFailure::CutOff);
    bench.run(at(200));
    bench.recheck_cases(at(200));
    bench.run(at(1_250));
    assert!(bench.gone().is_empty(), "one witness has not answered");
    bench.run(at(1_350));
    assert_eq!(bench.gone(), [20]);
}

#[test]
fn testimonies_are_listed_in_order_of_arrival() {
    // Witnesses probe a marked member before anyone accuses it.
    let mut bench = Bench::new(50, 5);
    bench.set(21, Condition::Mute);
    bench.marked_in_view(20);
    bench.report(at(100), 30, 20, ProbeFailure::Stalled);
    bench.report(at(200), 30, 20, ProbeFailure::Stalled);
    bench.run(at(300));
    let case = bench
        .arbitration
        .open_case(&name(20))
        .expect("21 is waited for");
    let times: Vec<u32> = case
        .testimonies
        .iter()
        .map(|observation| observation.after_ms)
        .collect();
    assert!(
        times.is_sorted() && times.contains(&100) && times.contains(&200),
        "{times:?}"
    );
    assert!(times.iter().any(|time| *time < 100), "{times:?}");
}

#[test]
fn repeated_short_pauses_do_not_add_up() {
    // It stalls for 2 s in every 2.5 s, and only one refutation arrives.
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Stalled(at(2_000)));
    for cycle in 1..20 {
        let begins = cycle * 2_500;
        bench.set_at(at(begins), 20, Condition::Stalled(at(begins + 2_000)));
    }
    bench.buddies_report(at(0), 20, ProbeFailure::Stalled, ms(5));
    bench.refute(at(4_490), 20);
    bench.run(at(8_000));
    assert!(bench.gone().is_empty(), "{:?}", bench.gone());
}

#[test]
fn a_stalled_process_that_is_killed_is_convicted_immediately() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::Stalled(at(1_000_000)));
    bench.buddies_report(at(0), 20, ProbeFailure::Stalled, ms(5));
    bench.set_at(at(2_000), 20, Condition::Killed);
    bench.buddies_report(at(2_001), 20, ProbeFailure::Refused, ms(1));
    bench.run(at(10_000));
    let convicted = bench.convicted();
    assert_eq!(convicted.len(), 1);
    assert!(convicted[0].0 <= at(2_100), "{:?}", convicted[0].0);
}

#[test]
fn a_refutation_prevents_a_conviction_in_the_same_inquiry() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::CutOff);
    bench.report(at(0), 19, 20, ProbeFailure::CutOff);
    bench.refute(at(100), 20);
    bench.run(at(1_000));
    assert!(bench.gone().is_empty());
    // A second inquiry confirms the failure.
    bench.run(at(3_000));
    assert_eq!(bench.gone(), [20]);
}

#[test]
fn a_refutation_cancels_a_held_conviction() {
    let mut bench = Bench::new(50, 5);
    // Another case, whose witnesses are slow, holds the conviction.
    bench.set(40, Condition::CutOff);
    bench.report(at(0), 39, 40, ProbeFailure::CutOff);
    bench.report(at(0), 41, 40, ProbeFailure::CutOff);
    bench.set(20, Condition::Killed);
    bench.report(at(100), 19, 20, ProbeFailure::Refused);
    bench.set_at(at(150), 20, Condition::Well);
    bench.refute(at(200), 20);
    bench.run(at(5_000));
    assert_eq!(bench.gone(), [40]);
}

#[test]
fn an_accuser_is_refuted_by_the_subject_without_witnesses() {
    let mut bench = Bench::new(50, 5);
    for witness in 0..50 {
        bench.set(witness, Condition::Mute);
    }
    bench.report(at(0), 7, 20, ProbeFailure::CutOff);
    bench.refute(at(10), 20);
    bench.run(at(20_000));
    assert!(bench.cuts.is_empty());
}

#[test]
fn a_newer_instance_or_a_leave_closes_a_case() {
    let mut bench = Bench::new(50, 5);
    for witness in 0..50 {
        bench.set(witness, Condition::Mute);
    }
    bench.report(at(0), 19, 20, ProbeFailure::CutOff);
    bench.report(at(0), 19, 21, ProbeFailure::CutOff);
    bench.run(at(10));
    bench.arbitration.on_admitted(&name(20), bench.now);
    bench.arbitration.on_gone(&name(21), bench.now);
    assert!(bench.arbitration.open_case(&name(20)).is_none());
    assert!(bench.arbitration.open_case(&name(21)).is_none());
    assert_eq!(bench.arbitration.poll_timeout(), None);
}

#[test]
fn reports_about_another_instance_do_not_count() {
    let mut bench = Bench::new(10, 3);
    bench.set(4, Condition::Mute);
    bench.report(at(0), 3, 4, ProbeFailure::Refused);
    bench.run(at(0));
    let before = bench
        .arbitration
        .open_case(&name(4))
        .map(|file| file.testimonies);
    let other = Instance(9);
    let refused = Finding::Unreached(ProbeFailure::Refused);
    (bench.arbitration).on_probe_report(&name(4), other, &name(5), refused, 0, bench.now);
    let after = bench
        .arbitration
        .open_case(&name(4))
        .map(|file| file.testimonies);
    assert_eq!(before, after);
    // Reports about a removed instance do not count either.
    bench.arbitration.on_removed(&name(4), INSTANCE, bench.now);
    bench.report(at(10), 3, 4, ProbeFailure::Refused);
    bench.run(at(20));
    assert!(bench.arbitration.open_case(&name(4)).is_none());
}

#[test]
fn a_witness_that_is_gone_is_not_waited_for() {
    let mut bench = Bench::new(50, 5);
    bench.set(20, Condition::CutOff);
    bench.set(21, Condition::Mute);
    bench.report(at(0), 19, 20, ProbeFailure::CutOff);
    bench.run(at(100));
    bench.arbitration.on_gone(&name(21), bench.now);
    bench.run(at(600));
    assert_eq!(bench.gone(), [20]);
}

#[test]
fn a_ruling_that_is_never_committed_is_rechecked() {
    let mut bench = Bench::new(50, 5);
    bench.commits = false;
    bench.set(20, Condition::Killed);
    bench.buddies_report(at(0), 20, ProbeFailure::Refused, ms(1));
    bench.run(at(9_900));
    assert_eq!(bench.gone(), [20]);
    bench.run(at(10_200));
    assert_eq!(bench.gone(), [20, 20]);
    // The member may have recovered in the meantime.
    bench.set(20, Condition::Well);
    bench.run(at(60_000));
    assert_eq!(bench.gone(), [20, 20]);
}

#[test]
fn with_two_members_the_coordinators_probe_decides() {
    let mut bench = Bench::new(2, 1);
    bench.set(1, Condition::Killed);
    bench.report(at(0), 0, 1, ProbeFailure::Refused);
    bench.run(at(2_000));
    assert_eq!(bench.gone(), [1]);
    // The stall timeout applies with two members too.
    let mut bench = Bench::new(2, 1);
    bench.set(1, Condition::Stalled(at(4_000)));
    bench.report(at(0), 0, 1, ProbeFailure::Stalled);
    bench.run(at(20_000));
    assert!(bench.cuts.is_empty());
}
