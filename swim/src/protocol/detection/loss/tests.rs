//! The figures of a window, and the judgement of them.

use std::time::Duration;

use super::judgement::{Judgement, Measurement};
use super::window::{Figures, SAMPLES, Sample, Window};
use crate::base::{StreamId, Time};
use crate::members::Name;

fn at(seconds: u64) -> Time {
    Time::ZERO + Duration::from_secs(seconds)
}

fn sample(peer: u32) -> Sample {
    Sample {
        peer: Name::new(&format!("n{peer}")).unwrap(),
        is_same_zone: false,
        sent: Time::ZERO,
        stream: StreamId(0),
        query: None,
        has_passed: true,
        peer_loss: None,
    }
}

/// The figures of samples that go to six peers in turn.
fn figures(count: u32, fails: impl Fn(u32) -> bool) -> [u8; 3] {
    let mut window = Window::default();
    for number in 0..count {
        window.push(Sample {
            has_passed: !fails(number),
            ..sample(number % 6)
        });
    }
    assert_eq!(
        window.figures(Time::ZERO),
        Figures::default(),
        "none is settled"
    );
    let figures = window.figures(at(1));
    [figures.overall, figures.general, figures.sustained]
}

#[test]
fn one_peer_one_outage_and_a_short_measurement_are_no_sustained_loss() {
    assert_eq!(figures(SAMPLES, |number| number % 6 == 0), [16, 0, 0]);
    assert_eq!(figures(SAMPLES, |number| number < 60), [50, 50, 0]);
    assert_eq!(figures(30, |number| number % 5 < 4), [80, 80, 11]);
    assert_eq!(figures(SAMPLES, |number| number % 5 < 4), [80, 80, 78]);
    assert_eq!(figures(SAMPLES, |number| number % 2 == 0), [50, 40, 39]);
}

/// A negative loss is that of a peer in the same zone.
fn baseline(losses: &[i8]) -> Option<u8> {
    let mut window = Window::default();
    for (peer, loss) in (0..).zip(losses) {
        window.push(Sample {
            is_same_zone: *loss < 0,
            peer_loss: Some(loss.unsigned_abs()),
            ..sample(peer)
        });
    }
    window.baseline(at(1))
}

#[test]
fn the_baseline_is_what_a_third_of_the_peers_or_most_of_the_zone_shares() {
    assert_eq!(baseline(&[0, 0]), None);
    assert_eq!(baseline(&[50, 0, 0, 0, 0, 0]), Some(0));
    assert_eq!(baseline(&[40, 40, 40, 0, 0, 0, 0]), Some(40));
    assert_eq!(baseline(&[-40, 0, 0, 0, 0, 0]), Some(40));
    assert_eq!(baseline(&[-40, -1, 0, 0, 0, 0]), Some(1));
}

#[test]
fn one_answer_is_a_baseline_once_the_window_is_half_full() {
    let mut window = Window::default();
    window.push(Sample {
        peer_loss: Some(2),
        ..sample(0)
    });
    for number in 1..SAMPLES / 2 {
        assert_eq!(window.baseline(at(1)), None);
        window.push(sample(number % 6));
    }
    assert_eq!(window.baseline(at(1)), Some(2));
}

fn measured(loss: u8, baseline: u8) -> Measurement {
    Measurement {
        figures: Figures {
            overall: loss,
            general: loss,
            sustained: loss,
            is_ongoing: true,
            is_flapping: false,
        },
        baseline: Some(baseline),
        has_quorum: true,
        window: Duration::from_secs(10),
        readmission: Duration::from_secs(5),
    }
}

#[test]
fn a_member_is_degraded_only_for_its_own_loss_and_only_with_a_quorum() {
    let is_degraded = |measurement| Judgement::default().update(measurement, at(1));
    assert!(is_degraded(measured(27, 0)));
    assert!(!is_degraded(measured(26, 0)));
    assert!(!is_degraded(measured(80, 60)));
    let alone = Measurement {
        has_quorum: false,
        ..measured(80, 0)
    };
    assert!(!is_degraded(alone));
    let mut healed = measured(80, 0);
    healed.figures.is_ongoing = false;
    assert!(!is_degraded(healed));
}

#[test]
fn each_relapse_lengthens_the_wait_until_an_hour_has_passed() {
    let mut judgement = Judgement::default();
    for (start, wait) in [(0, 5), (100, 30), (1_000, 120), (5_000, 5)] {
        assert!(judgement.update(measured(50, 0), at(start)));
        for time in 1..=wait {
            judgement.update(measured(9, 0), at(start + time));
            let percent = judgement.mark.map(|mark| mark.percent);
            assert_eq!(percent, (time < wait).then_some(9));
        }
    }
}

#[test]
fn a_mark_changes_at_once_if_it_becomes_severe_and_otherwise_seldom() {
    let mut judgement = Judgement::default();
    let changes = [(1, 35), (2, 55), (11, 55), (12, 61), (23, 50), (24, 20)]
        .map(|(time, loss)| judgement.update(measured(loss, 0), at(time)));
    assert_eq!(changes, [true, false, true, true, false, true]);
    assert!(judgement.mark.is_some_and(|mark| mark.is_severe));
}
