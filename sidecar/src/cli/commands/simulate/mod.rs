//! `muster simulate`: runs a cluster on a virtual network and reports the results.

mod args;
mod experiments;
mod file;
mod json;
mod memory;
mod outage;
mod plan;
mod pool;
mod progress;
mod replay;
mod results;
mod svg;
mod table;

use std::collections::BTreeSet;
use std::num::NonZero;
use std::path::Path;
use std::thread;
use std::time::Duration;

use muster_swim::ProtocolSettings;
use muster_swim::sim::experiments::{self as papers, Experiment};
use muster_swim::sim::scenario::{Outcome, RunOptions, Scenario, Summary, builtin};
use muster_swim::sim::{Property, Violation};
use serde::Serialize;

use self::plan::{Plan, PlanError};
use self::pool::{Job, PoolError};
use self::results::{Column, Results};
use crate::cli::Failure;
use crate::cli::output::table::{Cell, Style, Table, Tone};
use crate::cli::output::{Format, print_json, print_lines};

pub(crate) use self::args::SimulateArgs;

/// The maximum number of violations that are listed individually.
const MAX_LISTED_VIOLATIONS: usize = 5;

/// An error of `muster simulate`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SimulateError {
    /// The scenario or the settings are invalid.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// Options were given without a scenario.
    #[error("no scenario given; run `muster simulate` without options to list them")]
    NoScenario,
    /// An option was given that an experiment defines itself.
    #[error("{0} cannot be used with an experiment, which uses the configuration of its paper")]
    Experiment(&'static str),
    /// An option for experiments was given with a scenario.
    #[error("{0} applies only to experiments (e1 to e8), and {1:?} is not one")]
    NoExperiment(&'static str, String),
    /// No row matches `--row`.
    #[error("no row label contains {0:?}; the rows are: {1}")]
    Row(String, String),
    /// A run did not finish.
    #[error(transparent)]
    Pool(#[from] PoolError),
    /// The results were printed, but a property was violated.
    #[error("{0}")]
    Violated(String),
}

impl SimulateError {
    /// The exit status for this error.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            SimulateError::Plan(_)
            | SimulateError::NoScenario
            | SimulateError::Experiment(_)
            | SimulateError::NoExperiment(..)
            | SimulateError::Row(..)
            | SimulateError::Pool(PoolError::Scenario(_)) => 2,
            SimulateError::Violated(_)
            | SimulateError::Pool(PoolError::Panicked { .. } | PoolError::Thread(_)) => 1,
        }
    }
}

/// Reads and validates a scenario file without running it. Returns all errors.
#[cfg(feature = "fuzz")]
pub(crate) fn check_only(path: &str) -> Result<Scenario, Vec<crate::settings::Problem>> {
    match Plan::new(path, &SimulateArgs::default()) {
        Ok(plan) => Ok(plan.scenario),
        Err(PlanError::Refused(problems)) => Err(problems),
        Err(PlanError::NoSuchScenario { word, .. }) => unreachable!("{word} is a path"),
    }
}

/// Runs the command and prints the results.
pub(crate) fn run(args: &SimulateArgs) -> Result<(), Failure> {
    let Some(word) = &args
        .scenario
        .clone()
        .or(args.outage.map(|_| "quiet".to_owned()))
    else {
        if args.asks_for_runs() {
            return Err(SimulateError::NoScenario.into());
        }
        return list(args.output);
    };
    if let Some(experiment) = Experiment::named(word) {
        return experiments::run(args, experiment);
    }
    if let Some(option) = args.only_for_experiments() {
        return Err(SimulateError::NoExperiment(option, word.clone()).into());
    }
    let plan = Plan::new(word, args).map_err(SimulateError::Plan)?;
    if let Some(path) = &args.svg {
        svg::check_writable(path)?;
    }
    match args.replay {
        Some(seed) => replay_one(args, &plan, seed),
        None => run_many(args, &plan),
    }
}

fn run_many(args: &SimulateArgs, plan: &Plan) -> Result<(), Failure> {
    let seeds = args.seeds.clone().unwrap_or_default().0;
    let jobs: Vec<Job<'_>> = plan
        .columns()
        .flat_map(|(_, scenario, settings)| {
            let seeds = seeds.iter().enumerate();
            seeds.map(move |(number, seed)| job(args, (scenario, settings), *seed, number == 0))
        })
        .collect();
    let outcomes = pool::run_all(
        &jobs,
        threads(args, memory::Size::of(&plan.scenario, args.formed)),
        &plan.scenario.name,
    );
    let outcomes = outcomes.map_err(SimulateError::Pool)?;
    let columns: Vec<&[Outcome]> = outcomes.chunks(seeds.len()).collect();
    let summaries: Vec<Summary> = columns.iter().copied().map(Summary::of).collect();
    let results_by_column = summaries.iter().zip(columns);
    let printed = show(args, plan, &seeds, results_by_column, &[]);
    final_result(args, plan.scenario.duration, printed, &summaries)
}

fn replay_one(args: &SimulateArgs, plan: &Plan, seed: u64) -> Result<(), Failure> {
    let replay = replay::run(job(args, (&plan.scenario, &plan.settings), seed, true));
    let replay = replay.map_err(|error| SimulateError::Pool(error.into()))?;
    let outcomes = std::slice::from_ref(&replay.outcome);
    let summaries = [Summary::of(outcomes)];
    let timeline = replay.lines(&plan.scenario, Style::of_stdout());
    let results_by_column = [(&summaries[0], outcomes)].into_iter();
    let printed = show(args, plan, &[seed], results_by_column, &timeline);
    final_result(args, plan.scenario.duration, printed, &summaries)
}

/// Describes one run. Only the first run records the series that the SVG report plots.
fn job<'a>(
    args: &SimulateArgs,
    (scenario, settings): (&'a Scenario, &'a ProtocolSettings),
    seed: u64,
    is_first: bool,
) -> Job<'a> {
    let options = RunOptions {
        series: is_first && args.svg.is_some(),
        watch: memory::is_watched(scenario.members_in_the_end()),
        ..RunOptions::default()
    };
    Job {
        scenario,
        settings: Some(settings),
        seed,
        options,
        formed: args.formed,
    }
}

/// The number of threads: `--jobs` or the number of cores, limited by free memory.
fn threads(args: &SimulateArgs, size: memory::Size) -> usize {
    let cores = || thread::available_parallelism().map_or(1, NonZero::get);
    let wanted = args.jobs.unwrap_or_else(cores);
    wanted.min(memory::fitting(size).threads).max(1)
}

fn show<'a>(
    args: &SimulateArgs,
    plan: &'a Plan,
    seeds: &[u64],
    results_by_column: impl Iterator<Item = (&'a Summary, &'a [Outcome])>,
    timeline: &[String],
) -> Result<(), Failure> {
    let columns: Vec<Column<'_>> = plan
        .columns()
        .zip(results_by_column)
        .map(|((name, _, config), (summary, outcomes))| Column {
            name,
            config,
            summary,
            outcomes,
        })
        .collect();
    let results = Results {
        scenario: &plan.scenario,
        seeds,
        columns: &columns,
    };
    // Write the file first, so that it exists even if standard output is closed.
    if let Some(path) = &args.svg {
        svg::write_svg(path, &results)?;
    }
    match args.output {
        Format::Json => json::print(&results),
        Format::Table => {
            table::print_table(&results)?;
            for ((_, scenario, settings), column) in plan.columns().zip(&columns) {
                if outage::has_costs(scenario) {
                    // These runs are separate, so that the table has the traffic without locks.
                    let job = |seed: &u64| job(args, (scenario, settings), *seed, false);
                    let jobs: Vec<Job<'_>> = seeds.iter().map(job).collect();
                    let threads = threads(args, memory::Size::of(scenario, args.formed));
                    let fates =
                        pool::run_with_locks(&jobs, threads).map_err(SimulateError::Pool)?;
                    print_lines(&outage::costs(scenario, column, &fates.concat()))?;
                }
            }
            print_lines(timeline)
        }
    }
}

/// Returns the command's result. A violation is an error even if standard output was closed.
fn final_result(
    args: &SimulateArgs,
    duration: Duration,
    printed: Result<(), Failure>,
    summaries: &[Summary],
) -> Result<(), Failure> {
    let others = args.compare.as_deref();
    let columns = [None, others].into_iter().zip(summaries);
    let messages: Vec<String> = columns
        .filter(|(_, summary)| summary.violated > 0)
        .map(|(compare, summary)| violated(args, duration, compare, summary))
        .collect();
    match printed {
        Ok(()) | Err(Failure::ReaderGone) if !messages.is_empty() => {
            Err(SimulateError::Violated(messages.join("\n")).into())
        }
        other => other,
    }
}

fn violated(
    args: &SimulateArgs,
    duration: Duration,
    compare: Option<&Path>,
    summary: &Summary,
) -> String {
    let mut lines = Vec::new();
    for (seed, violation) in summary.violations.iter().take(MAX_LISTED_VIOLATIONS) {
        let seed = format!("seed {seed}: {}", described(violation));
        lines.push(seed);
    }
    let more = summary.violated.saturating_sub(lines.len());
    if more > 0 {
        lines.push(format!("and {more} more"));
    }
    let count = results::plural(summary.violated, "violation");
    let broken: BTreeSet<Property> = summary.violations.iter().map(|(_, v)| v.property).collect();
    for property in broken {
        lines.push(format!("{property} means: {}", property.about()));
    }
    let replay = summary.violations.first().filter(|_| args.replay.is_none());
    let replay = replay.map(|(seed, _)| {
        let command = args.replay_command(*seed, compare, duration);
        format!("\nto replay the first: {command}")
    });
    let settings = compare.map(|path| format!(" with the settings of {}", path.display()));
    format!(
        "{count} of safety or liveness properties{}:\n  {}{}",
        settings.unwrap_or_default(),
        lines.join("\n  "),
        replay.unwrap_or_default()
    )
}

fn described(violation: &Violation) -> String {
    let Violation {
        property,
        at: _,
        process,
        text,
    } = violation;
    let place = if process.is_empty() {
        String::new()
    } else {
        format!(" at {process}")
    };
    format!("{property}{place}: {text}")
}

/// A built-in scenario or experiment in the listing.
#[derive(Serialize)]
struct Listed {
    name: &'static str,
    kind: &'static str,
    about: &'static str,
    /// The default number of members. `None` for an experiment, which has several sizes.
    members: Option<usize>,
}

/// Lists the built-in scenarios and experiments, with one sentence each.
fn list(format: Format) -> Result<(), Failure> {
    let scenarios = builtin::ALL.iter().map(|one| Listed {
        name: one.name,
        kind: "scenario",
        about: one.about,
        members: Some(one.members),
    });
    let experiments = papers::ALL.iter().map(|one| Listed {
        name: one.name,
        kind: "experiment",
        about: one.about,
        members: None,
    });
    if format == Format::Json {
        return print_json(&scenarios.chain(experiments).collect::<Vec<_>>());
    }
    let style = Style::of_stdout();
    let mut lines = listing(["SCENARIO", "~WHAT HAPPENS"], scenarios, style);
    lines.push(String::new());
    let headings = ["EXPERIMENT", "~WHAT IT MEASURES"];
    lines.extend(listing(headings, experiments, style));
    lines.push(String::new());
    lines.push("Run one with `muster simulate crash`; see --help for more options.".to_owned());
    print_lines(&lines)
}

fn listing(headings: [&str; 2], listed: impl Iterator<Item = Listed>, style: Style) -> Vec<String> {
    let mut table = Table::new(&headings);
    for one in listed {
        table.row([Cell::new(one.name, Tone::Strong), Cell::plain(one.about)]);
    }
    table.lines(style)
}

#[cfg(test)]
mod tests;
