use muster_swim::Config;
use muster_swim::sim::Faults;
use muster_swim::sim::scenario::{BuiltIn, RunOptions};

use super::*;

fn scenario(name: &str, members: usize) -> Scenario {
    let built_in = BuiltIn::named(name).expect("it exists");
    built_in.scenario(members, &Config::lan(), &Faults::default())
}

fn timeline(scenario: &Scenario, seed: u64) -> Vec<String> {
    let job = Job {
        settings: None,
        scenario,
        seed,
        options: RunOptions::default(),
        formed: false,
    };
    let replay = run(job).expect("it can be run");
    replay.lines(scenario, Style::PLAIN)
}

#[test]
fn timeline_depends_only_on_the_seed() {
    let crash = scenario("crash", 8);
    assert_eq!(timeline(&crash, 3), timeline(&crash, 3));
    let hash = |seed| timeline(&crash, seed).pop();
    assert_ne!(hash(3), hash(4));
}

#[test]
fn faults_and_detections_are_listed_in_order() {
    let lines = timeline(&scenario("crash", 8), 1);
    let text = lines.join("\n");
    assert!(
        text.contains("    5.000  step 1: crash of 3 members, one every 5s"),
        "{text}"
    );
    for needle in [
        "crash at n",
        "first detection of n",
        "all members have detected n",
    ] {
        assert_eq!(text.matches(needle).count(), 3, "{needle}: {text}");
    }
    let times: Vec<f64> = lines
        .iter()
        .filter_map(|line| line.split_whitespace().next()?.parse().ok())
        .collect();
    assert!(times.is_sorted(), "{text}");
    assert!(
        text.contains("Trace hash ") && !text.contains("trace,"),
        "{text}"
    );
}

#[test]
fn simultaneous_faults_share_one_line() {
    let lines = (1..10)
        .map(|seed| timeline(&scenario("mass-crash", 30), seed))
        .find(|lines| !lines.iter().any(|line| line.contains("not detected")))
        .expect("with some seed, a majority of the voters survives");
    let crashes: Vec<&String> = lines
        .iter()
        .filter(|line| line.contains("crash-host at"))
        .collect();
    assert_eq!(crashes.len(), 1, "{lines:?}");
    assert!(crashes[0].ends_with("and 6 more"), "{crashes:?}");
    assert!(
        lines
            .iter()
            .any(|line| line.contains("all members have detected all 10 (+")),
        "{lines:?}"
    );
}

#[test]
fn violation_shows_the_end_of_the_trace() {
    // The voters need none of the removed members, so those wait for their readmission.
    let mut parted = scenario("partition", 12);
    parted.steps[0].lasts = None;
    parted.agree_within = Some(Duration::from_secs(1));
    let text = timeline(&parted, 1).join("\n");
    assert!(text.contains("\nviolated: healing: "), "{text}");
    assert!(text.contains("The last lines of the trace"), "{text}");
}

#[test]
fn long_timeline_is_truncated() {
    let mut busy = scenario("quiet", 3);
    let pause = Step::once(Duration::from_secs(1), Whom::Some(1), Fault::Pause);
    let every = Duration::from_millis(20);
    busy.steps = vec![
        pause
            .lasting(Duration::from_millis(10))
            .repeated(every, None),
    ];
    let lines = timeline(&busy, 1);
    assert!(lines.len() < MAX_LINES + 20, "{} lines", lines.len());
    assert!(
        lines.iter().any(|line| line.ends_with("more lines")),
        "{lines:?}"
    );
}
