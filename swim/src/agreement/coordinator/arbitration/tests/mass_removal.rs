//! Tests that removing more than a minority needs the voters' confirmation.

use super::harness::{Bench, Condition, at, ms, name, secs};
use crate::base::ProbeFailure;

/// Cuts off the members in `gone`, and schedules the reports about them.
fn cut_off(bench: &mut Bench, gone: &[usize]) {
    for subject in gone {
        bench.set(*subject, Condition::CutOff);
    }
    for (turn, subject) in gone.iter().enumerate() {
        let when = at(500 + turn as u64 * 13);
        bench.buddies_report(when, *subject, ProbeFailure::CutOff, ms(40));
        // A random probe by a remaining member detects it too.
        bench.report(when + ms(100), 0, *subject, ProbeFailure::CutOff);
    }
}

#[test]
fn half_of_the_cluster_is_removed_if_three_of_five_voters_confirm_it() {
    let mut bench = Bench::new(20, 5);
    let gone: Vec<usize> = [3, 4].into_iter().chain(10..20).collect();
    cut_off(&mut bench, &gone);
    bench.run(at(20_000));
    let mut removed = bench.gone();
    removed.sort_unstable();
    assert_eq!(removed, gone);
    let last = bench.cuts.last().map(|(when, _)| *when);
    assert!(last <= Some(at(8_000)), "{last:?}");
}

#[test]
fn half_of_the_cluster_is_not_removed_by_two_of_five_voters() {
    let mut bench = Bench::new(20, 5);
    let gone: Vec<usize> = [2, 3, 4].into_iter().chain(11..20).collect();
    cut_off(&mut bench, &gone);
    bench.run(at(50_000));
    assert!(bench.gone().len() <= 9, "a minority: {:?}", bench.gone());
}

#[test]
fn a_large_cluster_can_remove_half_of_its_members() {
    let mut bench = Bench::new(200, 5);
    let gone: Vec<usize> = (0..200).filter(|at| at % 2 == 1).collect();
    cut_off(&mut bench, &gone);
    bench.run(at(20_000));
    let mut removed = bench.gone();
    removed.sort_unstable();
    assert_eq!(removed, gone);
}

#[test]
fn removals_within_a_minute_add_up() {
    // Four of nine can be removed at once, but not a fifth within the same minute.
    let mut bench = Bench::new(9, 3);
    cut_off(&mut bench, &[5, 6, 7, 8]);
    bench.run(at(10_000));
    assert_eq!(bench.gone().len(), 4);
    // The other voters do not answer, but the remaining witnesses do.
    bench.set(1, Condition::Mute);
    bench.set(2, Condition::Mute);
    bench.set(4, Condition::CutOff);
    bench.report(at(11_000), 3, 4, ProbeFailure::CutOff);
    bench.run(at(55_000));
    assert_eq!(bench.gone().len(), 4, "{:?}", bench.gone());
    assert!(
        bench.arbitration.open_case(&name(4)).is_some(),
        "it is held"
    );
    // A minute later, the earlier removals no longer count.
    bench.run(at(75_000));
    assert_eq!(bench.gone().len(), 5);
}

#[test]
fn confirmation_by_the_voters_releases_a_held_conviction() {
    let mut bench = Bench::new(9, 3);
    cut_off(&mut bench, &[5, 6, 7, 8]);
    bench.run(at(10_000));
    bench.set(1, Condition::Mute);
    bench.set(4, Condition::CutOff);
    bench.report(at(11_000), 3, 4, ProbeFailure::CutOff);
    // Voter 2 and the coordinator are a majority.
    bench.run(at(14_000));
    assert_eq!(bench.gone().len(), 5);
}

#[test]
fn readmitted_members_do_not_count_as_removed() {
    let mut bench = Bench::new(9, 3);
    cut_off(&mut bench, &[5, 6, 7, 8]);
    bench.run(at(10_000));
    for back in [5, 6, 7, 8] {
        bench.arbitration.on_admitted(&name(back), bench.now);
        bench.set(back, Condition::Well);
    }
    bench.set(1, Condition::Mute);
    bench.set(2, Condition::Mute);
    bench.set(4, Condition::CutOff);
    bench.report(at(11_000), 3, 4, ProbeFailure::CutOff);
    bench.run(at(14_000));
    assert_eq!(bench.gone().len(), 5);
}

#[test]
fn a_deaf_coordinator_convicts_nobody() {
    let mut bench = Bench::new(20, 5);
    bench.set(0, Condition::Deaf);
    for round in 0..60 {
        bench.report(
            at(round * 1_000),
            0,
            1 + round as usize % 19,
            ProbeFailure::CutOff,
        );
    }
    bench.run(at(120_000));
    assert!(bench.cuts.is_empty(), "{:?}", bench.cuts);
    // It asks about only a few members, and backs off.
    let asked = bench.asked.len() as u64;
    let most = 8 * 14 * (secs(120).as_secs() / 4 + 4);
    assert!(asked <= most, "{asked} of {most}");
}

#[test]
fn a_coordinator_that_reaches_nobody_and_hears_the_others_convicts_nobody() {
    let mut bench = Bench::new(20, 5);
    bench.set(0, Condition::Liar);
    for round in 0..60 {
        bench.report(
            at(round * 1_000),
            0,
            1 + round as usize % 19,
            ProbeFailure::CutOff,
        );
    }
    bench.run(at(120_000));
    assert!(bench.cuts.is_empty(), "{:?}", bench.cuts);
}
