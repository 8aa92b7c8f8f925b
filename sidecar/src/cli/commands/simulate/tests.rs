use clap::Parser;
use muster_swim::Time;
use muster_swim::sim::Property;
use muster_swim::sim::scenario::ScenarioError;

use super::*;

#[derive(Debug, Parser)]
struct Line {
    #[command(flatten)]
    args: SimulateArgs,
}

fn args(line: &str) -> SimulateArgs {
    let words = ["simulate"].into_iter().chain(line.split_whitespace());
    Line::try_parse_from(words).expect("valid arguments").args
}

fn summary(violations: usize) -> Summary {
    let violation = Violation {
        property: Property::Healing,
        at: Time::ZERO,
        process: "n3".to_owned(),
        text: "it does not agree".to_owned(),
    };
    let each = (1..).map(|seed| (seed, violation.clone()));
    Summary {
        violations: each.take(violations).collect(),
        violated: violations,
        ..Summary::default()
    }
}

const MINUTE: Duration = Duration::from_secs(60);

#[test]
fn violations_list_their_seeds_and_a_replay_command() {
    let failure =
        final_result(&args("crash -n 5"), MINUTE, Ok(()), &[summary(7)]).expect_err("seven");
    assert_eq!(
        failure.to_string(),
        "7 violations of safety or liveness properties:\n  \
         seed 1: healing at n3: it does not agree\n  \
         seed 2: healing at n3: it does not agree\n  \
         seed 3: healing at n3: it does not agree\n  \
         seed 4: healing at n3: it does not agree\n  \
         seed 5: healing at n3: it does not agree\n  \
         and 2 more\n  \
         healing means: All running members agree on the membership in bounded time after the \
         faults end.\n\
         to replay the first: muster simulate crash --members=5 --replay=1"
    );
    let args = args("crash --rings 2 --compare b.toml");
    let failure = final_result(&args, MINUTE, Ok(()), &[summary(0), summary(1)]).expect_err("one");
    assert_eq!(
        failure.to_string(),
        "1 violation of safety or liveness properties with the settings of b.toml:\n  \
         seed 1: healing at n3: it does not agree\n  \
         healing means: All running members agree on the membership in bounded time after the \
         faults end.\n\
         to replay the first: muster simulate crash --duration=1m --config=b.toml \
         --replay=1"
    );
}

#[test]
fn violation_fails_even_if_stdout_is_closed() {
    let args = args("crash --replay 1");
    let failure =
        final_result(&args, MINUTE, Err(Failure::ReaderGone), &[summary(1)]).expect_err("one");
    assert!(matches!(
        failure,
        Failure::Simulate(SimulateError::Violated(_))
    ));
    let failure = final_result(&args, MINUTE, Err(Failure::ReaderGone), &[summary(0)])
        .expect_err("the error is passed through");
    assert!(matches!(failure, Failure::ReaderGone));
    assert!(final_result(&args, MINUTE, Ok(()), &[summary(0)]).is_ok());
}

#[test]
fn exit_status_distinguishes_usage_errors_from_violations() {
    let refused = ScenarioError {
        field: "members".to_owned(),
        given: "0".to_owned(),
        allowed: "allowed is 1 to 9".to_owned(),
    };
    for (error, code) in [
        (SimulateError::NoScenario, 2),
        (SimulateError::Plan(PlanError::Refused(Vec::new())), 2),
        (SimulateError::Pool(PoolError::Scenario(refused)), 2),
        (SimulateError::Pool(PoolError::Panicked { seed: 1 }), 1),
        (SimulateError::Violated(String::new()), 1),
    ] {
        assert_eq!(error.exit_code(), code, "{error:?}");
    }
}

#[test]
fn the_chart_of_an_experiment_is_headed_with_that_experiment() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let path = folder.path().join("e6.svg");
    let mut args = args("e6 --reduced --repetitions 1 --row killed");
    args.svg = Some(path.clone());
    run(&args).expect("the experiment runs");
    let chart = std::fs::read_to_string(path).expect("the chart exists");
    assert!(chart.contains("e6: 60 members"), "{chart}");
    assert!(chart.contains("10 of 60 members crash at once"), "{chart}");
    assert!(!chart.contains("no faults"), "{chart}");
}
