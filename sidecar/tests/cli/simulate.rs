//! Tests of `muster simulate`.

use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};

use muster_tests::{TestDir, muster, output, stdout};

/// A scenario that must violate `healing`: a permanent partition, and almost no time to recover.
const HOPELESS: &str = "\
members = 6
duration = \"30s\"
agree_within = \"1s\"

[settings]
reconnect_interval = \"1h\"

[[step]]
at = \"2s\"
whom = 2
what = \"partition\"
";

fn simulate(words: &[&str]) -> Output {
    output(&mut muster(&[&["simulate"], words].concat()))
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn without_arguments_every_scenario_is_listed() {
    let text = stdout(&mut muster(&["simulate"]));
    for name in [
        "quiet",
        "bootstrap",
        "crash",
        "mass-crash",
        "partition",
        "flip-flop",
        "lossy",
        "slow-members",
        "rolling-restart",
        "churn",
    ] {
        let line = text
            .lines()
            .find(|line| line.starts_with(&format!("{name} ")));
        let width = line.map_or(0, |line| line.chars().count());
        assert!((name.len() + 10..=80).contains(&width), "{name}: {text}");
    }
    let json = stdout(&mut muster(&["simulate", "--output", "json"]));
    let json: serde_json::Value = serde_json::from_str(&json).expect("valid JSON");
    assert!(json.as_array().is_some_and(|all| all.len() >= 10));
}

#[test]
fn output_is_a_table_or_json_and_is_deterministic() {
    let words = ["crash", "-n", "8", "--seeds", "2"];
    let first = simulate(&words);
    assert_eq!(first.status.code(), Some(0), "{}", stderr(&first));
    assert_eq!(stderr(&first), "", "no progress bar without a terminal");
    assert_eq!(
        first.stdout,
        simulate(&[&words[..], &["--jobs", "1"]].concat()).stdout
    );
    let json = simulate(&[&words[..], &["--output", "json"]].concat());
    let json: serde_json::Value = serde_json::from_slice(&json.stdout).expect("valid JSON");
    assert_eq!(json["scenario"]["name"], "crash");
    assert_eq!(json["scenario"]["members"], 8);
}

#[test]
fn a_slow_link_costs_its_hosts_their_locks_only_beyond_the_tolerance() {
    let dir = muster_tests::TestDir::new();
    let file = dir.join("slow.toml");
    let simulate = |whom: &str, round_trip: &str| {
        let step = format!("at = '5s'\nwhat = 'slow'\nwhom = {whom}\nround_trip = '{round_trip}'");
        std::fs::write(
            &file,
            format!("members = 8\nduration = '30s'\n[[step]]\n{step}"),
        )
        .unwrap();
        muster_tests::attempt(&mut muster(&["simulate", &file, "--seeds=2"]))
    };
    for (round_trip, effect) in [
        ("900ms", "keeps its locks: 0 of 4"),
        ("6s", "loses its locks: 4 of 4"),
    ] {
        let text = simulate("2", round_trip).unwrap();
        assert!(text.contains(&format!("affected host {effect}")), "{text}");
        assert!(
            text.contains("other host keeps its locks: 0 of 12"),
            "{text}"
        );
    }
    let refusal = simulate("['n8']", "1s").unwrap_err();
    assert!(refusal.contains("'n8', which does not exist"), "{refusal}");
}

#[test]
fn an_outage_costs_nothing_below_the_tolerance_and_a_verdict_above_it() {
    for (lasts, verdicts, locks) in [
        (
            "1900ms",
            "dead in 0 of 3 outages",
            "affected host keeps its locks",
        ),
        (
            "6s",
            "dead in 3 of 3 outages",
            "affected host loses its locks",
        ),
    ] {
        let text =
            stdout(muster(&["simulate", "--members=8", "--seeds=3"]).args(["--outage", lasts]));
        assert!(text.contains(verdicts) && text.contains(locks), "{text}");
    }
}

#[test]
fn agent_variables_are_ignored() {
    let plain = stdout(&mut muster(&[
        "simulate", "quiet", "-n", "3", "--seeds", "1",
    ]));
    let mut command = muster(&["simulate", "quiet", "-n", "3", "--seeds", "1"]);
    command
        .env("MUSTER_PERIOD", "1s")
        .env("MUSTER_CONFIG", "/nowhere.toml");
    assert_eq!(stdout(&mut command), plain);
}

#[test]
fn settings_are_compared_over_the_same_seeds() {
    let dir = TestDir::new();
    let path = dir.join("fast.toml");
    fs::write(&path, "name = \"db-1\"\nperiod = \"1s\"\n").expect("the file is writable");
    let text = stdout(&mut muster(&[
        "simulate",
        "quiet",
        "-n",
        "5",
        "--seeds",
        "1",
        "--compare",
        &path,
    ]));
    assert!(
        text.contains("default") && text.contains("fast.toml"),
        "{text}"
    );
    assert!(text.contains("ratio"), "{text}");
}

#[test]
fn a_violated_property_has_its_status_and_can_be_replayed() {
    let dir = TestDir::new();
    let path = dir.join("hopeless.toml");
    fs::write(&path, HOPELESS).expect("the file is writable");
    let failed = simulate(&[&path, "--seeds", "2"]);
    let text = stderr(&failed);
    assert_eq!(failed.status.code(), Some(1), "{text}");
    assert!(text.contains("seed 1: healing: "), "{text}");
    assert!(!failed.stdout.is_empty(), "the table is still printed");
    let command = text
        .lines()
        .last()
        .and_then(|line| line.split("muster simulate ").nth(1));
    let command = command.expect("a replay command");
    let again = simulate(&command.split(' ').collect::<Vec<_>>());
    let timeline = String::from_utf8_lossy(&again.stdout).into_owned();
    assert_eq!(again.status.code(), Some(1), "{timeline}");
    assert!(timeline.contains("violated: healing: "), "{timeline}");
    assert!(timeline.contains("partition at n"), "{timeline}");
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let mut unread = muster(&["simulate", &path, "--seeds", "1"]);
    let unread = output(unread.stdout(writer).stderr(Stdio::piped()));
    assert_eq!(
        unread.status.code(),
        Some(1),
        "even with standard output closed"
    );
}

#[test]
fn errors_are_reported_before_anything_runs() {
    let dir = TestDir::new();
    let path = dir.join("bad.toml");
    fs::write(
        &path,
        "members = 5\n[[step]]\nat = \"1s\"\nwhom = \"all\"\nwhat = \"partition\"\n",
    )
    .expect("the file is writable");
    let bad = simulate(&[&path]);
    assert_eq!(bad.status.code(), Some(2));
    let expected = format!("{path}:4:8: whom is \"all\", which leaves the other side empty");
    assert!(stderr(&bad).contains(&expected), "{}", stderr(&bad));
    assert!(bad.stdout.is_empty());
    for (words, expected) in [
        (&["crsh"][..], "did you mean \"crash\"?"),
        (&["--members", "5"], "no scenario given"),
        (
            &["crash", "--period", "1us"],
            "--period: period is \"1us\", but must be 100ms to 1m",
        ),
        (&["crash", "--rigns", "2"], "--rings"),
        (&["crash", "--seeds", "none"], "1 to 100000"),
        (&["crash", "--socket", "/x"], "does not connect to an agent"),
    ] {
        let refused = simulate(words);
        let text = stderr(&refused);
        assert_eq!(refused.status.code(), Some(2), "{words:?}: {text}");
        assert!(text.contains(expected), "{words:?}: {text}");
        assert!(refused.stdout.is_empty(), "{words:?}");
    }
}

#[test]
fn closed_stdout_is_not_an_error() {
    for words in [
        &["simulate"][..],
        &["simulate", "quiet", "-n", "3", "--seeds", "1"],
        &["simulate", "quiet", "-n", "3", "--replay", "1"],
    ] {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let output = output(muster(words).stdout(writer).stderr(Stdio::piped()));
        assert!(output.status.success(), "{words:?}: {}", stderr(&output));
        assert_eq!(stderr(&output), "", "{words:?}");
    }
}

#[test]
fn every_example_scenario_runs_without_violations() {
    let folder = Path::new("examples/scenarios");
    let entries = fs::read_dir(folder).expect("there are examples");
    let paths = entries.map(|entry| entry.expect("it can be read").path());
    let files: Vec<_> = paths
        .filter(|path| path.extension().is_some_and(|is| is == "toml"))
        .collect();
    assert!(files.len() >= 5, "{files:?}");
    for file in files {
        let path = file.display().to_string();
        let run = simulate(&[&path, "--seeds", "1"]);
        assert_eq!(run.status.code(), Some(0), "{path}: {}", stderr(&run));
    }
}

#[test]
fn example_in_the_manual_matches_its_file() {
    let text = |path| fs::read_to_string(path).expect("it exists");
    let example = text("examples/scenarios/rack.toml");
    let (comment, example) = example.split_once('\n').expect("it has lines");
    assert!(comment.starts_with('#'));
    assert!(text("../docs/simulate.md").contains(&format!("```toml\n{example}```")));
}
