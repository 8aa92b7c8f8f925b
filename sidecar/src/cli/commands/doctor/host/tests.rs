use std::time::Duration;

use super::{
    ClockReading, RECOMMENDED_FILES, clock, judge_clock, judge_limit, limit_in, parts_per_million,
    reach,
};
use crate::cli::commands::doctor::finding::Grade;

#[test]
fn clock_rate_is_graded_against_the_lease_tolerance() {
    let (ok, warn, fail) = (Grade::Ok, Grade::Warn, Grade::Fail);
    for (rate, grade) in [
        (0, ok),
        (-1_000, ok),
        (1_001, warn),
        (-10_000, warn),
        (10_001, fail),
        (-50_000, fail),
        (i64::MIN + 1, fail),
    ] {
        assert_eq!(judge_clock(rate).grade, grade, "{rate}");
    }
    let second = Duration::from_secs(1);
    let faster = Duration::from_micros(1_010_000);
    assert_eq!(parts_per_million(faster, second), 10_000);
    assert_eq!(parts_per_million(second, faster), -9_900);
    assert!(
        parts_per_million(second, Duration::ZERO) > 1_000_000,
        "no division by zero"
    );
}

#[test]
fn clock_rate_of_this_host_is_measured() {
    let began = ClockReading::now();
    assert!(began.left() <= super::SPAN);
    let finding = clock(began, ClockReading::now());
    assert!(finding.found.contains("ppm"), "{finding:?}");
}

#[test]
fn a_wait_for_the_cpu_between_two_clocks_is_no_adjustment() {
    for late in 0..9 {
        let mut times = (0..).map(|at| Duration::from_millis(if at < late { 0 } else { 4 }));
        let reading = ClockReading::of(|_| times.next().expect("it never ends"));
        assert_eq!(reading.adjusted, reading.raw, "a wait before read {late}");
    }
}

#[test]
fn low_file_limit_warns_and_very_low_limit_fails() {
    let of = |limit, open| judge_limit(limit, open, 0, "the agent may open").grade;
    assert_eq!(
        judge_limit(Some(4096), None, 5000, "it may open").grade,
        Grade::Warn
    );
    assert_eq!(of(None, None), Grade::Ok);
    assert_eq!(of(Some(RECOMMENDED_FILES), Some(40)), Grade::Ok);
    assert_eq!(of(Some(RECOMMENDED_FILES - 1), Some(40)), Grade::Warn);
    assert_eq!(of(Some(1024), None), Grade::Warn);
    assert_eq!(of(Some(191), None), Grade::Fail);
    assert_eq!(
        of(Some(10_000), Some(9_000)),
        Grade::Fail,
        "nearly all are used"
    );
}

#[test]
fn the_limit_of_a_process_is_read() {
    let text = "Limit          Soft Limit  Hard Limit  Units\n\
                Max processes  63434       63434       processes\n\
                Max open files 1024        524288      files\n";
    assert_eq!(limit_in(text), Some(Some(1024)));
    assert_eq!(
        limit_in("Max open files unlimited unlimited files"),
        Some(None)
    );
    assert_eq!(limit_in("Max open files"), None);
    assert_eq!(limit_in(""), None);
}

#[test]
fn advertising_loopback_to_other_hosts_fails() {
    let (local, other) = ([127, 0, 0, 1].into(), [10, 0, 0, 2].into());
    let found = reach(local, [local, other].into_iter()).expect("a finding");
    assert!(found.found.contains("127.0.0.1"), "{found:?}");
    assert_eq!(reach(local, [local].into_iter()), None);
    assert_eq!(reach(other, [other].into_iter()), None);
}
