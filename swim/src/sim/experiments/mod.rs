//! Experiments from published papers, run on Muster's core with the papers' protocols and with
//! Muster's own settings.
//!
//! An [`Experiment`] produces [`Cell`]s, each with a table row, a scenario and a seed. The caller
//! runs them and passes the outcomes back to get a [`Report`], which shows them next to the
//! published results.

mod lifeguard;
mod rapid;
mod swim;

use std::time::Duration;

use super::scenario::{Outcome, Scenario, ServiceOutcome};
use crate::base::Config;

/// An experiment from a paper.
#[derive(Debug)]
pub struct Experiment {
    /// The name used on the command line.
    pub name: &'static str,
    /// A one-line description for listings, without a full stop.
    pub about: &'static str,
    /// The sizes that `about` mentions. A report replaces them with the sizes that were run.
    sizes: &'static [Size],
    /// Paper and section.
    pub source: &'static str,
    /// How many times the paper repeated each setup.
    pub repetitions: u32,
    rows: &'static [Row],
    set_ups: fn(Scale) -> Vec<SetUp>,
    columns: &'static [&'static str],
    published: &'static [(&'static str, &'static [&'static str])],
    figures: fn(&[Result<'_>]) -> Vec<String>,
    notes: &'static [&'static str],
}

/// How much of an experiment to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scale {
    /// All setups, at the paper's size.
    Full,
    /// A few setups with small clusters, as a smoke test.
    Reduced,
}

/// A size, as it is written in an experiment's description.
#[derive(Clone, Copy, Debug)]
enum Size {
    /// The initial number of members.
    Members(&'static str),
    /// The length of the measured phase.
    Duration(&'static str),
}

/// One of the compared protocols.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// The row's label.
    pub label: &'static str,
    config: fn() -> Config,
    /// Whether a blocked send stops the prober, as it would stop a thread.
    threaded: bool,
    /// Whether the row applies to a setup.
    takes: fn(&SetUp) -> bool,
}

/// One combination of an experiment's parameters.
#[derive(Clone, Debug)]
pub struct SetUp {
    /// The parameter by which the report groups results.
    key: u64,
    /// Uses `Fault::Block`, which becomes `Fault::BlockProber` for a [`Row::threaded`] row.
    scenario: Scenario,
}

/// One run of an experiment.
#[derive(Clone, Debug)]
pub struct Cell {
    /// The label of the row that it belongs to.
    pub row: &'static str,
    /// The scenario to run.
    pub scenario: Scenario,
    /// The random seed.
    pub seed: u64,
    key: u64,
}

/// A cell and its outcome.
#[derive(Clone, Copy, Debug)]
pub struct Result<'a> {
    /// The cell.
    pub cell: &'a Cell,
    /// The outcome of running it.
    pub outcome: &'a Outcome,
}

/// A table of measured and published results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The title.
    pub title: String,
    /// The column headings, excluding the column of labels.
    pub columns: Vec<String>,
    /// The rows, with the published results first.
    pub rows: Vec<ReportRow>,
    /// Notes that explain the table.
    pub notes: Vec<String>,
}

/// A row of a [`Report`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportRow {
    /// The protocol, and the source of its figures.
    pub label: String,
    /// One value for each column.
    pub cells: Vec<String>,
}

/// All experiments, ordered by name.
pub static ALL: [&Experiment; 9] = [
    &lifeguard::INTERVAL,
    &lifeguard::THRESHOLD,
    &lifeguard::CUT_OFF,
    &swim::PERIODS,
    &swim::JOINING,
    &rapid::BOOTSTRAP,
    &rapid::CRASH,
    &rapid::DEAF,
    &rapid::MUTE,
];

impl Experiment {
    /// Finds an experiment by name. `e10` is an alias of `e6`, which also measures its traffic.
    pub fn named(name: &str) -> Option<&'static Experiment> {
        let name = if name == "e10" { "e6" } else { name };
        ALL.into_iter().find(|experiment| experiment.name == name)
    }

    /// The labels of its rows.
    pub fn rows(&self) -> impl Iterator<Item = &'static str> + '_ {
        self.rows.iter().map(|row| row.label)
    }

    /// All runs, row by row, with `repetitions` runs of each setup. Seeds count up from `seed`, and
    /// are the same for every row.
    pub fn cells(&self, scale: Scale, repetitions: u32, seed: u64) -> Vec<Cell> {
        let set_ups = (self.set_ups)(scale);
        let mut cells = Vec::new();
        for row in self.rows {
            let mut next = seed;
            for _ in 0..repetitions {
                for set_up in &set_ups {
                    if (row.takes)(set_up) {
                        cells.push(row.cell(set_up, next));
                    }
                    next += 1;
                }
            }
        }
        cells
    }

    /// The description, with the sizes that these results were run at.
    fn about_these(&self, results: &[Result<'_>]) -> String {
        let mut about = self.about.to_owned();
        for size in self.sizes {
            let (full, ran) = size.words(results);
            debug_assert!(about.contains(full), "{full:?} is a part of {about:?}");
            if let Some(ran) = ran {
                about = about.replacen(full, &ran, 1);
            }
        }
        about
    }

    /// Builds the table from these results, which may cover only some of the cells.
    /// The columns that need a [`ServiceOutcome`] show a dash.
    pub fn report(&self, results: &[Result<'_>]) -> Report {
        self.report_with_service(results, &[])
    }

    /// Like [`Experiment::report`], with the [`ServiceOutcome`] of each result, in the same order.
    pub fn report_with_service(
        &self,
        results: &[Result<'_>],
        services: &[ServiceOutcome],
    ) -> Report {
        let row = |label: &str, cells: &[&str]| ReportRow {
            label: label.to_owned(),
            cells: cells.iter().map(|cell| (*cell).to_owned()).collect(),
        };
        let mut rows: Vec<ReportRow> = self
            .published
            .iter()
            .map(|(label, cells)| row(label, cells))
            .collect();
        for label in self.rows() {
            let of_row = results.iter().filter(|result| result.cell.row == label);
            let of_row: Vec<Result<'_>> = of_row.copied().collect();
            if of_row.is_empty() {
                continue;
            }
            let mut cells = Vec::new();
            if self.columns.starts_with(&rapid::SERVICE) {
                let pairs = results.iter().zip(services);
                let pairs = pairs.filter(|(result, _)| result.cell.row == label);
                let services: Vec<ServiceOutcome> = pairs.map(|(_, service)| *service).collect();
                cells.extend(rapid::service_figures(&services));
            }
            cells.extend((self.figures)(&of_row));
            rows.push(ReportRow {
                label: format!("{label}, {}", runs(of_row.len())),
                cells,
            });
        }
        Report {
            title: format!(
                "{}: {} ({})",
                self.name,
                self.about_these(results),
                self.source
            ),
            columns: self
                .columns
                .iter()
                .map(|column| (*column).to_owned())
                .collect(),
            rows,
            notes: self.notes.iter().map(|note| (*note).to_owned()).collect(),
        }
    }
}

impl Size {
    /// The text for the full size, and the text for the size that was run.
    fn words(self, results: &[Result<'_>]) -> (&'static str, Option<String>) {
        let scenarios = || results.iter().map(|result| &result.cell.scenario);
        match self {
            Size::Members(full) => {
                let members = || scenarios().map(|scenario| scenario.members);
                let (least, most) = (members().min(), members().max());
                let span = least.zip(most).map(|(least, most)| {
                    if least == most {
                        least.to_string()
                    } else {
                        format!("{least} to {most}")
                    }
                });
                (full, span)
            }
            Size::Duration(full) => {
                let longest = scenarios().map(|scenario| scenario.duration).max();
                (
                    full,
                    longest.map(|longest| format!("{} s", longest.as_secs())),
                )
            }
        }
    }
}

impl Row {
    fn cell(&self, set_up: &SetUp, seed: u64) -> Cell {
        use super::scenario::Fault;
        let mut scenario = set_up.scenario.clone();
        scenario.config = (self.config)();
        for step in &mut scenario.steps {
            if step.what == Fault::Block && self.threaded {
                step.what = Fault::BlockProber;
            }
        }
        Cell {
            row: self.label,
            scenario,
            seed,
            key: set_up.key,
        }
    }
}

/// A row that applies to every setup.
const fn row(label: &'static str, config: fn() -> Config, threaded: bool) -> Row {
    Row {
        label,
        config,
        threaded,
        takes: |_| true,
    }
}

fn runs(count: usize) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} run{ending}")
}

/// Formats seconds with two decimals, or a dash for `None`.
fn seconds(duration: Option<Duration>) -> String {
    duration.map_or_else(dash, |duration| format!("{:.2}", duration.as_secs_f64()))
}

/// A time covers only the runs or faults that have one, so it says how many have none.
fn with_unfinished(time: String, count: usize) -> String {
    match count {
        0 => time,
        _ => format!("{time} ({count} unfinished)"),
    }
}

fn dash() -> String {
    "-".to_owned()
}

/// Formats a number with thousands separators.
fn thousands(number: f64) -> String {
    let digits = format!("{number:.0}");
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_are_separated() {
        for (number, text) in [
            (0.0, "0"),
            (999.4, "999"),
            (1000.0, "1,000"),
            (1234567.0, "1,234,567"),
        ] {
            assert_eq!(thousands(number), text);
        }
    }
}
