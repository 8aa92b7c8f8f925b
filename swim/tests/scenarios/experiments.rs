//! The experiments match the papers' setups and results, and all of them can be run.

use std::time::Duration;

use muster_swim::sim::experiments::{ALL, Cell, Experiment, Report, Result, Scale};
use muster_swim::sim::scenario::{
    Outcome, Run, RunOptions, Scenario, ServiceOutcome, Spread, Whom,
};

fn outcome(cell: &Cell) -> Outcome {
    completed(cell).finish()
}

fn completed(cell: &Cell) -> Run {
    let options = RunOptions {
        watch: false,
        ..RunOptions::default()
    };
    let mut run = Run::new(&cell.scenario, cell.seed, options).expect("a valid scenario");
    while run.advance() {}
    run
}

fn run(experiment: &Experiment) -> Report {
    let cells = experiment.cells(Scale::Reduced, 1, 1);
    let outcomes: Vec<Outcome> = cells.iter().map(outcome).collect();
    let pairs = cells.iter().zip(&outcomes);
    let results: Vec<Result<'_>> = pairs
        .map(|(cell, outcome)| Result { cell, outcome })
        .collect();
    experiment.report(&results)
}

#[test]
fn the_interval_experiment_has_the_parameters_of_the_paper() {
    let e1 = Experiment::named("e1").expect("the experiment exists");
    let cells = e1.cells(Scale::Full, 10, 0);
    let swim = cells.iter().filter(|cell| cell.row == "SWIM here");
    assert_eq!(swim.count(), 4320);
    for cell in &cells {
        let step = &cell.scenario.steps[0];
        let lasts = step.lasts.expect("an anomaly ends");
        assert!(cell.scenario.duration >= std::time::Duration::from_secs(120));
        // A run ends with the current anomaly, which takes less than one more cycle.
        let cycle = step.every.expect("the step repeats");
        assert!(cell.scenario.duration < std::time::Duration::from_secs(121) + cycle + lasts);
    }
}

#[test]
fn every_setup_is_valid() {
    for experiment in ALL {
        for cell in experiment.cells(Scale::Full, 1, 0) {
            assert_eq!(cell.scenario.check(), [], "{}: {cell:?}", experiment.name);
        }
    }
}

#[test]
fn every_report_has_a_figure_in_every_column() {
    for experiment in ALL {
        let report = run(experiment);
        for row in &report.rows {
            let (figures, columns) = (row.cells.len(), report.columns.len());
            assert_eq!(figures, columns, "{}: {}", experiment.name, row.label);
        }
        let measured = report.rows.iter().filter(|row| row.label.contains(" run"));
        assert!(measured.count() > 0, "{}", experiment.name);
    }
}

#[test]
fn a_report_counts_what_did_not_finish() {
    for name in ["e4", "e5", "e6"] {
        let experiment = Experiment::named(name).expect("the experiment exists");
        let cell = &experiment.cells(Scale::Reduced, 1, 1)[0];
        let says_so = |outcome: &Outcome| {
            let report = experiment.report(&[Result { cell, outcome }]);
            let mut figures = report.rows.iter().flat_map(|row| &row.cells);
            figures.any(|figure| figure.ends_with("(1 unfinished)"))
        };
        let mut outcome = outcome(cell);
        assert!(!says_so(&outcome), "{name}");
        outcome.settled_after = None;
        if let Some(fate) = outcome.fates.first_mut() {
            fate.everywhere = None;
        }
        assert!(says_so(&outcome), "{name}");
    }
}

#[test]
fn members_that_lose_most_packets_are_out_of_service_within_15_s_and_no_other() {
    let e8 = Experiment::named("e8").expect("the experiment exists");
    let cell = &e8.cells(Scale::Reduced, 1, 1)[0];
    let run = completed(cell);
    let (mut service, outcome) = (run.service(), &run.finish());
    let figures = |service: ServiceOutcome| {
        let mut report = e8.report_with_service(&[Result { cell, outcome }], &[service]);
        assert_eq!(report.columns[..2], ["OUT OF SERVICE", "OTHERS DEGRADED"]);
        report.rows.pop().expect("Muster's row").cells
    };
    let measured = figures(service);
    let seconds: f64 = measured[0].parse().expect("all are out of service");
    assert!((2.0..15.0).contains(&seconds), "{measured:?}");
    assert_eq!(measured[1], "0");

    (service.out_after, service.falsely_degraded) = (None, 2);
    assert_eq!(figures(service)[..2], ["not all", "2"]);
}

#[test]
fn a_member_that_recovers_does_not_count_as_out_of_service() {
    let e8 = Experiment::named("e8").expect("the experiment exists");
    let mut cell = e8.cells(Scale::Reduced, 1, 1).remove(0);
    cell.scenario.members = 12;
    cell.scenario.steps[0].whom = Whom::Some(1);
    assert!(completed(&cell).service().out_after.is_some());
    cell.scenario.steps[0].lasts = Some(Duration::from_secs(15));
    assert_eq!(completed(&cell).service().out_after, None);
}

#[test]
fn a_title_names_the_sizes_that_ran() {
    let title = |name: &str, scale: Scale| {
        let experiment = Experiment::named(name).expect("the experiment exists");
        let cells = experiment.cells(scale, 1, 1);
        let crash = Scenario::quiet(2, muster_swim::Config::lan());
        let outcome = Run::new(&crash, 1, RunOptions::default()).expect("a valid scenario");
        let outcome = outcome.finish();
        let results = cells.iter().map(|cell| Result {
            cell,
            outcome: &outcome,
        });
        let results: Vec<Result<'_>> = results.collect();
        experiment.report(&results).title
    };
    for experiment in ALL {
        let full = title(experiment.name, Scale::Full);
        assert!(full.contains(experiment.about), "{full}");
    }
    for (name, expected) in [
        ("e1", "e1: false positives while C of 128 members stall"),
        ("e4", "in protocol periods, 16 members (SWIM"),
        ("e6", "e6: 10 of 60 members crash at once"),
        (
            "e7",
            "e7: 10 of 60 members receive nothing for 20 s of every 40 s, for 90 s",
        ),
    ] {
        let title = title(name, Scale::Reduced);
        assert!(title.contains(expected), "{title}");
    }
}

/// Runs the matching cells of an experiment's row, with `times` repetitions.
fn some(name: &str, row: &str, times: u32, fits: impl Fn(&Cell) -> bool) -> Vec<Outcome> {
    let experiment = Experiment::named(name).expect("the experiment exists");
    let cells = experiment.cells(Scale::Full, times, 1);
    let chosen = cells.iter().filter(|cell| cell.row == row && fits(cell));
    let outcomes: Vec<Outcome> = chosen.map(outcome).collect();
    assert!(!outcomes.is_empty(), "{name}: {row}");
    outcomes
}

/// Which members stall, and for how long.
fn stall(cell: &Cell) -> (Whom, Duration) {
    let step = &cell.scenario.steps[0];
    (step.whom.clone(), step.lasts.expect("a stall ends"))
}

#[test]
fn swim_and_lifeguard_match_the_published_detection_times() {
    let long = |cell: &Cell| {
        let (whom, lasts) = stall(cell);
        whom == Whom::Some(12) && lasts >= Duration::from_secs(16)
    };
    // The medians from Lifeguard's latency table: first detection, and full dissemination.
    let published = [
        ("SWIM here", 12.44, 12.90),
        ("Lifeguard here", 12.45, 12.91),
        ("Lifeguard tuned here", 6.61, 7.11),
    ];
    for (row, first, everywhere) in published {
        // Repeat the runs, because the median of a dozen samples varies too much.
        let outcomes = some("e2", row, 3, long);
        let fates = || outcomes.iter().flat_map(|outcome| &outcome.fates);
        for (published, spread) in [
            (first, Spread::of(fates().filter_map(|fate| fate.first))),
            (
                everywhere,
                Spread::of(fates().filter_map(|fate| fate.everywhere)),
            ),
        ] {
            let median = spread
                .median()
                .expect("the stall was detected")
                .as_secs_f64();
            let ratio = median / published;
            assert!(
                (0.9..1.1).contains(&ratio),
                "{row}: {median} s, published: {published} s"
            );
        }
    }
}

#[test]
fn the_five_protocols_rank_in_the_published_order() {
    let worst = |cell: &Cell| {
        let (whom, lasts) = stall(cell);
        let between = cell.scenario.steps[0].every.expect("the step repeats") - lasts;
        whom == Whom::Some(20)
            && lasts == Duration::from_millis(16_384)
            && between <= Duration::from_millis(64)
    };
    let deaths = |row: &str| -> u64 {
        let outcomes = some("e1", row, 1, worst);
        outcomes.iter().map(|outcome| outcome.false_deaths).sum()
    };
    let rows = [
        "SWIM here",
        "Buddy System here",
        "LHA-Probe here",
        "LHA-Suspicion here",
        "Lifeguard here",
    ];
    let deaths = rows.map(deaths);
    let [swim, buddy, probe, suspicion, lifeguard] = deaths;
    assert!(swim > buddy && buddy > probe, "{rows:?}: {deaths:?}");
    // In so few runs, the last two have almost no false positives, so they cannot be ranked.
    assert!(
        probe > 100 * suspicion.max(lifeguard),
        "{rows:?}: {deaths:?}"
    );
}
